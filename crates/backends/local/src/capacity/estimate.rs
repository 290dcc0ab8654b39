//! Estimates the CPU time and the file descriptors that a cluster of real nodes needs.
//!
//! "Real" nodes use actual UDP sockets, as opposed to the simulator's network.

use rumormill_coordinator::SPARE_DESCRIPTORS;
use rumormill_protocol::{Footprint, PacketRates};
use rumormill_scenario::{Case, Mode};

use crate::capacity::packet_cost::{LARGE_PACKET_BYTES, PacketCost};

/// In real time, each thread has its own tokio runtime.
const DESCRIPTORS_PER_THREAD: u64 = 4;

/// CPU cost of sending and receiving a node's packet, as a multiple of [`PacketCost::small_seconds`]. It
/// accounts for wakeups, QUIC, the protocol and cache misses.
pub(crate) const IDLE_PACKET_FACTOR: f64 = 6.0;
/// The same for a packet with writes.
const WRITE_PACKET_FACTOR: f64 = 5.0;
/// Cost of delivering one write, excluding its value, in the same unit.
const DELIVERY_FACTOR: f64 = 0.5;
/// Cost per receiver of each 1,200 B of value, as a multiple of [`PacketCost::large_seconds`].
const VALUE_FACTOR: f64 = 1.2;

/// CPU time of a handshake at both ends, on the reference machine.
const HANDSHAKE_SECONDS: f64 = 800e-6;
/// CPU time per node to process the messages about one failure, on the reference machine.
const FAILURE_SECONDS: f64 = 20e-6;
/// CPU time per byte of full states or digests, on the reference machine.
const STATE_BYTE_SECONDS: f64 = 24e-9;

/// For protocols without an estimate of their own.
const TYPICAL_RATES: PacketRates = PacketRates {
    idle_packets_per_second: 3.0,
    packets_per_write: 3.0,
    write_packets_per_second_max: f64::INFINITY,
    handshakes_per_second: 0.0,
};

/// The file descriptors of each process, if it has this many cores to itself.
pub(crate) fn descriptors(case: &Case, processes: usize, cores: f64) -> u64 {
    let nodes = case.total_nodes().div_ceil(processes) as u64;
    let runtimes = if case.mode().is_real_time() { nodes.min(2 * cores.ceil() as u64) } else { 0 };
    nodes + SPARE_DESCRIPTORS + DESCRIPTORS_PER_THREAD * runtimes
}

/// The cores that the cluster uses in real time at this write rate.
pub(crate) fn cores(case: &Case, footprint: &Footprint, writes_per_second: f64, cost: PacketCost) -> f64 {
    let rates = footprint.packet_rates.unwrap_or(TYPICAL_RATES);
    let failures_per_second = failures(case) as f64 / case.phases.measure.as_secs_f64();
    let for_members = HANDSHAKE_SECONDS * rates.handshakes_per_second + FAILURE_SECONDS * failures_per_second;

    let write_packets = (writes_per_second * rates.packets_per_write).min(rates.write_packets_per_second_max);
    let small_packets = rates.idle_packets_per_second * IDLE_PACKET_FACTOR
        + write_packets * WRITE_PACKET_FACTOR
        + writes_per_second * DELIVERY_FACTOR;
    let value_bytes = writes_per_second * case.workload.write_bytes as f64;
    let large_packets = value_bytes / LARGE_PACKET_BYTES as f64 * VALUE_FACTOR;

    let per_node = small_packets * cost.small_seconds
        + large_packets * cost.large_seconds
        + for_members * cost.slowdown();
    let for_state = footprint.state_bytes_per_second * STATE_BYTE_SECONDS * cost.slowdown();
    case.cluster.nodes as f64 * per_node + for_state
}

/// The cores that a run must have, or `None` if the estimate is no reason to reject it. Stages don't count,
/// because a spike may be meant to overload the cluster.
pub(crate) fn required_cores(case: &Case, footprint: &Footprint, cost: PacketCost) -> Option<f64> {
    if case.mode() == Mode::Stepped || footprint.packet_rates.is_none() {
        return None;
    }
    Some(cores(case, footprint, case.workload.writes_per_second, cost))
}

