//! Bandwidth metrics.
//!
//! Bytes are broken down by protocol layer and by *category*, which is the purpose they were sent for, such
//! as probes, deltas or QUIC handshakes.

mod collector;
mod kernel_check;

use std::collections::BTreeMap;

use rumormill_protocol::{
    IpVersion, MessageCategory,
    Unit::{Bytes, Count, Fraction, Plain, Precise, Rate},
};

use rumormill_net::TrafficCounters;
use serde::{Deserialize, Serialize};

use crate::{
    Better::{Higher, Lower},
    DistributionSpec, Item,
    Level::{Compared, Exported, Full, Listed, Matrix},
    MeasurementKind, Metric, MetricGroup, MetricSpec, NodeDistribution, Section,
    Statistic::{Max, Mean, P99},
    Summary, VariantResult,
    field::{Readable, field},
    metric_spec::{ItemSpec, MetricDefaults},
};

pub(crate) use collector::finish;
pub(crate) use kernel_check::KERNEL_TOLERANCE;

/// Bytes and packets **sent** in the measured phase. Each byte counts once, at its sender.
///
/// Rates are totals divided by the nodes' combined uptime, so rates for different categories add up and a
/// crashed node only counts while it was up. Percentiles are taken over nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Bandwidth {
    /// Bytes on the wire.
    pub wire_bytes_per_node_per_second: NodeDistribution,
    /// Wire bytes with one sample per node per second of uptime. The last samples are partial if the phase
    /// doesn't end on a whole second.
    pub sent_bytes_per_second: Summary,
    /// Wire bytes sent by the whole cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_wire_bytes_per_second: Option<f64>,
    /// The fraction of wire bytes saved by zstd, not counting the headers of packets that it avoided. Absent
    /// if zstd is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zstd_saved_fraction: Option<f64>,
    /// Mean wire bytes outside of faults and the recovery from them. Absent if there are no faults or less
    /// than 10 s remain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault_free_wire_bytes_per_node_per_second: Option<f64>,
    /// Sent bytes, measured at each layer from the message to the wire.
    pub layers_bytes_per_node_per_second: Layers,
    /// Wire bytes by category, which sum to the total. Protocol categories count the bytes handed to the
    /// transport, and the rest is transport overhead.
    ///
    /// `quic-overhead` is the remainder: headers, authentication tags and retransmissions. If packets are
    /// still queued behind `network.rate`, the bytes sent are split in proportion to the bytes offered.
    pub by_category_bytes_per_node_per_second: BTreeMap<String, f64>,
    /// The bytes on the wire that TCP carried. Absent for protocols on QUIC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tcp_bytes_per_node_per_second: Option<f64>,
    /// IP packets, counting each fragment of a large datagram.
    pub packets_per_node_per_second: f64,
    /// Protocol messages.
    pub messages_per_node_per_second: f64,
    /// Cluster-wide bytes according to the kernel, plus the headers that GSO hides from it.
    pub kernel_wire_bytes: Option<u64>,
    /// Why the kernel's count is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kernel_wire_bytes_reason: Option<String>,
    /// Cluster-wide wire bytes according to the nodes.
    pub reported_wire_bytes: u64,
    /// The part of `reported_wire_bytes` that reached the kernel, to compare with the kernel's count. It
    /// excludes packets that the modeled network lost, and includes its duplicates.
    pub submitted_wire_bytes: u64,
    /// The reported bytes by zone of the sender, then by zone of the receiver. Empty without zones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub between_zones: BTreeMap<String, BTreeMap<String, u64>>,
    /// The reported bytes between nodes of different zones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cross_zone_wire_bytes: Option<u64>,
    /// The cost of sending `cross_zone_wire_bytes` at the same rate for a 730-hour month, in the currency of
    /// `price_per_gb`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cross_zone_cost_per_month: Option<f64>,
    /// Applied writes, counted once per node. The bytes for writes depend on this number.
    pub writes_applied: u64,
    /// Copies of a write that were sent, per node that applied it. At least 1. Absent if a message can carry
    /// several writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copies_per_write: Option<f64>,
    /// Copies of a write beyond the first, per node that applied it. If a message can carry several writes,
    /// these are received copies, and otherwise sent ones. Absent if nodes exchange only whole states, and
    /// for external programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duplicates_per_write: Option<f64>,
    /// Control messages (announcements, requests and digests) per write. Absent without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_messages_per_write: Option<f64>,
}

