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

    /// A node has seen the event. `is_awaited` tells whether it is one of the awaited nodes.
    pub(crate) fn mark_seen(&mut self, at: Time, node: NodeId, is_awaited: bool) {
        if !self.seen_by.contains(node) {
            self.seen_by.insert(node);
            self.reduce_awaited(at, usize::from(is_awaited));
        }
    }

    /// An awaited node went down, so nothing waits for it.
    pub(crate) fn stop_awaiting(&mut self, at: Time, node: NodeId) {
        self.reduce_awaited(at, usize::from(!self.seen_by.contains(node)));
    }

    pub(crate) fn has_seen(&self, node: NodeId) -> bool {
        self.seen_by.contains(node)
    }

    /// The time at which the last awaited node had seen the event.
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
