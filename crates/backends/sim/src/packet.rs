//! Packets on the simulated network, and their sizes.

use rumormill_net::PacketOutcome;
use rumormill_protocol::{NodeId, Time};

/// The size of a group of packets that are sent together.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FlightSize {
    pub(crate) packets: usize,
    /// The total for all packets.
    pub(crate) bytes: usize,
}

impl FlightSize {
    pub(crate) const fn one_packet(bytes: usize) -> Self {
        Self { packets: 1, bytes }
    }
}

/// An amount of traffic. Like [`FlightSize`], but uses `u32` to save memory, because every queued event
/// stores one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TrafficVolume {
    pub(crate) packets: u32,
    /// The total UDP payload.
    pub(crate) bytes: u32,
}

impl TrafficVolume {
    /// The volume of simulator-internal events, such as loss notifications.
    pub(crate) const NONE: Self = Self { packets: 0, bytes: 0 };

    pub(crate) const fn new(packets: usize, bytes: usize) -> Self {
        Self { packets: packets as u32, bytes: bytes as u32 }
    }
}

/// A packet that has arrived.
pub(crate) struct Incoming<P> {
    pub(crate) from: NodeId,
    pub(crate) volume: TrafficVolume,
    pub(crate) packet: P,
}

/// A packet in flight.
pub(crate) struct SentPacket<P> {
    pub(crate) to: NodeId,
    pub(crate) arrival: Time,
    /// Number of network packets, or 0 for a duplicate injected by the network.
    pub(crate) packets: usize,
    /// UDP payload bytes.
    pub(crate) bytes: usize,
    pub(crate) packet: P,
}

/// What happens to packets that leave together.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Departure {
    /// When the last of the surviving packets arrives.
    pub(crate) outcome: PacketOutcome,
    /// Number of lost packets.
    pub(crate) lost: usize,
    /// How many of the `lost` packets were dropped by a full queue at the sender.
    pub(crate) uplink_drops: usize,
}

/// A flight that lost packets.
#[derive(Debug)]
pub(crate) struct UndeliveredFlight<P> {
    /// Number of lost packets.
    pub(crate) lost: usize,
    /// How many of the `lost` packets were dropped by a full queue at the sender.
    pub(crate) uplink_drops: usize,
    /// The flight, returned for retransmission.
    pub(crate) flight: P,
}

/// A TCP header with timestamps (32 bytes), minus a UDP header (8 bytes).
pub(crate) const SEGMENT_OVERHEAD_BYTES: usize = 32 - 8;
