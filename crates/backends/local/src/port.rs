use std::{
    collections::{HashMap, VecDeque},
    io,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use bytes::BytesMut;
use rumormill_net::{Egress, TrafficCounters};
use rumormill_protocol::{NodeId, Time};
use tokio::io::{Interest, unix::AsyncFd};

use crate::batch::{GsoBatch, Inbox, NodeSocket, SLOTS, SendOutcome};

/// Maximum number of batches that a node reads before it acts.
/// So one acknowledgement covers many packets, and a busy node does not block its shard.
const BATCHES_MAX: usize = 64 / SLOTS;

/// Maximum number of packets that wait in a socket. The largest buffer cannot hold more, because the kernel
/// counts at least 256 B per packet.
pub(crate) const WAITING_MAX: usize = 8_192;

/// Maximum number of waiting packets at a blocked node, about 20 MB. Further packets are dropped.
const HELD_MAX: usize = 16_384;

/// Maps the address of each node to its number.
pub(crate) type NodeIdsByAddress = HashMap<SocketAddr, NodeId>;

/// The socket of a node behind the modelled network. It survives crashes, because packets in flight do not
/// depend on their sender.
pub(crate) struct Port {
    socket: Arc<NodeSocket>,
    reader: Reader,
    pub(crate) egress: Egress<QueuedPacket>,
    /// Outgoing packets that wait because the node is blocked.
    held: Option<VecDeque<QueuedPacket>>,
    numbers: Arc<NodeIdsByAddress>,
    offloaded_packets: u64,
    foreign_packets: u64,
}

/// A packet in the modelled network.
#[derive(Clone, Debug)]
pub(crate) struct QueuedPacket {
    destination: SocketAddr,
    bytes: Box<[u8]>,
}

/// The way in which a node gets the packets of its socket.
pub(crate) enum Reader {
    /// In real time, tokio watches the socket. `waker` queues the node in its shard.
    Polled { socket: AsyncFd<Arc<NodeSocket>>, waker: Waker },
    /// With the stepped clock, the shard reads the socket, and [feeds](Port::feed) the node.
    Fed(Vec<(SocketAddr, BytesMut)>),
}

impl Reader {
    /// Registers the socket with the runtime of this thread.
    pub(crate) fn polled(socket: Arc<NodeSocket>, waker: Waker) -> io::Result<Self> {
        // tokio's `UdpSocket` also has an interest in writing, so each sent packet would cause an event.
        #[expect(
            deprecated,
            reason = "its successor is unsafe, and a `NodeSocket` owns its descriptor as that requires"
        )]
        let socket = AsyncFd::with_interest(socket, Interest::READABLE)?;
        Ok(Self::Polled { socket, waker })
    }
}

