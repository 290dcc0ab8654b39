//! Packets that the simulator counts without delivering them, such as acknowledgements. An event for each would double the work.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use rumormill_net::{NetworkConfig, TrafficCounters};
use rumormill_protocol::NodeId;

/// Counts packets as received when they are sent. All nodes share it. Sums do not depend on the order of the threads.
pub(crate) struct Shortcut {
    network: Arc<NetworkConfig>,
    /// By the number of the receiver.
    received_wire_bytes: Box<[AtomicU64]>,
}

impl Shortcut {
    pub(crate) fn new(network: Arc<NetworkConfig>, nodes: usize) -> Self {
        Self { network, received_wire_bytes: (0..nodes).map(|_| AtomicU64::new(0)).collect() }
    }

    /// Counts packets for their sender and their receiver. `bytes` is their total UDP payload.
    pub(crate) fn send(&self, sender: &mut TrafficCounters, to: NodeId, packets: u64, bytes: u64) {
        self.network.count(sender, to, packets, bytes);
        self.receive(to, packets, bytes);
    }

    /// Counts packets only for their receiver, because the uplink of the sender has counted them.
    pub(crate) fn receive(&self, to: NodeId, packets: u64, bytes: u64) {
        if let Some(received) = self.received_wire_bytes.get(to.index()) {
            received.fetch_add(bytes + packets * self.network.ip.header_bytes(), Ordering::Relaxed);
        }
    }

    /// The bytes that a node has received this way, with UDP and IP headers.
    pub(crate) fn received_wire_bytes(&self, node: NodeId) -> u64 {
        self.received_wire_bytes.get(node.index()).map_or(0, |received| received.load(Ordering::Relaxed))
    }
}
