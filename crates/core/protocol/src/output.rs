//! Protocol outputs, transports and connection events.

use std::net::SocketAddr;

use crate::{Event, MessageCategory, NodeId};

/// A request from the protocol to the backend. See [`crate::Protocol`] for the order of calls.
#[derive(Debug)]
pub enum Output<M> {
    /// Keep a connection to this peer open until [`Output::Unpin`], dialing it if necessary.
    Pin(NodeId),
    /// Unpin the connection to this peer, allowing the backend to close it once it is idle.
    Unpin(NodeId),
    /// Close the connection to this peer immediately, unless it is pinned. Data in flight is lost, so use
    /// this only when nothing more is expected from the peer.
    Close(NodeId),
    /// Register a member's address so that the backend can dial it.
    SetAddress {
        /// The member.
        id: NodeId,
        /// Its address.
        address: SocketAddr,
    },
    /// Send a message to a peer, dialing first if there is no connection.
    Send {
        /// The receiver.
        to: NodeId,
        /// The delivery guarantee.
        channel: Channel,
        /// The category under which the bytes are counted.
        category: MessageCategory,
        /// The message.
        message: M,
    },
    /// Report an event to the coordinator.
    Event(Event),
}

/// The delivery guarantee for a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Channel {
    /// Delivered at most once, in any order. Messages too large for one packet fall back to the stream.
    Datagram,
    /// Delivered exactly once and in order for the life of the connection. If the receiver can't keep up, the
    /// connection is closed rather than a message skipped.
    Stream,
}

/// The transport that a protocol uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// QUIC, with connections pooled and reused.
    Quic,
    /// UDP for [`Channel::Datagram`] and short-lived TCP connections for [`Channel::Stream`].
    ///
    /// A stream message opens a connection. The receiver's next stream message to the sender counts as the
    /// response and closes it. The only connection event is [`ConnectionEvent::DialFailed`], raised when no
    /// response arrives.
    ///
    /// Messages go to the address in the latest [`Output::SetAddress`], or else the peer's initial address.
    UdpAndTcp,
    /// Persistent TCP connections, without encryption or multiplexing.
    ///
    /// [`Command::WarmBoot`](crate::Command::WarmBoot) opens a full mesh. A node that restarts loses its
    /// connections, so the protocol must reopen them with [`Output::Pin`]. [`Output::Close`] closes one. Each
    /// direction has its own connection, so ACKs are never piggybacked on responses. A message may overtake a
    /// longer one to the same peer.
    Tcp,
}

/// A change in the state of a peer connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectionEvent {
    /// Either side established a connection, which starts with a fresh stream.
    Up,
    /// The connection closed, and any undelivered data is lost.
    Down,
    /// The peer could not be reached, and the messages queued for it were dropped.
    DialFailed,
}