impl Port {
    pub(crate) const fn new(
        socket: Arc<NodeSocket>,
        reader: Reader,
        egress: Egress<QueuedPacket>,
        numbers: Arc<NodeIdsByAddress>,
    ) -> Self {
        Self { socket, reader, egress, held: None, numbers, offloaded_packets: 0, foreign_packets: 0 }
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
    pub(crate) fn unblock(&mut self, now: Time, gso_batch: &mut GsoBatch) {
        for QueuedPacket { destination, bytes } in self.held.take().unwrap_or_default() {
            self.send(now, destination, &bytes, gso_batch);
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

    /// Sends a packet. With a perfect network, it goes directly into the train.
    pub(crate) fn send(
        &mut self,
        now: Time,
        destination: SocketAddr,
        bytes: &[u8],
        gso_batch: &mut GsoBatch,
    ) {
        if let Some(held) = &mut self.held {
            if held.len() < HELD_MAX {
                held.push_back(QueuedPacket { destination, bytes: bytes.into() });
            } else {
                self.egress.withdraw(1, bytes.len());
            }
        } else if self.egress.is_perfect() {
            self.add_to_gso_batch(destination, bytes, gso_batch);
        } else {
            let to = self.numbers.get(&destination).copied();
            self.egress.send(now, to, bytes.len(), QueuedPacket { destination, bytes: bytes.into() });
            self.flush(now, gso_batch);
        }
    }

    /// Sends the packets that leave the modelled network now.
    pub(crate) fn flush(&mut self, now: Time, gso_batch: &mut GsoBatch) {
        while let Some(packet) = self.egress.poll_due(now) {
            self.add_to_gso_batch(packet.destination, &packet.bytes, gso_batch);
        }
    }

    /// Removes the next packet from the modelled network, before its time. Returns this time, the receiver and the bytes.
    /// Packets to other addresses go directly into the train.
    pub(crate) fn take_in_flight(&mut self, gso_batch: &mut GsoBatch) -> Option<(Time, NodeId, Box<[u8]>)> {
        loop {
            let arrives_at = self.egress.poll_timeout()?;
            let QueuedPacket { destination, bytes } = self.egress.poll_due(arrives_at)?;
            match self.numbers.get(&destination) {
                Some(&to) => return Some((arrives_at, to, bytes)),
                None => self.add_to_gso_batch(destination, &bytes, gso_batch),
            }
        }
    }

    /// Adds a packet to the train. If it does not fit, the earlier ones leave first.
    fn add_to_gso_batch(&mut self, destination: SocketAddr, bytes: &[u8], gso_batch: &mut GsoBatch) {
        if !gso_batch.has_room(&self.socket, destination, bytes) {
            self.hand_over(gso_batch);
        }
        gso_batch.push(destination, bytes);
    }

    /// Gives the train to the kernel. This must happen before another port uses the train.
    pub(crate) fn hand_over(&mut self, gso_batch: &mut GsoBatch) {
        if let Some(departure) = gso_batch.send_batch(&self.socket) {
            self.count(departure);
        }
    }

    /// Counts the kernel's answer to a train of this node.
    pub(crate) fn count(&mut self, departure: SendOutcome) {
        match departure {
            SendOutcome::Accepted { offloaded_packets } => self.offloaded_packets += offloaded_packets,
            SendOutcome::Refused { destination, packet_bytes } => {
                for bytes in packet_bytes {
                    self.egress.refused(self.numbers.get(&destination).copied(), bytes);
                }
            }
        }
    }

    /// Keeps a packet that the shard has read from the socket, until the node receives it.
    pub(crate) fn feed(&mut self, source: SocketAddr, packet: BytesMut) {
        let Reader::Fed(packets) = &mut self.reader else {
            unreachable!("a node in real time reads its own socket")
        };
        packets.push((source, packet));
    }

    /// Whether a paused node has been fed as many packets as the largest socket buffer holds.
    pub(crate) const fn is_full(&self) -> bool {
        matches!(&self.reader, Reader::Fed(packets) if packets.len() >= WAITING_MAX)
    }

    /// Passes on the waiting packets with their senders.
    /// The shard wakes the node again if more packets wait, or when the next one arrives.
    pub(crate) fn receive(&mut self, inbox: &mut Inbox, mut deliver: impl FnMut(SocketAddr, BytesMut)) {
        // QUIC would answer any sender, and the answers would count as bandwidth.
        let mut deliver = |source, packet| {
            if self.numbers.contains_key(&source) {
                deliver(source, packet);
            } else {
                self.foreign_packets += 1;
            }
        };
        let (socket, waker) = match &mut self.reader {
            Reader::Polled { socket, waker } => (socket, waker),
            Reader::Fed(packets) => {
                return std::mem::take(packets)
                    .into_iter()
                    .for_each(|(source, packet)| deliver(source, packet));
            }
        };
        let mut context = Context::from_waker(waker);
        for _ in 0..BATCHES_MAX {
            let Poll::Ready(Ok(mut readiness)) = socket.poll_read_ready(&mut context) else { return };
            // A batch that is not full shows that the socket is empty. That saves the call which would find nothing.
            if !inbox.fill(&self.socket) {
                readiness.clear_ready();
            }
            inbox.for_each_packet(&mut deliver);
        }
        waker.wake_by_ref();
    }

    /// Discards all unread packets.
    pub(crate) fn discard(&mut self) {
        if let Reader::Fed(packets) = &mut self.reader {
            packets.clear();
        }
        for _ in 0..WAITING_MAX {
            if self.socket.socket.recv(&mut [0; 1]).is_err() {
                return;
            }
        }
    }

    /// Corrects the counters of the node by what the modelled network and the kernel did with its packets.
    pub(crate) fn add_traffic_to(&self, now: Time, traffic_counters: &mut TrafficCounters) {
        self.egress.add_traffic_to(now, traffic_counters);
        traffic_counters.offloaded_packets += self.offloaded_packets;
        traffic_counters.foreign_packets += self.foreign_packets;
    }
}