/// Bytes per node per second at each protocol layer. Each layer includes the previous one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Layers {
    /// Messages as they left their nodes, after compression.
    pub payload: f64,
    /// With the headers of QUIC or TCP, as payloads of UDP or IP packets.
    pub quic: f64,
    /// With UDP and IP headers.
    pub wire: f64,
}

const HANDSHAKE: &str = "quic-handshake";

/// Nodes that were up for a smaller fraction of the phase are excluded from the percentiles.
const UPTIME_FRACTION_MIN: f64 = 0.1;

impl Bandwidth {
    /// Computes the bandwidth from each node's counters and uptime in seconds.
    ///
    /// Percentiles exclude nodes with less than a tenth of the longest uptime. The caller fills in the
    /// kernel's count and the per-write fields.
    ///
    /// # Panics
    /// If `seconds` and `per_node` have different lengths.
    pub fn from_counters_by_node(per_node: &[TrafficCounters], seconds: &[f64], ip: IpVersion) -> Self {
        assert_eq!(per_node.len(), seconds.len(), "each node has counters and a lifetime");
        let live_nodes =
            || per_node.iter().zip(seconds.iter().copied()).filter(|&(_, seconds)| seconds > 0.0);

        let mut total = TrafficCounters::default();
        // Includes nodes that left at the beginning of the phase because their leave messages count.
        for counters in per_node {
            total.add(counters);
        }

        let node_seconds: f64 = live_nodes().map(|(_, seconds)| seconds).sum();
        let rate = |count: f64| if node_seconds > 0.0 { count / node_seconds } else { 0.0 };

        let departed = total.scaled_to_transmitted();
        let messages = rate(departed.compressed.iter().sum::<u64>() as f64);
        let layers = Layers {
            payload: messages,
            // `wire_bytes` assumes full headers on every packet. IP fragments have shorter ones, and
            // `quic_bytes` was reduced to compensate.
            quic: rate((departed.quic_bytes + departed.overcounted_header_bytes) as f64),
            wire: rate(total.wire_bytes(ip) as f64),
        };

        // Short-lived nodes have noisy rates.
        let longest = live_nodes().map(|(_, seconds)| seconds).fold(0.0, f64::max);
        let long_lived = live_nodes().filter(|&(_, seconds)| seconds >= longest * UPTIME_FRACTION_MIN);
        let over_nodes = NodeDistribution::over(
            long_lived.map(|(counters, seconds)| counters.wire_bytes(ip) as f64 / seconds).collect(),
        );

        Self {
            wire_bytes_per_node_per_second: NodeDistribution { mean: layers.wire, ..over_nodes },
            layers_bytes_per_node_per_second: layers,
            by_category_bytes_per_node_per_second: wire_bytes_by_category(&total, ip)
                .map(|(category, bytes)| (category.to_owned(), rate(bytes as f64)))
                .collect(),
            tcp_bytes_per_node_per_second: (total.tcp_packets > 0)
                .then(|| rate(total.tcp_wire_bytes(ip) as f64)),
            packets_per_node_per_second: rate(total.packets as f64),
            messages_per_node_per_second: rate(total.messages.iter().sum::<u64>() as f64),
            reported_wire_bytes: total.wire_bytes(ip),
            submitted_wire_bytes: total.kernel_bytes(ip),
            ..Self::default()
        }
    }
}

impl Bandwidth {
    /// The fraction of wire bytes spent on handshakes.
    pub fn handshake_fraction(&self) -> f64 {
        let wire = self.wire_bytes_per_node_per_second.mean;
        let handshakes = self.by_category_bytes_per_node_per_second.get(HANDSHAKE).copied().unwrap_or(0.0);
        if wire > 0.0 { handshakes / wire } else { 0.0 }
    }

