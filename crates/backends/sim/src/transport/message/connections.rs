//! Opens and closes a [`MessageNode`]'s connections as its protocol and the connection policy request.

use rumormill_net::{CloseReason, PoolAction};
use rumormill_protocol::{BoxedMessage, ConnectionEvent, MessageSizes, NodeId, Output, Time, mix};

use super::{
    connection_state::{ConnectionState, HandshakeState, OutgoingMessage},
    cost,
    flight::ControlPacket,
    node::MessageNode,
};
use crate::{burst::pop_or_free, packet::FlightSize, transport::connection_id::ConnectionId};

/// One in this many messages is encoded to verify its declared size. Large messages are sampled less
/// often, because compressing them at this rate took a fifth of the time in full-state runs.
const CHECKED_ONE_IN: u64 = 1_024;
const LONG_CHECKED_ONE_IN: u64 = 16 * CHECKED_ONE_IN;
const LONG_BYTES: usize = 4_096;

/// Requests from the protocol and the connection policy.
impl MessageNode {
    /// Executes all requests of the protocol.
    pub(super) fn handle_protocol_outputs(&mut self, now: Time) {
        while let Some(output) = pop_or_free(&mut self.requests).or_else(|| self.protocol.poll_output()) {
            match output {
                Output::Pin(peer) => self.links.pin(now, peer),
                Output::Unpin(peer) => self.links.unpin(now, peer),
                Output::Close(peer) => self.links.close_if_unpinned(peer),
                Output::SetAddress { id, address } => self.directory.set_address(id, address),
                Output::Send { to, channel, category, message } => {
                    assert!(to != self.me, "a protocol must not send to itself");

                    let sizes = self.sizes(now, &message);
                    self.check_declared_size(&message, sizes.payload);
                    let queued = OutgoingMessage { channel, category, sizes, message };
                    match self.links.use_connection(now, to) {
                        Some(connection_id) => self.queue_message(connection_id, queued),
                        None => self.links.enqueue(now, to, sizes.compressed, queued),
                    }
                }
                Output::Event(event) => self.events.push_back(event),
            }
        }
    }

    /// Executes the actions of the connection policy. Returns whether there were any.
    pub(super) fn handle_link_actions(&mut self, now: Time) -> bool {
        let mut any = false;
        while let Some(action) = self.links.poll_action() {
            any = true;
            match action {
                PoolAction::Dial(peer) => self.dial(now, peer),
                PoolAction::Close(connection_id, reason) => self.close(now, connection_id, reason),
                PoolAction::Notify(peer, link) => {
                    if link == ConnectionEvent::Up {
                        while let Some(connection_id) = self.links.use_connection(now, peer) {
                            let Some(queued) = self.links.pop_queued(peer) else { break };
                            self.queue_message(connection_id, queued);
                        }
                    }
                    self.protocol.handle_connection_event(now, peer, link);
                }
            }
        }
        any
    }

    /// Queues a message on an open connection.
    fn queue_message(&mut self, connection_id: ConnectionId, message: OutgoingMessage) {
        let Some(conn) = self.connections.get_mut(&connection_id) else { return };
        if conn.outgoing.is_empty() {
            self.dirty.push(connection_id);
        }
        conn.outgoing.push(message);
    }

    #[inline]
    fn sizes(&self, now: Time, message: &BoxedMessage) -> MessageSizes {
        let Some(sampler) = &self.model.compression else { return message.sizes() };
        sampler.sizes(message.as_ref(), mix(mix(now.nanos() ^ self.messages << 40) ^ u64::from(self.me.0)))
    }

    /// Encodes a sample of messages to verify their declared size.
    fn check_declared_size(&mut self, message: &BoxedMessage, payload: usize) {
        self.messages += 1;
        let one_in = if payload < LONG_BYTES { CHECKED_ONE_IN } else { LONG_CHECKED_ONE_IN };
        if self.messages.is_multiple_of(one_in) {
            let encoded = message.encode(&mut Vec::new()).payload;
            assert_eq!(encoded, payload, "declared message size differs from the encoded size");
        }
    }

    pub(super) fn wake_by(&mut self, time: Time) {
        self.wake = Some(self.wake.map_or(time, |wake| wake.min(time)));
    }
}

/// Connection lifecycle.
impl MessageNode {
    fn dial(&mut self, now: Time, peer: NodeId) {
        if self.directory.address(peer).is_none() || self.connections.len() >= self.model.links.connections {
            self.links.dial_failed(now, peer);
            return;
        }

        self.dials += 1;
        self.traffic_counters.dials += 1;
        let connection_id = ConnectionId::new(self.me, self.generation, self.dials);
        let retry_at = now + cost::initial_timeout(&self.model.links);
        self.connections
            .insert(connection_id, ConnectionState::new(peer, HandshakeState::Dialing(retry_at), now));
        self.wake_by(retry_at);
        self.links.dialing(peer, connection_id);
        self.queue_control(peer, connection_id, ControlPacket::Initial);
    }

