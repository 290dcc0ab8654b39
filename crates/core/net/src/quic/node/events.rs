//! Handles connection timers, QUIC events and incoming messages.

use quinn_proto::{ConnectionHandle, EndpointEvent, Event, Side, StreamEvent};
use rumormill_protocol::{NodeId, Time};

use super::QuicNode;
use crate::{
    pool::CloseReason,
    quic::connection::{Connection, QuicState},
};

impl QuicNode {
    /// Runs a connection's timers and handles its events, once it has nothing left to transmit.
    pub(super) fn process_events(&mut self, now: Time, handle: ConnectionHandle) {
        self.expire(now, handle);
        let drained = self.forward_endpoint_events(handle);

        let mut lost = false;
        while let Some(event) = self.connections.get_mut(handle).and_then(|connection| connection.quic.poll())
        {
            match event {
                Event::Connected => self.handle_connected(now, handle),
                Event::ConnectionLost { .. } => lost = true,
                Event::Stream(event) => self.handle_stream(now, handle, &event),
                // These events need no action, because `receive` below reads all datagrams.
                Event::DatagramReceived | Event::DatagramsUnblocked | Event::HandshakeDataReady => {}
            }
        }
        self.receive(now, handle);

        // Handle connection loss last, so that messages received before it are still delivered.
        if lost {
            self.handle_lost(now, handle);
        }

        if let Some(drained) = drained {
            self.endpoint.handle_event(handle, drained);
            self.connections.remove(handle);
            return;
        }

        let Some(connection) = self.connections.get_mut(handle) else { return };
        let timeout = connection.quic.poll_timeout().map(|instant| self.clock.time(instant));
        let deadline = connection.refresh_deadline();
        self.connections.set_deadline(handle, timeout.into_iter().chain(deadline).min());
    }

    fn expire(&mut self, now: Time, handle: ConnectionHandle) {
        let instant = self.clock.instant(now);
        let Some(connection) = self.connections.get_mut(handle) else { return };
        let state = connection.state;
        let timed_out = connection.refresh_deadline().is_some_and(|deadline| deadline <= now);

        if connection.quic.poll_timeout().is_some_and(|timeout| timeout <= instant) {
            connection.quic.handle_timeout(instant);
            self.connections.mark_needs_transmit(handle);
        }

        match state {
            QuicState::Up(peer) if timed_out => self.abandon(now, peer, handle, CloseReason::TimedOut),
            _ if timed_out => self.close(now, handle, CloseReason::TimedOut),
            _ => {}
        }
    }

    /// Forwards a connection's events to the endpoint, except for the drained event, which is returned. That
    /// one frees the handle for reuse, so it has to wait until the connection's other events are handled.
    fn forward_endpoint_events(&mut self, handle: ConnectionHandle) -> Option<EndpointEvent> {
        let Connection { quic, .. } = self.connections.get_mut(handle)?;
        let mut drained = None;
        let mut responded = false;
        while let Some(event) = quic.poll_endpoint_events() {
            if event.is_drained() {
                drained = Some(event);
            } else if let Some(response) = self.endpoint.handle_event(handle, event) {
                quic.handle_event(response);
                responded = true;
            }
        }

        if responded {
            self.connections.mark_needs_transmit(handle);
        }
        drained
    }

    fn handle_stream(&mut self, now: Time, handle: ConnectionHandle, event: &StreamEvent) {
        let Some(connection) = self.connections.get_mut(handle) else { return };
        match (connection.handle_stream(event), connection.state) {
            (Ok(false), _) => {}
            (Ok(true), _) => self.connections.mark_needs_transmit(handle),
            (Err(reason), QuicState::Up(peer)) => self.abandon(now, peer, handle, reason),
            (Err(reason), _) => self.close(now, handle, reason),
        }
    }

    fn handle_connected(&mut self, now: Time, handle: ConnectionHandle) {
        let Some(connection) = self.connections.get_mut(handle) else { return };
        let identity = (self.identify)(&connection.quic).filter(|&peer| peer != self.me);
        let Some(peer) = identity.filter(|&peer| connection.state.accepts_peer(peer)) else {
            let state = connection.state;
            self.close(now, handle, CloseReason::Identity);
            self.handle_failed_handshake(now, state);
            return;
        };

        let dialer = match connection.quic.side() {
            Side::Client => self.me,
            Side::Server => peer,
        };
        connection.state = QuicState::Up(peer);

        // If our final handshake packets are lost, the server gives up after `accept_timeout`. Do the same on
        // the client, where QUIC would otherwise keep retransmitting until the idle timeout.
        connection.confirm_by = (dialer == self.me).then(|| now + self.accept_timeout);

        self.links.connected(now, peer, handle, dialer);
        // The protocol must learn about the connection before it receives messages on it.
        self.apply_link_actions(now);
    }

    fn handle_lost(&mut self, now: Time, handle: ConnectionHandle) {
        let Some(connection) = self.connections.get_mut(handle) else { return };
        let state = std::mem::replace(&mut connection.state, QuicState::Closed);
        match state {
            QuicState::Up(peer) => self.links.disconnected(now, peer, handle),
            QuicState::Dialing(_) | QuicState::Accepting(_) => {
                self.traffic_counters.handshakes_failed += 1;
                self.handle_failed_handshake(now, state);
            }
            QuicState::Closed => {}
        }
    }

    fn handle_failed_handshake(&mut self, now: Time, state: QuicState) {
        match state {
            QuicState::Dialing(peer) => self.links.dial_failed(now, peer),
            QuicState::Accepting(deadline) => {
                self.links.accept_failed(now, deadline, self.connections.longest_round_trip());
            }
            QuicState::Up(_) | QuicState::Closed => {}
        }
    }

    /// Delivers a connection's received messages to the protocol.
    fn receive(&mut self, now: Time, handle: ConnectionHandle) {
        let Some(connection) = self.connections.get_mut(handle) else { return };
        let QuicState::Up(peer) = connection.state else { return };

        let protocol = &mut self.protocol;
        let traffic_counters = &mut self.traffic_counters;
        let outcome = connection.receive(|bytes| {
            let Ok(message) = protocol.decode(&bytes) else {
                traffic_counters.malformed_messages += 1;
                return false;
            };
            protocol.handle_message(now, peer, message);
            true
        });

        match outcome {
            Ok(received) => {
                if received.has_messages {
                    self.links.mark_active(now, peer);
                }
                if received.should_transmit {
                    self.connections.mark_needs_transmit(handle);
                }
            }
            Err(reason) => self.abandon(now, peer, handle, reason),
        }
    }
}

impl QuicState {
    fn accepts_peer(self, peer: NodeId) -> bool {
        match self {
            Self::Dialing(expected) => expected == peer,
            Self::Accepting(_) => true,
            Self::Up(_) | Self::Closed => false,
        }
    }
}
