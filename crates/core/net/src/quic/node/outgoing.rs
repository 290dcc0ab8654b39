//! Carries out the sends, dials and closes requested by the protocol and the connection pool.

use std::cell::RefCell;

use quinn_proto::ConnectionHandle;
use rumormill_protocol::{
    BoxedMessage, Channel, ConnectionEvent, MAX_MESSAGE_BYTES, MessageCategory, MessageSizes, NodeId, Output,
    Time,
};

use super::QuicNode;
use crate::{
    pool::{CloseReason, PoolAction},
    quic::connection::{Connection, QuicState},
    tls::name::server_name,
};

thread_local! {
    /// The message being sent. With one buffer per node, it would rarely be in the CPU cache.
    static ENCODED: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// An encoded message that will be sent on a connection.
#[derive(Debug)]
pub(super) struct QueuedMessage<B> {
    channel: Channel,
    category: MessageCategory,
    sizes: MessageSizes,
    body: B,
}

impl QuicNode {
    /// Drains the protocol's outputs and the pool's actions, each of which can trigger more of the other.
    pub(super) fn drain(&mut self, now: Time) {
        loop {
            while let Some(output) = self.protocol.poll_output() {
                self.apply_output(now, output);
            }
            if !self.apply_link_actions(now) {
                return;
            }
        }
    }

    fn apply_output(&mut self, now: Time, output: Output<BoxedMessage>) {
        match output {
            Output::Pin(peer) => self.links.pin(now, peer),
            Output::Unpin(peer) => self.links.unpin(now, peer),
            Output::Close(peer) => self.links.close_if_unpinned(peer),
            Output::SetAddress { id, address } => self.directory.set_address(id, address),
            Output::Send { to, channel, category, message } => ENCODED.with_borrow_mut(|body| {
                body.clear();
                let sizes = message.encode(body);
                self.dispatch(now, to, QueuedMessage { channel, category, sizes, body });
            }),
            Output::Event(event) => self.events.push_back(event),
        }
    }

    /// Performs the pool's pending actions, returning whether there were any.
    pub(super) fn apply_link_actions(&mut self, now: Time) -> bool {
        let mut any = false;
        while let Some(action) = self.links.poll_action() {
            any = true;
            match action {
                PoolAction::Dial(peer) => self.dial(now, peer),
                PoolAction::Close(handle, reason) => self.close(now, handle, reason),
                PoolAction::Notify(peer, link) => {
                    if link == ConnectionEvent::Up {
                        self.send_waiting(now, peer);
                    }
                    self.protocol.handle_connection_event(now, peer, link);
                }
            }
        }

        any
    }

    fn dispatch(&mut self, now: Time, to: NodeId, queued: QueuedMessage<&[u8]>) {
        let QueuedMessage { channel, category, sizes, body } = queued;

        assert!(body.len() <= MAX_MESSAGE_BYTES, "a protocol must split larger data");
        assert!(to != self.me, "a protocol must not send to itself");

        if let Some(handle) = self.links.use_connection(now, to) {
            self.submit(now, to, handle, &queued);
        } else {
            self.links.enqueue(
                now,
                to,
                body.len(),
                QueuedMessage { channel, category, sizes, body: Box::from(body) },
            );
        }
    }

    fn send_waiting(&mut self, now: Time, peer: NodeId) {
        while let Some(handle) = self.links.use_connection(now, peer) {
            let Some(queued) = self.links.pop_queued(peer) else { return };
            self.submit(now, peer, handle, &queued);
        }
    }

    fn submit<B: AsRef<[u8]>>(
        &mut self,
        now: Time,
        to: NodeId,
        handle: ConnectionHandle,
        queued: &QueuedMessage<B>,
    ) {
        let Some(connection) = self.connections.get_mut(handle) else { return };
        self.traffic_counters.begin_message(queued.category, queued.sizes);
        let sent = connection.send(queued.channel, queued.category, queued.body.as_ref());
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
        self.connections.insert(handle, Connection::new(quic, QuicState::Dialing(peer)));
        self.links.dialing(peer, handle);
    }

    /// Closes an established connection after an error, and notifies the pool.
    pub(super) fn abandon(&mut self, now: Time, peer: NodeId, handle: ConnectionHandle, reason: CloseReason) {
        if reason == CloseReason::Overflow {
            self.traffic_counters.slow_peer_disconnects += 1;
        }
        self.close(now, handle, reason);
        self.links.disconnected(now, peer, handle);
    }

    /// Closes a connection without notifying the pool, which is left to the caller.
    pub(super) fn close(&mut self, now: Time, handle: ConnectionHandle, reason: CloseReason) {
        let Some(connection) = self.connections.get_mut(handle) else { return };
        if matches!(connection.state, QuicState::Dialing(_) | QuicState::Accepting(_)) {
            self.traffic_counters.handshakes_failed += 1;
        }
        let state = connection.state;
        let was_answered = connection.quic.stats().udp_rx.datagrams > 0;
        connection.close(self.clock.instant(now), reason);

        if let QuicState::Accepting(deadline) = state {
            self.links.accept_failed(now, deadline, self.connections.longest_round_trip());
        } else if reason == CloseReason::TimedOut && was_answered {
            self.links.dial_stalled(now, self.connections.longest_round_trip());
        }
        self.connections.mark_needs_transmit(handle);
    }
}
