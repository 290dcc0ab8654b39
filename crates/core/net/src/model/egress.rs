//! Holds outgoing packets until the network model lets them arrive.

use std::sync::Arc;

use rumormill_protocol::{DelayQueue, NodeId, Time};

use super::{Impairment, NetworkConfig, PacketProtocol, Uplink};
use crate::{PacketLog, TrafficCounters};

/// Maximum number of packets in flight per sender, including duplicates, which amounts to about 20 MB. Any
/// more are lost.
pub const MAX_PACKETS_IN_FLIGHT: usize = 16_384;

/// An [`Uplink`] combined with a delay queue for packets of type `P`.
///
/// While [`is_perfect`](Self::is_perfect) holds, packets may bypass the queue. Otherwise, pass them to
/// [`send`](Self::send). Drain [`poll_due`](Self::poll_due) after sending and at each
/// [`poll_timeout`](Self::poll_timeout) deadline, delivering the packets that it returns.
#[derive(Debug)]
pub struct Egress<P> {
    uplink: Uplink,
    in_flight: DelayQueue<P>,
}

impl<P: Clone> Egress<P> {
    /// See [`Uplink::new`].
    pub fn new(config: impl Into<Arc<NetworkConfig>>, sender: NodeId, seed: u64) -> Self {
        Self { uplink: Uplink::new(config, sender, seed), in_flight: DelayQueue::default() }
    }

    /// See [`Uplink::with_log`].
    #[must_use]
    pub fn with_log(self, log: Arc<PacketLog>) -> Self {
        Self { uplink: self.uplink.with_log(log), ..self }
    }

    /// Logs a packet that bypasses the queue. The receiver is only looked up if the log is active.
    pub fn log_bypass(&self, now: Time, to: impl FnOnce() -> Option<NodeId>, bytes: usize) {
        if self.uplink.is_logging() {
            self.uplink.log(now, to(), 1, bytes as u64);
        }
    }

    /// See [`Uplink::impair`].
    pub fn impair(&mut self, fault: u32, impairment: Impairment) {
        self.uplink.impair(fault, impairment);
    }

    /// See [`Uplink::heal`].
    pub fn heal(&mut self, fault: u32) {
        self.uplink.heal(fault);
    }

    /// Whether a packet would arrive immediately, with none in flight ahead of it.
    pub fn is_perfect(&self) -> bool {
        self.uplink.is_perfect() && self.in_flight.is_empty()
    }

    /// Sends a packet with `bytes` of UDP payload. `to` is `None` for destinations outside the cluster.
    pub fn send(&mut self, now: Time, to: Option<NodeId>, bytes: usize, packet: P) {
        let outcome = self.uplink.send(now, to, PacketProtocol::Udp, bytes);
        let copy = outcome.copy.map(|at| (at, packet.clone()));
        if outcome.arrival.is_some_and(|at| !self.enqueue(at, packet)) {
            self.uplink.record_loss(bytes);
        }
        if copy.is_some_and(|(at, copy)| !self.enqueue(at, copy)) {
            self.uplink.record_duplicate_loss(bytes);
        }
    }

    /// Pops the next packet that is due by `now`.
    pub fn poll_due(&mut self, now: Time) -> Option<P> {
        self.in_flight.pop_due(now)
    }

    /// The next arrival time.
    pub fn poll_timeout(&self) -> Option<Time> {
        self.in_flight.next_at()
    }

    /// See [`Uplink::record_unsent`].
    pub const fn record_unsent(&mut self, packets: usize, bytes: usize) {
        self.uplink.record_unsent(packets, bytes);
    }

    /// Reports that the OS failed to send a packet returned by [`poll_due`](Self::poll_due).
    pub fn record_send_error(&mut self, to: Option<NodeId>, bytes: usize) {
        self.uplink.record_send_error(to, bytes);
    }

    /// See [`Uplink::add_traffic_to`].
    pub fn add_traffic_to(&self, now: Time, traffic_counters: &mut TrafficCounters) {
        self.uplink.add_traffic_to(now, traffic_counters);
    }

    /// Queues a packet until `arrival`, or returns `false` if the queue is full.
    fn enqueue(&mut self, arrival: Time, packet: P) -> bool {
        if self.in_flight.len() >= MAX_PACKETS_IN_FLIGHT {
            return false;
        }
        self.in_flight.push(arrival, packet);
        true
    }
}
