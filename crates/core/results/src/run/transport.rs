//! Cluster-wide connection, packet and queue counters.

use serde::{Deserialize, Serialize};

/// Connections and packets of the whole cluster in the measured phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransportCounts {
    /// Connections dialed.
    pub dials: u64,
    /// Handshakes that ended in an error, on either side.
    pub handshakes_failed: u64,
    /// Connections closed because the peer did not keep up with its stream.
    pub slow_peer_disconnects: u64,
    /// The bytes that reached the kernel. They exclude modeled loss, and include modeled duplicates.
    pub submitted_wire_bytes: u64,
    /// The highest packet rate of any node, sent plus received.
    pub packets_per_second_max: f64,
    /// Packets dropped by overloaded simulated CPUs.
    pub cpu_drops: u64,
    /// Packets sent.
    pub packets_sent: u64,
    /// The subset of `packets_sent` that followed another packet in the same GSO batch.
    pub offloaded_packets: u64,
    /// Packets from addresses outside the cluster. Nodes drop them before QUIC sees them.
    pub foreign_packets: u64,
    /// Packets received.
    pub packets_received: u64,
    /// Packets dropped because the sender's queue for `network.rate` was full.
    pub uplink_drops: u64,
    /// Packets dropped because the receiver's queue for `network.downlink_rate` was full.
    pub downlink_drops: u64,
    /// Packets that the operating system failed to send.
    pub send_errors: u64,
    /// Packets that the kernel dropped at the receiver because a socket buffer was full.
    pub kernel_drops: u64,
    /// Packets received that belong to no connection and open none.
    pub stray_packets: u64,
    /// Messages received that could not be decoded.
    pub malformed_messages: u64,
}

/// Gossip queue depths, sampled once per second during the measured phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueDepths {
    /// Membership updates.
    pub members: QueueDepth,
    /// Announcements of joins and leaves.
    pub intents: QueueDepth,
    /// Writes.
    pub writes: QueueDepth,
    /// Messages dropped from full queues, summed over all nodes.
    pub dropped: u64,
    /// Queue depth warnings logged, summed over all nodes.
    pub warnings: u64,
}

/// The length of one queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueDepth {
    /// Mean number of messages over all nodes and times.
    pub mean: f64,
    /// Largest number of messages at any node.
    pub max: u64,
}
