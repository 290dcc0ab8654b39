use rumormill_protocol::{Cause, Counter, IpVersion, Sizes, View, ZONES_MAX};

const CAUSES: usize = Cause::ALL.len();

/// Counts what one node **sent**. Each byte counts once, at its sender. Counts only grow, so the traffic of a
/// phase is the difference of two copies.
///
/// Layers from the inside to the outside: messages → quic → wire.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrafficCounters {
    /// Messages by cause, in the order of [`Cause::ALL`].
    pub messages: [u64; CAUSES],
    /// Direct liveness checks that the protocol requested. Unlike `messages`, this includes checks that
    /// waited for a connection and were dropped.
    pub checks: u64,
    /// Bytes of messages by cause, after compression. They count with the packets that carry them.
    pub compressed: [u64; CAUSES],
    /// Bytes by which compression shortened messages.
    pub saved_bytes: u64,
    /// Bytes of all packets without UDP and IP headers. Includes `tcp_bytes`.
    pub quic_bytes: u64,
    /// Packets sent.
    pub packets: u64,
    /// Packets that the node gave to its uplink, and their bytes without UDP and IP headers. If the uplink has a rate
    /// limit, some of them still wait or found no room. They do not count in `packets` and `quic_bytes`, but in all
    /// parts of these counts. 0 if no uplink counts.
    pub offered_packets: u64,
    /// See `offered_packets`.
    pub offered_quic_bytes: u64,
    /// Part of `quic_bytes`: packets sent during a handshake, with padding.
    pub handshake_bytes: u64,
    /// Part of `quic_bytes`: packets that carried only acknowledgements.
    pub ack_bytes: u64,
    /// Part of `quic_bytes`: packets that closed a connection.
    pub close_bytes: u64,
    /// Part of `packets`: TCP segments. The other packets are UDP.
    pub tcp_packets: u64,
    /// Part of `quic_bytes`: bytes of TCP segments. If a segment's headers are longer than those of UDP, the
    /// difference is included.
    pub tcp_bytes: u64,
    /// Part of `tcp_bytes`: everything except messages, such as headers, handshakes, acknowledgements and
    /// retransmissions.
    pub tcp_overhead_bytes: u64,
    /// Bytes of UDP packets on the wire, with headers. Counted only for external programs, whose messages are
    /// unknown.
    pub udp_wire_bytes: u64,
    /// Bytes by which packets have shorter headers than [`wire_bytes`](Self::wire_bytes) adds, because only the first
    /// fragment of a long datagram has a UDP header. `quic_bytes` is smaller by the same number.
    pub missing_header_bytes: u64,
    /// Whether an external program sent the packets. This is no count, so [`counts`](Self::counts) leaves it
    /// out.
    pub is_external: bool,
    /// Connections dialled.
    pub dials: u64,
    /// Packets received.
    pub packets_received: u64,
    /// Bytes received, with UDP and IP headers.
    pub wire_bytes_received: u64,
    /// Packets that the modelled network lost. They count in `packets`, but never reached the kernel.
    pub lost_packets: u64,
    /// UDP payload bytes of the lost packets.
    pub lost_quic_bytes: u64,
    /// Packets dropped because the sender's queue for `network.rate` was full. They do not count in
    /// `packets`.
    pub uplink_drops: u64,
    /// Packets to this node that were dropped because the queue of its downlink was full.
    pub downlink_drops: u64,
    /// Packets from and to this node that were dropped because too much work waited for its simulated CPU.
    pub cpu_drops: u64,
    /// The time for which the simulated CPU has worked, in nanoseconds.
    pub cpu_busy_ns: u64,
    /// Duplicates that the modelled network made. They reached the kernel, but do not count in `packets`.
    pub copied_packets: u64,
    /// UDP payload bytes of the duplicates.
    pub copied_quic_bytes: u64,
    /// Packets that the operating system refused to send. They are lost, and do not count in `packets`.
    pub send_errors: u64,
    /// Packets that crossed the kernel together with an earlier one (segmentation offload). They count in `packets`,
    /// but the kernel counts neither them nor their headers.
    pub offloaded_packets: u64,
    /// Packets from addresses outside the cluster. They count nowhere else.
    pub foreign_packets: u64,
    /// Packets received that belong to no connection and open none.
    pub stray_packets: u64,
    /// Messages received that could not be decoded.
    pub malformed_messages: u64,
    /// The counters of the protocol, in the order of [`Counter::ALL`].
    pub counters: [u64; Counter::ALL.len()],
    /// Connections closed because the peer did not keep up with its stream.
    pub overflows: u64,
    /// Handshakes that ended in an error, on either side.
    pub handshakes_failed: u64,
    /// Bytes on the wire by the zone of the receiver, headers included. Zones at the end without bytes can be
    /// missing. With zones, the sum is [`wire_bytes`](Self::wire_bytes).
    pub wire_bytes_to_zones: Vec<u64>,
}

