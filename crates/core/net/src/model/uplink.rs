//! Decides whether and when each of a sender's packets arrives.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use rand::RngExt;
use rumormill_protocol::{NodeId, NodeSet, Random, Time, seeded_rng};
use serde::{Deserialize, Serialize};

use super::{
    NetworkConfig, Path,
    arrival_order::ArrivalOrder,
    loss::{BurstLoss, chance},
    rate_limit::RateLimit,
};
use crate::{PacketLog, TrafficCounters, Transmission};

/// Minimum extra delay of a reordered packet.
const MIN_REORDER_DELAY: Duration = Duration::from_millis(1);

/// The network as seen by one sender, including any active faults.
///
/// It computes whether and when each packet arrives, but leaves storing packets to the caller.
#[derive(Debug)]
pub struct Uplink {
    /// Shared by all senders in the process.
    config: Arc<NetworkConfig>,
    perfect: bool,
    random: Random,
    bursts: BurstLoss,
    limiter: Option<RateLimit>,
    /// Indexed by destination zone, and empty if there are no zones.
    routes: Vec<Route>,
    /// The sender's zone.
    zone: usize,
    /// Active network faults by ID.
    impairments: BTreeMap<u32, Impairment>,
    arrival_order: ArrivalOrder,
    /// See [`delay_until`](Self::delay_until).
    ready_at: Time,
    counters: LossCounters,
    sender: NodeId,
    log: Option<Arc<PacketLog>>,
}

/// A sender's state for one destination zone.
#[derive(Debug)]
struct Route {
    path: Path,
    /// Set if the path overrides the network's loss rate.
    bursts: Option<BurstLoss>,
    /// Set if the path has its own rate limit.
    limiter: Option<RateLimit>,
    /// Bytes sent so far, including IP and UDP headers.
    wire_bytes: u64,
    /// Bytes that the node counted for this zone, but that were never transmitted.
    withdrawn_wire_bytes: u64,
}

/// The few [`TrafficCounters`] that an uplink needs, kept separately to save memory.
#[derive(Debug, Default)]
struct LossCounters {
    lost_packets: u64,
    lost_quic_bytes: u64,
    /// Packets that the node counted as sent but that were never transmitted.
    withdrawn_packets: u64,
    withdrawn_quic_bytes: u64,
    uplink_drops: u64,
    duplicated_packets: u64,
    duplicated_quic_bytes: u64,
    send_errors: u64,
}

/// What happens to one packet. The default is a loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PacketOutcome {
    /// The arrival time, or `None` if the packet is lost.
    pub arrival: Option<Time>,
    /// Arrival time of a duplicate, if there is one.
    pub copy: Option<Time>,
}

/// A packet's transport protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketProtocol {
    /// UDP, including QUIC.
    Udp,
    /// The IP fragments of one UDP datagram.
    Fragments {
        /// The size of every fragment but the last, expressed as a UDP payload length.
        full_bytes: usize,
    },
    /// TCP.
    Tcp,
}

/// The effect of a network fault on a node's outgoing packets.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Impairment {
    /// The affected destinations, or `None` for all. Not serialized.
    #[serde(skip)]
    pub toward: Option<Arc<NodeSet>>,
    /// The probability that a packet is lost, from 0 to 1.
    pub loss: f64,
    /// The delay that is added to each packet.
    pub delay: Duration,
    /// Drops UDP packets whose payload exceeds this many bytes.
    pub udp_bytes_max: Option<usize>,
}

