//! Computes bandwidth from the counters of the measured phase.
//!
//! This isn't a `Collector` because it depends on the fault and convergence results.

use rumormill_net::TrafficCounters;
use rumormill_protocol::{IpVersion, MessageCategory, NodeId};
use rumormill_results::{FaultReport, Metrics, Peak, Run, metric, units};
use rumormill_scenario::{is_used, key};

use crate::{
    CounterSnapshot, InterfaceCounter,
    collector::End,
    traffic::{
        CONTROL, IntervalCounts, SNAPSHOT_INTERVALS, Traffic, links::uplink_limits,
        message_types::wire_bytes_by_category,
    },
};

/// The shortest fault-free period from which a rate is computed.
const MIN_FAULT_FREE_SECONDS: f64 = 10.0;

/// Nodes that were up for a smaller fraction of the phase have noisy rates, so percentiles exclude them.
const MIN_UPTIME_FRACTION: f64 = 0.1;

/// The relative difference up to which both counts agree.
pub(crate) const KERNEL_TOLERANCE: f64 = 0.01;

/// Each byte counts once, at its sender.
pub(super) fn finish(end: &End<'_>, run: &mut Run) {
    let traffic = end.traffic;
    let ip = end.case.network.ip;
    let total = traffic.total();
    let sent = total.wire_bytes(ip) as f64;

    add_samples(traffic, run);
    // The exact mean replaces that of the one-second samples.
    let seconds = sending_seconds(traffic);
    run.details.sending_node_seconds = seconds.iter().sum();
    add_rates(&mut run.metrics, &total, run.details.sending_node_seconds, ip);
    add_busiest_nodes(run, &traffic.counters_by_node, &seconds, ip);
    let evidence = &mut run.details.evidence;
    evidence.is_busiest_node_seed = is_used(end.case, key::SEEDS.path)
        && evidence.busiest_node.is_some_and(|node| end.case.plan().seeds.contains(&NodeId(node)));

    run.metrics.set(metric::BANDWIDTH_TOTAL, sent);
    run.metrics.set(metric::BANDWIDTH_CLUSTER, sent / traffic.seconds());
    run.metrics.set(metric::DROPPED, traffic.messages_dropped());
    if end.case.subject().gossip.uses_zstd && sent > 0.0 {
        let saved = total.scaled_to_transmitted().saved_bytes as f64;
        run.metrics.set(metric::ZSTD_SAVED, saved / (sent + saved));
    }

    if !run.details.faults.is_empty()
        && let Some(parts) = fault_free_parts(traffic, &run.details.faults)
    {
        let bytes: u64 = parts.iter().map(|part| part.traffic_counters.wire_bytes(ip)).sum();
        let node_seconds: f64 = parts.iter().map(|part| part.node_seconds).sum();
        run.metrics.set(metric::BANDWIDTH_FAULT_FREE, bytes as f64 / node_seconds);
    }

    add_costs_per_write(traffic, &total, run);
    add_zones(end, run);
    add_kernel_count(end, &total, run);
}

fn add_samples(traffic: &Traffic<'_>, run: &mut Run) {
    run.set_distribution(metric::BANDWIDTH, traffic.sent_per_second.clone());
    run.recording.peaks.clone_from(&traffic.peaks);
    let Some(peak) = Peak::highest(traffic.peaks.iter().copied()) else { return };

    // The histogram rounds up, which would put a full link above its rate.
    for statistic in metric::BANDWIDTH.parts() {
        run.metrics.set(statistic, run.metrics.or_zero(statistic).min(peak.bytes_per_second));
    }
    run.details.evidence.peak = Some(peak);
}

/// Each node's uptime, or the time that its link needed if that is longer, because a queue keeps draining after a crash.
fn sending_seconds(traffic: &Traffic<'_>) -> Vec<f64> {
    // Otherwise, rounding could put a full link just above its rate.
    const MARGIN: f64 = 1.0 + 1e-12;

    let mut seconds = traffic.live_seconds.clone();
    for ((seconds, counters), limit) in
        seconds.iter_mut().zip(&traffic.counters_by_node).zip(uplink_limits(traffic.case))
    {
        let needed = counters.wire_bytes(traffic.case.network.ip) as f64 / limit.max(1) as f64;
        if limit < u64::MAX && needed > *seconds {
            *seconds = needed * MARGIN;
        }
    }
    seconds
}

