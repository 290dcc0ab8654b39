use quinn_proto::ConnectionHandle;
use rumormill_protocol::{
    BoxedMessage, Cause, Channel, LinkEvent, MAX_MESSAGE_BYTES, NodeId, Output, Sizes, Time,
};

use super::QuicNode;
use crate::{
    connection::{Connection, Stage},
    links::{CloseReason, LinkAction},
    name::server_name,
};

/// An encoded message that will be sent on a connection.
#[derive(Debug)]
pub(super) struct QueuedMessage<B> {
    channel: Channel,
    cause: Cause,
    sizes: Sizes,
    body: B,
}

impl QuicNode {
    /// Executes all requests of the protocol and of the connection policy.
    pub(super) fn drain(&mut self, now: Time) {
        let mut body = std::mem::take(&mut self.scratch);
        loop {
            while let Some(output) = self.protocol.poll_output() {
                self.apply_output(now, output, &mut body);
            }
            if !self.apply_link_actions(now) {
                self.scratch = body;
                return;
            }
        }
    }

    fn apply_output(&mut self, now: Time, output: Output<BoxedMessage>, body: &mut Vec<u8>) {
        match output {
            Output::Connect(peer) => self.links.pin(now, peer),
            Output::Disconnect(peer) => self.links.unpin(now, peer),
            Output::Release(peer) => self.links.release(peer),
            Output::Introduce { id, address } => self.directory.introduce(id, address),
            Output::Send { to, channel, cause, message } => {
                body.clear();
                let sizes = message.encode(body);
                self.dispatch(now, to, QueuedMessage { channel, cause, sizes, body });
            }
            Output::Event(event) => self.events.push_back(event),
        }
    }

    /// Executes the actions of the connection policy. Returns whether there were any.
    pub(super) fn apply_link_actions(&mut self, now: Time) -> bool {
        let mut any = false;
        while let Some(action) = self.links.poll_action() {
            any = true;
            match action {
                LinkAction::Dial(peer) => self.dial(now, peer),
                LinkAction::Close(handle, reason) => self.close(now, handle, reason),
                LinkAction::Notify(peer, link) => {
                    if link == LinkEvent::Up {
                        self.send_waiting(now, peer);
                    }
                    self.protocol.handle_link(now, peer, link);
                }
            }
        }
        any
    }

    fn dispatch(&mut self, now: Time, to: NodeId, queued: QueuedMessage<&[u8]>) {
        let QueuedMessage { channel, cause, sizes, body } = queued;
        if cause == Cause::Probe {
            self.traffic_counters.checks += 1;
        }
        assert!(body.len() <= MAX_MESSAGE_BYTES, "a protocol must split larger data");
        assert!(to != self.me, "a protocol must not send to itself");
        if let Some(handle) = self.links.use_connection(now, to) {
            self.hand_over(now, to, handle, &queued);
        } else {
            self.links.wait(
                now,
                to,
                body.len(),
                QueuedMessage { channel, cause, sizes, body: Box::from(body) },
            );
        }
    }

    fn send_waiting(&mut self, now: Time, peer: NodeId) {
        while let Some(handle) = self.links.use_connection(now, peer) {
            let Some(queued) = self.links.pop_waiting(peer) else { return };
            self.hand_over(now, peer, handle, &queued);
        }
    }

    fn hand_over<B: AsRef<[u8]>>(
        &mut self,
        now: Time,
        to: NodeId,
        handle: ConnectionHandle,
        queued: &QueuedMessage<B>,
    ) {
        let Some(connection) = self.connections.get_mut(handle) else { return };
        self.traffic_counters.begin_message(queued.cause, queued.sizes);
        let sent = connection.send(queued.channel, queued.cause, queued.body.as_ref());
        self.connections.mark_needs_transmit(handle);
        if let Err(reason) = sent {
            self.abandon(now, to, handle, reason);
        }
    }

    fn dial(&mut self, now: Time, peer: NodeId) {
        if self.connections.len() >= self.connections_max {
            self.links.dial_failed(now, peer);
            return;
        }
        let address = self.directory.address(peer);
        let instant = self.clock.instant(now);
        let dialed = address.and_then(|address| {
            self.endpoint.connect(instant, self.client.clone(), address, &server_name(peer)).ok()
        });
        let Some((handle, quic)) = dialed else {
            self.links.dial_failed(now, peer);
            return;
        };
        self.traffic_counters.dials += 1;
        self.connections.insert(handle, Connection::new(quic, Stage::Dialing(peer)));
        self.links.dialing(peer, handle);
    }

    /// Closes an established connection because of an error, and tells the connection policy.
    pub(super) fn abandon(&mut self, now: Time, peer: NodeId, handle: ConnectionHandle, reason: CloseReason) {
        if reason == CloseReason::Overflow {
            self.traffic_counters.overflows += 1;
        }
        self.close(now, handle, reason);
        self.links.lost(now, peer, handle);
    }

    /// Closes a connection. The connection policy has removed it or will do so next.
    pub(super) fn close(&mut self, now: Time, handle: ConnectionHandle, reason: CloseReason) {
        let Some(connection) = self.connections.get_mut(handle) else { return };
        if matches!(connection.stage, Stage::Dialing(_) | Stage::Accepting(_)) {
            self.traffic_counters.handshakes_failed += 1;
        }
        connection.close(self.clock.instant(now), reason);
        self.connections.mark_needs_transmit(handle);
    }
}