impl Uplink {
    /// Creates the uplink for `sender`. Each sender has its own `seed`, so its outcomes don't depend on other
    /// nodes' traffic.
    pub fn new(config: impl Into<Arc<NetworkConfig>>, sender: NodeId, seed: u64) -> Self {
        let config = config.into();
        let mut random = seeded_rng(seed);
        let bursts = BurstLoss::new(config.loss, config.loss_burst, &mut random);
        let limiter = |rate: Option<u64>| rate.map(|rate| RateLimit::new(rate, config.ip));

        let mut routes = Vec::new();
        let mut zone = 0;
        if let Some(zones) = &config.zones {
            zone = zones.zone(sender);
            routes.extend((0..zones.count()).map(|to| {
                let path = *zones.path(zone, to);
                let route_bursts = if path.loss == config.loss {
                    None
                } else {
                    Some(BurstLoss::new(path.loss, config.loss_burst, &mut random))
                };
                Route {
                    path,
                    bursts: route_bursts,
                    limiter: limiter(path.rate_bits_per_second),
                    wire_bytes: 0,
                    withdrawn_wire_bytes: 0,
                }
            }));
        }

        Self {
            perfect: config.is_perfect(),
            bursts,
            limiter: limiter(config.link_capacity(sender).up),
            routes,
            zone,
            config,
            random,
            impairments: BTreeMap::new(),
            arrival_order: ArrivalOrder::default(),
            ready_at: Time::ZERO,
            counters: LossCounters::default(),
            sender,
            log: None,
        }
    }

    /// Reports all packets to `log`.
    #[must_use]
    pub fn with_log(self, log: Arc<PacketLog>) -> Self {
        Self { log: Some(log), ..self }
    }

    /// Whether [`log`](Self::log) can have any effect right now.
    #[inline]
    pub(super) fn is_logging(&self) -> bool {
        self.log.as_ref().is_some_and(|log| log.is_active())
    }

    /// Logs packets with `bytes` of total UDP payload.
    #[inline]
    pub(super) fn log(&self, at: Time, to: Option<NodeId>, packets: u64, bytes: u64) {
        if let Some(log) = &self.log
            && log.is_active()
            && let Some(to) = to
        {
            let wire_bytes = bytes + packets * self.config.ip.header_bytes();
            log.record(Transmission { at, from: self.sender, to, wire_bytes });
        }
    }

    /// Adds a fault on top of all other conditions, replacing any with the same ID.
    pub fn impair(&mut self, fault: u32, impairment: Impairment) {
        self.impairments.insert(fault, impairment);
    }

    /// Removes a fault. Packets that it already delayed stay delayed, and later ones don't overtake them.
    pub fn heal(&mut self, fault: u32) {
        self.impairments.remove(&fault);
    }

    /// Holds subsequent packets until `ready_at`, to model a busy CPU.
    pub const fn delay_until(&mut self, ready_at: Time) {
        self.ready_at = ready_at;
    }

    /// Whether a packet would arrive immediately, unless an earlier one delays it.
    pub fn is_perfect(&self) -> bool {
        self.perfect && self.impairments.is_empty()
    }

    /// Sends a packet with `bytes` of UDP payload. `to` is `None` for destinations outside the cluster.
    ///
    /// For TCP, `bytes` includes the amount by which its header exceeds UDP's.
    pub fn send(
        &mut self,
        now: Time,
        to: Option<NodeId>,
        protocol: PacketProtocol,
        bytes: usize,
    ) -> PacketOutcome {
        let zone = self.zone_of(to);
        let Some(departure) = self.enqueue(now, to, zone, bytes) else {
            self.record_unsent(1, bytes);
            return PacketOutcome::default();
        };

        if self.draw_loss(zone, to, protocol, bytes) {
            self.record_loss(bytes);
            return PacketOutcome::default();
        }

        let is_duplicated = chance(self.config.duplicate, &mut self.random);
        let path = self.path_to(zone);
        let arrival = Some(self.schedule_arrival(now, departure, to, path));
        let mut copy = None;
        if is_duplicated {
            copy = Some(self.schedule_arrival(now, departure, to, path));
            self.counters.duplicated_packets += 1;
            self.counters.duplicated_quic_bytes += bytes as u64;
        }

        PacketOutcome { arrival, copy }
    }

