//! Counts packets at the sockets, where neither faults nor modeled loss can make them disappear.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use rumormill_protocol::NodeId;

/// Each node has a clone, which shares the send counts but has its own receive counts.
#[derive(Clone)]
pub(crate) struct PacketCounter {
    /// Each agent's first node, in ascending order.
    first_nodes: Arc<[NodeId]>,
    /// Indexed by the receiver's node ID.
    sent: Arc<[AtomicU64]>,
    /// Indexed by the sender's agent.
    pub(crate) received: Vec<u64>,
}

impl PacketCounter {
    pub(crate) fn new(first_nodes: Vec<NodeId>, nodes: usize) -> Self {
        Self {
            received: vec![0; first_nodes.len()],
            first_nodes: first_nodes.into(),
            sent: (0..nodes).map(|_| AtomicU64::new(0)).collect(),
        }
    }

    pub(crate) fn count_sent(&self, to: NodeId) {
        self.sent[to.index()].fetch_add(1, Relaxed);
    }

    pub(crate) fn count_received(&mut self, from: NodeId) {
        if let Some(agent) = self.first_nodes.partition_point(|&first| first <= from).checked_sub(1) {
            self.received[agent] += 1;
        }
    }

    pub(crate) fn sent(&self) -> Vec<u64> {
        self.sent.iter().map(|packets| packets.load(Relaxed)).collect()
    }
}