/// The fields of [`TrafficCounters`]: arrays by cause, single counts, those of the protocol, and those by zone.
macro_rules! parts {
    ($traffic_counters:expr) => {
        parts!(
            $traffic_counters,
            checks,
            saved_bytes,
            quic_bytes,
            packets,
            offered_packets,
            offered_quic_bytes,
            handshake_bytes,
            ack_bytes,
            close_bytes,
            tcp_packets,
            tcp_bytes,
            tcp_overhead_bytes,
            dials,
            packets_received,
            wire_bytes_received,
            lost_packets,
            lost_quic_bytes,
            uplink_drops,
            downlink_drops,
            cpu_drops,
            cpu_busy_ns,
            copied_packets,
            copied_quic_bytes,
            send_errors,
            stray_packets,
            malformed_messages,
            overflows,
            handshakes_failed,
            udp_wire_bytes,
            missing_header_bytes,
            offloaded_packets,
            foreign_packets
        )
    };
    ($traffic_counters:expr, $($single:ident),+) => {{
        let TrafficCounters { messages, compressed, counters, wire_bytes_to_zones, is_external: _, $($single),+ } =
            $traffic_counters;
        ([messages, compressed], [$($single),+], counters, wire_bytes_to_zones)
    }};
}

impl TrafficCounters {
    /// Counts a message that leaves in one step.
    pub fn message(&mut self, cause: Cause, sizes: Sizes) {
        self.begin_message(cause, sizes);
        self.message_part(cause, sizes.compressed);
    }

    /// Counts a message without the bytes that it sends.
    pub fn begin_message(&mut self, cause: Cause, sizes: Sizes) {
        self.messages[cause.index()] += 1;
        self.saved_bytes += sizes.payload.saturating_sub(sizes.compressed) as u64;
    }

    /// Counts bytes of a message that leave now.
    pub fn message_part(&mut self, cause: Cause, bytes: usize) {
        self.compressed[cause.index()] += bytes as u64;
    }

    /// Adds the counters of one generation of a node.
    pub fn add_counters(&mut self, view: &(impl View + ?Sized)) {
        for counter in Counter::ALL {
            self.counters[counter as usize] += view.counter(counter);
        }
    }

    /// The value of a counter of the protocol. 0 if the protocol does not keep it.
    pub const fn counter(&self, counter: Counter) -> u64 {
        self.counters[counter as usize]
    }

    /// The counters, scaled down to the traffic that has left the uplink. Assumes that queued and dropped packets
    /// have the same mix of categories as all other packets.
    #[must_use]
    pub fn departed(&self) -> Self {
        let mut departed = self.clone();
        let offered = (self.offered_packets, self.offered_quic_bytes);
        if offered == (self.packets, self.quic_bytes) || offered.0 == 0 || offered.1 == 0 {
            return departed;
        }
        let fraction = |count: u64, (left, offered): (u64, u64)| {
            u128::from(count) * u128::from(left) / u128::from(offered)
        };
        let bytes = (self.quic_bytes, self.offered_quic_bytes);
        for part in departed.compressed.iter_mut().chain([
            &mut departed.saved_bytes,
            &mut departed.handshake_bytes,
            &mut departed.ack_bytes,
            &mut departed.close_bytes,
            &mut departed.tcp_bytes,
            &mut departed.tcp_overhead_bytes,
            &mut departed.udp_wire_bytes,
        ]) {
            *part = fraction(*part, bytes) as u64;
        }
        // Rounds up, because the remainder of all parts must not be negative.
        let missing = u128::from(self.missing_header_bytes) * u128::from(bytes.0);
        departed.missing_header_bytes = missing.div_ceil(bytes.1.into()) as u64;
        departed.tcp_packets = fraction(self.tcp_packets, (self.packets, self.offered_packets)) as u64;
        departed.offered_packets = self.packets;
        departed.offered_quic_bytes = self.quic_bytes;
        departed
    }