    /// Sends back-to-back packets with `bytes` of total UDP payload. Returns the latest arrival time and the
    /// number of packets lost.
    pub fn send_many(
        &mut self,
        now: Time,
        to: Option<NodeId>,
        protocol: PacketProtocol,
        packets: usize,
        bytes: usize,
    ) -> (Option<Time>, usize) {
        let zone = self.zone_of(to);
        let path = self.path_to(zone);
        let never_lost = path.loss == 0.0 && self.impairments.is_empty();
        // Without loss, jitter, reordering, duplicates or a rate limit, all packets arrive at the same time.
        let is_uniform = path.jitter.is_zero() && self.config.reorder == 0.0 && self.config.duplicate == 0.0;
        if never_lost && is_uniform && self.rate_limit_mut(zone).is_none() {
            self.count(zone, packets - 1, 0);
            self.log(now.max(self.ready_at), to, packets as u64 - 1, 0);
            return (self.send(now, to, protocol, bytes).arrival, 0);
        }

        let mut last = None;
        let mut lost = 0;
        for number in 0..packets {
            let size = match protocol {
                PacketProtocol::Fragments { full_bytes } => {
                    bytes.saturating_sub(number * full_bytes).min(full_bytes)
                }
                // Split evenly, giving the remainder to the last packet.
                PacketProtocol::Udp | PacketProtocol::Tcp => {
                    bytes / packets + if number + 1 == packets { bytes % packets } else { 0 }
                }
            };

            let outcome = self.send(now, to, protocol, size);
            if outcome.arrival.is_none() {
                lost += 1;
            }
            last = last.max(outcome.arrival);
        }

        (last, lost)
    }

    /// Consumes uplink capacity for a packet without modeling its delivery. Returns `false` if the queue is
    /// full.
    pub fn consume_capacity(&mut self, now: Time, to: Option<NodeId>, bytes: usize) -> bool {
        self.enqueue(now, to, self.zone_of(to), bytes).is_some()
    }

    /// Takes capacity for packets that [`NetworkConfig::count`] has counted. `bytes` is their total UDP payload.
    ///
    /// Nothing depends on their delivery, so those that don't fit in the queue are withdrawn rather than dropped.
    pub fn charge(&mut self, now: Time, to: NodeId, packets: u64, bytes: u64) {
        let zone = self.zone_of(Some(to));
        if self.rate_limit_mut(zone).is_none() {
            return self.log(now, Some(to), packets, bytes);
        }

        for number in 0..packets {
            let size = (bytes + number) / packets;
            match self.rate_limit_mut(zone).and_then(|limiter| limiter.enqueue(now, now, zone, size as usize))
            {
                Some(departure) => self.log(departure, Some(to), 1, size),
                None => {
                    self.record_unsent(1, size as usize);
                    if let Some(route) = self.routes.get_mut(zone) {
                        route.withdrawn_wire_bytes += size + self.config.ip.header_bytes();
                    }
                }
            }
        }
    }

    /// How many packets with `bytes` of UDP payload fit in the queue toward `to`, or `None` without a rate limit.
    pub fn room(&mut self, now: Time, to: NodeId, bytes: usize) -> Option<usize> {
        Some(self.rate_limit_mut(self.zone_of(Some(to)))?.room(now, bytes))
    }

    /// Queues and counts a packet. Returns its departure time, or `None` if the queue is full.
    #[inline]
    fn enqueue(&mut self, now: Time, to: Option<NodeId>, zone: usize, bytes: usize) -> Option<Time> {
        let ready_at = now.max(self.ready_at);
        let departure = match self.rate_limit_mut(zone) {
            Some(limiter) => limiter.enqueue(now, ready_at, zone, bytes),
            None => Some(ready_at),
        };

        if let Some(departure) = departure {
            self.count(zone, 1, bytes);
            self.log(departure, to, 1, bytes as u64);
        } else {
            self.counters.uplink_drops += 1;
        }
        departure
    }

    /// The number of packets dropped because the queue was full.
    pub const fn uplink_drops(&self) -> u64 {
        self.counters.uplink_drops
    }

    /// Whether the sender has a rate limit, for all packets or for those to one zone.
    #[inline]
    pub fn is_limited(&self) -> bool {
        self.limiter.is_some() || self.routes.iter().any(|route| route.limiter.is_some())
    }

    /// The base network conditions.
    pub fn network(&self) -> &NetworkConfig {
        &self.config
    }

