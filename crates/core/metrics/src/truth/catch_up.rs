use std::collections::BTreeMap;

use rumormill_protocol::{Dot, NodeId, NodeSet};

/// Tracks restarted and new nodes until they have the data that most nodes had when they started.
#[derive(Debug)]
pub(crate) struct CatchUp {
    /// The nodes of the boot that made initial writes.
    owners: NodeSet,
    /// By writer, the last write that at least half of the nodes have. Without initial writes.
    spread: BTreeMap<NodeId, u64>,
    lagging_nodes: BTreeMap<NodeId, MissingData>,
}

/// The data that a node still lacks.
#[derive(Debug)]
struct MissingData {
    /// By writer, the last write. Without initial writes.
    writes: BTreeMap<NodeId, u64>,
    /// Writers whose initial writes have arrived.
    arrived_writers: NodeSet,
    /// Number of writers whose initial writes have not arrived.
    missing_writers: usize,
}

impl CatchUp {
    /// `owners` are the nodes of the boot that made writes before the run.
    pub(crate) const fn new(owners: NodeSet) -> Self {
        Self { owners, spread: BTreeMap::new(), lagging_nodes: BTreeMap::new() }
    }

    /// At least half of the nodes have this write.
    pub(crate) fn mark_spread(&mut self, dot: Dot) {
        let last = self.spread.entry(dot.writer).or_default();
        *last = dot.counter.max(*last);
    }

    /// For each writer, the last write that at least half of the nodes have.
    pub(crate) fn spread_writes(&self) -> impl Iterator<Item = Dot> {
        self.spread.iter().map(|(&writer, &counter)| Dot { writer, counter })
    }

    /// A node starts without data. Returns whether others have any.
    pub(crate) fn begin(&mut self, node: NodeId) -> bool {
        let missing_writers = self.owners.count();
        let missing_data =
            MissingData { writes: self.spread.clone(), arrived_writers: NodeSet::default(), missing_writers };
        let needs_data = !missing_data.is_caught_up();
        self.lagging_nodes.insert(node, missing_data);
        needs_data
    }

    /// A node went down.
    pub(crate) fn record_down(&mut self, node: NodeId) {
        self.lagging_nodes.remove(&node);
    }

    /// A writer leaves the cluster. Its data may expire, so no node needs it from now on.
    pub(crate) fn record_leave(&mut self, writer: NodeId) {
        self.spread.remove(&writer);
        for missing_data in self.lagging_nodes.values_mut() {
            missing_data.writes.remove(&writer);
            if self.owners.contains(writer) && !missing_data.arrived_writers.contains(writer) {
                missing_data.missing_writers -= 1;
            }
        }
        self.owners.remove(writer);
    }

    /// A node has a write and all earlier writes of the same writer.
    /// `has_initial` tells whether these include all of its initial ones.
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

    /// A node reported an event and so has contact with others. Returns whether the node has now caught up.
    pub(crate) fn try_finish(&mut self, node: NodeId) -> bool {
        let is_caught_up = self.lagging_nodes.get(&node).is_some_and(MissingData::is_caught_up);
        if is_caught_up {
            self.lagging_nodes.remove(&node);
        }
        is_caught_up
    }

    /// Whether no node lacks any data.
    pub(crate) fn is_settled(&self) -> bool {
        self.lagging_nodes.values().all(MissingData::is_caught_up)
    }
}

impl MissingData {
    fn is_caught_up(&self) -> bool {
        self.missing_writers == 0 && self.writes.is_empty()
    }
}
