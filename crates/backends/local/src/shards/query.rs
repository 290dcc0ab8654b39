//! Incremental queries over a shard's nodes.
//!
//! A shard is a thread and the subset of nodes that it runs.

use std::sync::mpsc::SyncSender;

use rumormill_protocol::Time;

use crate::shards::node::LocalNode;

/// A visitor over a shard's nodes, in index order.
///
/// Nodes keep running between visits. Otherwise, sampling 10,000 nodes would stall the shard for 20 ms every
/// second.
pub(crate) trait NodeQuery: Send {
    fn visit(&mut self, now: Time, node: &LocalNode);

    /// Sends the result after the last visit.
    fn finish(self: Box<Self>);
}

/// A query that folds all nodes into one value.
pub(crate) struct Fold<A, F> {
    pub(crate) accumulator: A,
    pub(crate) visit: F,
    pub(crate) reply: SyncSender<A>,
}

impl<A: Send, F: Fn(&mut A, Time, &LocalNode) + Send> NodeQuery for Fold<A, F> {
    fn visit(&mut self, now: Time, node: &LocalNode) {
        (self.visit)(&mut self.accumulator, now, node);
    }

    fn finish(self: Box<Self>) {
        // Sending fails only if the cluster is shutting down.
        let _ = self.reply.send(self.accumulator);
    }
}
