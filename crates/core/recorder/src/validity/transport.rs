//! Rules about links, queues, connections and simulated CPUs.

use rumormill_net::TrafficCounters;
use rumormill_protocol::idle_connections;
use rumormill_results::{
    Problem, QueueDepths,
    Severity::Warning,
    TransportCounts, code,
    format::pluralize,
    metric, problem_if,
    units::{bytes, count, duration_us, percent},
};
use rumormill_scenario::TYPICAL_CPU_PER_PACKET;

use super::Facts;
use crate::{
    CounterSnapshot,
    collector::{End, bandwidth::KERNEL_TOLERANCE},
    time::micros,
    traffic::{Traffic, changes_traffic},
};

/// A periodic strategy that completes less than this fraction of its rounds is behind schedule.
const MIN_COMPLETED_SYNC_FRACTION: f64 = 0.9;
/// Warn that CPU time isn't modeled if a real node would need more than this fraction of a core.
const CORE_WARNING_FRACTION: f64 = 0.3;
/// How many membership updates fill a 1,400 B packet. A longer queue leaves no space for writes.
const MESSAGES_PER_PACKET: f64 = 20.0;

/// Warn if handshakes exceed this fraction of the traffic.
const HANDSHAKES_WARNING_FRACTION: f64 = 0.5;
/// Handshakes are attributed to first contacts if their fraction of the traffic in the second half of the
/// measured phase is below this multiple of the first half's.
const FIRST_CONTACTS_RATIO: f64 = 0.8;
/// Handshakes are attributed to dead peers if at least this fraction of dials fails. Failed dials are
/// expensive because they retransmit their first packet.
const FAILED_DIALS_FRACTION: f64 = 0.3;

const GOSSIP_HINT: &str = "Reduce the gossip load from writes, churn or false suspicions.";

pub(super) fn cpu_drops(facts: &Facts<'_>) -> Option<Problem> {
    let packets = facts.run.details.transport.cpu_drops;
    problem_if!(
        packets > 0,
        Warning,
        "cpu-drops",
        "{} dropped because the simulated CPUs were overloaded. Lower cluster.cpu_per_packet or reduce the \
         traffic.",
        pluralize(packets, "packet was", "packets were")
    )
}

pub(super) fn cpu_not_modeled(Facts { run, end, .. }: &Facts<'_>) -> Option<Problem> {
    let is_free = end.case.mode().is_simulated() && !run.metrics.has(metric::NODE_CPU);
    let packets_per_second = run.details.transport.packets_per_second_max;
    let core_fraction = packets_per_second * TYPICAL_CPU_PER_PACKET.as_secs_f64();
    let typical_us = micros(TYPICAL_CPU_PER_PACKET);
    problem_if!(
        is_free && core_fraction > CORE_WARNING_FRACTION,
        Warning,
        "cpu-not-modeled",
        "CPU time is not modeled, but the busiest node handled {} packets per second. At {} per packet, a \
         real node would need {} of a core and might not keep up. Set cluster.cpu_per_packet={typical_us}us \
         to simulate this.",
        count(packets_per_second as u64),
        duration_us(typical_us),
        percent(core_fraction)
    )
}

pub(super) fn uplink_drops(facts: &Facts<'_>) -> Option<Problem> {
    link_drops(facts.run.details.transport.uplink_drops, "network.rate or group.uplink_rate")
}

pub(super) fn downlink_drops(facts: &Facts<'_>) -> Option<Problem> {
    link_drops(facts.run.details.transport.downlink_drops, "network.downlink_rate or group.downlink_rate")
}

