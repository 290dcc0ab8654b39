//! Decides when new and restarted nodes start to count toward convergence.

use std::collections::BTreeMap;

use rumormill_protocol::{Dot, NodeId, NodeSet};

use super::Generations;

/// Tracks restarted and new nodes until they have the data that most nodes had when they started.
#[derive(Debug)]
pub(crate) struct Bootstrap {
    /// The initial nodes that started with data.
    owners: NodeSet,
    /// Each writer's latest write held by at least half of the nodes, excluding initial writes.
    spread: BTreeMap<NodeId, u64>,
    lagging_nodes: BTreeMap<NodeId, MissingData>,
}

/// The data that a node is still missing.
#[derive(Debug)]
struct MissingData {
    /// The latest write needed from each writer, excluding initial writes.
    writes: BTreeMap<NodeId, u64>,
    /// Writers whose initial writes have arrived.
    arrived_writers: NodeSet,
    /// Number of writers whose initial writes have not arrived.
    missing_writers: usize,
}

impl Bootstrap {
    pub(crate) const fn new(owners: NodeSet) -> Self {
        Self { owners, spread: BTreeMap::new(), lagging_nodes: BTreeMap::new() }
    }

    /// Records that at least half of the nodes have `dot`.
    pub(crate) fn mark_spread(&mut self, dot: Dot) {
        let last = self.spread.entry(dot.writer).or_default();
        *last = dot.counter.max(*last);
    }

    /// For each writer, the last write that at least half of the nodes have.
    pub(crate) fn spread_writes(&self) -> impl Iterator<Item = Dot> {
        self.spread.iter().map(|(&writer, &counter)| Dot { writer, counter })
    }

    /// Starts tracking an empty node.
    pub(crate) fn begin(&mut self, node: NodeId) {
        let missing_writers = self.owners.count();
        let missing_data =
            MissingData { writes: self.spread.clone(), arrived_writers: NodeSet::default(), missing_writers };
        self.lagging_nodes.insert(node, missing_data);
    }

    pub(crate) fn record_down(&mut self, node: NodeId) {
        self.lagging_nodes.remove(&node);
    }

    /// Stops waiting for data that all live nodes are missing, and returns the nodes that were waiting.
    /// Otherwise none of them would ever catch up, and no later write would be measured.
    pub(crate) fn forget_lost_data(&mut self, generations: &Generations) -> Vec<NodeId> {
        if self.lagging_nodes.len() < generations.count_up() {
            return Vec::new();
        }

        let is_lost = |writer: &NodeId| {
            self.lagging_nodes.values().all(|missing| {
                missing.writes.contains_key(writer)
                    || self.owners.contains(*writer) && !missing.arrived_writers.contains(*writer)
            })
        };
        let lost: Vec<_> = (0..generations.nodes() as u32).map(NodeId).filter(is_lost).collect();
        for &writer in &lost {
            self.forget_writer(writer);
        }

        if lost.is_empty() { Vec::new() } else { self.lagging_nodes.keys().copied().collect() }
    }

    /// Stops waiting for a writer's data, because it is lost or may expire.
    pub(crate) fn forget_writer(&mut self, writer: NodeId) {
        self.spread.remove(&writer);
        for missing_data in self.lagging_nodes.values_mut() {
            missing_data.writes.remove(&writer);
            if self.owners.contains(writer) && !missing_data.arrived_writers.contains(writer) {
                missing_data.missing_writers -= 1;
            }
        }
        self.owners.remove(writer);
    }

    /// Stops waiting for the initial writes, because unordered deliveries have no versions.
    pub(crate) fn ignore_initial_writes(&mut self) {
        self.owners = NodeSet::default();
        for missing_data in self.lagging_nodes.values_mut() {
            missing_data.missing_writers = 0;
        }
    }

    pub(crate) fn lagging_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.lagging_nodes.keys().copied()
    }

    /// Records that `node` has a writer's writes up to `dot`. `has_initial` is set if that covers all initial
    /// writes.
    pub(crate) fn record_applied(&mut self, node: NodeId, dot: Dot, has_initial: bool) {
        let Some(missing_data) = self.lagging_nodes.get_mut(&node) else { return };
        if missing_data.writes.get(&dot.writer).is_some_and(|&last| last <= dot.counter) {
            missing_data.writes.remove(&dot.writer);
        }

        if has_initial
            && self.owners.contains(dot.writer)
            && missing_data.missing_writers > 0
            && !missing_data.arrived_writers.contains(dot.writer)
        {
            missing_data.arrived_writers.insert(dot.writer);
            missing_data.missing_writers -= 1;
        }
    }

    /// Stops tracking `node` and returns true if it has caught up. Call this on events that show contact with
    /// peers.
    pub(crate) fn try_finish(&mut self, node: NodeId) -> bool {
        let is_caught_up = self.lagging_nodes.get(&node).is_some_and(MissingData::is_caught_up);
        if is_caught_up {
            self.lagging_nodes.remove(&node);
        }
        is_caught_up
    }

    /// Whether all nodes have caught up.
    pub(crate) fn is_settled(&self) -> bool {
        self.lagging_nodes.values().all(MissingData::is_caught_up)
    }
}

impl MissingData {
    fn is_caught_up(&self) -> bool {
        self.missing_writers == 0 && self.writes.is_empty()
    }
}