/// Divides the totals by the nodes' combined uptime, so that message types add up and a crashed node only
/// counts while it was up.
fn add_rates(metrics: &mut Metrics, total: &TrafficCounters, node_seconds: f64, ip: IpVersion) {
    let mut set = |metric, count: i128| {
        metrics.set(metric, if node_seconds > 0.0 { count as f64 / node_seconds } else { 0.0 });
    };

    set(metric::BANDWIDTH, total.wire_bytes(ip).into());
    set(metric::PAYLOAD, total.scaled_to_transmitted().compressed.iter().sum::<u64>().into());
    set(metric::PACKETS, total.packets.into());
    set(metric::MESSAGES, total.messages.iter().sum::<u64>().into());
    if total.tcp_packets > 0 {
        set(metric::TCP, total.tcp_wire_bytes(ip).into());
    }
    for (message_type, bytes) in wire_bytes_by_category(total, ip) {
        set(metric::BANDWIDTH_FOR.of_type(message_type), bytes);
    }
}

/// Percentiles use the nearest rank, so each is the rate of a real node. `seconds` has their uptimes.
fn add_busiest_nodes(run: &mut Run, nodes: &[TrafficCounters], seconds: &[f64], ip: IpVersion) {
    let shortest = seconds.iter().copied().fold(0.0, f64::max) * MIN_UPTIME_FRACTION;
    let mut rates = Vec::new();
    for (node, (counters, &seconds)) in nodes.iter().zip(seconds).enumerate() {
        if seconds > 0.0 && seconds >= shortest {
            rates.push((counters.wire_bytes(ip) as f64 / seconds, node as u32));
        }
    }
    rates.sort_by(|left, right| left.0.total_cmp(&right.0));

    for (metric, percent) in [(metric::BANDWIDTH_NODE_P99, 99), (metric::BANDWIDTH_NODE_MAX, 100)] {
        let rank = (rates.len() * percent).div_ceil(100);
        run.metrics.set(metric, rates[..rank].last().map_or(0.0, |&(rate, _)| rate));
    }
    run.details.evidence.busiest_node = rates.last().map(|&(_, node)| node);
}

fn add_costs_per_write(traffic: &Traffic<'_>, total: &TrafficCounters, run: &mut Run) {
    let applied = traffic.applied_writes;
    let control: u64 = CONTROL.iter().map(|category| traffic.messages(*category)).sum();

    run.details.writes_applied = applied;
    run.metrics.set(metric::CONTROL_MESSAGES, control as f64 / run.metrics.or_zero(metric::WRITES));
    run.metrics.set_optional(metric::DUPLICATES, traffic.duplicates(total, applied));
    if traffic.case.subject().gossip.sends_single_writes {
        run.metrics
            .set(metric::WRITE_COPIES, traffic.messages(MessageCategory::Delta) as f64 / applied as f64);
    }
}

fn add_zones(end: &End<'_>, run: &mut Run) {
    let zones = &end.truth.zones;
    if zones.names().is_empty() {
        return;
    }

    let mut cross_zone_bytes = 0;
    for (node, counters) in (0..).map(NodeId).zip(&end.traffic.counters_by_node) {
        let Some(from) = zones.name(node) else { continue };
        let zone = run.details.zones.entry(from.to_owned()).or_default();
        zone.nodes += u64::from(node.index() < zones.initial_nodes);
        for (index, to) in zones.names().iter().enumerate() {
            let bytes = counters.wire_bytes_to_zones.get(index).copied().unwrap_or(0);
            *zone.sent_bytes.entry(to.clone()).or_default() += bytes;
            cross_zone_bytes += if to == from { 0 } else { bytes };
        }
    }

    run.metrics.set(metric::BANDWIDTH_CROSS_ZONE, cross_zone_bytes as f64 / end.traffic.seconds());
}

fn add_kernel_count(end: &End<'_>, total: &TrafficCounters, run: &mut Run) {
    let Traffic { before, after, .. } = end.traffic;
    let ip = end.case.network.ip;
    let header_bytes = total.offloaded_packets * ip.header_bytes();

    let counted = interface_since(&before.snapshot, &after.snapshot, !end.case.mode().is_simulated());
    match counted.and_then(|interface| attribute(interface, header_bytes, total.kernel_bytes(ip))) {
        Ok(bytes) => run.metrics.set(metric::KERNEL_TOTAL, bytes),
        Err(why) => run.details.kernel_not_checked = Some(why.to_string()),
    }
}

/// Returns the fault-free parts of the phase, or `None` if they are too short.
fn fault_free_parts<'a>(traffic: &'a Traffic<'_>, faults: &[FaultReport]) -> Option<Vec<&'a IntervalCounts>> {
    // An interrupted run has fewer parts.
    let length_us = traffic.case.phases.measure.as_secs_f64() * 1e6 / SNAPSHOT_INTERVALS as f64;
    let mut parts = Vec::new();
    for (index, part) in traffic.parts.iter().enumerate() {
        let begin = index as f64 * length_us;
        let end = (index + 1) as f64 * length_us;
        let overlaps_fault = faults.iter().any(|fault| {
            // Recovery includes repairing missed writes. For protocols that never do, only membership counts.
            let healed_us = fault.healed_us.map(|healed| healed.max(fault.converged_us.unwrap_or_default()));
            let recovered = fault.until_us.zip(healed_us).map(|(until, healed)| until as f64 + healed as f64);
            (fault.at_us as f64) < end && recovered.is_none_or(|recovered| recovered > begin)
        });
        if !overlaps_fault {
            parts.push(part);
        }
    }

    let seconds = length_us / 1e6 * parts.len() as f64;
    (seconds >= MIN_FAULT_FREE_SECONDS).then_some(parts)
}

