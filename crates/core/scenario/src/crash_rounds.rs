//! `phases.crash_rounds`: the nodes that crash in the second phase of a run, which measures detection.

use std::time::Duration;

use rand::seq::SliceRandom;
use rumormill_protocol::{NodeId, Purpose, generator, stream};

use crate::Scenario;

/// The rounds end when this many nodes have crashed. No round has more.
const CRASHES_MAX: usize = 30;

/// One in this many nodes crashes in a round.
const NODES_PER_CRASH: usize = 10;

impl Scenario {
    /// Whether the scenario has no faults, joins and leaves.
    pub const fn is_calm(&self) -> bool {
        self.plan.faults.is_empty() && self.plan.joins.is_empty() && self.plan.leaves.is_empty()
    }

    /// The nodes that crash in each round. No node crashes twice. Only a [calm](Self::is_calm) scenario has rounds.
    pub fn crash_rounds(&self) -> Vec<Vec<NodeId>> {
        if self.phases.crash_rounds == 0 || !self.is_calm() {
            return Vec::new();
        }
        let nodes = self.cluster.nodes;
        let mut victims: Vec<_> = (0..nodes as u32).map(NodeId).collect();
        victims.shuffle(&mut generator(stream(self.run.seed, Purpose::Faults, None)));
        // Seed nodes crash only in tiny clusters. At least one of them stays, and so do half of all nodes.
        victims.sort_by_key(|node| self.plan.seeds.contains(node));
        victims.truncate(nodes / 2);
        let size = (nodes / NODES_PER_CRASH).clamp(1, CRASHES_MAX);
        victims
            .chunks(size)
            .take(self.phases.crash_rounds.min(CRASHES_MAX.div_ceil(size)))
            .map(<[_]>::to_vec)
            .collect()
    }

    /// The typical time from the warm-up to the end of a run, for progress estimates. The cool-down and the waits of
    /// a crash round end as soon as the cluster has settled, usually long before their timeout.
    pub fn expected_duration(&self) -> Duration {
        const TYPICAL_WAIT: Duration = Duration::from_secs(10);
        let waits = 1 + 2 * self.crash_rounds().len() as u32;
        self.phases.warm_up + self.phases.measure + self.phases.cool_down.min(TYPICAL_WAIT) * waits
    }

    /// The longest time of all crash rounds. Each waits for steady traffic, and then for the detection.
    pub fn crash_rounds_duration_max(&self) -> Duration {
        2 * self.phases.cool_down * self.crash_rounds().len() as u32
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use crate::testing;

    #[test]
    fn a_tenth_of_the_nodes_crashes_in_each_round_until_30_have_crashed() {
        for (nodes, sizes) in [
            (2, &[1][..]),
            (5, &[1, 1]),
            (19, &[1, 1, 1]),
            (100, &[10, 10, 10]),
            (200, &[20, 20]),
            (9_000, &[30]),
        ] {
            let mut builder = testing::builder();
            builder
                .overlay(&format!("cluster.nodes = {nodes}\nphases.crash_rounds = 3"))
                .expect("valid keys");
            let rounds = builder.finish().expect("a valid scenario").crash_rounds();
            assert_eq!(rounds.iter().map(Vec::len).collect::<Vec<_>>(), sizes);
            assert_eq!(rounds.iter().flatten().collect::<BTreeSet<_>>().len(), sizes.iter().sum::<usize>());
        }
    }
}
