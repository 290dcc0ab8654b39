use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};

use rand::RngExt;
use rumormill_protocol::{NodeId, NodeSet, Random, Time, generator};
use serde::{Deserialize, Serialize};

use super::{
    NetworkConfig, Path,
    arrival_order::ArrivalOrder,
    loss::{BurstLoss, chance},
    rate_limit::RateLimit,
};
use crate::TrafficCounters;

/// Minimum additional delay of a packet that later packets can overtake.
const HOLD_BACK_MIN: Duration = Duration::from_millis(1);

/// The network conditions of one sender, including faults. Decides for each packet whether and when it
/// arrives. The packets themselves are stored elsewhere.
#[derive(Debug)]
pub struct Uplink {
    /// One copy of these settings serves all senders of a process.
    config: Arc<NetworkConfig>,
    perfect: bool,
    random: Random,
    bursts: BurstLoss,
    line: Option<RateLimit>,
    /// By the zone of the receiver. Empty without zones.
    routes: Vec<Route>,
    /// The zone of the sender.
    zone: usize,
    /// The active network faults, by number.
    impairments: BTreeMap<u32, Impairment>,
    arrival_order: ArrivalOrder,
    /// See [`delay_until`](Self::delay_until).
    ready_at: Time,
    counters: LossCounters,
}

/// The network conditions from one sender to one zone, and the bytes that it sent there.
#[derive(Debug)]
struct Route {
    path: Path,
    /// Set if the path has another loss rate than the network.
    bursts: Option<BurstLoss>,
    /// Set if the path has its own rate limit.
    line: Option<RateLimit>,
    /// Bytes sent so far, including IP and UDP headers.
    wire_bytes: u64,
}

/// Counters for [`TrafficCounters`]. They take much less memory than that whole struct.
#[derive(Debug, Default)]
struct LossCounters {
    lost_packets: u64,
    lost_quic_bytes: u64,
    /// Packets that the sender counted as sent, but that never left it.
    withdrawn_packets: u64,
    withdrawn_quic_bytes: u64,
    uplink_drops: u64,
    copied_packets: u64,
    copied_quic_bytes: u64,
    send_errors: u64,
}

/// The result for one packet. By default, it is lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PacketOutcome {
    /// Arrival time. `None` if the packet is lost.
    pub arrival: Option<Time>,
    /// Arrival time of a duplicate, if there is one.
    pub copy: Option<Time>,
}

/// The protocol of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketProtocol {
    /// UDP, also below QUIC.
    Udp,
    /// The IP fragments of one UDP datagram.
    Fragments {
        /// The length of each fragment but the last one, as a UDP payload.
        full_bytes: usize,
    },
    /// TCP.
    Tcp,
}

/// The effect of a network fault on packets that one node sends.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Impairment {
    /// Applies only to packets for these nodes. `None` means all packets. Is not part of the serialized form.
    #[serde(skip)]
    pub toward: Option<Arc<NodeSet>>,
    /// The probability that a packet is lost, from 0 to 1.
    pub loss: f64,
    /// The delay that is added to each packet.
    pub delay: Duration,
    /// The longest UDP payload that passes, in bytes. `None` means no limit.
    pub udp_bytes_max: Option<usize>,
    /// Whether packets that leave in this time arrive, whatever else happens to them. Is not part of the serialized form.
    #[serde(skip)]
    pub decides: Option<(Range<Time>, bool)>,
}

impl Uplink {
    /// Creates the conditions of one sender. Each sender has its own `seed`, so the packets of other senders
    /// do not change its results.
    pub fn new(config: impl Into<Arc<NetworkConfig>>, sender: NodeId, seed: u64) -> Self {
        let config = config.into();
        let mut random = generator(seed);
        let bursts = BurstLoss::new(config.loss, config.burst, &mut random);
        let line = |rate: Option<u64>| rate.map(|rate| RateLimit::new(rate, config.ip));
        let mut routes = Vec::new();
        let mut zone = 0;
        if let Some(zones) = &config.zones {
            zone = zones.zone(sender);
            routes.extend((0..zones.count()).map(|to| {
                let path = *zones.path(zone, to);
                let route_bursts = if path.loss == config.loss {
                    None
                } else {
                    Some(BurstLoss::new(path.loss, config.burst, &mut random))
                };
                Route { path, bursts: route_bursts, line: line(path.rate_bits_per_second), wire_bytes: 0 }
            }));
        }
        Self {
            perfect: config.is_perfect(),
            bursts,
            line: line(config.access(sender).up),
            routes,
            zone,
            config,
            random,
            impairments: BTreeMap::new(),
            arrival_order: ArrivalOrder::default(),
            ready_at: Time::ZERO,
            counters: LossCounters::default(),
        }
    }