/// Why the nodes' count wasn't checked.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum NoKernelCount {
    #[error("the kernel has no counter for these nodes alone")]
    NoInterface,
    #[error("simulated nodes use no kernel")]
    Simulated,
    #[error(
        "the interface carried {} more than the nodes sent, and other programs can use it too; \
         run rumormill in its own network namespace to rule them out",
        units::bytes(*.0 as f64)
    )]
    OtherTraffic(u64),
}

/// What the nodes' interface sent between two snapshots.
fn interface_since(
    before: &CounterSnapshot,
    after: &CounterSnapshot,
    has_real_nodes: bool,
) -> Result<InterfaceCounter, NoKernelCount> {
    let Some((before, after)) = before.interface.zip(after.interface) else {
        return Err(if has_real_nodes { NoKernelCount::NoInterface } else { NoKernelCount::Simulated });
    };
    Ok(InterfaceCounter { wire_bytes: after.wire_bytes.saturating_sub(before.wire_bytes), ..after })
}

/// Returns the interface's byte count plus the headers hidden by GSO, if it can be attributed to the nodes.
///
/// Other programs can only add bytes, so a surplus on a shared interface proves nothing, whereas a deficit
/// does.
fn attribute(
    interface: InterfaceCounter,
    offloaded_header_bytes: u64,
    node_bytes: u64,
) -> Result<u64, NoKernelCount> {
    let kernel_bytes = interface.wire_bytes + offloaded_header_bytes;
    let surplus = kernel_bytes.saturating_sub(node_bytes);
    if interface.is_shared && surplus as f64 > KERNEL_TOLERANCE * node_bytes as f64 {
        return Err(NoKernelCount::OtherTraffic(surplus));
    }
    Ok(kernel_bytes)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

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
        let split: Vec<_> =
            wire_bytes_by_category(&only_tcp, IpVersion::V4).map(|(_, bytes)| bytes).collect();
        assert_eq!(split, [0, 396, 0]);
    }

    #[test]
    fn rates_are_totals_over_node_seconds() {
        let nodes = [sent(2, 0), sent(10, 5), TrafficCounters::default()];
        let mut total = nodes[0].clone();
        total.add(&nodes[1]);
        let mut run = Run::default();
        add_rates(&mut run.metrics, &total, 12.0, IpVersion::V4);
        add_busiest_nodes(&mut run, &nodes, &[2.0, 10.0, 0.0], IpVersion::V4);
        assert_eq!(run.details.evidence.busiest_node, Some(0));

        let wire = [2.0 * 110.0 + 1_274.0 + 5.0 * 28.0, 15.0 * 110.0 + 1_274.0 + 18.0 * 28.0];
        for (metric, expected) in [
            (metric::BANDWIDTH, (wire[0] + wire[1]) / 12.0),
            (metric::MESSAGES, 17.0 / 12.0),
            (metric::PACKETS, 23.0 / 12.0),
            (metric::PAYLOAD, 1_360.0 / 12.0),
            (metric::BANDWIDTH_NODE_MAX, wire[0] / 2.0),
        ] {
            assert_eq!(run.metrics.number(metric), Some(expected), "{metric}");
        }
    }

    #[test]
    fn bytes_by_category_sum_to_wire_bytes() {
        let counters = sent(7, 13);
        let sum: i128 = wire_bytes_by_category(&counters, IpVersion::V4).map(|(_, bytes)| bytes).sum();
        assert_eq!(sum, i128::from(counters.wire_bytes(IpVersion::V4)));

        let types: BTreeMap<_, _> = wire_bytes_by_category(&counters, IpVersion::V4).collect();
        assert_eq!([types["probe"], types["delta"]], [7 * 80, 13 * 80]);
        assert_eq!([types["quic-overhead"], types["ip-udp-headers"]], [20 * 30, 23 * 28]);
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
    fn kernel_check_is_skipped_only_for_excess_bytes_on_a_shared_interface() {
        let count = |wire_bytes, is_shared| attribute(InterfaceCounter { wire_bytes, is_shared }, 28, 1_028);

        assert_eq!(count(1_000, true), Ok(1_028));
        assert_eq!(count(500, true), Ok(528));
        assert_eq!(count(2_000, true), Err(NoKernelCount::OtherTraffic(1_000)));
        assert_eq!(count(2_000, false), Ok(2_028));
    }
}
