//! A countdown of the nodes that have yet to see an event.

use rumormill_protocol::{NodeId, NodeSet, Time};

/// Waits until all awaited nodes have seen a certain event.
#[derive(Debug)]
pub(crate) struct Pending {
    seen_by: NodeSet,
    awaited_count: usize,
    completed_at: Option<Time>,
}

impl Pending {
    /// Waits for this number of nodes from now on.
    pub(crate) fn new(at: Time, awaited: usize) -> Self {
        Self {
            seen_by: NodeSet::default(),
            awaited_count: awaited,
            completed_at: (awaited == 0).then_some(at),
        }
    }

    /// Records that `node` saw the event. It only counts toward completion if `is_awaited`.
    pub(crate) fn mark_seen(&mut self, at: Time, node: NodeId, is_awaited: bool) {
        if !self.seen_by.contains(node) {
            self.seen_by.insert(node);
            self.reduce_awaited(at, usize::from(is_awaited));
        }
    }

    /// Stops waiting for an awaited node that went down.
    pub(crate) fn stop_awaiting(&mut self, at: Time, node: NodeId) {
        self.reduce_awaited(at, usize::from(!self.seen_by.contains(node)));
    }

    pub(crate) fn has_seen(&self, node: NodeId) -> bool {
        self.seen_by.contains(node)
    }

    /// When the last awaited node had seen the event.
    pub(crate) const fn completed_at(&self) -> Option<Time> {
        self.completed_at
    }

    fn reduce_awaited(&mut self, at: Time, nodes: usize) {
        self.awaited_count -= nodes;
        if self.awaited_count == 0 {
            self.completed_at.get_or_insert(at);
        }
    }
}
