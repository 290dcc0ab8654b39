//! Cluster-wide connection and packet counters.

use rumormill_net::TrafficCounters;
use serde::{Deserialize, Serialize};

/// Connections and packets of the whole cluster in the measured phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransportCounts {
    /// Connections dialed.
    pub dials: u64,
    /// Handshakes that ended in an error, on either side.
    pub handshakes_failed: u64,
    /// Connections closed because the peer did not keep up with its stream.
    pub slow_peer_disconnects: u64,
    /// Messages that were never sent because a send queue was full or the connection failed.
    pub messages_dropped: u64,
    /// Packets sent.
    pub packets_sent: u64,
    /// The subset of `packets_sent` that followed another packet in the same GSO batch.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub offloaded_packets: u64,
    /// Packets from addresses outside the cluster. Nodes drop them before QUIC sees them.
    #[serde(default)]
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

const fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl TransportCounts {
    /// Sums the per-node counters. Kernel drops and dropped messages are tracked separately and passed in.
    pub fn from_counters_by_node(
        per_node: &[TrafficCounters],
        kernel_drops: u64,
        messages_dropped: u64,
    ) -> Self {
        let mut total = TrafficCounters::default();
        for traffic_counters in per_node {
            total.add(traffic_counters);
        }

        Self {
            dials: total.dials,
            handshakes_failed: total.handshakes_failed,
            slow_peer_disconnects: total.slow_peer_disconnects,
            messages_dropped,
            packets_sent: total.packets,
            offloaded_packets: total.offloaded_packets,
            foreign_packets: total.foreign_packets,
            packets_received: total.packets_received,
            uplink_drops: total.uplink_drops,
            downlink_drops: total.downlink_drops,
            send_errors: total.send_errors,
            kernel_drops,
            stray_packets: total.stray_packets,
            malformed_messages: total.malformed_messages,
        }
    }
}
