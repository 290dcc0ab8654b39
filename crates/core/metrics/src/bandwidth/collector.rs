//! Computes the bandwidth from the counters of the measured phase.
//! It needs the blocks of faults and convergence, so it is no `Collector`.

use std::collections::BTreeMap;

use rumormill_net::TrafficCounters;
use rumormill_protocol::{Cause, NodeId};
use rumormill_scenario::{FaultKind, Scenario};

use super::{Bandwidth, PER_SECOND};
use crate::{
    CounterSnapshot, FaultReport, PartCounts,
    collector::{Details, End},
    noise,
    statistics::BATCHES,
    traffic::{CONTROL, Traffic, changes_traffic},
};

/// Rates without faults need at least this much time without faults.
const UNDISTURBED_SECONDS_MIN: f64 = 10.0;

/// Computes the block. `faults` are those that began, `writes` is the number of writes, and `write_bytes` their mean size.
pub(crate) fn finish(
    end: &End<'_>,
    faults: &[FaultReport],
    writes: u64,
    write_bytes: Option<f64>,
    details: &mut Details,
) -> Bandwidth {
    let traffic = end.traffic;
    let Traffic { scenario, counters_by_node, .. } = traffic;
    let mut bandwidth =
        Bandwidth::from_counters_by_node(counters_by_node, &traffic.live_seconds, scenario.network.ip);
    let seconds = traffic.seconds();
    bandwidth.cluster_wire_bytes_per_second =
        (seconds > 0.0).then(|| bandwidth.reported_wire_bytes as f64 / seconds);
    let undisturbed = undisturbed_parts(traffic, faults);
    if let Some((parts, _)) = &undisturbed
        && !faults.is_empty()
    {
        let bytes: u64 = parts.iter().map(|part| part.traffic_counters.wire_bytes(scenario.network.ip)).sum();
        let node_seconds: f64 = parts.iter().map(|part| part.node_seconds).sum();
        bandwidth.undisturbed_wire_bytes_per_node_per_second = Some(bytes as f64 / node_seconds);
    }
    let zones = &end.truth.zones;
    if !zones.names().is_empty() {
        let nodes = (0..)
            .zip(counters_by_node)
            .filter_map(|(id, traffic_counters)| Some((zones.name(NodeId(id))?, traffic_counters)));
        bandwidth.add_zones(zones.names(), nodes);
        let across = match (&undisturbed, bandwidth.across_zones_wire_bytes) {
            (_, Some(bytes)) if faults.is_empty() => (bytes, traffic.seconds()),
            (Some((parts, seconds)), _) => (parts.iter().map(|part| part.across_zones_bytes).sum(), *seconds),
            _ => (0, 0.0),
        };
        bandwidth.add_cost(scenario.run.price_per_gb, across, !faults.is_empty());
    }
    let mut total = TrafficCounters::default();
    for traffic_counters in counters_by_node {
        total.add(traffic_counters);
    }
    let offloaded_header_bytes = total.offloaded_packets * scenario.network.ip.header_bytes();
    match kernel_wire_bytes(
        &traffic.before.snapshot,
        &traffic.after.snapshot,
        end.capabilities.clock.is_some(),
    ) {
        Ok(bytes) => bandwidth.kernel_wire_bytes = Some(bytes + offloaded_header_bytes),
        Err(why) => bandwidth.kernel_wire_bytes_reason = Some(why.to_string()),
    }
    bandwidth.writes_applied = traffic.parts.iter().map(|part| part.applied_writes).sum();
    bandwidth.control_messages_per_write = (writes > 0).then(|| {
        let control: u64 = CONTROL.iter().map(|cause| traffic.messages(*cause)).sum();
        control as f64 / writes as f64
    });
    if scenario.node.traits.uses_zstd && bandwidth.reported_wire_bytes > 0 {
        let saved = total.departed().saved_bytes as f64;
        bandwidth.zstd_saved_share = Some(saved / (bandwidth.reported_wire_bytes as f64 + saved));
    }
    bandwidth.duplicates_per_write = traffic.duplicates(&total, bandwidth.writes_applied);
    if scenario.node.traits.sends_single_writes && bandwidth.writes_applied > 0 {
        let applied = bandwidth.writes_applied as f64;
        bandwidth.copies_per_write = Some(traffic.messages(Cause::Delta) as f64 / applied);
        let mean = write_bytes.unwrap_or(scenario.workload.write_bytes as f64);
        bandwidth.wire_bytes_per_write_byte = Some(bandwidth.reported_wire_bytes as f64 / (applied * mean));
    }
    bandwidth.sent_bytes_per_second = details.histograms.keep(PER_SECOND, traffic.sent_per_second.clone());
    if is_steady(end) {
        let errors =
            noise::bandwidth_errors(&traffic.parts, traffic.live_seconds.iter().sum(), scenario.network.ip);
        details.standard_errors.extend(errors);
    }
    bandwidth
}