    /// Fills in cross-zone traffic. `nodes` yields each node's zone and counters, and `zones` lists the zone
    /// names in the order that the counters use.
    pub fn add_zones<'a>(
        &mut self,
        zones: &[String],
        nodes: impl Iterator<Item = (&'a str, &'a TrafficCounters)>,
    ) {
        let empty_row = || zones.iter().map(|to| (to.clone(), 0)).collect::<BTreeMap<_, _>>();
        self.between_zones = zones.iter().map(|from| (from.clone(), empty_row())).collect();

        let mut cross_zone_bytes = 0;
        for (from, counters) in nodes {
            let Some(row) = self.between_zones.get_mut(from) else { continue };
            for (to, bytes) in zones.iter().zip(&counters.wire_bytes_to_zones) {
                *row.entry(to.clone()).or_default() += bytes;
                cross_zone_bytes += if to == from { 0 } else { *bytes };
            }
        }
        self.cross_zone_wire_bytes = Some(cross_zone_bytes);
    }

    /// Fills in the monthly cost of the cross-zone traffic that was sent in `seconds`.
    pub fn add_cost(&mut self, price_per_gb: f64, seconds: f64) {
        const SECONDS_PER_MONTH: f64 = 730.0 * 3_600.0;
        if let Some(bytes) = self.cross_zone_wire_bytes
            && price_per_gb > 0.0
            && seconds > 0.0
        {
            self.cross_zone_cost_per_month =
                Some(bytes as f64 / 1e9 * price_per_gb * SECONDS_PER_MONTH / seconds);
        }
    }
}

/// The bytes on the wire by category, without categories that sent nothing.
pub fn bytes_by_category(counters: &TrafficCounters, ip: IpVersion) -> BTreeMap<String, u64> {
    let all = wire_bytes_by_category(counters, ip)
        .filter_map(|(category, bytes)| Some((category.to_owned(), u64::try_from(bytes).ok()?)));
    all.filter(|(_, bytes)| *bytes > 0).collect()
}

/// Messages of external programs are opaque, so their bytes can only be attributed to a transport protocol.
const PROGRAM_CATEGORIES: [&str; 3] = ["udp", "tcp", "other-ip"];

/// Whether `name` is a known category.
pub(crate) fn is_category(name: &str) -> bool {
    let is_protocol_category = wire_bytes_by_category(&TrafficCounters::default(), IpVersion::V4)
        .any(|(category, _)| category == name);
    is_protocol_category || PROGRAM_CATEGORIES.contains(&name)
}

/// The bytes on the wire for each category, or for each transport protocol if external programs sent them.
/// The sum is exactly [`TrafficCounters::wire_bytes`].
pub fn wire_bytes_by_category(
    counters: &TrafficCounters,
    ip: IpVersion,
) -> impl Iterator<Item = (&'static str, i128)> {
    let header = i128::from(ip.header_bytes());
    let counters = counters.scaled_to_transmitted();
    if counters.is_external {
        let tcp = i128::from(counters.tcp_bytes) + i128::from(counters.tcp_packets) * header;
        let rest = i128::from(counters.wire_bytes(ip)) - tcp;
        let udp = i128::from(counters.udp_wire_bytes).min(rest);
        let other = rest - udp;
        return PROGRAM_CATEGORIES.into_iter().zip([udp, tcp, other]).collect::<Vec<_>>().into_iter();
    }

    let messages = MessageCategory::ALL
        .map(|category| (category.name(), i128::from(counters.compressed[category.index()])));
    let transport = [
        (HANDSHAKE, i128::from(counters.handshake_bytes)),
        ("quic-ack", i128::from(counters.ack_bytes)),
        ("quic-close", i128::from(counters.close_bytes)),
    ];

    let tcp_overhead = i128::from(counters.tcp_overhead_bytes);
    let known: i128 = messages.iter().chain(&transport).map(|&(_, bytes)| bytes).sum::<i128>() + tcp_overhead;
    let packets = i128::from(counters.packets);
    let segments = i128::from(counters.tcp_packets);
    let overcounted_headers = i128::from(counters.overcounted_header_bytes);
    let remainder = [
        ("quic-overhead", i128::from(counters.quic_bytes) + overcounted_headers - known),
        ("tcp-overhead", tcp_overhead + segments * header),
        ("ip-udp-headers", (packets - segments) * header - overcounted_headers),
    ];

    messages.into_iter().chain(transport).chain(remainder).collect::<Vec<_>>().into_iter()
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Bandwidth, MeasurementKind::Bytes);

/// The catalog entry for `bandwidth.wire_bytes_per_node_per_second.mean`.
#[rustfmt::skip]
pub const WIRE: MetricSpec = DEFAULTS
    .named("bandwidth", "Bandwidth (sent per node), mean")
    .one(field!(bandwidth.wire_bytes_per_node_per_second).at(Mean), Rate, Lower, Matrix);

/// The catalog entry for `bandwidth.tcp_bytes_per_node_per_second`.
#[rustfmt::skip]
pub const TCP: MetricSpec = DEFAULTS
    .named("tcp", "TCP bandwidth (the rest is UDP)")
    .one(field!(bandwidth.tcp_bytes_per_node_per_second), Rate, Lower, Compared);

