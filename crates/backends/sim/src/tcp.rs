//! Segment sizes and timeouts of Linux TCP.
//!
//! Sizes exclude the IP header and 8 bytes of the TCP header. That makes them comparable to UDP
//! payloads, so the same per-packet overhead applies to both.

use std::time::Duration;

use rumormill_net::{Path, TrafficCounters};
use rumormill_protocol::NodeId;

use crate::elided::ElidedPackets;

/// A TCP header with timestamps (32 bytes), minus a UDP header (8 bytes).
pub(crate) const SEGMENT_OVERHEAD_BYTES: usize = 32 - 8;
/// Size of the extra options in a SYN or SYN-ACK.
pub(crate) const SYN_OPTIONS_BYTES: usize = 8;
/// Payload per segment at an MTU of 1,500 bytes over IPv6. IPv4 would fit 20 more.
pub(crate) const SEGMENT_BYTES: usize = 1_428;

/// Initial congestion window in segments (RFC 6928).
const INITIAL_WINDOW: usize = 10;

/// The client's acknowledgment at the end of the handshake.
pub(crate) const HANDSHAKE_ACK: u32 = 1;
/// The server's FIN, and its ACK of the client's FIN.
pub(crate) const CLOSE_ACCEPTOR: u32 = 2;

/// Fast retransmit needs the lost segment and three duplicate acknowledgments (RFC 5681).
const MIN_FAST_RETRANSMIT_SEGMENTS: usize = 4;
/// The first retransmission timeout in a handshake (RFC 6298).
const HANDSHAKE_RETRANSMISSION: Duration = Duration::from_secs(1);
/// Minimum margin between the RTT and the retransmission timeout on Linux.
const RETRANSMISSION_MARGIN: Duration = Duration::from_millis(200);
/// Maximum retransmission timeout (`TCP_RTO_MAX`).
const MAX_RETRANSMISSION: Duration = Duration::from_secs(120);

/// Maximum number of retransmissions.
pub(crate) const MAX_RETRIES: u32 = 5;

/// Counts empty segments, such as ACKs. They are elided, so they count as received immediately.
pub(crate) fn count_segments(
    elided: &mut ElidedPackets,
    traffic_counters: &mut TrafficCounters,
    to: NodeId,
    segments: u32,
) {
    let bytes = u64::from(segments) * SEGMENT_OVERHEAD_BYTES as u64;
    let segments = u64::from(segments);
    elided.send(traffic_counters, to, segments, bytes);
    traffic_counters.tcp_packets += segments;
    traffic_counters.tcp_bytes += bytes;
    traffic_counters.tcp_overhead_bytes += bytes;
}

/// Counts a retransmitted segment of `bytes`, all of which are overhead.
pub(crate) const fn count_retransmission(traffic_counters: &mut TrafficCounters, bytes: usize) {
    traffic_counters.packets += 1;
    traffic_counters.quic_bytes += bytes as u64;
    traffic_counters.tcp_packets += 1;
    traffic_counters.tcp_bytes += bytes as u64;
    traffic_counters.tcp_overhead_bytes += bytes as u64;
}

/// TCP's timeouts between two nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TcpTimeouts {
    pub(crate) round_trip: Duration,
}

impl TcpTimeouts {
    pub(crate) fn for_path(path: Path) -> Self {
        Self { round_trip: 2 * path.latency + path.jitter }
    }

    /// How long slow start delays the last of these segments. The window starts with 10 segments and
    /// doubles with each round trip (RFC 6928, RFC 5681).
    pub(crate) fn slow_start(self, segments: usize) -> Duration {
        self.round_trip * segments.div_ceil(INITIAL_WINDOW).ilog2()
    }

    /// The delay before lost segments are retransmitted.
    ///
    /// With enough segments in flight, fast retransmit takes one RTT. Otherwise TCP waits for a timeout
    /// with exponential backoff, which starts at 1 s during the handshake (RFC 6298).
    pub(crate) fn retransmit_delay(self, is_handshake: bool, segments: usize, tries: u32) -> Duration {
        if segments >= MIN_FAST_RETRANSMIT_SEGMENTS && tries == 0 {
            return self.round_trip;
        }
        let first =
            if is_handshake { HANDSHAKE_RETRANSMISSION } else { self.round_trip + RETRANSMISSION_MARGIN };
        (first * (1 << tries.min(16))).min(MAX_RETRANSMISSION)
    }
}

#[cfg(test)]
mod tests {
    use rumormill_net::NetworkConfig;

    use super::*;

    #[test]
    fn slow_start_delays_large_messages() {
        let path = NetworkConfig { latency: Duration::from_millis(5), ..NetworkConfig::default() }
            .path(NodeId(0), NodeId(1));
        let timeouts = TcpTimeouts::for_path(path);
        // Within 0, 1, 2 and 3 round trips, 10, 30, 70 and 150 segments can be sent.
        let waits =
            [1, 10, 11, 30, 31, 70, 71, 150, 151].map(|segments| timeouts.slow_start(segments).as_millis());
        assert_eq!(waits, [0, 0, 10, 10, 20, 20, 30, 30, 40]);
    }
}
