//! Passes packets through the kernel, accounting for each one as either received or dropped.
//!
//! The receiving shard sends each packet from the sender's socket and reads it back immediately, so no buffer
//! fills up.

use std::{
    net::SocketAddr,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use bytes::BytesMut;
use rumormill_protocol::{NodeId, Time};

use crate::{
    io::{GsoBatch, MAX_BUFFERED_PACKETS, RECEIVE_BATCH_SIZE, ReceiveBuffers, SendOutcome},
    shards::ClusterContext,
};

/// Maximum socket buffer space per packet, including kernel overhead.
const BUFFERED_PACKET_BYTES: usize = 4_096;

/// Maximum packets per shard in the kernel, whose backlog queue holds 1,000 per core.
const MAX_UNREAD: usize = 48;

/// A packet counts as dropped after this long. Each drop halves the timeout, so that a firewall can't stall
/// the run, and a late arrival resets it.
const MAX_DROP_TIMEOUT: Duration = Duration::from_secs(1);
const MIN_DROP_TIMEOUT: Duration = Duration::from_millis(1);

/// How often to poll for a packet that is still in the kernel.
const POLL_INTERVAL: Duration = Duration::from_micros(50);

/// A packet's arrival time and endpoints, ordered by arrival time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PacketRoute {
    pub(super) arrives_at: Time,
    pub(super) to: NodeId,
    pub(super) from: NodeId,
}

/// A packet read from a socket.
pub(super) struct Arrival {
    pub(super) transit: PacketRoute,
    pub(super) source: SocketAddr,
    pub(super) packet: BytesMut,
}

/// Moves packets from any node's socket to the sockets of one shard.
pub(super) struct KernelTransit {
    context: Arc<ClusterContext>,
    gso_batch: GsoBatch,
    inbox: ReceiveBuffers,
    /// The number of packets that fit into each buffer of the kernel.
    capacity: usize,
    /// Packets still in the kernel, in send order.
    unread: Vec<PacketRoute>,
    timeout: Duration,
    arrivals: Vec<Arrival>,
    /// Send results that affect a sender's counters.
    pub(super) send_outcomes: Vec<(NodeId, SendOutcome)>,
    /// Packets that the kernel accepted but never delivered, or that overflowed a paused node's queue.
    pub(super) missing_packets: u64,
    /// The bytes that the kernel has accepted, as it counts them: a GSO batch has only one header.
    pub(super) sent_wire_bytes: u64,
}

impl KernelTransit {
    pub(super) fn new(context: Arc<ClusterContext>, buffer_bytes: usize) -> Self {
        Self {
            context,
            gso_batch: GsoBatch::default(),
            inbox: ReceiveBuffers::default(),
            capacity: (buffer_bytes / BUFFERED_PACKET_BYTES).clamp(1, MAX_UNREAD),
            unread: Vec::new(),
            timeout: MAX_DROP_TIMEOUT,
            arrivals: Vec::new(),
            send_outcomes: Vec::new(),
            missing_packets: 0,
            sent_wire_bytes: 0,
        }
    }

    /// Sends packets that share their endpoints and arrival time.
    pub(super) fn send<'a>(&mut self, transit: PacketRoute, packets: impl Iterator<Item = &'a [u8]>) {
        let destination = self.context.socket(transit.to).address;
        for packet in packets {
            let sender = self.context.socket(transit.from);
            if self.gso_batch.packets() == self.capacity
                || !self.gso_batch.has_room(sender, destination, packet)
            {
                self.send_gso_batch(transit);
            }
            self.gso_batch.push(destination, packet);
        }
        self.send_gso_batch(transit);
    }

    /// Waits for outstanding packets and returns all arrivals, sorted by [`PacketRoute`].
    pub(super) fn finish(&mut self) -> Vec<Arrival> {
        self.await_unread();
        self.arrivals.sort_by_key(|arrival| arrival.transit);
        std::mem::take(&mut self.arrivals)
    }

    fn send_gso_batch(&mut self, transit: PacketRoute) {
        let packets = self.gso_batch.packets();
        if self.unread.len() + packets > self.capacity {
            self.await_unread();
        }

        let wire_bytes = self.gso_batch.payload_bytes() as u64 + self.context.network.ip.header_bytes();
        let Some(outcome) = self.gso_batch.send_batch(self.context.socket(transit.from)) else { return };
        let is_accepted = matches!(outcome, SendOutcome::Accepted { .. });
        if packets > 1 || !is_accepted {
            self.send_outcomes.push((transit.from, outcome));
        }

        if is_accepted {
            self.sent_wire_bytes += wire_bytes;
            self.unread.extend(std::iter::repeat_n(transit, packets));
            self.read(transit);
        }
    }

    /// Drains the destination socket. Packets from outside the cluster inherit the arrival time of `transit`.
    fn read(&mut self, transit: PacketRoute) {
        let context = &self.context;
        self.inbox.read(
            context.socket(transit.to),
            MAX_BUFFERED_PACKETS / RECEIVE_BATCH_SIZE,
            |source, packet| {
                let is_sent =
                    |sent: &PacketRoute| sent.to == transit.to && context.socket(sent.from).address == source;
                if let Some(position) = self.unread.iter().position(is_sent) {
                    self.arrivals.push(Arrival { transit: self.unread.remove(position), source, packet });
                } else if context.node_ids.contains_key(&source) {
                    // A late packet, already counted as dropped.
                    self.timeout = MAX_DROP_TIMEOUT;
                } else {
                    self.arrivals.push(Arrival { transit, source, packet });
                }
            },
        );
    }

    /// Waits for packets that the kernel didn't deliver synchronously.
    fn await_unread(&mut self) {
        if self.unread.is_empty() {
            return;
        }

        poll_until(self.timeout, || {
            let mut transits = self.unread.clone();
            transits.dedup();
            transits.into_iter().for_each(|transit| self.read(transit));
            self.unread.is_empty()
        });

        if !self.unread.is_empty() {
            self.missing_packets += self.unread.drain(..).count() as u64;
            self.timeout = (self.timeout / 2).max(MIN_DROP_TIMEOUT);
        }
    }
}

/// Polls `is_done` until it returns `true` or `timeout` expires. It always polls once more after the
/// deadline, in case this process was stalled.
fn poll_until(timeout: Duration, mut is_done: impl FnMut() -> bool) {
    let began = Instant::now();
    loop {
        let is_last = began.elapsed() >= timeout;
        if is_done() || is_last {
            return;
        }
        thread::sleep(POLL_INTERVAL);
    }
}
