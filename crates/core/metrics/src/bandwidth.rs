//! Metrics about sent bytes and packets: their block of `result.json` and their rows of the catalogue.

mod collector;
mod kernel_check;

use std::collections::BTreeMap;

use rumormill_protocol::{
    Cause, IpVersion,
    Unit::{Bytes, Count, Fraction, Plain, Precise, Rate},
};

use rumormill_net::TrafficCounters;
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::{Higher, Lower, Neither},
    Family, IntervalAdjustment, Item,
    Level::{Compared, Exported, Full, Listed, Matrix},
    Metric, MetricSpec, NodeDistribution, Percentiles, Section,
    Statistic::{Max, Mean, P50, P99},
    Summary, VariantResult,
    field::{Readable, field},
    metric_spec::{ItemSpec, MetricGroup},
};

pub(crate) use collector::finish;
pub(crate) use kernel_check::KERNEL_TOLERANCE;

/// Bytes and packets **sent** in the measured phase. Each byte counts once, at its sender.
///
/// A rate is the sum over all nodes, divided by the sum of the times that they were up. So the rates of different
/// causes can be added, and a node that crashed counts only while it was up. Percentiles are taken over nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Bandwidth {
    /// Bytes on the wire.
    pub wire_bytes_per_node_per_second: NodeDistribution,
    /// The histogram of bandwidth. One sample is the number of bytes on the wire that one node sent in one second
    /// of the phase. A node has a sample for each second in which it was up. If the phase ends within a second,
    /// the last samples cover less time.
    pub sent_bytes_per_second: Summary,
    /// Bytes on the wire of the whole cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_wire_bytes_per_second: Option<f64>,
    /// The share by which zstd reduced the bytes on the wire, from 0 to 1.
    /// It leaves out the headers of saved packets. Missing if zstd is not in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zstd_saved_fraction: Option<f64>,
    /// The mean bytes on the wire in the measured phase without its faults and the recovery from them. Missing if there are
    /// no faults, or if less than 10 s are left.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault_free_wire_bytes_per_node_per_second: Option<f64>,
    /// Sent bytes, measured at each layer from the message to the wire.
    pub layers_bytes_per_node_per_second: Layers,
    /// The bytes on the wire by cause. Causes of the protocol count bytes as given to the transport, and the
    /// others are added by the transport. The values add up to the bytes on the wire.
    ///
    /// `quic-overhead` is the remainder: headers, authentication tags and retransmissions.
    /// If packets wait for `network.rate`, the bytes that have left are divided like all bytes that the nodes tried to send.
    pub by_cause_bytes_per_node_per_second: BTreeMap<String, f64>,
    /// The bytes on the wire that TCP carried. Missing for protocols on QUIC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tcp_bytes_per_node_per_second: Option<f64>,
    /// IP packets. A long datagram leaves as several.
    pub packets_per_node_per_second: f64,
    /// Messages of the protocol.
    pub messages_per_node_per_second: f64,
    /// Bytes that the kernel counted in the measured phase, for the whole cluster.
    /// The headers that segmentation offload hides from it are added.
    pub kernel_wire_bytes: Option<u64>,
    /// The reason why the kernel's count is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kernel_wire_bytes_reason: Option<String>,
    /// Bytes on the wire of the whole cluster in the whole phase, as counted by the nodes.
    pub reported_wire_bytes: u64,
    /// The part of `reported_wire_bytes` that reached the kernel, to compare with the kernel's count. It
    /// excludes packets that the modelled network lost, and includes its duplicates.
    pub submitted_wire_bytes: u64,
    /// The reported bytes by zone of the sender, then by zone of the receiver. Empty without zones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub between_zones: BTreeMap<String, BTreeMap<String, u64>>,
    /// The reported bytes between nodes of different zones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cross_zone_wire_bytes: Option<u64>,
    /// The monthly cost of the traffic between zones, in the unit of `price_per_gb`. A month has 730 hours.
    /// The rate is that of the measured phase without its faults and the recovery from them.
    /// Missing if faults disturb the whole phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cross_zone_cost_per_month: Option<f64>,
    /// The cost of the traffic between zones in the measured phase, in the unit of `price_per_gb`.
    /// Only if the scenario has faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cross_zone_cost: Option<f64>,
    /// Applied writes, counted once per node. The bytes for writes depend on this number.
    pub writes_applied: u64,
    /// Copies of a write that were sent, per node that applied it. At least 1. Missing if a message can carry
    /// several writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copies_per_write: Option<f64>,
    /// Copies of a write beyond the first, per node that applied it. If a message can carry several writes,
    /// these are received copies, and otherwise sent ones. Missing if nodes exchange only whole states,
    /// and for external programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duplicates_per_write: Option<f64>,
    /// Messages per write that spread writes without carrying them: announcements, requests and digests. Missing without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_messages_per_write: Option<f64>,
    /// All bytes that were sent, per node that applied a write and per byte of the write.
    /// Missing if a message can carry several writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wire_bytes_per_write_byte: Option<f64>,
    /// Set if nodes exchanged state less often than the scenario asks, because the machine could not keep up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval_adjustment: Option<IntervalAdjustment>,
}

