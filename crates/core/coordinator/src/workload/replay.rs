//! Replays the writes of a trace.

use std::time::Duration;

use rumormill_protocol::{Random, RandomStream, Time, derive_seed, seeded_rng};
use rumormill_scenario::{Case, Trace, TraceValue, TraceWrite};

use super::{StepGenerator, Writers, WrittenValues, key};
use crate::schedule::ScheduledStep;

pub(super) struct Replay {
    trace: Trace,
    /// When the trace starts.
    origin: Time,
    /// How much of it the warm-up and the measured phase cover.
    duration: Duration,
    /// The initial cluster size.
    nodes: usize,
    /// A stranger's key names must not reach the input of a library or program. Size limits of other protocols
    /// also assume short keys.
    hides_keys: bool,
    random: Random,
    next: Option<TraceWrite>,
    rest: Box<dyn Iterator<Item = TraceWrite>>,
}

impl Replay {
    /// Creates the generator for a run whose warm-up begins at `start`.
    pub(super) fn new(case: &Case, trace: &Trace, start: Time) -> Self {
        let mut writes = trace.writes();
        Self {
            trace: trace.clone(),
            origin: start + (case.phases.warm_up - trace.warm_up),
            duration: trace.warm_up + case.phases.measure,
            nodes: case.cluster.nodes,
            hides_keys: case.subject().is_external() || case.subject().write_bytes_max.is_some(),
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