/// The catalog entry for `bandwidth.wire_bytes_per_node_per_second.max`.
pub const BUSIEST_NODE: MetricSpec = DEFAULTS
    .named("bandwidth-node-max", "Bandwidth (sent per node), max over nodes")
    .one(field!(bandwidth.wire_bytes_per_node_per_second).at(Max), Rate, Lower, Full);

/// The catalog entry for the 99th percentile of `bandwidth.wire_bytes_per_node_per_second`.
pub const WIRE_P99: MetricSpec = DEFAULTS
    .named("bandwidth-node-p99", "Bandwidth (sent per node), p99 over nodes")
    .one(field!(bandwidth.wire_bytes_per_node_per_second).at(P99), Rate, Lower, Compared);

/// The catalog entry for `bandwidth.sent_bytes_per_second`.
pub const SENT_PER_SECOND: DistributionSpec = DEFAULTS
    .named("bandwidth", "Node bandwidth (1 s samples)")
    .times(field!(bandwidth.sent_bytes_per_second), Listed, Listed)
    .measuring_rates()
    .with_histogram();

/// The catalog entry for `bandwidth.cluster_wire_bytes_per_second`.
#[rustfmt::skip]
pub const CLUSTER: MetricSpec = DEFAULTS
    .named("bandwidth-cluster", "Cluster-wide bandwidth")
    .one(field!(bandwidth.cluster_wire_bytes_per_second), Rate, Lower, Full);

/// The catalog entry for `bandwidth.zstd_saved_fraction`.
#[rustfmt::skip]
pub const ZSTD_SAVED: MetricSpec = DEFAULTS
    .named("zstd-saved", "Bandwidth saved by zstd")
    .one(field!(bandwidth.zstd_saved_fraction), Fraction, Higher, Full);

/// The catalog entry for `bandwidth.packets_per_node_per_second`.
#[rustfmt::skip]
pub const PACKETS: MetricSpec = DEFAULTS
    .named("packets", "IP packets per node per second")
    .one(field!(bandwidth.packets_per_node_per_second), Plain, Lower, Matrix);

/// The catalog entry for `bandwidth.messages_per_node_per_second`.
#[rustfmt::skip]
pub const MESSAGES: MetricSpec = DEFAULTS
    .named("messages", "Messages per node per second")
    .one(field!(bandwidth.messages_per_node_per_second), Plain, Lower, Listed);

/// The catalog entry for `bandwidth.control_messages_per_write`.
#[rustfmt::skip]
pub const CONTROL_MESSAGES: MetricSpec = DEFAULTS
    .named("control-messages", "Control messages per write")
    .one(field!(bandwidth.control_messages_per_write), Plain, Lower, Listed);

/// The catalog entry for `transport.messages_dropped`.
pub const DROPPED: MetricSpec = MetricDefaults { group: MetricGroup::Transport, ..DEFAULTS }
    .named("dropped", "Messages dropped")
    .one(field!(transport.messages_dropped), Count, Lower, Full);

/// The catalog entry for `bandwidth.layers_bytes_per_node_per_second.payload`.
#[rustfmt::skip]
pub const PAYLOAD: MetricSpec = DEFAULTS
    .named("payload", "Message payload")
    .one(field!(bandwidth.layers_bytes_per_node_per_second.payload), Rate, Lower, Full);

/// This group's metrics, in display order.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Bandwidth, sent per node per second")
        .with(WIRE)
        .with(DEFAULTS.named("bandwidth-fault-free", "Fault-free bandwidth, mean")
            .one(field!(bandwidth.fault_free_wire_bytes_per_node_per_second), Rate, Lower, Full))
        .with(TCP)
        .with(WIRE_P99)
        .with(BUSIEST_NODE)
        .with(SENT_PER_SECOND)
        .with(CLUSTER)
        .with(PAYLOAD)
        .with(ZSTD_SAVED)
        .with(PACKETS)
        .with(MESSAGES)
        .with(DEFAULTS.named("write-copies", "Copies per delivery")
            .one(field!(bandwidth.copies_per_write), Precise, Lower, Compared))
        .with(DEFAULTS.named("duplicates", "Duplicates per delivery")
            .one(field!(bandwidth.duplicates_per_write), Precise, Lower, Listed))
        .with(CONTROL_MESSAGES)
        .with(DEFAULTS.named("bandwidth-total", "Total bytes sent")
            .one(field!(bandwidth.reported_wire_bytes), Bytes, Lower, Full))
        .with(DEFAULTS.named("bandwidth-cross-zone", "Total cross-zone bytes")
            .one(field!(bandwidth.cross_zone_wire_bytes), Bytes, Lower, Compared))
        .with(DEFAULTS.named("cost-cross-zone", "Monthly cross-zone cost")
            .one(field!(bandwidth.cross_zone_cost_per_month), Precise, Lower, Matrix))
        .with(DEFAULTS.named("kernel-total", "Total bytes sent (kernel count)")
            .one(field!(bandwidth.kernel_wire_bytes), Bytes, Lower, Full))
        .with(DROPPED)
}

