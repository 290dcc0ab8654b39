//! The consensus workload.

use std::time::Duration;

use rand::{RngExt, seq::SliceRandom};
use rumormill_protocol::{NodeId, Random, RandomStream, Time, derive_seed, seeded_rng};
use rumormill_scenario::Case;

use super::{StepGenerator, Writers, WrittenValues, values::random_value};
use crate::step::ScheduledStep;

/// The size of a proposed value, chosen to match a configuration hash.
const VALUE_BYTES: usize = 32;

/// Opens consensus slots as a Poisson process during the measured phase. In each slot, a few random nodes
/// propose competing values.
pub(super) struct Proposals {
    random: Random,
    per_second: f64,
    /// The initial cluster size.
    nodes: u32,
    proposers: usize,
    slot: u64,
    end: Time,
    next_at: Option<Time>,
}

impl Proposals {
    pub(super) fn new(case: &Case, measured: Time) -> Self {
        let mut proposals = Self {
            random: seeded_rng(derive_seed(case.run.seed, RandomStream::Proposals, None)),
            per_second: case.workload.proposals_per_second,
            nodes: case.cluster.nodes as u32,
            proposers: case.workload.proposers,
            slot: 0,
            end: measured + case.phases.measure,
            next_at: None,
        };
        proposals.next_at = proposals.draw_time_after(measured);
        proposals
    }

    /// Samples the next slot's time, with exponentially distributed intervals.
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
