//! Per-node traffic accounting.

use std::iter::Sum;

use rumormill_protocol::{Counter, IpVersion, MAX_ZONES, MessageCategory, MessageSizes, View};

const CATEGORIES: usize = MessageCategory::ALL.len();

/// Cumulative traffic counters for one node.
///
/// Bandwidth is attributed to the **sender**, so each byte is counted once. Counters are monotonic, and a
/// phase's traffic is the difference between two snapshots. Bytes are counted at three nested layers:
/// messages, QUIC (the UDP payload) and the wire.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrafficCounters {
    /// Messages sent, indexed by [`MessageCategory::index`].
    pub messages: [u64; CATEGORIES],
    /// Compressed message bytes by category, counted as the packets that carry them are sent.
    pub compressed: [u64; CATEGORIES],
    /// Bytes saved by compression.
    pub saved_bytes: u64,
    /// Bytes sent, excluding UDP and IP headers. Includes `tcp_bytes`.
    pub quic_bytes: u64,
    /// Packets sent.
    pub packets: u64,
    /// Packets submitted to the uplink, or 0 if there is none.
    ///
    /// On a rate-limited link, some may have been dropped or still be queued. Those are excluded from
    /// `packets` and `quic_bytes` but not from their breakdowns, which
    /// [`scaled_to_transmitted`](Self::scaled_to_transmitted) corrects.
    pub offered_packets: u64,
    /// UDP payload bytes of `offered_packets`.
    pub offered_quic_bytes: u64,
    /// Part of `quic_bytes`: packets sent during a handshake, with padding.
    pub handshake_bytes: u64,
    /// Part of `quic_bytes`: ACK-only packets.
    pub ack_bytes: u64,
    /// Part of `quic_bytes`: packets that closed a connection.
    pub close_bytes: u64,
    /// Part of `packets`: TCP segments. The other packets are UDP.
    pub tcp_packets: u64,
    /// Part of `quic_bytes`: TCP segments, including the amount by which their headers exceed UDP's.
    pub tcp_bytes: u64,
    /// Part of `tcp_bytes`: everything but messages, such as headers, handshakes, ACKs and retransmissions.
    pub tcp_overhead_bytes: u64,
    /// UDP bytes including headers. Counted only for external programs, whose messages are opaque.
    pub udp_wire_bytes: u64,
    /// UDP header bytes that [`wire_bytes`](Self::wire_bytes) assumes but that IP fragments after the first
    /// don't carry. `quic_bytes` is reduced by this amount to compensate.
    pub overcounted_header_bytes: u64,
    /// Whether the traffic comes from an external program. Not included in [`counts`](Self::counts).
    pub is_external: bool,
    /// Connections dialed.
    pub dials: u64,
    /// Packets received.
    pub packets_received: u64,
    /// Bytes received, with UDP and IP headers.
    pub wire_bytes_received: u64,
    /// Packets lost by the network model. They are included in `packets` but never reached the kernel.
    pub lost_packets: u64,
    /// UDP payload bytes of the lost packets.
    pub lost_quic_bytes: u64,
    /// Packets dropped because the uplink queue (`network.rate`) was full. Not included in `packets`.
    pub uplink_drops: u64,
    /// Incoming packets dropped because the downlink queue was full.
    pub downlink_drops: u64,
    /// Incoming and outgoing packets dropped because the simulated CPU was overloaded.
    pub cpu_drops: u64,
    /// Simulated CPU time in nanoseconds.
    pub cpu_busy_ns: u64,
    /// Duplicates created by the network model. They reached the kernel but are not included in `packets`.
    pub duplicated_packets: u64,
    /// UDP payload bytes of the duplicates.
    pub duplicated_quic_bytes: u64,
    /// Packets that the OS failed to send. Not included in `packets`.
    pub send_errors: u64,
    /// Packets after the first in each GSO batch. They are included in `packets`, but the kernel counts
    /// neither them nor their headers.
    pub offloaded_packets: u64,
    /// Packets received from outside the cluster. Not included in any other counter.
    pub foreign_packets: u64,
    /// Packets received that neither belong to a connection nor open one.
    pub stray_packets: u64,
    /// Messages received that could not be decoded.
    pub malformed_messages: u64,
    /// The protocol's own counters, in the order of [`Counter::ALL`].
    pub counters: [u64; Counter::ALL.len()],
    /// Connections closed because their send backlog overflowed.
    pub slow_peer_disconnects: u64,
    /// Failed handshakes, both incoming and outgoing.
    pub handshakes_failed: u64,
    /// Wire bytes by destination zone, possibly without trailing zeros. If there are zones, they add up to
    /// [`wire_bytes`](Self::wire_bytes).
    pub wire_bytes_to_zones: Vec<u64>,
}