/// The per-category metrics that occur in `variants`.
pub(crate) fn by_category(variants: &[VariantResult]) -> Section {
    Section::new("Bandwidth by category").with(category_metrics(variants))
}

/// The JSON path of the per-category map.
const BY_CATEGORY: &str = "bandwidth.by_category_bytes_per_node_per_second";

/// Prefix of the short names of bytes by category, as in `bandwidth-for-delta`.
pub(crate) const CATEGORY_PREFIX: &str = "bandwidth-for-";

/// Tables and comparisons omit a category below this fraction of the wire bytes of every variant.
const SMALL_FRACTION: f64 = 0.005;

/// The JSON path of a category's bandwidth.
pub fn category_path(category: &str) -> String {
    format!("{BY_CATEGORY}.{category}")
}

/// The categories that make up at least 0.5% of some variant's wire bytes, largest first.
pub fn categories(variants: &[VariantResult]) -> Vec<String> {
    let large = fractions(variants).into_iter().take_while(|&(_, fraction)| fraction >= SMALL_FRACTION);
    large.map(|(category, _)| category.to_owned()).collect()
}

/// Each category with its largest fraction of the wire bytes of any variant. The largest fraction comes
/// first.
fn fractions(variants: &[VariantResult]) -> Vec<(&str, f64)> {
    let mut fractions = BTreeMap::<&str, f64>::new();
    for VariantResult { bandwidth, .. } in variants {
        let wire = bandwidth.wire_bytes_per_node_per_second.mean;
        let wire = if wire > 0.0 { wire } else { f64::INFINITY };
        for (category, bytes) in &bandwidth.by_category_bytes_per_node_per_second {
            let largest = fractions.entry(category).or_default();
            *largest = largest.max(bytes.abs() / wire);
        }
    }

    let mut fractions: Vec<_> = fractions.into_iter().collect();
    fractions.sort_by(|left, right| right.1.total_cmp(&left.1));
    fractions
}

fn category_metrics(variants: &[VariantResult]) -> Vec<Metric> {
    fractions(variants).into_iter().map(|(category, fraction)| for_category(category, fraction)).collect()
}

