//! A node's network attachment: its socket, behind the network model.

use std::{
    collections::{HashMap, VecDeque},
    io,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use bytes::BytesMut;
use rumormill_coordinator::SocketCounts;
use rumormill_net::{Egress, TrafficCounters};
use rumormill_protocol::{NodeId, Time};
use tokio::io::{Interest, unix::AsyncFd};

use crate::io::{GsoBatch, NodeSocket, PacketCounter, RECEIVE_BATCH_SIZE, ReceiveBuffers, SendOutcome};

/// Maximum receive batches per wakeup. Reading several lets one acknowledgment cover many packets, while the
/// limit keeps a busy node from starving its shard.
const MAX_BATCHES: usize = 64 / RECEIVE_BATCH_SIZE;

/// Upper bound on the packets in a socket buffer, given that the kernel charges at least 256 B for each.
pub(crate) const MAX_BUFFERED_PACKETS: usize = 8_192;

/// A blocked node queues at most this many outgoing packets (about 20 MB) and drops the rest.
const MAX_HELD: usize = 16_384;

pub(crate) type NodeIdsByAddress = HashMap<SocketAddr, NodeId>;

/// A node's socket and egress model. It outlives crashes, so packets in flight are still delivered.
pub(crate) struct NetworkPort {
    socket: Arc<NodeSocket>,
    reader: ReceiveMode,
    pub(crate) egress: Egress<QueuedPacket>,
    /// Outgoing packets held back while the node is blocked. `None` if it isn't.
    held: Option<VecDeque<QueuedPacket>>,
    node_ids: Arc<NodeIdsByAddress>,
    counter: Option<PacketCounter>,
    offloaded_packets: u64,
    foreign_packets: u64,
}

/// A packet in the modeled network.
#[derive(Clone, Debug)]
pub(crate) struct QueuedPacket {
    destination: SocketAddr,
    bytes: Box<[u8]>,
}

/// How a node receives packets from its socket.
pub(crate) enum ReceiveMode {
    /// In real time, tokio watches the socket. `waker` queues the node in its shard.
    Polled { socket: AsyncFd<Arc<NodeSocket>>, waker: Waker },
    /// With the stepped clock, the shard reads the socket, and feeds the node.
    FedByShard(Vec<(SocketAddr, BytesMut)>),
}

impl ReceiveMode {
    /// Registers the socket with the runtime of this thread.
    pub(crate) fn polled(socket: Arc<NodeSocket>, waker: Waker) -> io::Result<Self> {
        // tokio's `UdpSocket` also registers write interest, which would trigger an event for every send.
        #[expect(
            deprecated,
            reason = "its replacement is unsafe, and `NodeSocket` owns its descriptor as required"
        )]
        let socket = AsyncFd::with_interest(socket, Interest::READABLE)?;
        Ok(Self::Polled { socket, waker })
    }
}

impl NetworkPort {
    pub(crate) const fn new(
        socket: Arc<NodeSocket>,
        reader: ReceiveMode,
        egress: Egress<QueuedPacket>,
        node_ids: Arc<NodeIdsByAddress>,
        counter: Option<PacketCounter>,
    ) -> Self {
        Self {
            socket,
            reader,
            egress,
            held: None,
            node_ids,
            counter,
            offloaded_packets: 0,
            foreign_packets: 0,
        }
    }

    /// Stops incoming packets, and queues outgoing ones.
    pub(crate) fn block(&mut self) {
        self.held.get_or_insert_default();
    }

    pub(crate) const fn is_blocked(&self) -> bool {
        self.held.is_some()
    }

    /// Sends all queued packets in order.
    pub(crate) fn unblock(&mut self, now: Time, gso_batch: &mut GsoBatch) {
        for QueuedPacket { destination, bytes } in self.held.take().unwrap_or_default() {
            self.send(now, destination, &bytes, gso_batch);
        }
    }

    /// Drops the held packets when the node crashes.
    pub(crate) fn drop_held(&mut self) {
        let held = self.held.take().into_iter().flatten();
        for packet in held {
            self.egress.record_unsent(1, packet.bytes.len());
        }
    }

