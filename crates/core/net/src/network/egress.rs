use std::{collections::BTreeMap, sync::Arc};

use rumormill_protocol::{NodeId, Time};

use super::{Impairment, NetworkConfig, PacketProtocol, Uplink};
use crate::TrafficCounters;

/// Maximum number of packets in flight per sender, including duplicates. They take up to 20 MB. Further
/// packets are lost.
pub const PACKETS_IN_FLIGHT_MAX: usize = 16_384;

/// The packets of one sender in flight, with its [`Uplink`]. `P` is the type of a packet.
///
/// # Driving it
/// While [`is_perfect`](Self::is_perfect) returns true, packets can be sent directly. Otherwise pass each
/// packet to [`send`](Self::send). After that, and at [`poll_timeout`](Self::poll_timeout), call
/// [`poll_due`](Self::poll_due) until it returns `None`, and deliver these packets.
#[derive(Debug)]
pub struct Egress<P> {
    uplink: Uplink,
    /// Packets by arrival time. Packets with the same time are in the order of sending.
    in_flight: BTreeMap<(Time, u64), P>,
    sent: u64,
}

impl<P: Clone> Egress<P> {
    /// See [`Uplink::new`].
    pub fn new(config: impl Into<Arc<NetworkConfig>>, sender: NodeId, seed: u64) -> Self {
        Self { uplink: Uplink::new(config, sender, seed), in_flight: BTreeMap::new(), sent: 0 }
    }

    /// See [`Uplink::impair`].
    pub fn impair(&mut self, fault: u32, impairment: Impairment) {
        self.uplink.impair(fault, impairment);
    }

    /// See [`Uplink::heal`].
    pub fn heal(&mut self, fault: u32) {
        self.uplink.heal(fault);
    }

    /// Whether a packet would arrive immediately, after all earlier packets.
    pub fn is_perfect(&self) -> bool {
        self.uplink.is_perfect() && self.in_flight.is_empty()
    }

    /// Sends a packet with this many bytes of UDP payload. `to` is `None` if the destination is not a node of
    /// the cluster.
    pub fn send(&mut self, now: Time, to: Option<NodeId>, bytes: usize, packet: P) {
        let fate = self.uplink.send(now, to, PacketProtocol::Udp, bytes);
        let copy = fate.copy.map(|at| (at, packet.clone()));
        if fate.arrival.is_some_and(|at| !self.launch(at, packet)) {
            self.uplink.lose(bytes);
        }
        if copy.is_some_and(|(at, copy)| !self.launch(at, copy)) {
            self.uplink.lose_copy(bytes);
        }
    }

    /// The next packet that has arrived by `now`.
    pub fn poll_due(&mut self, now: Time) -> Option<P> {
        let first = self.in_flight.first_entry().filter(|first| first.key().0 <= now)?;
        Some(first.remove())
    }

    /// The next arrival time.
    pub fn poll_timeout(&self) -> Option<Time> {
        self.in_flight.first_key_value().map(|(&(arrival, _), _)| arrival)
    }

    /// See [`Uplink::withdraw`].
    pub const fn withdraw(&mut self, packets: usize, bytes: usize) {
        self.uplink.withdraw(packets, bytes);
    }

    /// Reports that the operating system did not accept a packet to `to`. [`poll_due`](Self::poll_due) had returned the packet.
    pub fn refused(&mut self, to: Option<NodeId>, bytes: usize) {
        self.uplink.record_send_error(to, bytes);
    }

    /// See [`Uplink::add_traffic_to`].
    pub fn add_traffic_to(&self, now: Time, traffic_counters: &mut TrafficCounters) {
        self.uplink.add_traffic_to(now, traffic_counters);
    }

    /// Puts a packet in flight until `arrival`. Returns whether there was room for it.
    fn launch(&mut self, arrival: Time, packet: P) -> bool {
        if self.in_flight.len() >= PACKETS_IN_FLIGHT_MAX {
            return false;
        }
        self.in_flight.insert((arrival, self.sent), packet);
        self.sent += 1;
        true
    }
}
