//! Workload generation.
//!
//! Each generator has its own module and random stream, and is registered in [`from_case`].

mod change;
mod deletes;
pub(crate) mod dictionary;
mod fixed_writes;
mod initial;
mod json;
mod keys;
mod proposals;
mod random_writes;
mod replay;
mod sample;
mod slots;
mod values;
mod writers;

use rumormill_protocol::{RandomStream, Time};
use rumormill_scenario::{Case, WriteStage};

pub(crate) use self::{
    initial::{entries, initial_keys, initial_version, warm_entries},
    keys::key,
    values::WrittenValues,
    writers::Writers,
};
use crate::schedule::ScheduledStep;

/// An open-loop source of workload steps, whose timing doesn't depend on how the cluster responds.
pub(crate) trait StepGenerator {
    /// The time of the next step.
    fn next_at(&self) -> Option<Time>;

    /// Produces the step due at [`next_at`](Self::next_at), involving only nodes that are up at that time.
    fn next(&mut self, writers: &mut Writers, values: &mut WrittenValues<'_>) -> Option<ScheduledStep>;
}

/// Creates the generators for the warm-up and measured phase. Earlier generators win ties.
pub(crate) fn from_case(case: &Case, start: Time, writers: &Writers) -> Vec<Box<dyn StepGenerator>> {
    let measured = start + case.phases.warm_up;
    let proposals = Box::new(proposals::Proposals::new(case, measured));
    if let Some(trace) = case.traced_workload() {
        return vec![proposals, Box::new(replay::Replay::new(case, trace, start))];
    }

    let rate = case.workload.writes_per_second;
    let warm_up = vec![WriteStage::constant(case.phases.warm_up, rate)];
    let mut stages = case.stages.clone();
    if stages.is_empty() {
        stages.push(WriteStage::constant(case.phases.measure, rate));
    }

    vec![
        proposals,
        Box::new(fixed_writes::FixedWriteGenerator::new(case, measured, writers)),
        Box::new(random_writes::RandomWrites::new(case, start, warm_up, RandomStream::WarmUp, writers)),
        Box::new(random_writes::RandomWrites::new(case, measured, stages, RandomStream::Workload, writers)),
    ]
}
