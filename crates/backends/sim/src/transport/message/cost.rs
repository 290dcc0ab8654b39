//! Packet sizes and timeouts of the QUIC model.
//!
//! The values match quinn-proto with our transport settings: 8-byte connection IDs, AES-128-GCM and
//! packets of up to 1,200 bytes. `tests/suite/fidelity.rs` checks the model against real QUIC.

use std::time::Duration;

use rumormill_net::{MAX_PACKET_BYTES, Path};
use rumormill_protocol::{PoolConfig, varint_len};

use crate::packet::FlightSize;

/// Size of a short header (flags, connection ID, packet number) and the AEAD tag.
pub(super) const PACKET_OVERHEAD_BYTES: usize = 1 + 8 + 1 + 16;
/// Additional packets per lost packet, besides its retransmission. The sender misses the acknowledgment and
/// sends two probes, which the peer acknowledges (RFC 9002, section 6.2.4). Acknowledgments are lost as
/// often as other packets.
pub(super) const PACKETS_PER_LOSS: usize = 2 * (PROBES + 1);
/// Initial congestion window (RFC 9002, section 7.2).
pub(super) const INITIAL_WINDOW_BYTES: usize = 10 * MAX_PACKET_BYTES as usize;
/// Number of probe packets sent after a probe timeout.
pub(super) const PROBES: usize = 2;
/// Size of a probe packet.
pub(super) const PROBE_PACKET_BYTES: usize = PACKET_OVERHEAD_BYTES + 3;
/// Size of a packet that closes a connection.
pub(super) const CLOSE_PACKET_BYTES: usize = PACKET_OVERHEAD_BYTES + 5;
/// Size of a stateless reset.
pub(super) const RESET_PACKET_BYTES: usize = 43;
/// The client's padded Initial packet.
pub(super) const CLIENT_INITIAL: FlightSize = FlightSize { packets: 1, bytes: 1_200 };
/// The server's hello and handshake, which spill into a second packet.
pub(super) const SERVER_HANDSHAKE: FlightSize = FlightSize { packets: 2, bytes: 1_200 + 138 };
/// The client's ACKs and certificate, which spill into a second packet.
pub(super) const CLIENT_HANDSHAKE: FlightSize = FlightSize { packets: 2, bytes: 1_200 + 168 };
/// The part of `CLIENT_HANDSHAKE` that counts as handshake traffic. By the second packet, the client
/// considers the handshake complete.
pub(super) const CLIENT_HANDSHAKE_FIRST_PACKET_BYTES: usize = 1_200;
/// The server's confirmation that the handshake is done.
pub(super) const HANDSHAKE_DONE: FlightSize = FlightSize { packets: 1, bytes: 34 };
pub(super) const CONNECTION_REFUSED: FlightSize = FlightSize { packets: 1, bytes: 49 };

/// Time until the client retransmits its first flight (RFC 9002, section 6.2.2).
pub(super) fn initial_timeout(links: &PoolConfig) -> Duration {
    3 * links.initial_rtt
}

/// Space for frames in a packet.
pub(super) const FRAME_CAPACITY_BYTES: usize = MAX_PACKET_BYTES as usize - PACKET_OVERHEAD_BYTES;
/// Maximum size of a modeled ACK frame. It has one range, and four bytes each for packet number and delay.
pub(super) const MAX_ACK_FRAME: usize = 1 + 4 + 4 + 1 + 1;

/// Size of an ACK frame with one range: type, largest packet number, delay, number of ranges, first range.
pub(super) fn ack_frame(largest: u64, delay: Duration) -> usize {
    // The delay is encoded in units of 8 µs (RFC 9000, default of ack_delay_exponent).
    let delay = u64::try_from(delay.as_micros() / 8).unwrap_or(u64::MAX);
    1 + quic_varint_len(largest) + quic_varint_len(delay) + 1 + 1
}

