//! `phases.crash_rounds`: the nodes that crash in the second phase of a run, which measures detection.

use std::time::Duration;

use rand::seq::SliceRandom;
use rumormill_protocol::{NodeId, Purpose, generator, stream};

use crate::Scenario;

/// The most nodes that crash.
const CRASHES_MAX: usize = 30;

/// One in this many nodes crashes in a round.
const NODES_PER_CRASH: usize = 10;

impl Scenario {
    /// Whether the scenario has no faults, joins and leaves.
    pub const fn is_stable(&self) -> bool {
        self.plan.faults.is_empty() && self.plan.joins.is_empty() && self.plan.leaves.is_empty()
    }

    /// The nodes that crash in the crash round. Only a [calm](Self::is_stable) scenario has one.
    pub fn crash_round_victims(&self) -> Vec<NodeId> {
        if !self.has_crash_round() {
            return Vec::new();
        }
        let nodes = self.cluster.nodes;
        let mut victims: Vec<_> = (0..nodes as u32).map(NodeId).collect();
        victims.shuffle(&mut generator(stream(self.run.seed, Purpose::Faults, None)));
        // Seed nodes crash only if there are too few others.
        victims.sort_by_key(|node| self.plan.seeds.contains(node));
        victims.truncate((nodes / NODES_PER_CRASH).clamp(1, CRASHES_MAX));
        victims
    }

    /// The typical time from the warm-up to the end of a run, for progress estimates. The cool-down and the waits of
    /// a crash round end as soon as the cluster has settled, usually long before their timeout.
    pub fn expected_duration(&self) -> Duration {
        const TYPICAL_WAIT: Duration = Duration::from_secs(10);
        let waits = if self.has_crash_round() { 3 } else { 1 };
        self.phases.warm_up + self.phases.measure + self.phases.cool_down.min(TYPICAL_WAIT) * waits
    }

    /// The longest time of the crash round, which waits for idle traffic and then for detection.
    pub fn crash_round_duration_max(&self) -> Duration {
        if self.has_crash_round() { 2 * self.phases.cool_down } else { Duration::ZERO }
    }

    const fn has_crash_round(&self) -> bool {
        self.phases.crash_rounds > 0 && self.is_stable()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use crate::testing;

    #[test]
    fn a_tenth_of_the_nodes_crash_but_at_most_30() {
        for (nodes, crashes) in [(2, 1), (19, 1), (100, 10), (9_000, 30)] {
            let mut builder = testing::builder();
            builder
                .overlay(&format!("cluster.nodes = {nodes}\nphases.crash_rounds = 1"))
                .expect("valid keys");
            let victims = builder.finish().expect("a valid scenario").crash_round_victims();
            assert_eq!(BTreeSet::from_iter(victims).len(), crashes);
        }
    }
}
