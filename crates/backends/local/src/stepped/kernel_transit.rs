//! Passes packets through the kernel, and accounts for each one: it was read, or it was dropped.
//!
//! The thread of the receiver sends a packet from the socket of its sender, and reads it immediately. So no buffer fills up.

use std::{
    net::SocketAddr,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use bytes::BytesMut;
use rumormill_protocol::{NodeId, Time};

use crate::{
    batch::{GsoBatch, Inbox, SLOTS, SendOutcome},
    port::WAITING_MAX,
    shards::ClusterContext,
};

/// The most room that one packet takes in a socket buffer, with the kernel's overhead.
const BUFFERED_PACKET_BYTES: usize = 4_096;

/// The most packets of one shard in the kernel. Its queue in front of all sockets has 1,000 places for each core.
const UNREAD_MAX: usize = 48;

/// A packet counts as dropped if it has not arrived after this timeout. Each drop halves the timeout,
/// so that a firewall cannot stop the run. A packet that arrives too late restores the full timeout.
const DROP_TIMEOUT_MAX: Duration = Duration::from_secs(1);
const DROP_TIMEOUT_MIN: Duration = Duration::from_millis(1);

/// The interval at which a socket is polled for a packet that the kernel still has.
const POLL_INTERVAL: Duration = Duration::from_micros(50);

/// The way of a packet through the modelled network. Ways sort by their time of arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Transit {
    pub(super) arrives_at: Time,
    pub(super) to: NodeId,
    pub(super) from: NodeId,
}

/// A packet that has come out of a socket.
pub(super) struct Arrival {
    pub(super) transit: Transit,
    pub(super) source: SocketAddr,
    pub(super) packet: BytesMut,
}

/// The packets between the sockets of all nodes and the sockets of one shard.
pub(super) struct KernelTransit {
    context: Arc<ClusterContext>,
    gso_batch: GsoBatch,
    inbox: Inbox,
    /// The number of packets that fit into each buffer of the kernel.
    room: usize,
    /// The packets that the kernel has, in the order of sending.
    unread: Vec<Transit>,
    timeout: Duration,
    arrivals: Vec<Arrival>,
    /// The kernel's answers that change the counters of a sender.
    pub(super) send_outcomes: Vec<(NodeId, SendOutcome)>,
    /// Packets that the kernel took and did not deliver, or that found no room at a paused node.
    pub(super) missing_packets: u64,
    /// The bytes that the kernel has accepted, as it counts them: a GSO batch has only one header.
    pub(super) sent_wire_bytes: u64,
}

impl KernelTransit {
    pub(super) fn new(context: Arc<ClusterContext>, buffer_bytes: usize) -> Self {
        Self {
            context,
            gso_batch: GsoBatch::default(),
            inbox: Inbox::new(),
            room: (buffer_bytes / BUFFERED_PACKET_BYTES).clamp(1, UNREAD_MAX),
            unread: Vec::new(),
            timeout: DROP_TIMEOUT_MAX,
            arrivals: Vec::new(),
            send_outcomes: Vec::new(),
            missing_packets: 0,
            sent_wire_bytes: 0,
        }
    }

    /// Sends packets that have the same way.
    pub(super) fn send<'a>(&mut self, transit: Transit, packets: impl Iterator<Item = &'a [u8]>) {
        let destination = self.context.socket(transit.to).address;
        for packet in packets {
            let sender = self.context.socket(transit.from);
            if self.gso_batch.packets() == self.room || !self.gso_batch.has_room(sender, destination, packet)
            {
                self.hand_over(transit);
            }
            self.gso_batch.push(destination, packet);
        }
        self.hand_over(transit);
    }

    /// Waits until the kernel has no packet. Returns the packets that have arrived, in the order of their ways.
    pub(super) fn finish(&mut self) -> Vec<Arrival> {
        self.await_unread();
        self.arrivals.sort_by_key(|arrival| arrival.transit);
        std::mem::take(&mut self.arrivals)
    }

    fn hand_over(&mut self, transit: Transit) {
        let packets = self.gso_batch.packets();
        if self.unread.len() + packets > self.room {
            self.await_unread();
        }
        let wire_bytes = self.gso_batch.payload_bytes() as u64 + self.context.network.ip.header_bytes();
        let Some(departure) = self.gso_batch.send_batch(self.context.socket(transit.from)) else { return };
        let is_accepted = matches!(departure, SendOutcome::Accepted { .. });
        if packets > 1 || !is_accepted {
            self.send_outcomes.push((transit.from, departure));
        }
        if is_accepted {
            self.sent_wire_bytes += wire_bytes;
            self.unread.extend(std::iter::repeat_n(transit, packets));
            self.read(transit);
        }
    }

    /// Empties the socket at the end of a way. Packets of other programs get its time.
    fn read(&mut self, transit: Transit) {
        let context = &self.context;
        self.inbox.read(context.socket(transit.to), WAITING_MAX / SLOTS, |source, packet| {
            let is_sent =
                |sent: &Transit| sent.to == transit.to && context.socket(sent.from).address == source;
            if let Some(position) = self.unread.iter().position(is_sent) {
                self.arrivals.push(Arrival { transit: self.unread.remove(position), source, packet });
            } else if context.numbers.contains_key(&source) {
                // This packet already counts as dropped.
                self.timeout = DROP_TIMEOUT_MAX;
            } else {
                self.arrivals.push(Arrival { transit, source, packet });
            }
        });
    }

    /// Reads the packets that the kernel did not deliver within the call that sent them.
    fn await_unread(&mut self) {
        if self.unread.is_empty() {
            return;
        }
        poll_until(self.timeout, || {
            let mut ways = self.unread.clone();
            ways.dedup();
            ways.into_iter().for_each(|transit| self.read(transit));
            self.unread.is_empty()
        });
        if !self.unread.is_empty() {
            self.missing_packets += self.unread.drain(..).count() as u64;
            self.timeout = (self.timeout / 2).max(DROP_TIMEOUT_MIN);
        }
    }
}

/// Calls `is_done` until it returns true. The last call comes after `timeout`, even if this process stands still in between.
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
