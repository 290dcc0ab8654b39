//! The workload of a scenario. Each part has its own file, its own random numbers, and a line in [`from_scenario`].

mod fixed_writes;
mod initial;
mod json;
mod keys;
mod proposals;
mod random_writes;
mod slots;
mod values;
mod writers;

use rumormill_protocol::{Purpose, Time};
use rumormill_scenario::{Scenario, WriteStage};

pub(crate) use self::{
    initial::{entries, initial_keys, initial_version, warm_entries},
    keys::key,
    values::WrittenValues,
    writers::Writers,
};
use crate::schedule::ScheduledStep;

/// One part of the workload: steps at times that are fixed before the run.
pub(crate) trait StepGenerator {
    /// The time of the next step.
    fn next_at(&self) -> Option<Time>;

    /// The step at [`next_at`](Self::next_at). Only nodes that write at this time take part.
    fn next(&mut self, writers: &mut Writers, values: &mut WrittenValues<'_>) -> Option<ScheduledStep>;
}

/// All generators of a scenario, from the start of the warm-up to the end of the measured phase.
/// If steps have the same time, those of earlier generators come first.
pub(crate) fn from_scenario(
    scenario: &Scenario,
    start: Time,
    writers: &Writers,
) -> Vec<Box<dyn StepGenerator>> {
    let measured = start + scenario.phases.warm_up;
    let rate = scenario.workload.writes_per_second;
    let warm_up = vec![WriteStage::constant(scenario.phases.warm_up, rate)];
    let mut stages = scenario.stages.clone();
    if stages.is_empty() {
        stages.push(WriteStage::constant(scenario.phases.measure, rate));
    }
    vec![
        Box::new(proposals::Proposals::new(scenario, measured)),
        Box::new(fixed_writes::FixedWriteGenerator::new(scenario, measured, writers)),
        Box::new(random_writes::RandomWrites::new(scenario, start, warm_up, Purpose::WarmUp, writers)),
        Box::new(random_writes::RandomWrites::new(scenario, measured, stages, Purpose::Workload, writers)),
    ]
}
