//! Rules about links, queues, connections and simulated CPUs.

use rumormill_net::TrafficCounters;
use rumormill_protocol::{Counter, NodeId, idle_connections};
use rumormill_results::{
    Metric, Problem, QueueDepths, Run,
    Severity::{Invalid, Warning},
    TransportCounts, code, metric, problem_if, raise, try_warm_up,
    units::{bytes, count, duration_us, percent, pluralize},
};
use rumormill_scenario::{Case, TYPICAL_CPU_PER_PACKET};

use super::{Facts, drift::share};
use crate::{
    CounterSnapshot,
    collector::{End, bandwidth::KERNEL_TOLERANCE},
    time::micros,
    traffic::{Traffic, changes_traffic},
};

/// A periodic strategy that completes less than this fraction of its rounds is behind schedule.
const MIN_COMPLETED_SYNC_FRACTION: f64 = 0.9;
/// A link or CPU that is busier than this has no room for bursts.
const FULL_FRACTION: f64 = 0.9;
/// A link or CPU is also full if it drops more than this fraction of all packets.
const DROPPED_FRACTION: f64 = 0.01;
/// How many membership updates fill a 1,400 B packet. A longer queue leaves no space for writes.
const MESSAGES_PER_PACKET: f64 = 20.0;

/// Warn if the first handshakes exceed this fraction of the traffic.
const HANDSHAKES_WARNING_FRACTION: f64 = 0.5;
/// Handshakes are attributed to first contacts if their fraction of the traffic in the second half of the
/// measured phase is below this multiple of the first half's.
const FIRST_CONTACTS_RATIO: f64 = 0.8;
/// After this many random contacts per member, a node has met 98% of them.
const CONTACTS_PER_MEMBER: u32 = 4;

pub(super) fn full_link(Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let TransportCounts { uplink_drops, downlink_drops, .. } = run.details.transport;
    let up = overload(run, "uplink", metric::UPLINK, uplink_drops).map(|text| (text, metric::UPLINK));
    let down =
        overload(run, "downlink", metric::DOWNLINK, downlink_drops).map(|text| (text, metric::DOWNLINK));
    let (text, utilization) = up.or(down)?;

    let node = run.details.busiest_nodes.get(&utilization.name()).map(|node| NodeId(*node));
    let key = rate_key(end.case, node, utilization == metric::UPLINK);
    Some(Problem::new(Warning, code::LINK_FULL, format!("{text} {}", raise(key))))
}

/// The key with the lowest limit on this node's link.
fn rate_key(case: &Case, node: Option<NodeId>, is_uplink: bool) -> &'static str {
    let (default, keys) = if is_uplink {
        (case.network.rate, ["network.rate", "group.uplink_rate"])
    } else {
        (case.network.downlink_rate, ["network.downlink_rate", "group.downlink_rate"])
    };
    let group = case.group_link_rates().find(|(nodes, _)| node.is_some_and(|node| nodes.contains(node)));
    let own = group.map_or(default, |(_, [up, down])| if is_uplink { up } else { down });

    let own_limit = own.bits_per_second.unwrap_or(u64::MAX);
    let mut paths = case.network_paths().filter_map(|path| path.rate.bits_per_second);
    if is_uplink && paths.any(|limit| limit < own_limit) {
        "network.between.rate"
    } else {
        keys[usize::from(own != default)]
    }
}

pub(super) fn full_cpu(Facts { run, .. }: &Facts<'_>) -> Option<Problem> {
    let text = overload(run, "simulated CPU", metric::NODE_CPU, run.details.transport.cpu_drops)?;
    Some(Problem::new(Warning, code::CPU_FULL, format!("{text} Lower cluster.cpu_per_packet.")))
}