    /// Adds a fault, or replaces the fault with this number. It adds to all other conditions.
    pub fn impair(&mut self, fault: u32, impairment: Impairment) {
        self.impairments.insert(fault, impairment);
    }

    /// Removes a fault. Packets that it delayed stay late, and later packets do not overtake them.
    pub fn heal(&mut self, fault: u32) {
        self.impairments.remove(&fault);
    }

    /// Lets the next packets reach the uplink no earlier than `ready_at`, because the sender's CPU is busy until then.
    pub const fn delay_until(&mut self, ready_at: Time) {
        self.ready_at = ready_at;
    }

    /// Whether a packet would arrive immediately, unless an earlier one delays it.
    pub fn is_perfect(&self) -> bool {
        self.perfect && self.impairments.is_empty()
    }

    /// Sends a packet with this many bytes of UDP payload. For TCP, the payload includes the headers beyond the length of
    /// UDP's. `to` is `None` if the destination is not a node of the cluster.
    pub fn send(
        &mut self,
        now: Time,
        to: Option<NodeId>,
        carrier: PacketProtocol,
        bytes: usize,
    ) -> PacketOutcome {
        let fate = self.draw_outcome(now, to, carrier, bytes);
        // This needs no random numbers, so later packets travel as they would without the decision.
        match self.forced_outcome(now, to) {
            Some(ForcedOutcome::Arrives) if fate.arrival.is_none() => {
                PacketOutcome { arrival: Some(now + self.path_to(self.zone_of(to)).latency), copy: None }
            }
            Some(ForcedOutcome::Lost) => PacketOutcome::default(),
            _ => fate,
        }
    }

    /// Queues and counts a packet, and draws its loss and delay. Ignores forced outcomes.
    fn draw_outcome(
        &mut self,
        now: Time,
        to: Option<NodeId>,
        carrier: PacketProtocol,
        bytes: usize,
    ) -> PacketOutcome {
        let zone = self.zone_of(to);
        let ready_at = now.max(self.ready_at);
        let departure = match self.rate_limit_mut(zone) {
            Some(line) => line.enqueue(ready_at, zone, bytes),
            None => Some(ready_at),
        };
        let Some(departure) = departure else {
            self.counters.uplink_drops += 1;
            self.withdraw(1, bytes);
            return PacketOutcome::default();
        };
        self.count(zone, 1, bytes);
        if self.draw_loss(zone, to, carrier, bytes) {
            self.lose(bytes);
            return PacketOutcome::default();
        }
        let is_duplicated = chance(self.config.duplicate, &mut self.random);
        let path = self.path_to(zone);
        let arrival = Some(self.schedule_arrival(now, departure, to, path));
        let mut copy = None;
        if is_duplicated {
            copy = Some(self.schedule_arrival(now, departure, to, path));
            self.counters.copied_packets += 1;
            self.counters.copied_quic_bytes += bytes as u64;
        }
        PacketOutcome { arrival, copy }
    }

    /// Sends several packets one after the other. `bytes` is their total UDP payload. Returns the latest
    /// arrival time, and the number of lost packets.
    pub fn send_many(
        &mut self,
        now: Time,
        to: Option<NodeId>,
        carrier: PacketProtocol,
        packets: usize,
        bytes: usize,
    ) -> (Option<Time>, usize) {
        let zone = self.zone_of(to);
        let path = self.path_to(zone);
        let never_lost = path.loss == 0.0 && self.impairments.is_empty();
        // Without loss, jitter, reordering, duplicates or a rate limit, all packets arrive at the same time.
        let is_even = path.jitter.is_zero() && self.config.reorder == 0.0 && self.config.duplicate == 0.0;
        if never_lost && is_even && self.rate_limit_mut(zone).is_none() {
            self.count(zone, packets - 1, 0);
            return (self.send(now, to, carrier, bytes).arrival, 0);
        }
        let mut last = None;
        let mut lost = 0;
        for number in 0..packets {
            let size = match carrier {
                PacketProtocol::Fragments { full_bytes } => {
                    bytes.saturating_sub(number * full_bytes).min(full_bytes)
                }
                // The last packet also has the remainder of the division.
                PacketProtocol::Udp | PacketProtocol::Tcp => {
                    bytes / packets + if number + 1 == packets { bytes % packets } else { 0 }
                }
            };
            let fate = self.send(now, to, carrier, size);
            if fate.arrival.is_none() {
                lost += 1;
            }
            last = last.max(fate.arrival);
        }
        (last, lost)
    }

