//! Connections that stay open, for protocols with [`Transport::Tcp`](rumormill_protocol::Transport::Tcp).

use rumormill_protocol::{LinkEvent, NodeId, Time};

use super::{FlightContent, SocketNode};
use crate::{connection_id::ConnectionId, tcp};

/// The connection of a sender to a receiver. Each new connection replaces the previous one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Connection {
    /// How often the sender has closed a connection to the receiver.
    closed: u32,
    /// The generation of the receiver.
    pub(super) receiver: u32,
}

/// The connection to a member that this node has opened or closed, or that has restarted.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Open {
    pub(super) connection: Connection,
    /// The handshake in progress.
    dial: Option<ConnectionId>,
}

impl SocketNode {
    /// The open connection to a member.
    pub(super) fn connection(&self, to: NodeId) -> Connection {
        self.open.get(&to).map(|open| open.connection).unwrap_or_default()
    }

    /// Whether a message or handshake still belongs to the connection to a member. `None` for segments of other connections.
    pub(super) fn is_current(&self, to: NodeId, content: &FlightContent) -> Option<bool> {
        match content {
            FlightContent::Message(connection, _) => Some(*connection == self.connection(to)),
            FlightContent::Hello(connection_id) => Some(self.open.get(&to)?.dial == Some(*connection_id)),
            _ => None,
        }
    }

    pub(super) fn dial(&mut self, now: Time, peer: NodeId) {
        self.dials += 1;
        self.traffic_counters.dials += 1;
        let connection_id = ConnectionId::new(self.generation.node, self.generation.number, self.dials);
        self.open.entry(peer).or_default().dial = Some(connection_id);
        self.push_segments(now, peer, FlightContent::Hello(connection_id), 1, tcp::HELLO_BYTES);
    }

    /// The peer has accepted a connection, or refused it.
    pub(super) fn handle_answer(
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
            LinkEvent::Up
        } else {
            self.traffic_counters.handshakes_failed += 1;
            LinkEvent::DialFailed
        };
        self.protocol.handle_link(now, peer, link);
    }

    /// Closes the connection to a member. Messages that have not arrived are lost.
    pub(super) fn close(&mut self, peer: NodeId) {
        let open = self.open.entry(peer).or_default();
        open.connection.closed += 1;
        open.dial = None;
    }
}
