//! Computes how busy the links, the simulated CPUs and the machine were.
//!
//! This isn't a `Collector` because it needs no observations.

use rumormill_net::TrafficCounters;
use rumormill_protocol::NodeId;
use rumormill_results::{Run, metric};

use crate::{
    collector::End,
    traffic::{Traffic, links::LinkRates},
};

/// Nodes that were up for less than this fraction of the phase are ignored because their rates are noisy.
const MIN_UPTIME_FRACTION: f64 = 0.1;

pub(super) fn finish(end: &End<'_>, run: &mut Run) {
    let traffic = end.traffic;
    let links = LinkRates::from_case(end.case);
    let has_cpu = end.case.mode().is_simulated() && !end.case.cluster.cpu_per_packet.is_zero();

    let mut packets_per_second_max = 0.0f64;
    for (_, counters, seconds) in long_lived_nodes(traffic) {
        let packets = counters.packets + counters.packets_received;
        packets_per_second_max = packets_per_second_max.max(packets as f64 / seconds);
    }

    run.details.transport.packets_per_second_max = packets_per_second_max;

    for (metric, busiest) in [
        (metric::UPLINK, busiest(traffic, |node, counters| links.uplink(node, counters))),
        (metric::DOWNLINK, busiest(traffic, |node, counters| links.downlink(node, counters))),
        (
            metric::NODE_CPU,
            busiest(traffic, |_, counters| has_cpu.then(|| counters.cpu_busy_ns as f64 / 1e9)),
        ),
    ] {
        let Some((node, fraction)) = busiest else { continue };
        run.metrics.set(metric, fraction);
        run.details.busiest_nodes.insert(metric.name(), node.0);
    }

    let node_seconds: f64 = traffic.live_seconds.iter().sum();
    run.metrics.set_optional(metric::CPU_PER_NODE, end.usage.nodes_cpu_seconds.map(|cpu| cpu / node_seconds));
    let live_nodes = traffic.after.snapshot.nodes.iter().filter(|node| !node.crashed).count().max(1);
    run.metrics.set_optional(
        metric::MEMORY_PER_NODE,
        end.usage.nodes_rss_bytes.map(|bytes| bytes / live_nodes as u64),
    );

    let external_seconds = end.usage.nodes_rss_bytes.and(end.usage.nodes_cpu_seconds).unwrap_or(0.0);
    run.metrics.set(metric::HARNESS_CPU, end.usage.cpu_seconds - external_seconds);
    run.metrics.set_optional(metric::HARNESS_MEMORY, end.usage.peak_rss_bytes);
    run.set_distribution(metric::LAG, traffic.after.snapshot.lag.since(&traffic.before.snapshot.lag));
}

/// The nodes with enough uptime, with their counters and uptime in seconds.
fn long_lived_nodes<'a>(
    traffic: &'a Traffic<'_>,
) -> impl Iterator<Item = (NodeId, &'a TrafficCounters, f64)> {
    let shortest = traffic.seconds() * MIN_UPTIME_FRACTION;
    let nodes = (0..).map(NodeId).zip(&traffic.counters_by_node).zip(&traffic.live_seconds);
    nodes
        .filter(move |&(_, &seconds)| seconds > shortest)
        .map(|((node, counters), &seconds)| (node, counters, seconds))
}

/// Finds the node with the highest utilization, or `None` if the resource is unlimited.
fn busiest(
    traffic: &Traffic<'_>,
    busy_seconds: impl Fn(NodeId, &TrafficCounters) -> Option<f64>,
) -> Option<(NodeId, f64)> {
    let mut busiest: Option<(NodeId, f64)> = None;
    for (node, counters, seconds) in long_lived_nodes(traffic) {
        let Some(fraction) = busy_seconds(node, counters).map(|busy| busy / seconds) else { continue };
        if busiest.is_none_or(|(_, largest)| fraction > largest) {
            busiest = Some((node, fraction));
        }
    }

    let (node, fraction) = busiest?;
    // Utilization can exceed 1 because received bytes are counted when enqueued, and a queue drains after a crash.
    Some((node, fraction.min(1.0)))
}
