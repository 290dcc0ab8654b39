//! QUIC fidelity: each connection runs QUIC's state machines, and each packet is an event.

use std::net::SocketAddr;

use bytes::BytesMut;
use rumormill_net::QuicNode;
use rumormill_protocol::{Event, IpVersion, NodeId, Time};

use crate::{
    addresses::{address, node_at},
    host::{Outbox, SimTransport},
};

/// A UDP datagram. It arrives only if the receiver still uses the destination port.
#[derive(Clone, Debug)]
pub(crate) struct Datagram {
    from_port: u16,
    to_port: u16,
    payload: BytesMut,
}

/// The unmodified real node on the simulated network.
impl SimTransport for QuicNode {
    type Packet = Datagram;

    const SIMULATES_EVERY_PACKET: bool = true;

    fn handle_packet(&mut self, now: Time, from: NodeId, packet: Datagram) {
        if packet.to_port == self.address().port() {
            let ip = address(IpVersion::from_address(self.address().ip()), from).ip();
            self.handle_datagram(now, SocketAddr::new(ip, packet.from_port), None, packet.payload);
        }
    }

    fn poll_event(&mut self) -> Option<Event> {
        QuicNode::poll_event(self)
    }

    fn transmit(&mut self, now: Time, outbox: &mut Outbox<'_, Datagram>) {
        let mut packet = std::mem::take(outbox.scratch_buffer());
        while let Some(transmit) = self.poll_transmit(now, &mut packet) {
            if let Some(to) = node_at(transmit.destination) {
                // QUIC handles lost packets itself.
                let payload = BytesMut::from(&packet[..transmit.size]);
                let from_port = self.address().port();
                let to_port = transmit.destination.port();
                let _ = outbox.send(to, 1, transmit.size, Datagram { from_port, to_port, payload });
            }
        }
        *outbox.scratch_buffer() = packet;
    }
}