    /// Lets a packet use the sender's rate limit, without a decision about its arrival. Returns whether the
    /// queue had room.
    pub fn occupy(&mut self, now: Time, to: Option<NodeId>, bytes: usize) -> bool {
        let zone = self.zone_of(to);
        let ready_at = now.max(self.ready_at);
        let has_room =
            self.rate_limit_mut(zone).is_none_or(|line| line.enqueue(ready_at, zone, bytes).is_some());
        if has_room {
            self.count(zone, 1, bytes);
        } else {
            self.counters.uplink_drops += 1;
        }
        has_room
    }

    /// Number of packets that exceeded the rate limit.
    pub const fn uplink_drops(&self) -> u64 {
        self.counters.uplink_drops
    }

    /// Whether the sender has a rate limit, for all packets or for those to one zone.
    #[inline]
    pub fn is_limited(&self) -> bool {
        self.line.is_some() || self.routes.iter().any(|route| route.line.is_some())
    }

    /// The settings of the network.
    pub fn network(&self) -> &NetworkConfig {
        &self.config
    }

    /// The shortest time that a packet takes to a node.
    pub fn latency_to(&self, to: NodeId) -> Duration {
        self.path_to(self.zone_of(Some(to))).latency
    }

    /// The sending times of several flights that start at the same time. A flight is its receiver, a number of
    /// packets and their total UDP payload. The first time of a flight applies if the flights share the rate
    /// packet by packet. The second one applies if they are sent one after the other. Without a rate limit both
    /// times are 0.
    pub fn turns(&self, flights: impl Iterator<Item = (NodeId, usize, usize)>) -> Vec<(Duration, Duration)> {
        // One list per zone with its own rate limit. The last list has the flights that share the sender's
        // limit.
        let mut fractions = vec![Vec::new(); self.routes.len() + 1];
        let mut turns = Vec::new();
        for (to, packets, bytes) in flights {
            let zone = self.zone_of(Some(to));
            let has_own = self.routes.get(zone).is_some_and(|route| route.line.is_some());
            fractions[if has_own { zone } else { self.routes.len() }].push((turns.len(), (packets, bytes)));
            turns.push((Duration::ZERO, Duration::ZERO));
        }
        let lines = self.routes.iter().map(|route| &route.line).chain([&self.line]);
        for (line, fraction) in lines.zip(fractions) {
            let (places, flights): (Vec<usize>, Vec<_>) = fraction.into_iter().unzip();
            let times = line.as_ref().map(|line| line.turns(&flights));
            for (index, time) in places.into_iter().zip(times.into_iter().flatten()) {
                turns[index] = time;
            }
        }
        turns
    }

    /// Records packets that the sender counted as sent, but that never left it.
    pub const fn withdraw(&mut self, packets: usize, bytes: usize) {
        self.counters.withdrawn_packets += packets as u64;
        self.counters.withdrawn_quic_bytes += bytes as u64;
    }

    /// Records that a packet was lost.
    pub fn lose(&mut self, bytes: usize) {
        self.counters.lost_packets += 1;
        self.counters.lost_quic_bytes += bytes as u64;
    }

    /// Removes a duplicate from the counters, because it was lost.
    pub(super) fn lose_copy(&mut self, bytes: usize) {
        self.counters.copied_packets -= 1;
        self.counters.copied_quic_bytes -= bytes as u64;
    }

    /// Records that the operating system did not accept a packet for `to`.
    pub(super) fn record_send_error(&mut self, to: Option<NodeId>, bytes: usize) {
        self.counters.send_errors += 1;
        self.withdraw(1, bytes);
        let zone = self.zone_of(to);
        let wire_bytes = bytes as u64 + self.config.ip.header_bytes();
        if let Some(route) = self.routes.get_mut(zone) {
            // The packet counted once, but the operating system may also have refused its duplicate.
            route.wire_bytes = route.wire_bytes.saturating_sub(wire_bytes);
        }
    }