/// The parts of the phase that no fault disturbs, and their length in seconds. `None` if they are too short.
fn undisturbed_parts<'a>(
    traffic: &'a Traffic<'_>,
    faults: &[FaultReport],
) -> Option<(Vec<&'a PartCounts>, f64)> {
    // An interrupted run has fewer parts.
    let length_us = traffic.scenario.phases.measure.as_secs_f64() * 1e6 / BATCHES as f64;
    let mut parts = Vec::new();
    for (index, part) in traffic.parts.iter().enumerate() {
        let begin = index as f64 * length_us;
        let end = (index + 1) as f64 * length_us;
        let is_disturbed = faults.iter().any(|fault| {
            // Nodes also repair lost writes. Some protocols never do, and then the views decide alone.
            let healed_us = fault.healed_us.map(|healed| healed.max(fault.agreed_us.unwrap_or_default()));
            let over = fault.until_us.zip(healed_us).map(|(until, healed)| until as f64 + healed as f64);
            (fault.at_us as f64) < end && over.is_none_or(|over| over > begin)
        });
        if !is_disturbed {
            parts.push(part);
        }
    }
    let seconds = length_us / 1e6 * parts.len() as f64;
    (seconds >= UNDISTURBED_SECONDS_MIN).then_some((parts, seconds))
}

/// The contribution of each part of the phase to the mean rate. Empty if another seed moves the bursts of joins.
pub(crate) fn wire_parts(end: &End<'_>) -> Vec<f64> {
    // If the scenario fixes the times of joins, all of its runs have the same bursts in the same parts.
    if !is_steady(end) && end.scenario.workload.joins_per_second != 0.0 {
        return Vec::new();
    }
    noise::wire_parts(&end.traffic.parts, end.traffic.live_seconds.iter().sum(), end.scenario.network.ip)
}

/// Whether no bursts of joins disturb the rates.
fn is_steady(end: &End<'_>) -> bool {
    end.truth.joins.all().is_empty() || joins_evenly(end.scenario)
}

/// How much another seed can change the rates.
pub(crate) fn seed_differences(traffic: &Traffic<'_>, false_suspicions: u64) -> BTreeMap<String, f64> {
    // The bursts of faults and joins are the same with every seed, and would look like noise.
    if changes_traffic(traffic.scenario) {
        return BTreeMap::new();
    }
    let error = noise::error_of_count(false_suspicions);
    noise::seed_differences(
        &traffic.counters_by_node,
        &traffic.live_seconds,
        &traffic.parts,
        error,
        traffic.scenario.network.ip,
    )
}

/// The reason why the kernel has no count of the nodes' bytes.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum NoKernelCount {
    #[error("the kernel has no counter for these nodes alone")]
    NoInterface,
    #[error("simulated nodes use no kernel")]
    Simulated,
    #[error(
        "{0} may have used the nodes' interface too; run rumormill in its own network namespace to get this count"
    )]
    SharedInterface(String),
}

/// The bytes that the kernel counted between two snapshots, or the reason why there is no such count.
fn kernel_wire_bytes(
    before: &CounterSnapshot,
    after: &CounterSnapshot,
    has_real_nodes: bool,
) -> Result<u64, NoKernelCount> {
    let Some((before, after)) = before.interface.as_ref().zip(after.interface.as_ref()) else {
        return Err(if has_real_nodes { NoKernelCount::NoInterface } else { NoKernelCount::Simulated });
    };
    match &after.others {
        None => Ok(after.wire_bytes.saturating_sub(before.wire_bytes)),
        Some(others) => Err(NoKernelCount::SharedInterface(others.clone())),
    }
}

/// Whether nodes join in each part of the measured phase. Otherwise, a few initial transfers to new nodes can
/// dominate the traffic, and its standard error is not reliable.
fn joins_evenly(scenario: &Scenario) -> bool {
    let joins = scenario.workload.joins_per_second * scenario.phases.measure.as_secs_f64();
    joins >= BATCHES as f64 && scenario.faults.iter().all(|fault| fault.kind != FaultKind::JoinStorm)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Interface;

    #[test]
    fn the_kernel_counts_for_this_cluster_only_when_nobody_else_used_its_interface() {
        let snapshot = |wire_bytes, others: Option<&str>| {
            let interface = Interface { wire_bytes, packets: 1, others: others.map(str::to_owned) };
            CounterSnapshot { interface: Some(interface), ..CounterSnapshot::default() }
        };
        assert_eq!(kernel_wire_bytes(&snapshot(100, None), &snapshot(350, None), true), Ok(250));
        let why = kernel_wire_bytes(&snapshot(100, None), &snapshot(350, Some("2 sockets")), true);
        assert!(why.is_err_and(|why| {
            why.to_string().starts_with("2 sockets may have used the nodes' interface too")
        }));
        let none = CounterSnapshot::default();
        assert!(
            kernel_wire_bytes(&none, &none, false).is_err_and(|why| why.to_string().contains("no kernel"))
        );
    }
}