/// The two [`TrafficCounters`] that add up to the bytes on the wire.
#[derive(Clone, Copy, Debug, Default)]
pub struct SentTotals {
    packets: u64,
    quic_bytes: u64,
}

impl SentTotals {
    /// Bytes on the wire, including UDP and IP headers.
    pub const fn wire_bytes(self, ip: IpVersion) -> u64 {
        self.quic_bytes + self.packets * ip.header_bytes()
    }
}

/// Splits [`TrafficCounters`] into per-category arrays, scalars, protocol counters and per-zone bytes.
macro_rules! parts {
    ($traffic_counters:expr) => {
        parts!(
            $traffic_counters,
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
            duplicated_packets,
            duplicated_quic_bytes,
            send_errors,
            stray_packets,
            malformed_messages,
            slow_peer_disconnects,
            handshakes_failed,
            udp_wire_bytes,
            overcounted_header_bytes,
            offloaded_packets,
            foreign_packets
        )
    };
    ($traffic_counters:expr, $($single:ident),+) => {{
        let TrafficCounters {
            messages, compressed, counters, wire_bytes_to_zones, is_external: _, $($single),+
        } = $traffic_counters;
        ([messages, compressed], [$($single),+], counters, wire_bytes_to_zones)
    }};
}

impl TrafficCounters {
    /// Counts a message and all of its bytes.
    pub fn message(&mut self, category: MessageCategory, sizes: MessageSizes) {
        self.begin_message(category, sizes);
        self.record_message_bytes(category, sizes.compressed);
    }

    /// Counts a message whose bytes will follow through [`record_message_bytes`](Self::record_message_bytes).
    pub fn begin_message(&mut self, category: MessageCategory, sizes: MessageSizes) {
        self.messages[category.index()] += 1;
        self.saved_bytes += sizes.payload.saturating_sub(sizes.compressed) as u64;
    }

    /// Counts message bytes as they are sent.
    pub fn record_message_bytes(&mut self, category: MessageCategory, bytes: usize) {
        self.compressed[category.index()] += bytes as u64;
    }

    /// Adds the protocol counters of one node generation.
    pub fn add_counters(&mut self, view: &(impl View + ?Sized)) {
        for counter in Counter::ALL {
            self.counters[counter as usize] += view.counter(counter);
        }
    }

    /// Returns a protocol counter, or 0 if the protocol doesn't track it.
    pub const fn counter(&self, counter: Counter) -> u64 {
        self.counters[counter as usize]
    }

    /// Scales the breakdowns down to the traffic that was actually transmitted, assuming that queued and
    /// dropped packets have the same mix as the rest.
    #[must_use]
    pub fn scaled_to_transmitted(&self) -> Self {
        let mut departed = self.clone();
        let offered = (self.offered_packets, self.offered_quic_bytes);
        if offered == (self.packets, self.quic_bytes) || offered.0 == 0 || offered.1 == 0 {
            return departed;
        }

        let scale_down = |count: u64, (left, offered): (u64, u64)| {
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
            *part = scale_down(*part, bytes) as u64;
        }

        // Round up so that the parts never add up to more than the total.
        let missing = u128::from(self.overcounted_header_bytes) * u128::from(bytes.0);
        departed.overcounted_header_bytes = missing.div_ceil(bytes.1.into()) as u64;
        departed.tcp_packets = scale_down(self.tcp_packets, (self.packets, self.offered_packets)) as u64;

        departed.offered_packets = self.packets;
        departed.offered_quic_bytes = self.quic_bytes;
        departed
    }

    /// Bytes on the wire, including UDP and IP headers.
    pub const fn wire_bytes(&self, ip: IpVersion) -> u64 {
        self.totals().wire_bytes(ip)
    }

    /// What it takes to compute the [`wire_bytes`](Self::wire_bytes) later.
    pub const fn totals(&self) -> SentTotals {
        SentTotals { packets: self.packets, quic_bytes: self.quic_bytes }
    }

    /// The TCP portion of the wire bytes.
    pub fn tcp_wire_bytes(&self, ip: IpVersion) -> u64 {
        let departed = self.scaled_to_transmitted();
        departed.tcp_bytes + departed.tcp_packets * ip.header_bytes()
    }

    /// The wire bytes that reached the kernel, after modeled losses and duplicates.
    pub const fn kernel_bytes(&self, ip: IpVersion) -> u64 {
        let packets = (self.packets + self.duplicated_packets).saturating_sub(self.lost_packets);
        let quic_bytes = (self.quic_bytes + self.duplicated_quic_bytes).saturating_sub(self.lost_quic_bytes);
        quic_bytes + packets * ip.header_bytes()
    }

