//! The crash round: a final phase that crashes some nodes, without writes, to measure detection latency.

use std::time::Duration;

use rand::seq::SliceRandom;
use rumormill_protocol::{NodeId, RandomStream, derive_seed, seeded_rng};

use crate::{Case, Scenario};

const MAX_CRASHES: usize = 30;

/// One in this many nodes crashes in a round.
const NODES_PER_CRASH: usize = 10;

impl Case {
    /// The crash round as a case of its own: the same nodes without writes, proposals, faults or churn, and a measured
    /// phase that extends to its end.
    #[must_use]
    pub fn crash_round(&self) -> Self {
        let mut quiet = Scenario::clone(self);
        let Scenario { faults, writes, stages, workload, phases, .. } = &mut quiet;
        faults.clear();
        writes.clear();
        stages.clear();
        workload.trace = None;
        workload.writes_per_second = 0.0;
        workload.proposals_per_second = 0.0;
        phases.measure += phases.cool_down + self.drain_duration_max() + self.crash_round_duration_max();
        self.without_events(quiet)
    }

    /// Chooses which of the `live_nodes` crash in the crash round.
    pub fn crash_round_victims(&self, live_nodes: &[NodeId]) -> Vec<NodeId> {
        let mut victims = live_nodes.to_vec();
        victims.shuffle(&mut seeded_rng(derive_seed(self.run.seed, RandomStream::Faults, None)));

        // Seed nodes crash only if there are too few others.
        victims.sort_by_key(|node| self.plan().seeds.contains(node));
        victims.truncate((live_nodes.len() / NODES_PER_CRASH).clamp(1, MAX_CRASHES));
        victims
    }

    /// Estimates a run's cluster time from the start of the warm-up.
    pub fn expected_duration(&self) -> Duration {
        self.phases.expected_durations().into_iter().sum()
    }

    /// An upper bound for the crash round, which waits first for traffic to die down and then for detection.
    pub fn crash_round_duration_max(&self) -> Duration {
        if self.phases.crash_round { 2 * self.phases.cool_down } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::testing;

    #[test]
    fn a_tenth_of_the_nodes_crash_but_at_most_30() {
        for (nodes, crashes) in [(2, 1), (19, 1), (100, 10), (9_000, 30)] {
            let mut builder = testing::builder();
            builder
                .overlay(&format!("cluster.nodes = {nodes}\nphases.crash_round = true"))
                .expect("valid keys");
            let live_nodes: Vec<_> = (0..nodes).map(NodeId).collect();
            let victims = builder.finish().expect("a valid scenario").crash_round_victims(&live_nodes);
            assert_eq!(BTreeSet::from_iter(victims).len(), crashes);
        }
    }
}
