//! Flights, the unit of transfer at message fidelity.
//!
//! A flight is a group of packets to one peer that is simulated as a single event.

use rumormill_protocol::BoxedMessage;

use super::cost;
use crate::{packet::TrafficVolume, transport::connection_id::ConnectionId};

/// One or more QUIC packets that travel between two nodes as a single event.
#[derive(Clone, Debug)]
pub(crate) struct MessageFlight {
    pub(super) connection_id: ConnectionId,
    pub(super) content: FlightContent,
}

#[derive(Clone, Debug)]
pub(super) enum FlightContent {
    /// The client's first flight, with the destination port.
    Initial { port: u16 },
    /// The server accepts the connection.
    ServerHandshake,
    /// The server refuses the connection.
    Refusal,
    /// Messages on an established connection. The client's second flight is such a flight without messages.
    Data {
        /// Number of this flight, to detect duplicates.
        number: u32,
        /// Number of QUIC packets.
        packets: u32,
        /// How many of the leading `messages` are datagrams.
        datagrams: u32,
        /// Sequence number among the flights that carry stream messages.
        sequence: u32,
        /// How many times the receiver has dropped this flight.
        failures: u32,
        messages: Vec<BoxedMessage>,
    },
    /// An ACK-only packet that keeps the connection alive. All other ACK-only packets are elided.
    Ack,
    /// A packet whose acknowledgment reveals the loss of earlier ones.
    Probe,
    /// Returns stream messages to their sender after the receiver's downlink or CPU queue overflowed.
    Lost(LostFlight),
    /// The sender has closed the connection.
    Close,
    /// The sender does not know the connection.
    StatelessReset,
}

/// Stream messages that must be retransmitted.
#[derive(Clone, Debug)]
pub(super) struct LostFlight {
    pub(super) volume: TrafficVolume,
    /// See [`FlightContent::Data`].
    pub(super) sequence: u32,
    pub(super) messages: Vec<BoxedMessage>,
    /// How often the flight was lost.
    pub(super) failures: u32,
}

impl FlightContent {
    /// The number of QUIC packets.
    pub(super) const fn packets(&self) -> usize {
        match self {
            Self::Initial { .. } => cost::CLIENT_INITIAL.packets,
            Self::ServerHandshake => cost::SERVER_HANDSHAKE.packets,
            Self::Data { packets: 0, .. } => cost::CLIENT_HANDSHAKE.packets,
            Self::Data { packets, .. } => *packets as usize,
            Self::Ack | Self::Probe | Self::Refusal | Self::Close | Self::StatelessReset => 1,
            Self::Lost(_) => 0,
        }
    }
}

/// A packet that opens or closes a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ControlPacket {
    Initial,
    ServerHandshake,
    Refusal,
    ClientHandshake,
    Close,
    /// The sender does not know the connection.
    StatelessReset,
}
