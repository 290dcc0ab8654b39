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
mod past;
mod proposals;
mod random_writes;
mod sample;
mod slots;
mod values;
mod writers;
mod written_values;

use std::time::Duration;

use rumormill_protocol::{Key, NodeId, Random, RandomStream, Time, derive_seed, seeded_rng};
use rumormill_scenario::{Case, Trace, TraceValue, TraceWrite, WriteStage};

pub(crate) use self::{
    initial::{entries, initial_keys, initial_version, warm_entries},
    keys::key,
    past::past_writes,
    writers::Writers,
    written_values::WrittenValues,
};
use crate::step::ScheduledStep;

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
        return vec![proposals, Box::new(Replay::new(case, trace, start))];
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

/// Replays the writes of a trace.
struct Replay {
    trace: Trace,
    /// When the trace starts.
    origin: Time,
    /// How much of it the warm-up and the measured phase cover.
    duration: Duration,
    /// The initial cluster size.
    nodes: usize,
    hides_keys: bool,
    random: Random,
    next: Option<TraceWrite>,
    rest: Box<dyn Iterator<Item = TraceWrite>>,
}

impl Replay {
    /// Creates the generator for a run whose warm-up begins at `start`.
    fn new(case: &Case, trace: &Trace, start: Time) -> Self {
        let mut writes = trace.writes();
        Self {
            trace: trace.clone(),
            origin: start + (case.phases.warm_up - trace.warm_up),
            duration: trace.warm_up + case.phases.measure,
            nodes: case.cluster.nodes,
            hides_keys: hides_trace_keys(case),
            random: seeded_rng(derive_seed(case.run.seed, RandomStream::FixedWrites, None)),
            next: writes.next(),
            rest: Box::new(writes),
        }
    }
}

impl StepGenerator for Replay {
    fn next_at(&self) -> Option<Time> {
        self.next.as_ref().filter(|write| write.at < self.duration).map(|write| self.origin + write.at)
    }

    fn next(&mut self, _: &mut Writers, values: &mut WrittenValues<'_>) -> Option<ScheduledStep> {
        let write = std::mem::replace(&mut self.next, self.rest.next())?;
        let writer = self.trace.node_id(write.node, self.nodes);
        let key = if self.hides_keys { key(write.key_number) } else { write.key };

        Some(match write.value {
            Some(TraceValue::Generated { bytes }) => values.generate(writer, key, &mut self.random, bytes),
            Some(TraceValue::Recorded(value)) => values.write(writer, key, Some(value)),
            None => values.write(writer, key, None),
        })
    }
}

/// A stranger's key names must not reach the input of a library or program. Size limits of other protocols also assume
/// short keys.
fn hides_trace_keys(case: &Case) -> bool {
    case.subject().is_external() || case.subject().state.write_bytes_max.is_some()
}

/// The values that a node of a trace starts with, under the keys that its replay uses.
fn traced_state<'a>(
    case: &Case,
    trace: &'a Trace,
    node: NodeId,
) -> impl Iterator<Item = (Key, &'a TraceValue)> + use<'a> {
    let hides_keys = hides_trace_keys(case);
    let values = (0..).zip(trace.initial_state(node));
    values.map(move |(number, (name, value))| (if hides_keys { key(number) } else { name.clone() }, value))
}