/// Describes the load on a link or CPU, if it was too high.
fn overload(run: &Run, resource: &str, utilization: Metric, drops: u64) -> Option<String> {
    let fraction = run.metrics.or_zero(utilization);
    let load = if fraction > FULL_FRACTION {
        format!("The busiest {resource} was full ({} in use)", percent(fraction))
    } else if drops as f64 > DROPPED_FRACTION * run.details.transport.packets_sent as f64 {
        format!("Some {resource}s were full at times, and dropped {}", pluralize(drops, "packet", "packets"))
    } else {
        return None;
    };
    Some(format!("{load}, so the figures depend on that limit and not just on the protocol."))
}

pub(super) fn cpu_not_modeled(Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let is_free = end.case.mode().is_simulated() && !run.metrics.has(metric::NODE_CPU);
    let packets_per_second = run.details.transport.packets_per_second_max;
    let core_fraction = packets_per_second * TYPICAL_CPU_PER_PACKET.as_secs_f64();
    let typical_us = micros(TYPICAL_CPU_PER_PACKET);
    problem_if!(
        is_free && core_fraction > FULL_FRACTION,
        Warning,
        "cpu-not-modeled",
        "CPU time is not modeled, but the busiest node handled {} packets per second. At {} per packet, a \
         real node would need {} of a core and might not keep up. To simulate this, use --set \
         cluster.cpu_per_packet={typical_us}us.",
        count(packets_per_second as u64),
        duration_us(typical_us),
        percent(core_fraction)
    )
}

pub(super) fn oversized_datagrams(Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let datagrams = run.details.transport.send_errors;
    problem_if!(
        datagrams > 0 && end.case.mode().is_simulated(),
        Warning,
        "oversized-datagrams",
        "{} datagrams exceeded UDP's limit of 65,507 B and were dropped, as they would be on a real \
         network. Send smaller datagrams or use TCP with `request`.",
        count(datagrams)
    )
}

pub(super) fn oversized_state(Facts { end, .. }: &Facts<'_>) -> Option<Problem> {
    let nodes = &end.traffic.after.snapshot.nodes;
    problem_if!(
        nodes.iter().any(|node| node.traffic_counters.counter(Counter::OversizedStates) > 0),
        Invalid,
        code::OVERSIZED_STATE,
        "The state exceeds 20 MiB. memberlist has refused that since 0.6.0, so a real cluster could neither sync nor \
         add nodes. Use fewer or smaller values."
    )
}

/// Checks whether the nodes themselves limit the rate of gossip.
pub(super) fn backlog(facts @ Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let QueueDepths { members, intents, writes, warnings, dropped } = run.details.queues.unwrap_or_default();
    let closed = run.details.transport.slow_peer_disconnects;
    let has_deaf_peers = facts.faults().any(|fault| fault.kind.suspends_nodes() || fault.kind.is_partition());
    // Nodes that consider each other dead stop gossiping at any rate.
    let is_split = run.details.membership.false_positive_entries > 0;
    let remedy = if end.case.traced_workload().is_some() || is_split { "" } else { " Lower --rate." };

    let text = if writes.max > 0 && members.mean > MESSAGES_PER_PACKET {
        format!(
            "Writes were delayed because membership updates, which take priority, filled the gossip packets. \
             Nodes had {} of them queued on average.",
            count(members.mean as u64)
        )
    } else if run.metrics.count(metric::BACKLOG_GROWS) > 0 {
        format!(
            "The nodes spread writes more slowly than they arrive, so latency grows with the duration.{remedy}"
        )
    } else if warnings > 0 {
        format!(
            "Real nodes would log {} queue depth warnings. The longest queue held {} messages, and {} were \
             dropped.{}",
            count(warnings),
            count(writes.max.max(intents.max)),
            if dropped == 0 { "none".to_owned() } else { count(dropped) },
            if writes.max > intents.max { remedy } else { "" }
        )
    } else if closed > 0 && !has_deaf_peers {
        format!(
            "Full send queues closed {}. Lower --state-size.",
            pluralize(closed, "connection", "connections")
        )
    } else {
        return None;
    };
    Some(Problem::new(Warning, code::GOSSIP_BACKLOG, text))
}