/// Size of a packet with only an ACK frame. `delay` is the time since the acknowledged packet arrived.
#[inline]
pub(super) fn ack_packet(largest: u64, delay: Duration) -> usize {
    PACKET_OVERHEAD_BYTES + ack_frame(largest, delay)
}

/// Size of a DATAGRAM frame with a message.
pub(super) const fn datagram_frame(bytes: usize) -> usize {
    1 + quic_varint_len(bytes as u64) + bytes
}

/// Size of a message with its length prefix on the stream.
pub(super) const fn framed(bytes: usize) -> usize {
    varint_len(bytes as u64) + bytes
}

/// Size of the header of a STREAM frame: type, stream ID, offset and length.
pub(super) const fn stream_header(offset: u64, bytes: usize) -> usize {
    let offset = if offset == 0 { 0 } else { quic_varint_len(offset) };
    1 + 1 + offset + quic_varint_len(bytes as u64)
}

/// Number and total size of the packets for this many stream bytes. The first packet also has an ACK frame. A
/// frame that fills its packet needs no length field.
pub(super) const fn stream_packets(offset: u64, bytes: usize, ack_frame: usize) -> FlightSize {
    let header = stream_header(offset, 0) - 1;
    let packets = (bytes + ack_frame).div_ceil(FRAME_CAPACITY_BYTES - header);
    FlightSize { packets, bytes: bytes + ack_frame + packets * (PACKET_OVERHEAD_BYTES + header) }
}

/// Maximum number of times that a timeout is doubled.
pub(super) const MAX_BACK_OFF: u32 = 6;
/// Short probe timeouts keep doubling past `MAX_BACK_OFF`, up to this duration.
const BACK_OFF_UNTIL: Duration = Duration::from_millis(1_792);

/// QUIC's timeouts between two nodes.
#[derive(Clone, Debug)]
pub(super) struct QuicTimeouts {
    /// Minimum round trip.
    pub(super) round_trip: Duration,
    /// Time after which an acknowledgment has arrived, if the peer sends nothing else.
    pub(super) ack_round_trip: Duration,
    /// Time after which an endpoint includes another ACK frame in its packets: a round trip, the peer's ACK
    /// delay and the timer granularity.
    pub(super) ack_bundling_delay: Duration,
    /// The probe timeout, or PTO (RFC 9002, section 6.2.1).
    pub(super) probe_timeout: Duration,
}

impl QuicTimeouts {
    pub(super) fn for_path(path: Path, ack_delay: Duration) -> Self {
        const GRANULARITY: Duration = Duration::from_millis(1);

        let round_trip = 2 * path.latency;
        let mean = round_trip + path.jitter;
        // The mean deviation of the sum of two uniformly distributed times is a third of the width of one.
        let variation = (4 * path.jitter / 3).max(GRANULARITY);
        Self {
            round_trip,
            ack_round_trip: mean + ack_delay,
            ack_bundling_delay: mean + ack_delay + GRANULARITY,
            probe_timeout: mean + variation + ack_delay,
        }
    }

    /// The delay before the next probes after `failures` consecutive timeouts (RFC 9002, section 6.2.1).
    pub(super) fn until_probes(&self, failures: u32) -> Duration {
        /// The same cap as in quinn.
        const MAX_DOUBLINGS: u32 = 16;
        self.probe_timeout * (1 << failures.min(MAX_DOUBLINGS))
    }

    /// The retry delay for packets that a full queue has dropped `failures` times.
    ///
    /// QUIC's backoff is unbounded but resets as soon as any ACK arrives. The cap approximates those
    /// resets.
    pub(super) fn backed_off(&self, failures: u32) -> Duration {
        let longest = (self.probe_timeout * (1 << MAX_BACK_OFF)).max(BACK_OFF_UNTIL);
        (self.probe_timeout * (1 << failures.min(2 * MAX_BACK_OFF))).min(longest)
    }
}

const fn quic_varint_len(number: u64) -> usize {
    match number {
        0..64 => 1,
        64..16_384 => 2,
        16_384..1_073_741_824 => 4,
        _ => 8,
    }
}