    /// Bytes on the wire: UDP payloads plus headers of this IP version.
    pub const fn wire_bytes(&self, ip: IpVersion) -> u64 {
        self.quic_bytes + self.packets * ip.header_bytes()
    }

    /// The part of the wire bytes that TCP segments carried.
    pub fn tcp_wire_bytes(&self, ip: IpVersion) -> u64 {
        let departed = self.departed();
        departed.tcp_bytes + departed.tcp_packets * ip.header_bytes()
    }

    /// Bytes that reached the kernel: sent bytes without those that the modelled network lost, plus its
    /// duplicates.
    pub const fn kernel_bytes(&self, ip: IpVersion) -> u64 {
        let packets = (self.packets + self.copied_packets).saturating_sub(self.lost_packets);
        let quic_bytes = (self.quic_bytes + self.copied_quic_bytes).saturating_sub(self.lost_quic_bytes);
        quic_bytes + packets * ip.header_bytes()
    }

    /// The counter of bytes on the wire to the nodes of a zone.
    pub fn zone_bytes_mut(&mut self, zone: usize) -> &mut u64 {
        assert!(zone < ZONES_MAX, "a cluster has a bounded number of zones");
        self.grow_zones(zone + 1);
        &mut self.wire_bytes_to_zones[zone]
    }

    fn grow_zones(&mut self, count: usize) {
        if self.wire_bytes_to_zones.len() < count {
            self.wire_bytes_to_zones.resize(count, 0);
        }
    }