    /// The minimum one-way latency to `to`.
    pub fn latency_to(&self, to: NodeId) -> Duration {
        self.path_to(self.zone_of(Some(to))).latency
    }

    /// Computes how long several flights (bursts of packets) take to transmit if they start together.
    ///
    /// Each flight is `(receiver, packets, total UDP payload)`. The result has two completion times for each:
    /// the first if flights are interleaved packet by packet, and the second if they are sent sequentially.
    /// Both are zero without a rate limit.
    pub fn flight_times(
        &self,
        flights: impl Iterator<Item = (NodeId, usize, usize)>,
    ) -> Vec<(Duration, Duration)> {
        // Group the flights by rate limit: one group per zone, plus a last one for the sender's shared limit.
        let mut groups = vec![Vec::new(); self.routes.len() + 1];
        let mut completions = Vec::new();
        for (to, packets, bytes) in flights {
            let zone = self.zone_of(Some(to));
            let has_own = self.routes.get(zone).is_some_and(|route| route.limiter.is_some());
            groups[if has_own { zone } else { self.routes.len() }]
                .push((completions.len(), (packets, bytes)));
            completions.push((Duration::ZERO, Duration::ZERO));
        }

        let limiters = self.routes.iter().map(|route| &route.limiter).chain([&self.limiter]);
        for (limiter, group) in limiters.zip(groups) {
            let (indices, flights): (Vec<usize>, Vec<_>) = group.into_iter().unzip();
            let times = limiter.as_ref().map(|limiter| limiter.flight_times(&flights));
            for (index, time) in indices.into_iter().zip(times.into_iter().flatten()) {
                completions[index] = time;
            }
        }

        completions
    }

    /// Records packets that the node counted as sent but that were never transmitted.
    pub const fn record_unsent(&mut self, packets: usize, bytes: usize) {
        self.counters.withdrawn_packets += packets as u64;
        self.counters.withdrawn_quic_bytes += bytes as u64;
    }

    /// Records that a packet was lost.
    pub fn record_loss(&mut self, bytes: usize) {
        self.counters.lost_packets += 1;
        self.counters.lost_quic_bytes += bytes as u64;
    }

    /// Removes a duplicate from the counters, because it was lost.
    pub(super) fn record_duplicate_loss(&mut self, bytes: usize) {
        self.counters.duplicated_packets -= 1;
        self.counters.duplicated_quic_bytes -= bytes as u64;
    }

    /// Records that the OS failed to send a packet to `to`.
    pub(super) fn record_send_error(&mut self, to: Option<NodeId>, bytes: usize) {
        self.counters.send_errors += 1;
        self.record_unsent(1, bytes);

        let zone = self.zone_of(to);
        let wire_bytes = bytes as u64 + self.config.ip.header_bytes();
        if let Some(route) = self.routes.get_mut(zone) {
            // The packet was counted once, but its duplicate may have failed to send as well.
            route.wire_bytes = route.wire_bytes.saturating_sub(wire_bytes);
        }
    }

    /// Adjusts the sender's counters, which on entry include every packet that it submitted. Bytes that
    /// were dropped before transmission or are still queued don't count as sent.
    pub fn add_traffic_to(&self, now: Time, traffic_counters: &mut TrafficCounters) {
        traffic_counters.offered_packets = traffic_counters.packets;
        traffic_counters.offered_quic_bytes = traffic_counters.quic_bytes;
        for (zone, route) in self.routes.iter().enumerate() {
            *traffic_counters.zone_bytes_mut(zone) += route.wire_bytes;
            *traffic_counters.zone_bytes_mut(zone) -= route.withdrawn_wire_bytes;
        }

        let mut packets = 0;
        let mut wire_bytes = 0;
        let limiters = self.routes.iter().filter_map(|route| route.limiter.as_ref()).chain(&self.limiter);
        for remainder in limiters.flat_map(|limiter| limiter.backlog(now)) {
            packets += u64::from(remainder.has_header);
            wire_bytes += remainder.wire_bytes;
            if !self.routes.is_empty() {
                *traffic_counters.zone_bytes_mut(remainder.zone) -= remainder.wire_bytes;
            }
        }

        traffic_counters.packets =
            traffic_counters.packets.saturating_sub(self.counters.withdrawn_packets + packets);
        traffic_counters.quic_bytes = (traffic_counters.quic_bytes + packets * self.config.ip.header_bytes())
            .saturating_sub(self.counters.withdrawn_quic_bytes + wire_bytes);

        traffic_counters.lost_packets += self.counters.lost_packets;
        traffic_counters.lost_quic_bytes += self.counters.lost_quic_bytes;
        traffic_counters.uplink_drops += self.counters.uplink_drops;
        traffic_counters.duplicated_packets += self.counters.duplicated_packets;
        traffic_counters.duplicated_quic_bytes += self.counters.duplicated_quic_bytes;
        traffic_counters.send_errors += self.counters.send_errors;
    }