/// Bytes per node and second at each layer, from the inside to the outside. Each layer contains the one before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Layers {
    /// Messages as they left their nodes, after compression.
    pub payload: f64,
    /// The same as `payload`.
    pub compressed: f64,
    /// With the headers of QUIC or TCP, as payloads of UDP or IP packets.
    pub quic: f64,
    /// With UDP and IP headers.
    pub wire: f64,
}

/// The cause of bytes that set up connections.
const HANDSHAKE: &str = "quic-handshake";

/// Nodes that were up for a smaller share of the phase are left out of the percentiles.
const SHORTEST_FRACTION: f64 = 0.1;

impl Bandwidth {
    /// Computes the bandwidth from the traffic counters of each node and the seconds that it was up. Percentiles leave
    /// out nodes that were up for less than a tenth of the longest time. The caller fills in the fields with
    /// the kernel's count and the number of writes.
    ///
    /// # Panics
    /// If `seconds` and `per_node` have different lengths.
    pub fn from_counters_by_node(per_node: &[TrafficCounters], seconds: &[f64], ip: IpVersion) -> Self {
        assert_eq!(per_node.len(), seconds.len(), "each node has counters and a lifetime");
        let lived = || per_node.iter().zip(seconds.iter().copied()).filter(|&(_, seconds)| seconds > 0.0);

        let mut total = TrafficCounters::default();
        // Includes nodes that left at the beginning of the phase, because their leave messages count.
        for counters in per_node {
            total.add(counters);
        }
        let node_seconds: f64 = lived().map(|(_, seconds)| seconds).sum();
        let rate = |count: f64| if node_seconds > 0.0 { count / node_seconds } else { 0.0 };
        let departed = total.departed();
        let messages = rate(departed.compressed.iter().sum::<u64>() as f64);
        let layers = Layers {
            payload: messages,
            compressed: messages,
            // The fragments of a long datagram have fewer headers than `wire_bytes` adds, so `quic_bytes` is too small by these.
            quic: rate((departed.quic_bytes + departed.missing_header_bytes) as f64),
            wire: rate(total.wire_bytes(ip) as f64),
        };
        // The rate of a node that was up only briefly says little.
        let longest = lived().map(|(_, seconds)| seconds).fold(0.0, f64::max);
        let stayed = lived().filter(|&(_, seconds)| seconds >= longest * SHORTEST_FRACTION);
        let over_nodes = NodeDistribution::over(
            stayed.map(|(counters, seconds)| counters.wire_bytes(ip) as f64 / seconds).collect(),
        );
        Self {
            wire_bytes_per_node_per_second: NodeDistribution { mean: layers.wire, ..over_nodes },
            layers_bytes_per_node_per_second: layers,
            by_cause_bytes_per_node_per_second: wire_bytes_by_cause(&total, ip)
                .map(|(cause, bytes)| (cause.to_owned(), rate(bytes as f64)))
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
    /// The share of the bytes on the wire that set up connections.
    pub fn handshake_fraction(&self) -> f64 {
        let wire = self.wire_bytes_per_node_per_second.mean;
        let handshakes = self.by_cause_bytes_per_node_per_second.get(HANDSHAKE).copied().unwrap_or(0.0);
        if wire > 0.0 { handshakes / wire } else { 0.0 }
    }

    /// Fills in the traffic between zones. `nodes` has the zone and the traffic counters of each node. `zones` has all names, in
    /// the order of the traffic counters.
    pub fn add_zones<'a>(
        &mut self,
        zones: &[String],
        nodes: impl Iterator<Item = (&'a str, &'a TrafficCounters)>,
    ) {
        let row = || zones.iter().map(|to| (to.clone(), 0)).collect::<BTreeMap<_, _>>();
        self.between_zones = zones.iter().map(|from| (from.clone(), row())).collect();
        let mut across = 0;
        for (from, counters) in nodes {
            let Some(row) = self.between_zones.get_mut(from) else { continue };
            for (to, bytes) in zones.iter().zip(&counters.wire_bytes_to_zones) {
                *row.entry(to.clone()).or_default() += bytes;
                across += if to == from { 0 } else { *bytes };
            }
        }
        self.cross_zone_wire_bytes = Some(across);
    }

    /// Fills in the cost of the traffic between zones. `undisturbed` has bytes between zones in a time without faults, and
    /// the length of that time in seconds.
    pub fn add_cost(&mut self, price_per_gb: f64, undisturbed: (u64, f64), has_faults: bool) {
        const SECONDS_PER_MONTH: f64 = 730.0 * 3_600.0;
        if let Some(across) = self.cross_zone_wire_bytes
            && price_per_gb > 0.0
        {
            let (bytes, seconds) = undisturbed;
            self.cross_zone_cost_per_month =
                (seconds > 0.0).then(|| bytes as f64 / 1e9 * price_per_gb * SECONDS_PER_MONTH / seconds);
            self.cross_zone_cost = has_faults.then(|| across as f64 / 1e9 * price_per_gb);
        }
    }
}

/// The bytes on the wire by cause, without causes that sent nothing.
pub fn bytes_by_cause(counters: &TrafficCounters, ip: IpVersion) -> BTreeMap<String, u64> {
    let all = wire_bytes_by_cause(counters, ip)
        .filter_map(|(cause, bytes)| Some((cause.to_owned(), u64::try_from(bytes).ok()?)));
    all.filter(|(_, bytes)| *bytes > 0).collect()
}

/// The causes of bytes that external programs send. These are only transport protocols, because the messages
/// are unknown.
const PROGRAM_CAUSES: [&str; 3] = ["udp", "tcp", "other-ip"];

/// Whether bytes can have a cause of this name.
pub(crate) fn is_cause(name: &str) -> bool {
    let is_protocol_cause =
        wire_bytes_by_cause(&TrafficCounters::default(), IpVersion::V4).any(|(cause, _)| cause == name);
    is_protocol_cause || PROGRAM_CAUSES.contains(&name)
}

/// The bytes on the wire for each cause, or for each transport protocol if external programs sent them. The
/// sum is exactly [`TrafficCounters::wire_bytes`].
pub fn wire_bytes_by_cause(
    counters: &TrafficCounters,
    ip: IpVersion,
) -> impl Iterator<Item = (&'static str, i128)> {
    let header = i128::from(ip.header_bytes());
    let counters = counters.departed();
    if counters.is_external {
        let tcp = i128::from(counters.tcp_bytes) + i128::from(counters.tcp_packets) * header;
        let rest = i128::from(counters.wire_bytes(ip)) - tcp;
        let udp = i128::from(counters.udp_wire_bytes).min(rest);
        let other = rest - udp;
        return PROGRAM_CAUSES.into_iter().zip([udp, tcp, other]).collect::<Vec<_>>().into_iter();
    }
    let messages = Cause::ALL.map(|cause| (cause.name(), i128::from(counters.compressed[cause.index()])));
    let transport = [
        (HANDSHAKE, i128::from(counters.handshake_bytes)),
        ("quic-ack", i128::from(counters.ack_bytes)),
        ("quic-close", i128::from(counters.close_bytes)),
    ];
    let tcp_overhead = i128::from(counters.tcp_overhead_bytes);
    let known: i128 = messages.iter().chain(&transport).map(|&(_, bytes)| bytes).sum::<i128>() + tcp_overhead;
    let packets = i128::from(counters.packets);
    let segments = i128::from(counters.tcp_packets);
    let missing_headers = i128::from(counters.missing_header_bytes);
    let remainder = [
        ("quic-overhead", i128::from(counters.quic_bytes) + missing_headers - known),
        ("tcp-overhead", tcp_overhead + segments * header),
        ("ip-udp-headers", (packets - segments) * header - missing_headers),
    ];
    messages.into_iter().chain(transport).chain(remainder).collect::<Vec<_>>().into_iter()
}

const ROW: MetricGroup = MetricGroup::new(Family::Bandwidth, Basis::Bytes);

/// The row of `bandwidth.wire_bytes_per_node_per_second.mean`.
#[rustfmt::skip]
pub const WIRE: MetricSpec = ROW
    .named("bandwidth", "Bandwidth (sent per node), mean")
    .one(field!(bandwidth.wire_bytes_per_node_per_second).at(Mean), Rate, Lower, Matrix);

/// The row of `bandwidth.tcp_bytes_per_node_per_second`.
#[rustfmt::skip]
pub const TCP: MetricSpec = ROW
    .named("tcp", "Sent over TCP, the rest over UDP")
    .one(field!(bandwidth.tcp_bytes_per_node_per_second), Rate, Lower, Compared);

/// The row of `bandwidth.wire_bytes_per_node_per_second.max`.
pub const BUSIEST_NODE: MetricSpec = ROW
    .named("bandwidth-node-max", "Bandwidth (sent per node), max of nodes")
    .one(field!(bandwidth.wire_bytes_per_node_per_second).at(Max), Rate, Lower, Full);

/// The row of the 99th percentile of `bandwidth.wire_bytes_per_node_per_second`.
pub const BUSY_NODES: MetricSpec = ROW
    .named("bandwidth-node-p99", "Bandwidth (sent per node), p99 of nodes")
    .one(field!(bandwidth.wire_bytes_per_node_per_second).at(P99), Rate, Lower, Compared);

/// The row of `bandwidth.sent_bytes_per_second`.
pub const PER_SECOND: Percentiles = ROW
    .named("bandwidth", "Bandwidth of a node in one second")
    .times(field!(bandwidth.sent_bytes_per_second), Listed, Listed)
    .measuring_rates()
    .with_histogram();

/// The row of `bandwidth.cluster_wire_bytes_per_second`.
#[rustfmt::skip]
pub const CLUSTER: MetricSpec = ROW
    .named("bandwidth-cluster", "Bandwidth of the whole cluster")
    .one(field!(bandwidth.cluster_wire_bytes_per_second), Rate, Lower, Full);

/// The row of `bandwidth.zstd_saved_fraction`.
#[rustfmt::skip]
pub const ZSTD_SAVED: MetricSpec = ROW
    .named("zstd-saved", "Bandwidth that zstd saves")
    .one(field!(bandwidth.zstd_saved_fraction), Fraction, Higher, Full);

/// The row of `bandwidth.packets_per_node_per_second`.
#[rustfmt::skip]
pub const PACKETS: MetricSpec = ROW
    .named("packets", "IP packets per node and second")
    .one(field!(bandwidth.packets_per_node_per_second), Plain, Lower, Matrix);

/// The row of `bandwidth.messages_per_node_per_second`.
#[rustfmt::skip]
pub const MESSAGES: MetricSpec = ROW
    .named("messages", "Messages per node and second")
    .one(field!(bandwidth.messages_per_node_per_second), Plain, Lower, Listed);

/// The row of `bandwidth.control_messages_per_write`.
#[rustfmt::skip]
pub const CONTROL_MESSAGES: MetricSpec = ROW
    .named("control-messages", "Messages per write that carry no write")
    .one(field!(bandwidth.control_messages_per_write), Plain, Lower, Listed);

/// The row of `transport.messages_dropped`.
pub const DROPPED: MetricSpec = MetricGroup { family: Family::Transport, ..ROW }
    .named("dropped", "Messages dropped")
    .one(field!(transport.messages_dropped), Count, Lower, Full);

/// The row of `checks_per_period`.
#[rustfmt::skip]
pub const CHECKS: MetricSpec = ROW
    .named("checks", "Liveness checks per period, whole cluster")
    .one(field!(checks_per_period), Plain, Neither, Full);

/// The row of `bandwidth.layers_bytes_per_node_per_second.payload`.
#[rustfmt::skip]
pub const PAYLOAD: MetricSpec = ROW
    .named("payload", "Messages")
    .one(field!(bandwidth.layers_bytes_per_node_per_second.payload), Rate, Lower, Full);

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section() -> Section {
    Section::new("Bandwidth, sent per node and second")
        .with(WIRE)
        .with(ROW.named("bandwidth-fault-free", "Bandwidth without faults, mean")
            .one(field!(bandwidth.fault_free_wire_bytes_per_node_per_second), Rate, Lower, Full))
        .with(TCP)
        .with(ROW.named("bandwidth-node-p50", "Bandwidth (sent per node), p50 of nodes")
            .one(field!(bandwidth.wire_bytes_per_node_per_second).at(P50), Rate, Lower, Full))
        .with(BUSY_NODES)
        .with(BUSIEST_NODE)
        .with(PER_SECOND)
        .with(CLUSTER)
        .with(ZSTD_SAVED)
        .with(PACKETS)
        .with(MESSAGES)
        .with(ROW.named("write-copies", "Copies of a write for each node")
            .one(field!(bandwidth.copies_per_write), Precise, Lower, Compared))
        .with(ROW.named("duplicates", "Copies of a write for each node, beyond the first")
            .one(field!(bandwidth.duplicates_per_write), Precise, Lower, Listed))
        .with(CONTROL_MESSAGES)
        .with(ROW.named("write-amplification", "Sent per node for a write, as a multiple of its size")
            .one(field!(bandwidth.wire_bytes_per_write_byte), Precise, Lower, Compared))
        .with(ROW.named("bandwidth-total", "Sent by all nodes in the measured phase")
            .one(field!(bandwidth.reported_wire_bytes), Bytes, Lower, Full))
        .with(ROW.named("bandwidth-cross-zone", "Sent to other zones in the measured phase, all nodes")
            .one(field!(bandwidth.cross_zone_wire_bytes), Bytes, Lower, Compared))
        .with(ROW.named("cost-cross-zone", "Monthly cost between zones, in your currency")
            .one(field!(bandwidth.cross_zone_cost_per_month), Precise, Lower, Matrix))
        .with(ROW.named("cost-cross-zone-measured", "Cost between zones in the measured phase, in your currency")
            .one(field!(bandwidth.cross_zone_cost), Precise, Lower, Full))
        .with(ROW.named("kernel-total", "Sent by all nodes in the measured phase, as the kernel counted")
            .one(field!(bandwidth.kernel_wire_bytes), Bytes, Neither, Full))
        .with(DROPPED)
        .with(CHECKS)
}

/// The rows of the bytes by layer.
#[rustfmt::skip]
pub(crate) fn by_layer() -> Section {
    Section::new("The same bytes by layer")
        .with(PAYLOAD)
        .with(ROW.named("quic", "With headers of QUIC or TCP")
            .one(field!(bandwidth.layers_bytes_per_node_per_second.quic), Rate, Lower, Full))
        .with(ROW.named("layer-wire", "With UDP and IP headers")
            .one(field!(bandwidth.layers_bytes_per_node_per_second.wire), Rate, Lower, Full))
}

/// The rows of the causes that these variants have.
pub(crate) fn by_cause(variants: &[VariantResult]) -> Section {
    Section::new("The same bytes by cause").with(each_cause(variants))
}

/// The path of the bytes by cause.
const BY_CAUSE: &str = "bandwidth.by_cause_bytes_per_node_per_second";

/// Prefix of the short names of bytes by cause, as in `bandwidth-for-delta`.
pub(crate) const CAUSE_PREFIX: &str = "bandwidth-for-";

/// Tables and comparisons leave out a cause below this share of the wire bytes of every variant.
const SMALL_FRACTION: f64 = 0.005;

/// The path of the bytes that are sent for a cause.
pub fn cause_path(cause: &str) -> String {
    format!("{BY_CAUSE}.{cause}")
}

/// The causes with at least 0.5 % of the wire bytes of a variant, the largest first.
pub fn causes(variants: &[VariantResult]) -> Vec<String> {
    let large = fractions(variants).into_iter().take_while(|&(_, fraction)| fraction >= SMALL_FRACTION);
    large.map(|(cause, _)| cause.to_owned()).collect()
}

/// Each cause with its largest share of the wire bytes of any variant. The largest share comes first.
fn fractions(variants: &[VariantResult]) -> Vec<(&str, f64)> {
    let mut fractions = BTreeMap::<&str, f64>::new();
    for VariantResult { bandwidth, .. } in variants {
        let wire = bandwidth.wire_bytes_per_node_per_second.mean;
        let wire = if wire > 0.0 { wire } else { f64::INFINITY };
        for (cause, bytes) in &bandwidth.by_cause_bytes_per_node_per_second {
            let largest = fractions.entry(cause).or_default();
            *largest = largest.max(bytes.abs() / wire);
        }
    }
    let mut fractions: Vec<_> = fractions.into_iter().collect();
    fractions.sort_by(|left, right| right.1.total_cmp(&left.1));
    fractions
}

fn each_cause(variants: &[VariantResult]) -> Vec<Metric> {
    fractions(variants).into_iter().map(|(cause, fraction)| for_cause(cause, fraction)).collect()
}

/// The bytes for a cause. Tables leave out a cause with a small share.
pub(crate) fn for_cause(cause: &str, fraction: f64) -> Metric {
    let row = ItemSpec {
        item: Item::Cause(cause.to_owned()),
        field: BY_CAUSE,
        key: cause.to_owned(),
        name: format!("{CAUSE_PREFIX}{cause}"),
        label: format!("Sent for {cause}"),
        unit: Rate,
        better: Lower,
        level: if fraction < SMALL_FRACTION { Exported } else { Compared },
    };
    let cause = cause.to_owned();
    row.metric(ROW, move |variant| {
        variant.bandwidth.by_cause_bytes_per_node_per_second.get(&cause)?.read(None)
    })
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::Sizes;

    use super::*;

    /// Traffic counters with messages of two causes, each 100 B before compression and 80 B after it.
    fn sent(probes: usize, deltas: usize) -> TrafficCounters {
        let mut counters = TrafficCounters::default();
        for _ in 0..probes {
            counters.message(Cause::Probe, Sizes { payload: 100, compressed: 80 });
        }
        for _ in 0..deltas {
            counters.message(Cause::Delta, Sizes { payload: 100, compressed: 80 });
        }
        counters.packets = (probes + deltas) as u64 + 3;
        counters.handshake_bytes = 1_200;
        counters.ack_bytes = 33;
        counters.close_bytes = 41;
        counters.quic_bytes = (probes + deltas) as u64 * 110 + 1_200 + 33 + 41;
        counters
    }

    #[test]
    fn bytes_of_programs_are_split_by_protocol() {
        let counters = TrafficCounters {
            quic_bytes: 1_000,
            packets: 10,
            udp_wire_bytes: 800,
            tcp_packets: 4,
            tcp_bytes: 284,
            is_external: true,
            ..TrafficCounters::default()
        };
        let split: Vec<_> = wire_bytes_by_cause(&counters, IpVersion::V4).collect();
        assert_eq!(split, [("udp", 800), ("tcp", 396), ("other-ip", 84)]);
        let only_tcp = TrafficCounters { quic_bytes: 284, packets: 4, udp_wire_bytes: 0, ..counters };
        let bandwidth = Bandwidth::from_counters_by_node(&[only_tcp], &[1.0], IpVersion::V4);
        let causes = bandwidth.by_cause_bytes_per_node_per_second;
        assert_eq!(PROGRAM_CAUSES.map(|cause| causes[cause]), [0.0, 396.0, 0.0]);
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
        assert_eq!((layers.payload, layers.compressed), (1_360.0 / 12.0, 1_360.0 / 12.0));
        assert_eq!(layers.wire, (wire[0] + wire[1]) / 12.0);
        let spread = bandwidth.wire_bytes_per_node_per_second;
        assert_eq!((spread.mean, spread.max), (layers.wire, wire[0] / 2.0));
        assert_eq!(spread.p50, wire[1] / 10.0);
    }

    #[test]
    fn causes_sum_to_the_wire() {
        let counters = sent(7, 13);
        let sum: i128 = wire_bytes_by_cause(&counters, IpVersion::V4).map(|(_, bytes)| bytes).sum();
        assert_eq!(sum, i128::from(counters.wire_bytes(IpVersion::V4)));
        let bandwidth = Bandwidth::from_counters_by_node(&[counters], &[1.0], IpVersion::V4);
        let causes = &bandwidth.by_cause_bytes_per_node_per_second;
        assert_eq!(causes.values().sum::<f64>(), bandwidth.layers_bytes_per_node_per_second.wire);
        assert_eq!(causes["probe"], 7.0 * 80.0);
        assert_eq!(causes["delta"], 13.0 * 80.0);
        assert_eq!(causes["quic-overhead"], 20.0 * 30.0);
        assert_eq!(causes["ip-udp-headers"], 23.0 * 28.0);
    }

    #[test]
    fn packets_that_wait_for_the_uplink_count_in_no_part() {
        let counters = sent(7, 13);
        // Three quarters of the packets still wait.
        let packets = counters.packets / 4;
        let quic_bytes = counters.quic_bytes / 4;
        let offered_packets = counters.packets;
        let offered_quic_bytes = counters.quic_bytes;
        let waiting =
            TrafficCounters { packets, quic_bytes, offered_packets, offered_quic_bytes, ..counters };
        let parts: BTreeMap<_, _> = wire_bytes_by_cause(&waiting, IpVersion::V4).collect();
        assert!(parts.values().all(|bytes| *bytes >= 0), "{parts:?}");
        assert_eq!(parts.values().sum::<i128>(), i128::from(waiting.wire_bytes(IpVersion::V4)));
        // 7 probes of 80 B, of which a quarter has left.
        assert!((139..=140).contains(&parts["probe"]), "{parts:?}");
    }

    #[test]
    fn a_node_that_was_down_in_the_whole_phase_does_not_count() {
        let alone = Bandwidth::from_counters_by_node(&[sent(4, 4)], &[5.0], IpVersion::V6);
        let beside_a_dead_node = Bandwidth::from_counters_by_node(
            &[sent(4, 4), TrafficCounters::default()],
            &[5.0, 0.0],
            IpVersion::V6,
        );
        assert_eq!(alone, beside_a_dead_node);
        assert_eq!(
            Bandwidth::from_counters_by_node(&[], &[], IpVersion::V6).wire_bytes_per_node_per_second,
            NodeDistribution::default()
        );
    }
}