    /// Corrects the traffic counters of this sender, which include all packets that the sender offered. Packets that
    /// never left the sender or still wait for its rate limit do not count as sent.
    pub fn add_traffic_to(&self, now: Time, traffic_counters: &mut TrafficCounters) {
        traffic_counters.offered_packets = traffic_counters.packets;
        traffic_counters.offered_quic_bytes = traffic_counters.quic_bytes;
        for (zone, route) in self.routes.iter().enumerate() {
            *traffic_counters.zone_bytes_mut(zone) += route.wire_bytes;
        }
        let mut packets = 0;
        let mut quic_bytes = 0;
        let lines = self.routes.iter().filter_map(|route| route.line.as_ref()).chain(&self.line);
        for (zone, bytes) in lines.flat_map(|line| line.queued_packets(now)) {
            packets += 1;
            quic_bytes += bytes;
            if !self.routes.is_empty() {
                *traffic_counters.zone_bytes_mut(zone) -= bytes + self.config.ip.header_bytes();
            }
        }
        traffic_counters.packets =
            traffic_counters.packets.saturating_sub(self.counters.withdrawn_packets + packets);
        traffic_counters.quic_bytes =
            traffic_counters.quic_bytes.saturating_sub(self.counters.withdrawn_quic_bytes + quic_bytes);
        traffic_counters.lost_packets += self.counters.lost_packets;
        traffic_counters.lost_quic_bytes += self.counters.lost_quic_bytes;
        traffic_counters.uplink_drops += self.counters.uplink_drops;
        traffic_counters.copied_packets += self.counters.copied_packets;
        traffic_counters.copied_quic_bytes += self.counters.copied_quic_bytes;
        traffic_counters.send_errors += self.counters.send_errors;
    }

    /// The zone of a receiver. Unknown receivers count as nodes of the sender's zone.
    #[inline]
    fn zone_of(&self, to: Option<NodeId>) -> usize {
        match (&self.config.zones, to) {
            (Some(zones), Some(to)) => zones.zone(to),
            _ => self.zone,
        }
    }

    #[inline]
    fn path_to(&self, zone: usize) -> Path {
        self.routes.get(zone).map_or_else(|| self.config.own_path(), |route| route.path)
    }

    /// The rate limit for packets to a zone, if there is one.
    #[inline]
    fn rate_limit_mut(&mut self, zone: usize) -> Option<&mut RateLimit> {
        let route_line = self.routes.get_mut(zone).and_then(|route| route.line.as_mut());
        route_line.or(self.line.as_mut())
    }

    #[inline]
    fn count(&mut self, zone: usize, packets: usize, bytes: usize) {
        if let Some(route) = self.routes.get_mut(zone) {
            route.wire_bytes += bytes as u64 + packets as u64 * self.config.ip.header_bytes();
        }
    }

    fn draw_loss(&mut self, zone: usize, to: Option<NodeId>, carrier: PacketProtocol, bytes: usize) -> bool {
        let loss = self.path_to(zone).loss;
        let route_bursts = self.routes.get_mut(zone).and_then(|route| route.bursts.as_mut());
        let mut lost = loss > 0.0 && route_bursts.unwrap_or(&mut self.bursts).next(&mut self.random);
        for impairment in self.impairments.values().filter(|impairment| impairment.affects(to)) {
            lost |= chance(impairment.loss, &mut self.random);
            lost |=
                carrier != PacketProtocol::Tcp && impairment.udp_bytes_max.is_some_and(|most| bytes > most);
        }
        lost
    }

    /// Whether an impairment decides that a packet arrives, or that it is lost.
    fn forced_outcome(&self, now: Time, to: Option<NodeId>) -> Option<ForcedOutcome> {
        for impairment in self.impairments.values() {
            if let Some((sent, arrives)) = &impairment.decides
                && impairment.affects(to)
                && sent.contains(&now)
            {
                return Some(if *arrives { ForcedOutcome::Arrives } else { ForcedOutcome::Lost });
            }
        }
        None
    }

    /// Draws the arrival time of a packet. Unless it is reordered, later packets to this node cannot arrive before it.
    fn schedule_arrival(&mut self, now: Time, departure: Time, to: Option<NodeId>, path: Path) -> Time {
        let impaired = self.impairments.values().filter(|impairment| impairment.affects(to));
        let delay = impaired.fold(Duration::ZERO, |delay, impairment| delay.saturating_add(impairment.delay));
        let mut arrival =
            self.arrival_order.earliest_arrival(now, to).max(departure + delay + self.draw_travel_time(path));
        if chance(self.config.reorder, &mut self.random) {
            arrival += self.draw_travel_time(path).max(HOLD_BACK_MIN);
        } else if arrival > departure {
            self.arrival_order.raise(now, to, arrival);
        }
        arrival
    }

    fn draw_travel_time(&mut self, path: Path) -> Duration {
        let jitter = u64::try_from(path.jitter.as_nanos()).unwrap_or(u64::MAX);
        let fraction = if jitter == 0 { 0 } else { self.random.random_range(0..jitter) };
        path.latency.saturating_add(Duration::from_nanos(fraction))
    }
}

/// The outcome that an impairment forces on a packet, instead of a random one.
enum ForcedOutcome {
    Arrives,
    Lost,
}

impl Impairment {
    fn affects(&self, to: Option<NodeId>) -> bool {
        let Some(set) = &self.toward else { return true };
        to.is_some_and(|to| set.contains(to))
    }
}
