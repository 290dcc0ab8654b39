//! Selects the nodes that issue writes and own keys.

use rand::seq::SliceRandom;
use rumormill_protocol::{Error, NodeId, RandomStream, derive_seed, seeded_rng};

use crate::{Case, Owners, Scenario, settings::syntax::writers::KEY};

/// Selects the writers. The selection depends only on their number, the number of nodes and the seed.
pub(super) fn select(scenario: &Scenario) -> Result<Vec<NodeId>, Error> {
    let nodes = scenario.cluster.nodes;
    let count = scenario.workload.writers.count(nodes);
    if count > nodes {
        let problem = format!("is {count}, but there are only {nodes} nodes");
        return Err(Error::conflict(KEY, problem, "lower it, or raise `cluster.nodes`"));
    }

    let mut writers: Vec<_> = (0..nodes as u32).map(NodeId).collect();
    if scenario.traced_workload().is_some() {
        let active =
            scenario.traced_nodes().filter(|(id, node)| id.index() < nodes && node.last_write_at.is_some());
        writers = active.map(|(id, _)| id).collect();
    } else if count < nodes {
        let mut random = seeded_rng(derive_seed(scenario.run.seed, RandomStream::Writers, None));
        writers = writers.partial_shuffle(&mut random, count).0.to_vec();
        writers.sort_unstable();
    }
    Ok(writers)
}

/// The writer that random crashes and leaves spare to keep the workload running. `None` if all nodes write.
pub(super) fn protected(scenario: &Scenario, writers: &[NodeId]) -> Option<NodeId> {
    if writers.len() < scenario.cluster.nodes { writers.first().copied() } else { None }
}

impl Case {
    /// A node's index among all writers, including later joiners. `None` if it doesn't write.
    pub fn writer_index(&self, node: NodeId) -> Option<usize> {
        if node.index() < self.cluster.nodes {
            return self.writers().binary_search(&node).ok();
        }
        let earlier = self.workload.writers.count(node.index());
        (self.workload.writers.count(node.index() + 1) > earlier).then_some(earlier)
    }

    /// A node's index among the [key owners](Self::owner_count). `None` if it starts without keys.
    pub fn owner_index(&self, node: NodeId) -> Option<usize> {
        if self.subject().state.writes_are_events {
            return None;
        }
        match self.cluster.owners {
            Owners::All => Some(node.index()),
            Owners::Writers => self.writer_index(node),
        }
    }

    /// The number of nodes that start with keys, including those that join later.
    pub fn owner_count(&self) -> usize {
        match self.cluster.owners {
            _ if self.subject().state.writes_are_events => 0,
            Owners::All => self.total_nodes(),
            Owners::Writers => self.workload.writers.count(self.total_nodes()),
        }
    }
}