    /// Unknown receivers are assumed to be in the sender's zone.
    #[inline]
    fn zone_of(&self, to: Option<NodeId>) -> usize {
        match (&self.config.zones, to) {
            (Some(zones), Some(to)) => zones.zone(to),
            _ => self.zone,
        }
    }

    #[inline]
    fn path_to(&self, zone: usize) -> Path {
        self.routes.get(zone).map_or_else(|| self.config.default_path(), |route| route.path)
    }

    /// The rate limit for packets to a zone, if there is one.
    #[inline]
    fn rate_limit_mut(&mut self, zone: usize) -> Option<&mut RateLimit> {
        let route_limiter = self.routes.get_mut(zone).and_then(|route| route.limiter.as_mut());
        route_limiter.or(self.limiter.as_mut())
    }

    #[inline]
    fn count(&mut self, zone: usize, packets: usize, bytes: usize) {
        if let Some(route) = self.routes.get_mut(zone) {
            route.wire_bytes += bytes as u64 + packets as u64 * self.config.ip.header_bytes();
        }
    }

    fn draw_loss(&mut self, zone: usize, to: Option<NodeId>, protocol: PacketProtocol, bytes: usize) -> bool {
        let loss = self.path_to(zone).loss;
        let route_bursts = self.routes.get_mut(zone).and_then(|route| route.bursts.as_mut());
        let mut lost = loss > 0.0 && route_bursts.unwrap_or(&mut self.bursts).next(&mut self.random);

        for impairment in self.impairments.values().filter(|impairment| impairment.affects(to)) {
            lost |= chance(impairment.loss, &mut self.random);
            lost |=
                protocol != PacketProtocol::Tcp && impairment.udp_bytes_max.is_some_and(|max| bytes > max);
        }
        lost
    }

    /// Samples a packet's arrival time. Unless it is reordered, later packets to `to` can't overtake it.
    fn schedule_arrival(&mut self, now: Time, departure: Time, to: Option<NodeId>, path: Path) -> Time {
        let impaired = self.impairments.values().filter(|impairment| impairment.affects(to));
        let delay = impaired.fold(Duration::ZERO, |delay, impairment| delay.saturating_add(impairment.delay));
        let mut arrival =
            self.arrival_order.earliest_arrival(now, to).max(departure + delay + self.draw_latency(path));

        if chance(self.config.reorder, &mut self.random) {
            arrival += self.draw_latency(path).max(MIN_REORDER_DELAY);
        } else if arrival > departure {
            self.arrival_order.raise(now, to, arrival);
        }
        arrival
    }

    fn draw_latency(&mut self, path: Path) -> Duration {
        let jitter = u64::try_from(path.jitter.as_nanos()).unwrap_or(u64::MAX);
        let extra_ns = if jitter == 0 { 0 } else { self.random.random_range(0..jitter) };
        path.latency.saturating_add(Duration::from_nanos(extra_ns))
    }
}

impl Impairment {
    fn affects(&self, to: Option<NodeId>) -> bool {
        let Some(set) = &self.toward else { return true };
        to.is_some_and(|to| set.contains(to))
    }
}
