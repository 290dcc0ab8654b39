use std::time::Duration;

use rumormill_protocol::BoxedMessage;

use super::cost;
use crate::{connection_id::ConnectionId, simulated::Volume};

/// A transfer between two nodes. It consists of one or several QUIC packets.
#[derive(Clone, Debug)]
pub(crate) struct MessageFlight {
    pub(super) connection_id: ConnectionId,
    pub(super) content: FlightContent,
}

#[derive(Clone, Debug)]
pub(super) enum FlightContent {
    /// The client's first flight, with the destination port.
    Hello { port: u16 },
    /// The server accepts the connection.
    Welcome,
    /// The server refuses the connection.
    Refusal,
    /// Messages on an established connection. The client's second flight is such a flight without messages.
    Data {
        /// Number of this flight, to detect duplicates.
        number: u32,
        /// Number of QUIC packets.
        packets: u32,
        /// Number of messages that are datagrams. They are first.
        datagrams: u32,
        /// Number of this flight among those with stream messages.
        sequence: u32,
        /// How often this flight was lost at the receiver.
        failures: u32,
        /// How long losses have delayed its messages.
        delayed: Duration,
        messages: Vec<BoxedMessage>,
    },
    /// Only an acknowledgement. Most of them are counted and not simulated. This one keeps a connection from being idle.
    Ack,
    /// A packet whose acknowledgement reveals the loss of earlier ones.
    Probe,
    /// The receiver's downlink or CPU had no room for a flight. Its sender gets the stream messages back.
    Lost(LostFlight),
    /// The sender has closed the connection.
    Close,
    /// The sender does not know the connection.
    Unknown,
}

/// Stream messages of a flight that the sender must send again.
#[derive(Clone, Debug)]
pub(super) struct LostFlight {
    pub(super) volume: Volume,
    /// See [`FlightContent::Data`].
    pub(super) sequence: u32,
    pub(super) messages: Vec<BoxedMessage>,
    /// How often the flight was lost, and how long this has delayed its messages.
    pub(super) failures: u32,
    pub(super) delayed: Duration,
}

impl FlightContent {
    /// The number of QUIC packets.
    pub(super) const fn packets(&self) -> usize {
        match self {
            Self::Hello { .. } => cost::CLIENT_INITIAL.packets,
            Self::Welcome => cost::SERVER_HANDSHAKE.packets,
            Self::Data { packets: 0, .. } => cost::CLIENT_HANDSHAKE.packets,
            Self::Data { packets, .. } => *packets as usize,
            Self::Ack | Self::Probe | Self::Refusal | Self::Close | Self::Unknown => 1,
            Self::Lost(_) => 0,
        }
    }
}
