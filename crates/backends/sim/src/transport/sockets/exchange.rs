//! TCP exchanges: a connection for one request and its response.

use rumormill_protocol::{BoxedMessage, ConnectionEvent, MessageCategory, NodeId, Status, Time};

use super::{FlightContent, MAX_EXCHANGES, STALL_TIMEOUT, SocketNode};
use crate::transport::{connection_id::ConnectionId, sockets::tcp};

impl SocketNode {
    pub(super) fn accept(&mut self, now: Time, from: NodeId, connection_id: ConnectionId) {
        self.accepted.retain(|_, deadline| *deadline > now);

        // A node that has left has no process to accept the connection.
        let has_left = self.protocol.poll_timeout().is_none()
            && self.protocol.view().status(self.generation.node) == Status::Left;
        if !self.started || has_left || self.accepted.len() >= MAX_EXCHANGES {
            self.push_message(now, from, FlightContent::Refusal(connection_id), None);
            return;
        }

        if self.stays_connected {
            self.open.entry(from).or_default().connection.receiver = connection_id.generation();
        } else {
            self.accepted.insert(connection_id, now + self.tcp_timeout.unwrap_or(STALL_TIMEOUT));
        }
        let syn_ack = FlightContent::SynAck(connection_id, self.generation.number);
        self.push_message(now, from, syn_ack, None);
    }

    /// Sends the request after the handshake, or reports the open connection.
    pub(super) fn handle_syn_ack(
        &mut self,
        now: Time,
        from: NodeId,
        connection_id: ConnectionId,
        generation: u32,
    ) {
        if self.stays_connected {
            return self.handle_dial_result(now, from, connection_id, Some(generation));
        }

        let Some(exchange) = self.dialed.get_mut(&connection_id) else { return };
        // The request is already gone if this is a duplicate.
        let Some((category, message)) = exchange.request.take() else { return };
        exchange.deadline = now + self.tcp_timeout.unwrap_or(STALL_TIMEOUT);
        let peer = exchange.peer;
        let sizes = message.sizes();

        tcp::count_segments(&mut self.elided, &mut self.traffic_counters, peer, tcp::HANDSHAKE_ACK);
        let content = FlightContent::Request(connection_id, message);
        self.push_message(now, peer, content, Some((category, sizes)));
    }

    pub(super) fn respond(
        &mut self,
        now: Time,
        peer: NodeId,
        connection_id: ConnectionId,
        message: Option<(MessageCategory, BoxedMessage)>,
    ) {
        tcp::count_segments(&mut self.elided, &mut self.traffic_counters, peer, tcp::CLOSE_ACCEPTOR);
        let sizes = message.as_ref().map(|(category, message)| (*category, message.sizes()));
        let content = FlightContent::Response(connection_id, message.map(|(_, message)| message));
        self.push_message(now, peer, content, sizes);
    }

    /// Aborts an exchange and reports the failure to the protocol.
    pub(super) fn fail(&mut self, now: Time, connection_id: ConnectionId) {
        let Some(exchange) = self.dialed.remove(&connection_id) else { return };
        if exchange.request.is_some() {
            self.traffic_counters.handshakes_failed += 1;
        }
        self.protocol.handle_connection_event(now, exchange.peer, ConnectionEvent::DialFailed);
    }

    /// Extends the deadline of an exchange, unless the protocol has fixed it.
    pub(super) fn record_progress(&mut self, now: Time, content: &FlightContent) {
        let (FlightContent::Request(connection_id, _) | FlightContent::Response(connection_id, _)) = content
        else {
            return;
        };
        let dialed = self.dialed.get_mut(connection_id).map(|exchange| &mut exchange.deadline);
        if let Some(deadline) = dialed.or(self.accepted.get_mut(connection_id))
            && self.tcp_timeout.is_none()
        {
            *deadline = now + STALL_TIMEOUT;
        }
    }
}