pub(super) fn byte_count_mismatch(Facts { run, .. }: &Facts<'_>) -> Option<Problem> {
    let node_bytes = run.details.transport.submitted_wire_bytes as f64;
    let kernel_bytes = run.metrics.number(metric::KERNEL_TOTAL)?;
    problem_if!(
        (kernel_bytes - node_bytes).abs() > node_bytes * KERNEL_TOLERANCE,
        Warning,
        "byte-count-mismatch",
        "The nodes passed {} to the kernel, but the kernel counted {}. Don't rely on this run's bandwidth \
         until the difference is explained.",
        bytes(node_bytes),
        bytes(kernel_bytes)
    )
}

pub(super) fn sync_behind(Facts { end, .. }: &Facts<'_>) -> Option<Problem> {
    let fraction = end.traffic.completed_sync_fraction()?;
    let interval = end.case.subject().gossip.sync.and_then(|sync| sync.interval);
    problem_if!(
        fraction < MIN_COMPLETED_SYNC_FRACTION,
        Warning,
        code::SYNC_BEHIND,
        "Only {} of the scheduled sync rounds took place because earlier ones hadn't finished, so the \
         bandwidth understates what this strategy needs.{}",
        percent(fraction),
        interval.map(|interval| format!(" Raise {}.", interval.key)).unwrap_or_default()
    )
}

/// Checks for handshakes that will stop once nodes have met, unless joins or faults cause new connections.
pub(super) fn first_handshakes(
    Facts { run, end: End { case, traffic, .. }, .. }: &Facts<'_>,
) -> Option<Problem> {
    let fraction = Some(share(run, "quic-handshake")).filter(|share| *share > HANDSHAKES_WARNING_FRACTION)?;
    let half = traffic.midpoint.as_ref().unwrap_or(&traffic.before.snapshot);
    let first = handshake_fraction(&half.counters_by_node_since(&traffic.before.snapshot));
    let second = handshake_fraction(&traffic.after.snapshot.counters_by_node_since(half));

    let TransportCounts { dials, handshakes_failed, .. } = run.details.transport;
    let will_stop = second < first * FIRST_CONTACTS_RATIO
        || keeps_new_connections(traffic, dials.saturating_sub(handshakes_failed));
    let needed = case.subject().period * CONTACTS_PER_MEMBER * case.cluster.nodes as u32;
    problem_if!(
        will_stop && !changes_traffic(case) && run.metrics.count(metric::FAILURES) == 0,
        Warning,
        code::SHORT_WARM_UP,
        "QUIC handshakes made up {} of the traffic because nodes were still connecting for the first time. {}",
        percent(fraction),
        try_warm_up(needed.max(2 * case.phases.warm_up).as_secs_f64())
    )
}

/// Whether most new connections stayed open and the connection limit allows a full mesh, in which case
/// handshakes will eventually stop.
fn keeps_new_connections(traffic: &Traffic<'_>, opened: u64) -> bool {
    let nodes = traffic.case.total_nodes();
    // Halve the sum because both ends count each connection.
    let open = |snapshot: &CounterSnapshot| {
        snapshot.nodes.iter().map(|node| node.open_connections as u64).sum::<u64>() / 2
    };
    let still_open = open(&traffic.after.snapshot).saturating_sub(open(&traffic.before.snapshot));
    idle_connections(nodes) + 1 >= nodes && 2 * still_open > opened
}

/// The fraction of handshakes in all QUIC bytes.
fn handshake_fraction(counters_by_node: &[TrafficCounters]) -> f64 {
    let handshakes: u64 =
        counters_by_node.iter().map(|traffic_counters| traffic_counters.handshake_bytes).sum();
    let all: u64 = counters_by_node.iter().map(|traffic_counters| traffic_counters.quic_bytes).sum();
    handshakes as f64 / all.max(1) as f64
}
