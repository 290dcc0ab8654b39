//! Carries out the protocol's outputs.

use std::{collections::VecDeque, net::SocketAddr};

use rumormill_net::PacketProtocol;
use rumormill_protocol::{BoxedMessage, Channel, MessageCategory, NodeId, Output, Time};

use super::{DIAL_TIMEOUT, FlightContent, MAX_DATAGRAM_BYTES, SocketFlight, SocketNode, TcpExchange};
use crate::{
    host::Outbox,
    transport::{
        connection_id::ConnectionId,
        sockets::fragments::{Fragments, fragments, full_fragment_bytes},
    },
};

impl SocketNode {
    /// Executes all requests of the protocol.
    pub(super) fn handle_protocol_outputs(&mut self, now: Time) {
        while let Some(output) = self.requests.pop_front().or_else(|| self.protocol.poll_output()) {
            self.handle_output(now, output);
        }
        // Free the buffer. A burst can hold one message per member, which adds up over thousands of
        // nodes.
        self.requests = VecDeque::new();
    }

    fn handle_output(&mut self, now: Time, output: Output<BoxedMessage>) {
        match output {
            Output::Send { to, channel, category, message } => self.send(now, to, channel, category, message),
            Output::Event(event) => self.events.push_back(event),
            Output::SetAddress { id, address } => self.set_address(id, address),
            Output::Pin(peer) if self.stays_connected => self.dial(now, peer),
            Output::Close(peer) if self.stays_connected => self.close(peer),
            // There are no persistent connections.
            Output::Pin(_) | Output::Unpin(_) | Output::Close(_) => {}
        }
    }

    /// Stores the address for the next messages to a node.
    fn set_address(&mut self, id: NodeId, address: SocketAddr) {
        let Some(first) = self.address_book.get(id.index()) else { return };
        match address.port().saturating_sub(first.port()) {
            0 => self.address_changes.remove(&id),
            address_changes => self.address_changes.insert(id, address_changes),
        };
    }

    pub(super) fn address_changes_of(&self, node: NodeId) -> u16 {
        self.address_changes.get(&node).copied().unwrap_or_default()
    }

    fn send(
        &mut self,
        now: Time,
        to: NodeId,
        channel: Channel,
        category: MessageCategory,
        message: BoxedMessage,
    ) {
        assert!(to != self.generation.node, "a protocol must not send to itself");

        if channel == Channel::Datagram {
            return self.datagrams.push((to, self.address_changes_of(to), category, message));
        }

        if self.stays_connected {
            let connection = self.connection(to);
            let sizes = message.sizes();
            self.push_message(now, to, FlightContent::Message(connection, message), Some((category, sizes)));
            return;
        }

        // A stream message to a peer with an open request is the response to it.
        if let Some(index) = self.unanswered.iter().position(|(peer, _)| *peer == to) {
            let (peer, connection_id) = self.unanswered.remove(index);
            self.respond(now, peer, connection_id, Some((category, message)));
            return;
        }

        self.dials += 1;
        self.traffic_counters.dials += 1;
        let connection_id = ConnectionId::new(self.generation.node, self.generation.number, self.dials);
        let deadline = now + self.tcp_timeout.unwrap_or(DIAL_TIMEOUT);
        let exchange = TcpExchange { peer: to, deadline, request: Some((category, message)) };
        self.dialed.insert(connection_id, exchange);
        self.push_message(now, to, FlightContent::Syn(connection_id), None);
    }

    pub(super) fn send_datagram(
        &mut self,
        to: NodeId,
        address_changes: u16,
        category: MessageCategory,
        message: BoxedMessage,
        outbox: &mut Outbox<'_, SocketFlight>,
    ) {
        let sizes = message.sizes();
        if sizes.compressed > MAX_DATAGRAM_BYTES {
            self.traffic_counters.send_errors += 1;
            return;
        }

        let Fragments { packets, overcounted_header_bytes } = fragments(self.network.ip, sizes.compressed);
        // This is smaller than the message by the UDP headers that its later IPv4 fragments don't carry.
        let bytes = sizes.compressed - overcounted_header_bytes;
        self.traffic_counters.message(category, sizes);
        self.traffic_counters.packets += packets as u64;
        self.traffic_counters.quic_bytes += bytes as u64;
        self.traffic_counters.overcounted_header_bytes += overcounted_header_bytes as u64;

        let protocol = match packets {
            1 => PacketProtocol::Udp,
            _ => PacketProtocol::Fragments { full_bytes: full_fragment_bytes(self.network.ip) },
        };
        let content = FlightContent::Datagram(message);
        let flight = SocketFlight::Whole { packets: packets as u32, address_changes, content };
        // UDP doesn't retransmit.
        drop(outbox.send_over(protocol, to, packets, bytes, flight));
    }
}
