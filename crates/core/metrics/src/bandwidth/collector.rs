//! Computes bandwidth from the counters of the measured phase.
//!
//! This isn't a `Collector` because it depends on the fault and convergence results.

use rumormill_net::TrafficCounters;
use rumormill_protocol::{MessageCategory, NodeId};

use super::{Bandwidth, SENT_PER_SECOND, kernel_check};
use crate::{
    FaultReport,
    collector::{Details, End},
    traffic::{CONTROL, IntervalCounts, SNAPSHOT_INTERVALS, Traffic},
};

/// The shortest fault-free period from which a rate is computed.
const FAULT_FREE_SECONDS_MIN: f64 = 10.0;

/// Computes the bandwidth, given the faults that began and the number of writes.
pub(crate) fn finish(end: &End<'_>, faults: &[FaultReport], writes: u64, details: &mut Details) -> Bandwidth {
    let traffic = end.traffic;
    let Traffic { scenario, counters_by_node, .. } = traffic;
    let mut bandwidth =
        Bandwidth::from_counters_by_node(counters_by_node, &traffic.live_seconds, scenario.network.ip);
    let seconds = traffic.seconds();
    bandwidth.cluster_wire_bytes_per_second =
        (seconds > 0.0).then(|| bandwidth.reported_wire_bytes as f64 / seconds);

    if !faults.is_empty()
        && let Some(parts) = fault_free_parts(traffic, faults)
    {
        let bytes: u64 = parts.iter().map(|part| part.traffic_counters.wire_bytes(scenario.network.ip)).sum();
        let node_seconds: f64 = parts.iter().map(|part| part.node_seconds).sum();
        bandwidth.fault_free_wire_bytes_per_node_per_second = Some(bytes as f64 / node_seconds);
    }

    let zones = &end.truth.zones;
    if !zones.names().is_empty() {
        let nodes = (0..)
            .zip(counters_by_node)
            .filter_map(|(id, traffic_counters)| Some((zones.name(NodeId(id))?, traffic_counters)));
        bandwidth.add_zones(zones.names(), nodes);
        bandwidth.add_cost(scenario.run.price_per_gb, seconds);
    }

    let mut total = TrafficCounters::default();
    for traffic_counters in counters_by_node {
        total.add(traffic_counters);
    }

    // Cross-check the nodes' count against the kernel's.
    let offloaded_header_bytes = total.offloaded_packets * scenario.network.ip.header_bytes();
    let counted = kernel_check::interface_since(
        &traffic.before.snapshot,
        &traffic.after.snapshot,
        end.capabilities.clock.is_some(),
    );
    match counted.and_then(|interface| {
        kernel_check::attribute(interface, offloaded_header_bytes, bandwidth.submitted_wire_bytes)
    }) {
        Ok(bytes) => bandwidth.kernel_wire_bytes = Some(bytes),
        Err(why) => bandwidth.kernel_wire_bytes_reason = Some(why.to_string()),
    }

    bandwidth.writes_applied = traffic.parts.iter().map(|part| part.applied_writes).sum();
    bandwidth.control_messages_per_write = (writes > 0).then(|| {
        let control: u64 = CONTROL.iter().map(|category| traffic.messages(*category)).sum();
        control as f64 / writes as f64
    });

    if scenario.node.capabilities.uses_zstd && bandwidth.reported_wire_bytes > 0 {
        let saved = total.scaled_to_transmitted().saved_bytes as f64;
        bandwidth.zstd_saved_fraction = Some(saved / (bandwidth.reported_wire_bytes as f64 + saved));
    }

    bandwidth.duplicates_per_write = traffic.duplicates(&total, bandwidth.writes_applied);
    if scenario.node.capabilities.sends_single_writes && bandwidth.writes_applied > 0 {
        let applied = bandwidth.writes_applied as f64;
        bandwidth.copies_per_write = Some(traffic.messages(MessageCategory::Delta) as f64 / applied);
    }

    bandwidth.sent_bytes_per_second =
        details.histograms.insert_and_summarize(SENT_PER_SECOND, traffic.sent_per_second.clone());
    bandwidth
}

/// Returns the fault-free parts of the phase, or `None` if they are too short.
fn fault_free_parts<'a>(traffic: &'a Traffic<'_>, faults: &[FaultReport]) -> Option<Vec<&'a IntervalCounts>> {
    // An interrupted run has fewer parts.
    let length_us = traffic.scenario.phases.measure.as_secs_f64() * 1e6 / SNAPSHOT_INTERVALS as f64;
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
    (seconds >= FAULT_FREE_SECONDS_MIN).then_some(parts)
}
