use std::net::SocketAddr;

use crate::{Cause, Event, NodeId};

/// A request from the protocol to the backend. See [`crate::Protocol`] for the order of calls.
#[derive(Debug)]
pub enum Output<M> {
    /// Keep a connection to this peer until [`Output::Disconnect`]. The backend dials it if necessary.
    Connect(NodeId),
    /// The connection to this peer is not needed any more. The backend may close it when it is idle.
    Disconnect(NodeId),
    /// This node has received everything that it wants from the peer. The backend closes the connection
    /// immediately, unless `Connect` keeps it. Data in flight is lost.
    Release(NodeId),
    /// This node learned the address of a member, so the backend can dial it from now on.
    Introduce {
        /// The member.
        id: NodeId,
        /// Its address.
        address: SocketAddr,
    },
    /// Send a message to a peer. Without a connection, the backend dials first.
    Send {
        /// The receiver.
        to: NodeId,
        /// How the message is sent.
        channel: Channel,
        /// The purpose of the message.
        cause: Cause,
        /// The message.
        message: M,
    },
    /// Report an event to the measurement.
    Event(Event),
}

/// How a message is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Channel {
    /// Delivered at most once and in any order. A message that is too large for a packet uses the stream.
    Datagram,
    /// Delivered in order and exactly once as long as the connection exists. If the receiver cannot keep up,
    /// the connection is closed instead of losing a message.
    Stream,
}

/// The transport that a protocol uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// QUIC connections between peers, which are kept for later messages.
    Quic,
    /// UDP for [`Channel::Datagram`], and TCP for [`Channel::Stream`]. A stream message opens a TCP
    /// connection. The receiver's next stream message to the sender is the answer, and then the connection is
    /// closed. The only [`LinkEvent`] is [`LinkEvent::DialFailed`], if there was no answer.
    ///
    /// Messages go to the first address of a node, or to the one of the last [`Output::Introduce`].
    Sockets,
    /// TCP connections between members, which stay open. They are neither encrypted nor multiplexed.
    /// [`Command::Warm`](crate::Command::Warm) opens those between all members.
    /// After a restart, [`Output::Connect`] opens a new one, and [`Output::Release`] closes it.
    /// Each direction has its own connection, so acknowledgments never ride on answers.
    /// A message can overtake a longer one to the same peer.
    Tcp,
}

/// A change of the connection to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkEvent {
    /// A connection was established by either end. Its stream is empty.
    Up,
    /// The connection has ended. Undelivered data is lost.
    Down,
    /// The peer could not be reached. Messages that waited for the connection are dropped.
    DialFailed,
}