    /// The counts since `earlier`, which is a copy of these counters.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let mut difference = self.clone();
        difference.combine(earlier, u64::saturating_sub);
        difference
    }

    /// Adds other counters to these.
    pub fn add(&mut self, other: &Self) {
        self.combine(other, |a, b| a + b);
    }

    /// All counts in a fixed order. This is the form in which traffic counters are sent between processes.
    pub fn counts(&self) -> Vec<u64> {
        let (by_cause, single, counters, zones) = parts!(self);
        by_cause.into_iter().flatten().chain(single).chain(counters).chain(zones).copied().collect()
    }

    /// Adds to single counts, given by their positions in [`counts`](Self::counts). Unknown positions are
    /// ignored.
    pub fn add_counts(&mut self, more: impl IntoIterator<Item = (usize, u64)>) {
        let zones = self.wire_bytes_to_zones.len();
        self.grow_zones(ZONES_MAX);
        let mut used = 0;
        let (by_cause, single, counters, by_zone) = parts!(self);
        let mut counts: Vec<&mut u64> =
            by_cause.into_iter().flatten().chain(single).chain(counters).chain(by_zone).collect();
        let first_zone = counts.len() - ZONES_MAX;
        for (index, more) in more {
            if let Some(count) = counts.get_mut(index) {
                **count = count.saturating_add(more);
                used = used.max((index + 1).saturating_sub(first_zone));
            }
        }
        self.wire_bytes_to_zones.truncate(zones.max(used));
    }

    fn combine(&mut self, other: &Self, join: impl Fn(u64, u64) -> u64) {
        self.grow_zones(other.wire_bytes_to_zones.len());
        self.is_external |= other.is_external;
        let (by_cause, single, counters, zones) = parts!(self);
        let (their_by_cause, their_single, their_counters, their_zones) = parts!(other);
        // Plain loops over arrays are several times as fast as one chained iterator.
        for (mine, theirs) in by_cause.into_iter().zip(their_by_cause) {
            for (mine, theirs) in mine.iter_mut().zip(theirs) {
                *mine = join(*mine, *theirs);
            }
        }
        for (mine, theirs) in single.into_iter().zip(their_single) {
            *mine = join(*mine, *theirs);
        }
        for (mine, theirs) in counters.iter_mut().zip(their_counters) {
            *mine = join(*mine, *theirs);
        }
        for (mine, theirs) in zones.iter_mut().zip(their_zones) {
            *mine = join(*mine, *theirs);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn traffic_counters(scale: u64) -> TrafficCounters {
        let mut traffic_counters = TrafficCounters {
            checks: 9 * scale,
            quic_bytes: 1_000 * scale,
            packets: 10 * scale,
            handshake_bytes: 11 * scale,
            ack_bytes: 12 * scale,
            close_bytes: 13 * scale,
            tcp_packets: 27 * scale,
            tcp_bytes: 28 * scale,
            tcp_overhead_bytes: 29 * scale,
            udp_wire_bytes: 30 * scale,
            dials: 14 * scale,
            packets_received: 15 * scale,
            wire_bytes_received: 16 * scale,
            lost_packets: 22 * scale,
            lost_quic_bytes: 23 * scale,
            uplink_drops: 26 * scale,
            downlink_drops: 32 * scale,
            copied_packets: 24 * scale,
            copied_quic_bytes: 25 * scale,
            send_errors: 17 * scale,
            stray_packets: 18 * scale,
            malformed_messages: 19 * scale,
            counters: Counter::ALL.map(|_| 33 * scale),
            overflows: 20 * scale,
            handshakes_failed: 21 * scale,
            ..TrafficCounters::default()
        };
        *traffic_counters.zone_bytes_mut(2) += 31 * scale;
        for cause in Cause::ALL {
            for _ in 0..scale {
                let payload = 100 + cause.index();
                traffic_counters.message(cause, Sizes { payload, compressed: payload / 2 });
            }
        }
        traffic_counters
    }

    #[test]
    fn every_packet_adds_28_bytes_to_the_wire_on_ipv4_and_48_on_ipv6() {
        assert_eq!(traffic_counters(1).wire_bytes(IpVersion::V4), 1_000 + 28 * 10);
        assert_eq!(traffic_counters(1).wire_bytes(IpVersion::V6), 1_000 + 48 * 10);
        assert_eq!(
            TrafficCounters { packets: 3, ..TrafficCounters::default() }.kernel_bytes(IpVersion::V6),
            144
        );
    }

    #[test]
    fn a_phase_is_the_difference_of_two_copies() {
        assert_eq!(traffic_counters(7).since(&traffic_counters(3)), traffic_counters(4));
        assert_eq!(traffic_counters(7).since(&traffic_counters(7)).counts().iter().sum::<u64>(), 0);
    }

    #[test]
    fn parts_shrink_with_the_packets_that_wait_for_the_uplink() {
        let traffic_counters =
            TrafficCounters { offered_packets: 40, offered_quic_bytes: 4_000, ..traffic_counters(1) };
        let departed = traffic_counters.departed();
        assert_eq!((departed.packets, departed.quic_bytes), (10, 1_000));
        // A quarter of 11, 13 and 27.
        assert_eq!((departed.handshake_bytes, departed.close_bytes, departed.tcp_packets), (2, 3, 6));
        assert_eq!(departed.departed(), departed);
        assert_eq!(TrafficCounters::default().departed(), TrafficCounters::default());
    }

    #[test]
    fn counts_sent_by_position_rebuild_the_traffic_counters() {
        let mut there = traffic_counters(3);
        let more = traffic_counters(7).since(&there).counts();
        there.add_counts(more.into_iter().enumerate().chain([(1_000, 5)]));
        assert_eq!(there, traffic_counters(7));
    }

    #[test]
    fn a_phase_added_to_its_start_gives_its_end() {
        let mut sum = traffic_counters(3);
        sum.add(&traffic_counters(4));
        assert_eq!(sum, traffic_counters(7));
    }
}