    /// The wire byte counter for a destination zone, which must be below [`MAX_ZONES`].
    pub fn zone_bytes_mut(&mut self, zone: usize) -> &mut u64 {
        assert!(zone < MAX_ZONES, "zone out of range");
        self.grow_zones(zone + 1);
        &mut self.wire_bytes_to_zones[zone]
    }

    fn grow_zones(&mut self, count: usize) {
        if self.wire_bytes_to_zones.len() < count {
            self.wire_bytes_to_zones.resize(count, 0);
        }
    }

    /// Returns the traffic since the snapshot `earlier`.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let mut difference = self.clone();
        difference.combine(earlier, u64::saturating_sub);
        difference
    }

    /// Adds `other` field by field.
    pub fn add(&mut self, other: &Self) {
        self.combine(other, |a, b| a + b);
    }

    /// Flattens the counters in a fixed order, for sending to another process.
    pub fn counts(&self) -> Vec<u64> {
        let (by_category, single, counters, zones) = parts!(self);
        by_category.into_iter().flatten().chain(single).chain(counters).chain(zones).copied().collect()
    }

    /// Applies `(index, increment)` pairs, indexed as in [`counts`](Self::counts). Unknown indices are
    /// ignored.
    pub fn add_counts(&mut self, more: impl IntoIterator<Item = (usize, u64)>) {
        let zones = self.wire_bytes_to_zones.len();
        self.grow_zones(MAX_ZONES);
        let mut used = 0;
        let (by_category, single, counters, by_zone) = parts!(self);
        let mut counts: Vec<&mut u64> =
            by_category.into_iter().flatten().chain(single).chain(counters).chain(by_zone).collect();
        let first_zone = counts.len() - MAX_ZONES;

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
        let (by_category, single, counters, zones) = parts!(self);
        let (their_by_category, their_single, their_counters, their_zones) = parts!(other);

        // Plain loops over arrays are several times as fast as one chained iterator.
        for (mine, theirs) in by_category.into_iter().zip(their_by_category) {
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

impl<'a> Sum<&'a Self> for TrafficCounters {
    fn sum<I: Iterator<Item = &'a Self>>(counters: I) -> Self {
        let mut total = Self::default();
        counters.for_each(|counters| total.add(counters));
        total
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn traffic_counters(scale: u64) -> TrafficCounters {
        let mut traffic_counters = TrafficCounters {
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
            duplicated_packets: 24 * scale,
            duplicated_quic_bytes: 25 * scale,
            send_errors: 17 * scale,
            stray_packets: 18 * scale,
            malformed_messages: 19 * scale,
            counters: Counter::ALL.map(|_| 33 * scale),
            slow_peer_disconnects: 20 * scale,
            handshakes_failed: 21 * scale,
            ..TrafficCounters::default()
        };

        *traffic_counters.zone_bytes_mut(2) += 31 * scale;
        for &category in MessageCategory::ALL {
            for _ in 0..scale {
                let payload = 100 + category.index();
                traffic_counters.message(category, MessageSizes { payload, compressed: payload / 2 });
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
    fn since_subtracts_snapshots() {
        assert_eq!(traffic_counters(7).since(&traffic_counters(3)), traffic_counters(4));
        assert_eq!(traffic_counters(7).since(&traffic_counters(7)).counts().iter().sum::<u64>(), 0);
    }

    #[test]
    fn breakdowns_exclude_queued_packets() {
        let traffic_counters =
            TrafficCounters { offered_packets: 40, offered_quic_bytes: 4_000, ..traffic_counters(1) };
        let departed = traffic_counters.scaled_to_transmitted();
        assert_eq!((departed.packets, departed.quic_bytes), (10, 1_000));
        // A quarter of 11, 13 and 27.
        assert_eq!((departed.handshake_bytes, departed.close_bytes, departed.tcp_packets), (2, 3, 6));
        assert_eq!(departed.scaled_to_transmitted(), departed);
        assert_eq!(TrafficCounters::default().scaled_to_transmitted(), TrafficCounters::default());
    }

    #[test]
    fn flattened_counters_round_trip() {
        let mut remote = traffic_counters(3);
        let more = traffic_counters(7).since(&remote).counts();
        remote.add_counts(more.into_iter().enumerate().chain([(1_000, 5)]));
        assert_eq!(remote, traffic_counters(7));
    }

    #[test]
    fn add_sums_all_counters() {
        let mut sum = traffic_counters(3);
        sum.add(&traffic_counters(4));
        assert_eq!(sum, traffic_counters(7));
    }
}
