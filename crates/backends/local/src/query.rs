//! Questions to all nodes of a shard.

use std::sync::mpsc::SyncSender;

use rumormill_protocol::Time;

use crate::node::LocalNode;

/// A question that each node of a shard answers, in the order of their positions.
///
/// The nodes keep running between the visits. A shard of 10,000 nodes would otherwise stand still for 20 ms in each second.
pub(crate) trait NodeQuery: Send {
    /// Adds the answer of one node.
    fn visit(&mut self, now: Time, node: &LocalNode);

    /// Sends the answers of all nodes.
    fn finish(self: Box<Self>);
}

/// A survey that collects all answers in one value.
pub(crate) struct Fold<A, F> {
    pub(crate) answers: A,
    pub(crate) visit: F,
    pub(crate) reply: SyncSender<A>,
}

impl<A: Send, F: Fn(&mut A, Time, &LocalNode) + Send> NodeQuery for Fold<A, F> {
    fn visit(&mut self, now: Time, node: &LocalNode) {
        (self.visit)(&mut self.answers, now, node);
    }

    fn finish(self: Box<Self>) {
        // Sending fails only if the cluster is shutting down.
        let _ = self.reply.send(self.answers);
    }
}