/// Number of nodes stopped by faults.
fn failures(case: &Case) -> usize {
    let stops = case.plan().faults.iter().filter(|fault| fault.kind.stops_nodes());
    stops.map(|fault| fault.nodes.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capacity::testing::{SLOW_MACHINE, footprint, scenario};

    fn memory(settings: &[&str]) -> f64 {
        let scenario = scenario(settings);
        rumormill_coordinator::memory_bytes(&scenario, &footprint(&scenario), 1)
    }

    fn cores_on(cost: PacketCost, settings: &[&str]) -> f64 {
        let scenario = scenario(settings);
        required_cores(&scenario, &footprint(&scenario), cost).expect("estimate should exist")
    }

    #[test]
    fn the_memory_estimate_matches_measurements() {
        // Peak memory measured with `run --preset idle`.
        for (nodes, neighbors, measured) in
            [(600, 4, 72e6), (600, 8, 121e6), (600, 16, 219e6), (1_000, 8, 200e6), (3_000, 8, 628e6)]
        {
            let settings = [format!("cluster.nodes={nodes}"), format!("node.neighbors={neighbors}")];
            let ratio = memory(&settings.each_ref().map(String::as_str)) / measured;
            assert!((0.95..1.30).contains(&ratio), "{nodes} nodes, {neighbors} neighbors: {ratio}");
        }
    }

    #[test]
    fn the_memory_estimate_matches_measurements_with_writes() {
        // Peak memory measured with `run --sync delta`.
        for (nodes, rate, measured) in [(1_000, 10, 327e6), (1_000, 166, 447e6), (2_000, 33, 656e6)] {
            let settings = [format!("cluster.nodes={nodes}"), format!("workload.writes_per_second={rate}")];
            let ratio = memory(&settings.each_ref().map(String::as_str)) / measured;
            assert!((0.8..1.2).contains(&ratio), "{settings:?}: {ratio}");
        }
    }

    #[test]
    fn ten_thousand_idle_nodes_fit_on_two_cores_unless_the_period_is_short() {
        let cores = |period| {
            let settings = ["cluster.nodes=10000", period, "node.probe_timeout=50ms"];
            cores_on(SLOW_MACHINE, &settings)
        };
        assert!((0.8..1.1).contains(&cores("node.protocol_period=1s")));
        assert!((8.0..11.0).contains(&cores("node.protocol_period=100ms")));
    }

    #[test]
    fn the_estimate_of_cores_matches_measurements() {
        // Measured on a 2.45 GHz AMD EPYC.
        let cost = PacketCost { small_seconds: 5.2e-6, large_seconds: 5.7e-6 };
        for (nodes, writes_per_second, write_bytes, measured) in
            [(10_000, 0, 64, 0.45), (100, 400, 1_000, 0.73), (100, 900, 1_000, 0.99), (100, 5_000, 64, 1.77)]
        {
            let settings = [
                format!("cluster.nodes={nodes}"),
                format!("workload.writes_per_second={writes_per_second}"),
                format!("workload.write_bytes={write_bytes}"),
            ];

            let ratio = cores_on(cost, &settings.each_ref().map(String::as_str)) / measured;
            assert!((0.85..1.2).contains(&ratio), "{settings:?}: {ratio}");
        }
    }

    #[test]
    fn overwritten_values_take_no_memory() {
        let soak = ["cluster.nodes=20", "workload.writes_per_second=100", "workload.write_bytes=10000"];
        let bytes = memory(&[&soak[..], &["phases.measure=8h"]].concat());
        assert!(bytes < 200e6, "20 seconds of this take 90 MB: {bytes}");
    }

    #[test]
    fn the_memory_estimate_counts_each_value_once() {
        let kilobytes = ["cluster.nodes=10000", "cluster.keys_per_node=1", "cluster.value_bytes=1024"];
        let bytes = memory(&kilobytes);
        assert!(bytes < 2.5e9, "values must not be counted once per node: {bytes}");
    }
}
