use std::{
    collections::{HashMap, VecDeque},
    io::Read,
    net::SocketAddr,
    rc::Rc,
    sync::Arc,
};

use rumormill_net::{Egress, NetworkConfig};
use rumormill_protocol::{NodeId, Time};
use socket2::SockRef;
use tokio::net::UdpSocket;

/// Maximum number of packets to discard at once. The largest buffer cannot hold more, because the kernel
/// counts at least 256 B per packet.
const DISCARD_MAX: usize = 8_192;

/// Maximum number of waiting packets at a blocked node, about 20 MB. Further packets are dropped.
const HELD_MAX: usize = 16_384;

/// Maps the address of each node to its number.
pub(crate) type Numbers = HashMap<SocketAddr, NodeId>;

/// The socket of a node behind the modelled network. It survives crashes, because packets in flight do not
/// depend on their sender.
pub(crate) struct Port {
    socket: Rc<UdpSocket>,
    pub(crate) egress: Egress<QueuedPacket>,
    /// Outgoing packets that wait because the node is blocked.
    held: Option<VecDeque<QueuedPacket>>,
    numbers: Arc<Numbers>,
}

/// A packet in the modelled network.
#[derive(Clone, Debug)]
pub(crate) struct QueuedPacket {
    destination: SocketAddr,
    bytes: Box<[u8]>,
}

impl Port {
    pub(crate) fn new(
        socket: UdpSocket,
        network: Arc<NetworkConfig>,
        node: NodeId,
        seed: u64,
        numbers: Arc<Numbers>,
    ) -> Self {
        Self { socket: Rc::new(socket), egress: Egress::new(network, node, seed), held: None, numbers }
    }

    pub(crate) const fn socket(&self) -> &Rc<UdpSocket> {
        &self.socket
    }

    /// Stops incoming packets, and queues outgoing ones.
    pub(crate) fn block(&mut self) {
        self.held.get_or_insert_default();
    }

    /// Whether the node is blocked.
    pub(crate) const fn is_blocked(&self) -> bool {
        self.held.is_some()
    }

    /// Sends all queued packets in order.
    pub(crate) fn unblock(&mut self, now: Time) {
        for QueuedPacket { destination, bytes } in self.held.take().unwrap_or_default() {
            self.send(now, destination, &bytes);
        }
    }

    /// Drops all queued packets, because their process has ended.
    pub(crate) fn drop_held(&mut self) {
        let held = self.held.take().into_iter().flatten();
        for packet in held {
            self.egress.withdraw(1, packet.bytes.len());
        }
    }

    /// The next time at which a packet leaves the modelled network.
    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        self.egress.poll_timeout()
    }

    /// Sends a packet. With a perfect network, it goes directly to the kernel.
    pub(crate) fn send(&mut self, now: Time, destination: SocketAddr, bytes: &[u8]) {
        if let Some(held) = &mut self.held {
            if held.len() < HELD_MAX {
                held.push_back(QueuedPacket { destination, bytes: bytes.into() });
            } else {
                self.egress.withdraw(1, bytes.len());
            }
        } else if self.egress.is_perfect() {
            self.hand_over(destination, bytes);
        } else {
            let to = self.numbers.get(&destination).copied();
            self.egress.send(now, to, bytes.len(), QueuedPacket { destination, bytes: bytes.into() });
            self.flush(now);
        }
    }

    /// Sends the packets that leave the modelled network now.
    pub(crate) fn flush(&mut self, now: Time) {
        while let Some(packet) = self.egress.poll_due(now) {
            self.hand_over(packet.destination, &packet.bytes);
        }
    }

    /// Gives a packet to the kernel, without tokio. Tokio refuses to send until it knows that a new socket is writable.
    fn hand_over(&mut self, destination: SocketAddr, bytes: &[u8]) {
        if SockRef::from(&*self.socket).send_to(bytes, &destination.into()).is_err() {
            self.egress.refused(self.numbers.get(&destination).copied(), bytes.len());
        }
    }

    /// Reads the next incoming packet.
    pub(crate) fn receive(&self, into: &mut [u8]) -> Option<(usize, SocketAddr)> {
        self.socket.try_recv_from(into).ok()
    }

    /// Discards all unread packets.
    pub(crate) fn discard(&self) {
        let socket = SockRef::from(&*self.socket);
        for _ in 0..DISCARD_MAX {
            if (&*socket).read(&mut [0; 1]).is_err() {
                return;
            }
        }
    }
}
