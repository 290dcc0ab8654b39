use std::time::Duration;

use rand::{RngExt, seq::SliceRandom};
use rumormill_protocol::{NodeId, Purpose, Random, Time, generator, stream};
use rumormill_scenario::Scenario;

use super::{StepGenerator, Writers, WrittenValues, values::random_value};
use crate::schedule::ScheduledStep;

/// The size of a proposed value, in bytes. A hash of a configuration has this size.
const VALUE_BYTES: usize = 32;

/// The proposals of a scenario and their times, a Poisson process through the measured phase. Each time opens
/// a new slot, for which some random nodes each propose a different value.
pub(super) struct Proposals {
    random: Random,
    per_second: f64,
    /// Number of nodes that are there at the start.
    nodes: u32,
    proposers: usize,
    slot: u64,
    end: Time,
    next_at: Option<Time>,
}

impl Proposals {
    pub(super) fn new(scenario: &Scenario, measured: Time) -> Self {
        let mut proposals = Self {
            random: generator(stream(scenario.run.seed, Purpose::Proposals, None)),
            per_second: scenario.workload.proposals_per_second,
            nodes: scenario.cluster.nodes as u32,
            proposers: scenario.workload.proposers,
            slot: 0,
            end: measured + scenario.phases.measure,
            next_at: None,
        };
        proposals.next_at = proposals.draw_time_after(measured);
        proposals
    }

    /// The time of the next slot. Intervals are exponential.
    fn draw_time_after(&mut self, at: Time) -> Option<Time> {
        if self.per_second <= 0.0 {
            return None;
        }
        let seconds = -(1.0 - self.random.random::<f64>()).ln() / self.per_second;
        let interval = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
        let next = at + interval;
        if next < self.end { Some(next) } else { None }
    }
}

impl StepGenerator for Proposals {
    fn next_at(&self) -> Option<Time> {
        self.next_at
    }

    fn next(&mut self, writers: &mut Writers, _: &mut WrittenValues<'_>) -> Option<ScheduledStep> {
        let at = self.next_at?;
        self.next_at = self.draw_time_after(at);
        self.slot += 1;
        let mut nodes: Vec<NodeId> =
            (0..self.nodes).map(NodeId).filter(|&node| writers.is_active(node, at)).collect();
        let proposers = nodes.partial_shuffle(&mut self.random, self.proposers).0;
        let values =
            proposers.iter().map(|&node| (node, random_value(&mut self.random, VALUE_BYTES))).collect();
        Some(ScheduledStep::Propose { slot: self.slot, values })
    }
}
