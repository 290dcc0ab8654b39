//! Elided packets, such as pure ACKs, which are counted but never delivered.
//!
//! Simulating each one as an event would double the work.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use rumormill_net::{NetworkConfig, TrafficCounters, Uplink};
use rumormill_protocol::{NodeId, Time};

/// Per-receiver totals of [`ElidedPackets`]. Addition commutes, so thread scheduling can't affect them.
pub(crate) struct ElidedCounters {
    network: Arc<NetworkConfig>,
    by_receiver: Box<[ReceivedCounts]>,
}

#[derive(Default)]
struct ReceivedCounts {
    packets: AtomicU64,
    /// Includes UDP and IP headers.
    wire_bytes: AtomicU64,
}

impl ElidedCounters {
    pub(crate) fn new(network: Arc<NetworkConfig>, nodes: usize) -> Self {
        Self { network, by_receiver: (0..nodes).map(|_| ReceivedCounts::default()).collect() }
    }

    /// Adds what a node has received.
    pub(crate) fn add_traffic_to(&self, node: NodeId, counters: &mut TrafficCounters) {
        let Some(received) = self.by_receiver.get(node.index()) else { return };
        counters.packets_received += received.packets.load(Ordering::Relaxed);
        counters.wire_bytes_received += received.wire_bytes.load(Ordering::Relaxed);
    }

    /// `bytes` is the total UDP payload of the packets.
    fn add_bytes(&self, to: NodeId, packets: u64, bytes: u64) {
        if let Some(received) = self.by_receiver.get(to.index()) {
            let wire_bytes = bytes + packets * self.network.ip.header_bytes();
            received.wire_bytes.fetch_add(wire_bytes, Ordering::Relaxed);
        }
    }
}

/// Counts the packets of one sender as received when they are sent.
pub(crate) struct ElidedPackets {
    shared: Arc<ElidedCounters>,
    /// Packet counts by receiver that haven't been charged to a CPU yet. Empty without a CPU model.
    uncharged: Vec<(NodeId, u32)>,
    /// The receiver, packet count and payload bytes of what the uplink hasn't seen yet.
    unqueued: Vec<(NodeId, u64, u64)>,
}

impl ElidedPackets {
    pub(crate) fn new(shared: &Arc<ElidedCounters>) -> Self {
        Self { shared: Arc::clone(shared), uncharged: Vec::new(), unqueued: Vec::new() }
    }

    /// Counts packets for their sender and their receiver. `bytes` is their total UDP payload.
    pub(crate) fn send(&mut self, sender: &mut TrafficCounters, to: NodeId, packets: u64, bytes: u64) {
        self.shared.network.count(sender, to, packets, bytes);
        self.unqueued.push((to, packets, bytes));
        self.receive(to, packets, bytes);
    }

    /// Like [`send`](Self::send), but credits the receiver with only the bytes. It counts the packets
    /// as part of the next flight.
    pub(crate) fn send_ahead(&mut self, sender: &mut TrafficCounters, to: NodeId, packets: u64, bytes: u64) {
        self.shared.network.count(sender, to, packets, bytes);
        self.unqueued.push((to, packets, bytes));
        self.shared.add_bytes(to, packets, bytes);
    }

    /// Makes the packets since the last call take their share of `uplink`.
    #[inline]
    pub(crate) fn charge(&mut self, now: Time, uplink: &mut Uplink) {
        while let Some((to, packets, bytes)) = self.unqueued.pop() {
            uplink.charge(now, to, packets, bytes);
        }
    }

    /// Counts packets at the receiver only, for when the sender's uplink has already counted them.
    pub(crate) fn receive(&mut self, to: NodeId, packets: u64, bytes: u64) {
        if packets == 0 {
            return;
        }
        let Some(received) = self.shared.by_receiver.get(to.index()) else { return };
        received.packets.fetch_add(packets, Ordering::Relaxed);
        self.shared.add_bytes(to, packets, bytes);
        if !self.shared.network.cpu_per_packet.is_zero() {
            self.uncharged.push((to, packets as u32));
        }
    }

    /// Pops a receiver and a packet count that must still be charged to the CPUs at both ends.
    pub(crate) fn poll_uncharged(&mut self) -> Option<(NodeId, u32)> {
        self.uncharged.pop()
    }
}
