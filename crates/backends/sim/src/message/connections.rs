//! Opens and closes a [`MessageNode`]'s connections as its protocol and the connection policy request.

use rumormill_net::{CloseReason, LinkAction};
use rumormill_protocol::{BoxedMessage, Cause, Channel, LinkEvent, NodeId, Output, Sizes, Time};

use super::{connection_state::ConnectionState, cost, node::MessageNode};
use crate::{connection_id::ConnectionId, simulated::FlightSize};

/// One in this many messages is encoded to check its declared size. Long messages are checked less often,
/// because compressing them takes long. Checking one in a thousand of them took a fifth of the time in runs
/// with full state.
const CHECKED_ONE_IN: u64 = 1_024;
const LONG_CHECKED_ONE_IN: u64 = 16 * CHECKED_ONE_IN;
const LONG_BYTES: usize = 4_096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The client waits for the server. The connection policy has a time limit.
    Dialing,
    /// The server waits for the client's answer until this time.
    Accepted(Time),
    /// Established.
    Up,
}

/// A packet that opens or closes a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Control {
    Hello,
    Welcome,
    Refusal,
    Confirm,
    Close,
    /// The sender does not know the connection.
    Unknown,
}

/// A message as the protocol sends it.
#[derive(Debug)]
pub(super) struct OutgoingMessage {
    pub(super) channel: Channel,
    pub(super) cause: Cause,
    pub(super) sizes: Sizes,
    pub(super) message: BoxedMessage,
}

/// The requests of the protocol and of the connection policy.
impl MessageNode {
    /// Executes all requests of the protocol.
    pub(super) fn serve_protocol(&mut self, now: Time) {
        while let Some(output) = self.requests.pop_front().or_else(|| self.protocol.poll_output()) {
            match output {
                Output::Connect(peer) => self.links.pin(now, peer),
                Output::Disconnect(peer) => self.links.unpin(now, peer),
                Output::Release(peer) => self.links.release(peer),
                Output::Introduce { id, address } => self.directory.introduce(id, address),
                Output::Send { to, channel, cause, message } => {
                    assert!(to != self.me, "a protocol must not send to itself");
                    if cause == Cause::Probe {
                        self.traffic_counters.checks += 1;
                    }
                    let sizes = message.sizes();
                    self.check_declared_size(&message, sizes.payload);
                    let queued = OutgoingMessage { channel, cause, sizes, message };
                    match self.links.use_connection(now, to) {
                        Some(connection_id) => self.hand_over(connection_id, queued),
                        None => self.links.wait(now, to, sizes.compressed, queued),
                    }
                }
                Output::Event(event) => self.events.push_back(event),
            }
        }
    }

    /// Executes the actions of the connection policy. Returns whether there were any.
    pub(super) fn serve_links(&mut self, now: Time) -> bool {
        let mut any = false;
        while let Some(action) = self.links.poll_action() {
            any = true;
            match action {
                LinkAction::Dial(peer) => self.dial(now, peer),
                LinkAction::Close(connection_id, reason) => self.close(now, connection_id, reason),
                LinkAction::Notify(peer, link) => {
                    if link == LinkEvent::Up {
                        while let Some(connection_id) = self.links.use_connection(now, peer) {
                            let Some(queued) = self.links.pop_waiting(peer) else { break };
                            self.hand_over(connection_id, queued);
                        }
                    }
                    self.protocol.handle_link(now, peer, link);
                }
            }
        }
        any
    }

    /// Queues a message on an open connection.
    fn hand_over(&mut self, connection_id: ConnectionId, message: OutgoingMessage) {
        let Some(end) = self.ends.get_mut(&connection_id) else { return };
        if end.outgoing.is_empty() {
            self.dirty.push(connection_id);
        }
        end.outgoing.push(message);
    }

    /// Encodes some messages to check their declared size.
    fn check_declared_size(&mut self, message: &BoxedMessage, payload: usize) {
        self.messages += 1;
        let one_in = if payload < LONG_BYTES { CHECKED_ONE_IN } else { LONG_CHECKED_ONE_IN };
        if self.messages.is_multiple_of(one_in) {
            let encoded = message.encode(&mut Vec::new()).payload;
            assert_eq!(encoded, payload, "the declared size of a message must be right");
        }
    }

    pub(super) fn wake_by(&mut self, time: Time) {
        self.wake = Some(self.wake.map_or(time, |wake| wake.min(time)));
    }
}

/// The life of a connection.
impl MessageNode {
    fn dial(&mut self, now: Time, peer: NodeId) {
        if self.directory.address(peer).is_none() || self.ends.len() >= self.model.links.connections {
            self.links.dial_failed(now, peer);
            return;
        }
        self.dials += 1;
        self.traffic_counters.dials += 1;
        let connection_id = ConnectionId::new(self.me, self.generation, self.dials);
        self.ends.insert(connection_id, ConnectionState::new(peer, Stage::Dialing, now));
        self.links.dialing(peer, connection_id);
        self.queue_control(now, peer, connection_id, Control::Hello);
    }