    /// The next time at which a packet leaves the modeled network.
    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        self.egress.poll_timeout()
    }

    /// Sends a packet through the network model, or straight into the GSO batch if the network is perfect.
    pub(crate) fn send(
        &mut self,
        now: Time,
        destination: SocketAddr,
        bytes: &[u8],
        gso_batch: &mut GsoBatch,
    ) {
        if let Some(held) = &mut self.held {
            if held.len() < MAX_HELD {
                held.push_back(QueuedPacket { destination, bytes: bytes.into() });
            } else {
                self.egress.record_unsent(1, bytes.len());
            }
        } else if self.egress.is_perfect() {
            self.egress.log_bypass(now, || self.node_ids.get(&destination).copied(), bytes.len());
            self.add_to_gso_batch(destination, bytes, gso_batch);
        } else {
            let to = self.node_ids.get(&destination).copied();
            self.egress.send(now, to, bytes.len(), QueuedPacket { destination, bytes: bytes.into() });
            self.flush(now, gso_batch);
        }
    }

    /// Sends the packets that leave the modeled network now.
    pub(crate) fn flush(&mut self, now: Time, gso_batch: &mut GsoBatch) {
        while let Some(packet) = self.egress.poll_due(now) {
            self.add_to_gso_batch(packet.destination, &packet.bytes, gso_batch);
        }
    }

    /// Takes the next packet out of the network model early, returning its arrival time, receiver and
    /// contents. Packets to addresses outside the cluster go straight into the GSO batch.
    pub(crate) fn take_in_flight(&mut self, gso_batch: &mut GsoBatch) -> Option<(Time, NodeId, Box<[u8]>)> {
        loop {
            let arrives_at = self.egress.poll_timeout()?;
            let QueuedPacket { destination, bytes } = self.egress.poll_due(arrives_at)?;
            match self.node_ids.get(&destination) {
                Some(&to) => return Some((arrives_at, to, bytes)),
                None => self.add_to_gso_batch(destination, &bytes, gso_batch),
            }
        }
    }

    /// Appends a packet, sending the batch first if it has no room.
    fn add_to_gso_batch(&mut self, destination: SocketAddr, bytes: &[u8], gso_batch: &mut GsoBatch) {
        // A packet that this host's own firewall rejects is lost like any other, so count it up front.
        if let Some(counter) = &self.counter
            && let Some(&to) = self.node_ids.get(&destination)
        {
            counter.count_sent(to);
        }

        if !gso_batch.has_room(&self.socket, destination, bytes) {
            self.send_gso_batch(gso_batch);
        }
        gso_batch.push(destination, bytes);
    }

    /// Sends the batch. Must be called before another port uses it.
    pub(crate) fn send_gso_batch(&mut self, gso_batch: &mut GsoBatch) {
        if let Some(outcome) = gso_batch.send_batch(&self.socket) {
            self.count(outcome);
        }
    }

    /// Updates the counters with the result of a send.
    pub(crate) fn count(&mut self, outcome: SendOutcome) {
        match outcome {
            SendOutcome::Accepted { offloaded_packets } => self.offloaded_packets += offloaded_packets,
            SendOutcome::Refused { destination, packet_bytes } => {
                for bytes in packet_bytes {
                    self.egress.record_send_error(self.node_ids.get(&destination).copied(), bytes);
                }
            }
        }
    }

    /// Queues a packet that the shard has read on the node's behalf.
    pub(crate) fn feed(&mut self, source: SocketAddr, packet: BytesMut) {
        let ReceiveMode::FedByShard(packets) = &mut self.reader else {
            unreachable!("a node in real time reads its own socket")
        };
        packets.push((source, packet));
    }

    /// Whether a paused node has been fed as many packets as the largest socket buffer holds.
    pub(crate) const fn is_full(&self) -> bool {
        matches!(&self.reader, ReceiveMode::FedByShard(packets) if packets.len() >= MAX_BUFFERED_PACKETS)
    }

    /// Calls `deliver` with queued packets and their sources, and arranges a wakeup for any further ones.
    pub(crate) fn receive(
        &mut self,
        inbox: &mut ReceiveBuffers,
        mut deliver: impl FnMut(SocketAddr, BytesMut),
    ) {
        // Drop packets from outside the cluster, or QUIC's responses would count toward bandwidth.
        let mut deliver = |source, packet| {
            if let Some(&from) = self.node_ids.get(&source) {
                if let Some(counter) = &mut self.counter {
                    counter.count_received(from);
                }
                deliver(source, packet);
            } else {
                self.foreign_packets += 1;
            }
        };

        let (socket, waker) = match &mut self.reader {
            ReceiveMode::Polled { socket, waker } => (socket, waker),
            ReceiveMode::FedByShard(packets) => {
                return std::mem::take(packets)
                    .into_iter()
                    .for_each(|(source, packet)| deliver(source, packet));
            }
        };

        let mut context = Context::from_waker(waker);
        for _ in 0..MAX_BATCHES {
            let Poll::Ready(Ok(mut readiness)) = socket.poll_read_ready(&mut context) else { return };
            // A partial batch means that the socket is drained, which saves a system call.
            if !inbox.fill(&self.socket) {
                readiness.clear_ready();
            }
            inbox.for_each_packet(&mut deliver);
        }

        // The read budget is used up, so requeue the node.
        waker.wake_by_ref();
    }

    /// Discards all unread packets.
    pub(crate) fn discard(&mut self, inbox: &mut ReceiveBuffers) {
        if let ReceiveMode::FedByShard(packets) = &mut self.reader {
            packets.clear();
        }
        inbox.read(&self.socket, MAX_BUFFERED_PACKETS / RECEIVE_BATCH_SIZE, |source, _| {
            if let Some(counter) = &mut self.counter
                && let Some(&from) = self.node_ids.get(&source)
            {
                counter.count_received(from);
            }
        });
    }

    /// The caller fills in the kernel's drops.
    pub(crate) fn socket_counts(&self) -> SocketCounts {
        SocketCounts {
            received: self.counter.as_ref().map(|counter| counter.received.clone()).unwrap_or_default(),
            drops: 0,
            has_unread: self.socket.socket.peek(&mut [0; 1]).is_ok(),
        }
    }

    /// Adjusts the node's counters for what the network model and the kernel did to its packets.
    pub(crate) fn add_traffic_to(&self, now: Time, traffic_counters: &mut TrafficCounters) {
        self.egress.add_traffic_to(now, traffic_counters);
        traffic_counters.offloaded_packets += self.offloaded_packets;
        traffic_counters.foreign_packets += self.foreign_packets;
    }
}
