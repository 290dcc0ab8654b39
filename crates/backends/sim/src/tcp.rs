//! Models the cost of messages on TCP connections between Linux hosts. Sizes are stated like UDP
//! payloads, so that the same headers can be added to every packet. These are the IP header and 8 bytes of
//! the TCP header.

use std::time::Duration;

use rumormill_net::{Path, TrafficCounters};
use rumormill_protocol::NodeId;

use crate::elided::ElidedPackets;

/// The bytes by which a TCP header with timestamps (32) is longer than a UDP header (8).
pub(crate) const SEGMENT_OVERHEAD_BYTES: usize = 32 - 8;
/// Size of the options that only the first segment of each end has.
pub(crate) const HELLO_BYTES: usize = 8;
/// Message bytes per segment, for packets of 1,500 bytes. IPv4 would have room for 20 more.
pub(crate) const SEGMENT_BYTES: usize = 1_428;

/// The segments that a new window holds (RFC 6928).
const FIRST_WINDOW: usize = 10;

/// The client's acknowledgement at the end of the handshake.
pub(crate) const HANDSHAKE_ACK: u32 = 1;
/// The server's segments to close the connection, and to acknowledge the client's close.
pub(crate) const CLOSE_ACCEPTOR: u32 = 2;

/// Fast retransmit needs the lost segment and three duplicate acknowledgements (RFC 5681).
const FAST_RETRANSMIT_SEGMENTS_MIN: usize = 4;
/// The first retransmission timeout in a handshake (RFC 6298).
const HANDSHAKE_RETRANSMISSION: Duration = Duration::from_secs(1);
/// The retransmission timeout of Linux exceeds the round trip by at least this time.
const RETRANSMISSION_MARGIN: Duration = Duration::from_millis(200);
/// Longest time between two retransmissions (`TCP_RTO_MAX`).
const RETRANSMISSION_MAX: Duration = Duration::from_secs(120);

/// Maximum number of retransmissions.
pub(crate) const TRIES_MAX: u32 = 5;

/// Counts segments without payload, such as acknowledgements. They are not simulated as events, so they count as
/// received immediately.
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

/// TCP's timeouts between two nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TcpTimeouts {
    round_trip: Duration,
}

impl TcpTimeouts {
    pub(crate) fn for_path(path: Path) -> Self {
        Self { round_trip: 2 * path.latency + path.jitter }
    }

    /// How long the last of these segments waits for acknowledgements. The window starts with 10 segments and
    /// doubles with each round trip (RFC 6928, RFC 5681).
    pub(crate) fn slow_start(self, segments: usize) -> Duration {
        self.round_trip * segments.div_ceil(FIRST_WINDOW).ilog2()
    }

    /// Time until lost segments are sent again. With many segments in flight, the acknowledgements reveal the
    /// loss. Otherwise TCP waits for a timeout, which doubles each time (RFC 6298). It begins with 1 s in a handshake.
    pub(crate) fn repeats_after(self, is_handshake: bool, segments: usize, tries: u32) -> Duration {
        if segments >= FAST_RETRANSMIT_SEGMENTS_MIN && tries == 0 {
            return self.round_trip;
        }
        let first =
            if is_handshake { HANDSHAKE_RETRANSMISSION } else { self.round_trip + RETRANSMISSION_MARGIN };
        (first * (1 << tries.min(16))).min(RETRANSMISSION_MAX)
    }
}

#[cfg(test)]
mod tests {
    use rumormill_net::NetworkConfig;

    use super::*;

    #[test]
    fn a_long_message_waits_for_the_window_to_grow() {
        let path = NetworkConfig { latency: Duration::from_millis(5), ..NetworkConfig::default() }
            .path(NodeId(0), NodeId(1));
        let timeouts = TcpTimeouts::for_path(path);
        // Within 0, 1, 2 and 3 round trips, 10, 30, 70 and 150 segments can be sent.
        let waits =
            [1, 10, 11, 30, 31, 70, 71, 150, 151].map(|segments| timeouts.slow_start(segments).as_millis());
        assert_eq!(waits, [0, 0, 10, 10, 20, 20, 30, 30, 40]);
    }
}
