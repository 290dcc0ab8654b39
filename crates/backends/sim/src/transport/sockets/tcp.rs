//! Segment sizes, timeouts and congestion control of Linux TCP.
//!
//! Sizes exclude the IP header and 8 bytes of the TCP header. That makes them comparable to UDP
//! payloads, so the same per-packet overhead applies to both.

mod window;

use std::time::Duration;

use rumormill_net::{Path, TrafficCounters};
use rumormill_protocol::NodeId;

pub(crate) use self::window::CongestionWindow;
use crate::{host::ElidedPackets, packet::SEGMENT_OVERHEAD_BYTES};

/// Size of the extra options in a SYN or SYN-ACK.
pub(crate) const SYN_OPTIONS_BYTES: usize = 8;
/// Payload per segment at an MTU of 1,500 bytes over IPv6. IPv4 would fit 20 more.
pub(crate) const SEGMENT_BYTES: usize = 1_428;

/// The client's acknowledgment at the end of the handshake.
pub(crate) const HANDSHAKE_ACK: u32 = 1;
/// The server's FIN, and its ACK of the client's FIN.
pub(crate) const CLOSE_ACCEPTOR: u32 = 2;

/// The first retransmission timeout in a handshake (RFC 6298).
const HANDSHAKE_RETRANSMISSION: Duration = Duration::from_secs(1);
/// How many SYNs are retransmitted before the timeout starts to grow (`tcp_syn_linear_timeouts`, since Linux 6.5).
pub(crate) const LINEAR_SYN_TIMEOUTS: u32 = 4;
/// Minimum margin between the RTT and the retransmission timeout on Linux.
const RETRANSMISSION_MARGIN: Duration = Duration::from_millis(200);
/// Maximum retransmission timeout (`TCP_RTO_MAX`).
const MAX_RETRANSMISSION: Duration = Duration::from_secs(120);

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

/// TCP's timeouts between two nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TcpTimeouts {
    pub(crate) round_trip: Duration,
}

impl TcpTimeouts {
    pub(crate) fn for_path(path: Path) -> Self {
        Self { round_trip: 2 * path.latency + path.jitter }
    }

    /// How long a segment may lag behind later ones before it counts as lost (RFC 8985, section 6.2).
    pub(crate) fn reordering_window(self) -> Duration {
        self.round_trip / 4
    }

    /// The delay before a retransmission if none of these segments arrived, after `tries` such attempts.
    ///
    /// Several segments are first probed after two round trips (RFC 8985, section 7.2). Otherwise TCP waits for a
    /// timeout with exponential backoff, which starts at 1 s during the handshake (RFC 6298).
    pub(crate) fn retransmit_delay(self, is_handshake: bool, segments: usize, tries: u32) -> Duration {
        if segments > 1 && tries == 0 {
            return 2 * self.round_trip;
        }
        let first =
            if is_handshake { HANDSHAKE_RETRANSMISSION } else { self.round_trip + RETRANSMISSION_MARGIN };
        (first * (1 << tries.min(16))).min(MAX_RETRANSMISSION)
    }
}