    pub(super) fn accept(&mut self, now: Time, from: NodeId, connection_id: ConnectionId) {
        let control = match self.connections.get(&connection_id).map(|conn| conn.stage) {
            Some(HandshakeState::Accepted(_)) => ControlPacket::ServerHandshake,
            // The connection is past its handshake, so this request is a duplicate.
            Some(_) => return,
            None if !self.started || self.connections.len() >= self.model.links.connections => {
                ControlPacket::Refusal
            }
            None => {
                let deadline = now + self.model.links.dial_timeout;
                self.connections.insert(
                    connection_id,
                    ConnectionState::new(from, HandshakeState::Accepted(deadline), now),
                );
                self.wake_by(deadline);
                ControlPacket::ServerHandshake
            }
        };

        self.queue_control(from, connection_id, control);
    }

    /// Handles the server's handshake flight. Returns `false` if it is a duplicate.
    pub(super) fn handle_server_handshake(&mut self, now: Time, connection_id: ConnectionId) -> bool {
        let Some(conn) = self.connections.get_mut(&connection_id) else { return false };
        conn.record_activity(now);
        if !matches!(conn.stage, HandshakeState::Dialing(_)) {
            return false;
        }

        conn.stage = HandshakeState::Up;
        let peer = conn.peer;
        self.queue_control(peer, connection_id, ControlPacket::ClientHandshake);
        self.links.connected(now, peer, connection_id, self.me);
        true
    }

    /// Completes the server's handshake when data arrives. Returns whether the connection is established.
    pub(super) fn establish(&mut self, now: Time, from: NodeId, connection_id: ConnectionId) -> bool {
        let Some(conn) = self.connections.get_mut(&connection_id) else {
            self.queue_control(from, connection_id, ControlPacket::StatelessReset);
            return false;
        };

        conn.record_activity(now);
        match conn.stage {
            HandshakeState::Up => return true,
            // The data overtook the server's handshake flight.
            HandshakeState::Dialing(_) => return false,
            HandshakeState::Accepted(_) => conn.stage = HandshakeState::Up,
        }

        conn.confirms_handshake = true;
        self.links.connected(now, from, connection_id, from);

        let FlightSize { packets, bytes } = cost::HANDSHAKE_DONE;
        self.elided.send_ahead(&mut self.traffic_counters, from, packets as u64, bytes as u64);
        self.traffic_counters.handshake_bytes += bytes as u64;
        self.wake_by(now + self.model.idle_timeout);

        // The protocol must learn about the connection before it receives messages on it.
        self.handle_link_actions(now);
        self.connections.contains_key(&connection_id)
    }

    /// Handles a connection that the peer has closed or does not know.
    pub(super) fn connection_lost(&mut self, now: Time, connection_id: ConnectionId) {
        let Some(conn) = self.forget(now, connection_id) else { return };
        match conn.stage {
            HandshakeState::Up => self.links.disconnected(now, conn.peer, connection_id),
            HandshakeState::Dialing(_) => {
                self.traffic_counters.handshakes_failed += 1;
                self.links.dial_failed(now, conn.peer);
            }
            HandshakeState::Accepted(_) => self.traffic_counters.handshakes_failed += 1,
        }
    }

    /// Closes a connection. The connection policy has removed it or will do so next.
    fn close(&mut self, now: Time, connection_id: ConnectionId, reason: CloseReason) {
        let Some(conn) = self.forget(now, connection_id) else { return };
        if conn.stage != HandshakeState::Up {
            self.traffic_counters.handshakes_failed += 1;
        }
        if reason == CloseReason::Overflow {
            self.traffic_counters.slow_peer_disconnects += 1;
        }
        self.queue_control(conn.peer, connection_id, ControlPacket::Close);
    }

    /// Closes an established connection after a fatal error and notifies the connection policy.
    pub(super) fn abort(&mut self, now: Time, connection_id: ConnectionId, reason: CloseReason) {
        if let Some(peer) = self.connections.get(&connection_id).map(|conn| conn.peer) {
            self.close(now, connection_id, reason);
            self.links.disconnected(now, peer, connection_id);
        }
    }

    fn queue_control(&mut self, to: NodeId, connection_id: ConnectionId, control: ControlPacket) {
        // The packet went to the previous generation's address, so nothing is there to send a reset.
        if !(control == ControlPacket::StatelessReset && self.has_changed_port) {
            self.pending_control.push((to, connection_id, control));
        }
    }

    fn forget(&mut self, now: Time, connection_id: ConnectionId) -> Option<ConnectionState<BoxedMessage>> {
        let conn = self.connections.remove(&connection_id)?;
        // Acknowledgments that were already due still count.
        if let Some(bytes) = conn.overdue_ack_bytes(now, self.model.links.ack_delay) {
            self.acks.push((conn.peer, bytes));
        }
        Some(conn)
    }
}