/// The metric for one category. It is hidden from tables if `fraction` is small.
pub(crate) fn for_category(category: &str, fraction: f64) -> Metric {
    let spec = ItemSpec {
        item: Item::Category(category.to_owned()),
        field: BY_CATEGORY,
        key: category.to_owned(),
        name: format!("{CATEGORY_PREFIX}{category}"),
        label: format!("Sent for {category}"),
        unit: Rate,
        better: Lower,
        level: if fraction < SMALL_FRACTION { Exported } else { Compared },
    };

    let category = category.to_owned();
    spec.metric(DEFAULTS, move |variant| {
        variant.bandwidth.by_category_bytes_per_node_per_second.get(&category)?.read(None)
    })
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::MessageSizes;

    use super::*;

    /// Traffic counters with messages of two categories, each 100 B before compression and 80 B after it.
    fn sent(probes: usize, deltas: usize) -> TrafficCounters {
        let mut counters = TrafficCounters::default();
        for _ in 0..probes {
            counters.message(MessageCategory::Probe, MessageSizes { payload: 100, compressed: 80 });
        }
        for _ in 0..deltas {
            counters.message(MessageCategory::Delta, MessageSizes { payload: 100, compressed: 80 });
        }
        counters.packets = (probes + deltas) as u64 + 3;
        counters.handshake_bytes = 1_200;
        counters.ack_bytes = 33;
        counters.close_bytes = 41;
        counters.quic_bytes = (probes + deltas) as u64 * 110 + 1_200 + 33 + 41;
        counters
    }

    #[test]
    fn external_program_bytes_are_split_into_udp_and_tcp() {
        let counters = TrafficCounters {
            quic_bytes: 1_000,
            packets: 10,
            udp_wire_bytes: 800,
            tcp_packets: 4,
            tcp_bytes: 284,
            is_external: true,
            ..TrafficCounters::default()
        };
        let split: Vec<_> = wire_bytes_by_category(&counters, IpVersion::V4).collect();
        assert_eq!(split, [("udp", 800), ("tcp", 396), ("other-ip", 84)]);

        let only_tcp = TrafficCounters { quic_bytes: 284, packets: 4, udp_wire_bytes: 0, ..counters };
        let bandwidth = Bandwidth::from_counters_by_node(&[only_tcp], &[1.0], IpVersion::V4);
        let categories = bandwidth.by_category_bytes_per_node_per_second;
        assert_eq!(PROGRAM_CATEGORIES.map(|category| categories[category]), [0.0, 396.0, 0.0]);
    }

    #[test]
    fn rates_are_totals_over_node_seconds() {
        // The first node crashed after 2 of 10 seconds.
        let bandwidth =
            Bandwidth::from_counters_by_node(&[sent(2, 0), sent(10, 5)], &[2.0, 10.0], IpVersion::V4);
        let wire = [2.0 * 110.0 + 1_274.0 + 5.0 * 28.0, 15.0 * 110.0 + 1_274.0 + 18.0 * 28.0];
        assert_eq!(bandwidth.reported_wire_bytes as f64, wire[0] + wire[1]);
        assert_eq!(bandwidth.messages_per_node_per_second, 17.0 / 12.0);
        assert_eq!(bandwidth.packets_per_node_per_second, 23.0 / 12.0);

        let layers = bandwidth.layers_bytes_per_node_per_second;
        assert_eq!(layers.payload, 1_360.0 / 12.0);
        assert_eq!(layers.wire, (wire[0] + wire[1]) / 12.0);
        let spread = bandwidth.wire_bytes_per_node_per_second;
        assert_eq!((spread.mean, spread.max), (layers.wire, wire[0] / 2.0));
        assert_eq!(spread.p50, wire[1] / 10.0);
    }

    #[test]
    fn bytes_by_category_sum_to_wire_bytes() {
        let counters = sent(7, 13);
        let sum: i128 = wire_bytes_by_category(&counters, IpVersion::V4).map(|(_, bytes)| bytes).sum();
        assert_eq!(sum, i128::from(counters.wire_bytes(IpVersion::V4)));

        let bandwidth = Bandwidth::from_counters_by_node(&[counters], &[1.0], IpVersion::V4);
        let categories = &bandwidth.by_category_bytes_per_node_per_second;
        assert_eq!(categories.values().sum::<f64>(), bandwidth.layers_bytes_per_node_per_second.wire);
        assert_eq!(categories["probe"], 7.0 * 80.0);
        assert_eq!(categories["delta"], 13.0 * 80.0);
        assert_eq!(categories["quic-overhead"], 20.0 * 30.0);
        assert_eq!(categories["ip-udp-headers"], 23.0 * 28.0);
    }

    #[test]
    fn queued_packets_are_not_counted() {
        let counters = sent(7, 13);
        // Three quarters of the packets are still queued.
        let packets = counters.packets / 4;
        let quic_bytes = counters.quic_bytes / 4;
        let offered_packets = counters.packets;
        let offered_quic_bytes = counters.quic_bytes;
        let waiting =
            TrafficCounters { packets, quic_bytes, offered_packets, offered_quic_bytes, ..counters };

        let parts: BTreeMap<_, _> = wire_bytes_by_category(&waiting, IpVersion::V4).collect();
        assert!(parts.values().all(|bytes| *bytes >= 0), "{parts:?}");
        assert_eq!(parts.values().sum::<i128>(), i128::from(waiting.wire_bytes(IpVersion::V4)));
        // 7 probes of 80 B, of which a quarter has left.
        assert!((139..=140).contains(&parts["probe"]), "{parts:?}");
    }

    #[test]
    fn a_node_that_was_down_in_the_whole_phase_does_not_count() {
        let alone = Bandwidth::from_counters_by_node(&[sent(4, 4)], &[5.0], IpVersion::V6);
        let with_a_dead_node = Bandwidth::from_counters_by_node(
            &[sent(4, 4), TrafficCounters::default()],
            &[5.0, 0.0],
            IpVersion::V6,
        );
        assert_eq!(alone, with_a_dead_node);
        assert_eq!(
            Bandwidth::from_counters_by_node(&[], &[], IpVersion::V6).wire_bytes_per_node_per_second,
            NodeDistribution::default()
        );
    }
}