    pub(super) fn accept(&mut self, now: Time, from: NodeId, connection_id: ConnectionId) {
        let answer = match self.ends.get(&connection_id).map(|end| end.stage) {
            Some(Stage::Accepted(_)) => Control::Welcome,
            // The connection is past its handshake, so this request is a duplicate.
            Some(_) => return,
            None if !self.started || self.ends.len() >= self.model.links.connections => Control::Refusal,
            None => {
                let deadline = now + self.model.links.dial_timeout;
                self.ends.insert(connection_id, ConnectionState::new(from, Stage::Accepted(deadline), now));
                self.wake_by(deadline);
                Control::Welcome
            }
        };
        self.queue_control(now, from, connection_id, answer);
    }

    /// The server has accepted a connection. Returns false for a duplicate of its answer.
    pub(super) fn handle_welcome(&mut self, now: Time, connection_id: ConnectionId) -> bool {
        let Some(end) = self.ends.get_mut(&connection_id) else { return false };
        end.record_activity(now);
        if end.stage != Stage::Dialing {
            return false;
        }
        end.stage = Stage::Up;
        let peer = end.peer;
        self.queue_control(now, peer, connection_id, Control::Confirm);
        self.links.connected(now, peer, connection_id, self.me);
        true
    }

    /// Handles data that requires an established connection. Returns whether the connection is established now.
    pub(super) fn establish(&mut self, now: Time, from: NodeId, connection_id: ConnectionId) -> bool {
        let Some(end) = self.ends.get_mut(&connection_id) else {
            self.queue_control(now, from, connection_id, Control::Unknown);
            return false;
        };
        end.record_activity(now);
        match end.stage {
            Stage::Up => return true,
            // This data has overtaken the server's answer.
            Stage::Dialing => return false,
            Stage::Accepted(_) => end.stage = Stage::Up,
        }
        end.confirms_handshake = true;
        self.links.connected(now, from, connection_id, from);

        let FlightSize { packets, bytes } = cost::HANDSHAKE_DONE;
        self.elided.send_ahead(&mut self.traffic_counters, from, packets as u64, bytes as u64);
        self.traffic_counters.handshake_bytes += bytes as u64;
        self.wake_by(now + self.model.idle_timeout);

        // The protocol must learn about the connection before it receives messages on it.
        self.serve_links(now);
        self.ends.contains_key(&connection_id)
    }

    /// Handles a connection that the peer has closed or does not know.
    pub(super) fn end_lost(&mut self, now: Time, connection_id: ConnectionId) {
        let Some(end) = self.forget(now, connection_id) else { return };
        match end.stage {
            Stage::Up => self.links.lost(now, end.peer, connection_id),
            Stage::Dialing => {
                self.traffic_counters.handshakes_failed += 1;
                self.links.dial_failed(now, end.peer);
            }
            Stage::Accepted(_) => self.traffic_counters.handshakes_failed += 1,
        }
    }

    /// Closes a connection. The connection policy has removed it or will do so next.
    fn close(&mut self, now: Time, connection_id: ConnectionId, reason: CloseReason) {
        let Some(end) = self.forget(now, connection_id) else { return };
        if end.stage != Stage::Up {
            self.traffic_counters.handshakes_failed += 1;
        }
        if reason == CloseReason::Overflow {
            self.traffic_counters.overflows += 1;
        }
        self.queue_control(now, end.peer, connection_id, Control::Close);
    }

    /// Closes an established connection that cannot go on, and tells the connection policy.
    pub(super) fn abort(&mut self, now: Time, connection_id: ConnectionId, reason: CloseReason) {
        if let Some(peer) = self.ends.get(&connection_id).map(|end| end.peer) {
            self.close(now, connection_id, reason);
            self.links.lost(now, peer, connection_id);
        }
    }

    fn queue_control(&mut self, now: Time, to: NodeId, connection_id: ConnectionId, control: Control) {
        match control {
            // Packets for the previous generation go to its old address, where nobody answers after a move.
            Control::Unknown if self.has_moved => return,
            Control::Hello => self.wake_by(now + cost::INITIAL_TIMEOUT),
            _ => {}
        }
        self.answers.push((to, connection_id, control));
    }

    fn forget(&mut self, now: Time, connection_id: ConnectionId) -> Option<ConnectionState<BoxedMessage>> {
        let end = self.ends.remove(&connection_id)?;
        // Acknowledgments that were already due still count.
        if let Some(bytes) = end.overdue_ack_bytes(now, self.model.links.ack_delay) {
            self.acks.push((end.peer, bytes));
        }
        Some(end)
    }
}
