//! Persistent connections, for protocols with [`Transport::Tcp`](rumormill_protocol::Transport::Tcp).

use rumormill_protocol::{ConnectionEvent, NodeId, Time};

use super::{FlightContent, SocketNode};
use crate::transport::{connection_id::ConnectionId, sockets::tcp};

/// Identifies a one-way connection to a peer. Each new connection replaces the previous one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Connection {
    /// Number of earlier connections that the sender has closed.
    closed: u32,
    /// The generation of the receiver.
    pub(super) receiver: u32,
}

/// Connection state for a peer whose initial connection has been closed or replaced.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PeerConnection {
    pub(super) connection: Connection,
    /// The handshake in progress.
    dial: Option<ConnectionId>,
}

impl SocketNode {
    /// The open connection to a member.
    pub(super) fn connection(&self, to: NodeId) -> Connection {
        self.open.get(&to).map(|open| open.connection).unwrap_or_default()
    }

    /// Whether `content` belongs to a connection that this node has dialed and not closed, or `None` if it answers a
    /// peer's.
    pub(super) fn is_current(&self, to: NodeId, content: &FlightContent) -> Option<bool> {
        match content {
            FlightContent::Message(connection, _) => Some(*connection == self.connection(to)),
            FlightContent::Syn(connection_id) if self.stays_connected => {
                Some(self.open.get(&to)?.dial == Some(*connection_id))
            }
            FlightContent::Syn(connection_id) => {
                Some(self.dialed.get(connection_id).is_some_and(|exchange| exchange.request.is_some()))
            }
            FlightContent::Request(connection_id, _) => Some(self.dialed.contains_key(connection_id)),
            _ => None,
        }
    }

    pub(super) fn dial(&mut self, now: Time, peer: NodeId) {
        self.dials += 1;
        self.traffic_counters.dials += 1;
        let connection_id = ConnectionId::new(self.generation.node, self.generation.number, self.dials);
        self.open.entry(peer).or_default().dial = Some(connection_id);
        self.push_message(now, peer, FlightContent::Syn(connection_id), None);
    }

    /// Completes a dial. `generation` is the peer's, or `None` if it refused the connection.
    pub(super) fn handle_dial_result(
        &mut self,
        now: Time,
        peer: NodeId,
        connection_id: ConnectionId,
        generation: Option<u32>,
    ) {
        let Some(open) = self.open.get_mut(&peer) else { return };
        if open.dial.take_if(|dial| *dial == connection_id).is_none() {
            return;
        }

        let link = if let Some(generation) = generation {
            open.connection.receiver = generation;
            tcp::count_segments(&mut self.elided, &mut self.traffic_counters, peer, tcp::HANDSHAKE_ACK);
            ConnectionEvent::Up
        } else {
            self.traffic_counters.handshakes_failed += 1;
            ConnectionEvent::DialFailed
        };
        self.protocol.handle_connection_event(now, peer, link);
    }

    /// Closes the connection to a member. Messages that have not arrived are lost.
    pub(super) fn close(&mut self, peer: NodeId) {
        let open = self.open.entry(peer).or_default();
        open.connection.closed += 1;
        open.dial = None;
        self.windows.remove(&peer);
    }
}
