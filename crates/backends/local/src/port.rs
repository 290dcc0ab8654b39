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

use crate::batch::{Departure, Inbox, NodeSocket, SLOTS, Train};

/// Maximum number of batches that a node reads before it acts. So one acknowledgement covers many packets, and a busy node does not block
/// its shard.
const BATCHES_MAX: usize = 64 / SLOTS;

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
    socket: AsyncFd<NodeSocket>,
    /// Queues the node in its shard.
    waker: Waker,
    pub(crate) egress: Egress<QueuedPacket>,
    /// Outgoing packets that wait because the node is blocked.
    held: Option<VecDeque<QueuedPacket>>,
    numbers: Arc<Numbers>,
    offloaded_packets: u64,
}

/// A packet in the modelled network.
#[derive(Clone, Debug)]
pub(crate) struct QueuedPacket {
    destination: SocketAddr,
    bytes: Box<[u8]>,
}

impl Port {
    /// Registers the socket with the runtime of this thread.
    pub(crate) fn new(
        socket: NodeSocket,
        waker: Waker,
        egress: Egress<QueuedPacket>,
        numbers: Arc<Numbers>,
    ) -> io::Result<Self> {
        // tokio's `UdpSocket` also has an interest in writing, so each sent packet would cause an event.
        #[expect(
            deprecated,
            reason = "its successor is unsafe, and a `NodeSocket` owns its descriptor as that requires"
        )]
        let socket = AsyncFd::with_interest(socket, Interest::READABLE)?;
        Ok(Self { socket, waker, egress, held: None, numbers, offloaded_packets: 0 })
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
    pub(crate) fn unblock(&mut self, now: Time, train: &mut Train) {
        for QueuedPacket { destination, bytes } in self.held.take().unwrap_or_default() {
            self.send(now, destination, &bytes, train);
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
    pub(crate) fn send(&mut self, now: Time, destination: SocketAddr, bytes: &[u8], train: &mut Train) {
        if let Some(held) = &mut self.held {
            if held.len() < HELD_MAX {
                held.push_back(QueuedPacket { destination, bytes: bytes.into() });
            } else {
                self.egress.withdraw(1, bytes.len());
            }
        } else if self.egress.is_perfect() {
            self.load(destination, bytes, train);
        } else {
            let to = self.numbers.get(&destination).copied();
            self.egress.send(now, to, bytes.len(), QueuedPacket { destination, bytes: bytes.into() });
            self.flush(now, train);
        }
    }

    /// Sends the packets that leave the modelled network now.
    pub(crate) fn flush(&mut self, now: Time, train: &mut Train) {
        while let Some(packet) = self.egress.poll_due(now) {
            self.load(packet.destination, &packet.bytes, train);
        }
    }

    /// Adds a packet to the train. If it does not fit, the earlier ones leave first.
    fn load(&mut self, destination: SocketAddr, bytes: &[u8], train: &mut Train) {
        if !train.has_room(self.socket.get_ref(), destination, bytes) {
            self.hand_over(train);
        }
        train.push(destination, bytes);
    }

    /// Gives the train to the kernel. This must happen before another port uses the train.
    pub(crate) fn hand_over(&mut self, train: &mut Train) {
        match train.depart(self.socket.get_ref()) {
            None => {}
            Some(Departure::Accepted { offloaded_packets }) => self.offloaded_packets += offloaded_packets,
            Some(Departure::Refused { destination, packet_bytes }) => {
                for bytes in packet_bytes {
                    self.egress.refused(self.numbers.get(&destination).copied(), bytes);
                }
            }
        }
    }

    /// Passes on the waiting packets with their senders. The shard wakes the node again if more packets wait, or when the next one arrives.
    pub(crate) fn receive(&self, inbox: &mut Inbox, mut deliver: impl FnMut(SocketAddr, BytesMut)) {
        let mut context = Context::from_waker(&self.waker);
        for _ in 0..BATCHES_MAX {
            let Poll::Ready(Ok(mut readiness)) = self.socket.poll_read_ready(&mut context) else { return };
            // A batch that is not full shows that the socket is empty. That saves the call which would find nothing.
            if !inbox.fill(self.socket.get_ref()) {
                readiness.clear_ready();
            }
            inbox.for_each_packet(&mut deliver);
        }
        self.waker.wake_by_ref();
    }

    /// Discards all unread packets.
    pub(crate) fn discard(&self) {
        for _ in 0..DISCARD_MAX {
            if self.socket.get_ref().socket.recv(&mut [0; 1]).is_err() {
                return;
            }
        }
    }

    /// Corrects the counters of the node by what the modelled network and the kernel did with its packets.
    pub(crate) fn add_traffic_to(&self, now: Time, traffic_counters: &mut TrafficCounters) {
        self.egress.add_traffic_to(now, traffic_counters);
        traffic_counters.offloaded_packets += self.offloaded_packets;
    }
}