fn link_drops(packets: u64, limits: &str) -> Option<Problem> {
    problem_if!(
        packets > 0,
        Warning,
        "link-drops",
        "{} dropped because the traffic exceeded {limits}. Raise the link rates or send less.",
        pluralize(packets, "packet was", "packets were")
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

pub(super) fn writes_behind_members(facts: &Facts<'_>) -> Option<Problem> {
    let QueueDepths { members, writes, .. } = facts.run.details.queues?;
    problem_if!(
        writes.max > 0 && members.mean > MESSAGES_PER_PACKET,
        Warning,
        "gossip-backlog",
        "Writes were delayed because membership updates, which take priority, filled the gossip packets. \
         Nodes had {} updates queued on average and {} at most. {GOSSIP_HINT}",
        count(members.mean as u64),
        count(members.max)
    )
}

pub(super) fn long_queues(facts: &Facts<'_>) -> Option<Problem> {
    let QueueDepths { intents, writes, warnings, dropped, .. } = facts.run.details.queues?;
    problem_if!(
        warnings > 0,
        Warning,
        "gossip-backlog",
        "Real nodes would log {} queue depth warnings. The longest queue held {} messages, and {} were \
         dropped. {GOSSIP_HINT}",
        count(warnings),
        count(writes.max.max(intents.max)),
        if dropped == 0 { "none".to_owned() } else { count(dropped) }
    )
}

pub(super) fn send_queue_overflow(facts: &Facts<'_>) -> Option<Problem> {
    let connections = facts.run.details.transport.slow_peer_disconnects;
    let hint = if facts.faults().any(|fault| fault.kind.suspends_nodes() || fault.kind.is_partition()) {
        "This is expected when faults pause, block or partition the receivers."
    } else {
        "Reduce the state size or sync less often."
    };
    problem_if!(
        connections > 0,
        Warning,
        "send-queue-overflow",
        "Overflowing send queues closed {}. {hint}",
        pluralize(connections, "connection", "connections")
    )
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

pub(super) fn sync_behind(facts: &Facts<'_>) -> Option<Problem> {
    let fraction = facts.end.traffic.completed_sync_fraction()?;
    problem_if!(
        fraction < MIN_COMPLETED_SYNC_FRACTION,
        Warning,
        code::SYNC_BEHIND,
        "Only {} of the scheduled sync rounds took place because the links were still busy, so the \
         bandwidth understates what this strategy needs. Raise node.sync_interval or network.rate.",
        percent(fraction)
    )
}

/// Explains costly handshakes, unless joins or faults other than crashes cause new connections.
pub(super) fn handshakes(Facts { run, end: End { case, traffic, .. }, .. }: &Facts<'_>) -> Option<Problem> {
    let handshakes = run.metrics.or_zero(metric::BANDWIDTH_FOR.of_type("quic-handshake"));
    let bandwidth = run.metrics.or_zero(metric::BANDWIDTH);
    if handshakes <= bandwidth * HANDSHAKES_WARNING_FRACTION || changes_traffic(case) {
        return None;
    }

    let TransportCounts { dials, handshakes_failed: failed, .. } = run.details.transport;
    let half = traffic.midpoint.as_ref().unwrap_or(&traffic.before.snapshot);
    let first = handshake_fraction(&half.counters_by_node_since(&traffic.before.snapshot));
    let second = handshake_fraction(&traffic.after.snapshot.counters_by_node_since(half));

    let share = format!("QUIC handshakes made up {} of the traffic", percent(handshakes / bandwidth));
    let cause =
        if run.metrics.count(metric::FAILURES) > 0 && failed as f64 >= dials as f64 * FAILED_DIALS_FRACTION {
            format!("dialing crashed peers ({} of {} attempts failed)", count(failed), count(dials))
        } else if second < first * FIRST_CONTACTS_RATIO
            || keeps_new_connections(traffic, dials.saturating_sub(failed))
        {
            let text = format!(
                "{share} because nodes were still connecting for the first time. Increase phases.warm_up \
                 to measure the steady state."
            );
            return Some(Problem::new(Warning, "short-warm-up", text));
        } else {
            "reconnecting".to_owned()
        };
    let text = format!(
        "{share} because nodes kept {cause}. Allow for this overhead when comparing with a system that \
         uses plain UDP."
    );
    Some(Problem::new(Warning, "handshake-overhead", text))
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
pub(super) fn handshake_fraction(counters_by_node: &[TrafficCounters]) -> f64 {
    let handshakes: u64 =
        counters_by_node.iter().map(|traffic_counters| traffic_counters.handshake_bytes).sum();
    let all: u64 = counters_by_node.iter().map(|traffic_counters| traffic_counters.quic_bytes).sum();
    handshakes as f64 / all.max(1) as f64
}
