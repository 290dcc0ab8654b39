//! Estimates the resources that a cluster of real nodes needs.
//!
//! "Real" nodes use actual UDP sockets, as opposed to the simulator's network.

use std::time::Duration;

use humantime::format_duration;
use rumormill_harness::SPARE_DESCRIPTORS;
use rumormill_protocol::{Footprint, units};
use rumormill_scenario::{Boot, Clock, Scenario};

use crate::{PacketCost, full_state, spec::stepped_threads, write_cost::WriteCost};

/// In real time, each thread has its own tokio runtime.
const DESCRIPTORS_PER_THREAD: u64 = 4;

/// Memory of a process without nodes.
const PROCESS_BYTES: f64 = 20e6;
/// Memory of a node without connections.
const NODE_BYTES: f64 = 35e3;

/// Per-write overhead on top of the value. Each write is stored once per process.
const ENTRY_BYTES: f64 = 120.0;
/// Memory per node for each writer from which it received writes: an id and a reference.
const LEARNED_BYTES: f64 = 16.0;
/// Memory per node for each applied write in its log.
const APPLIED_BYTES: f64 = 24.0;
/// The maximum number of writes in this log.
const APPLIED_MAX: f64 = 8_192.0;

/// CPU cost of sending and receiving a node's packet, as a multiple of [`PacketCost::small_seconds`]. It
/// accounts for wakeups, QUIC, the protocol and cache misses.
pub(crate) const PACKET_COST_FACTOR: f64 = 6.0;

/// CPU time of a handshake at both ends, on the reference machine.
const HANDSHAKE_SECONDS: f64 = 800e-6;
/// CPU time per node to process the messages about one failure, on the reference machine.
const FAILURE_SECONDS: f64 = 20e-6;

/// Ratio of total boot time to handshake time.
const BOOT_FACTOR: f64 = 1.5;
/// The minimum number of windows until traffic counts as steady. A window covers two protocol periods.
const SETTLE_WINDOWS: u32 = 3;

/// Packets per node to disseminate one crash or join.
const FLOOD_PACKETS: f64 = 12.0;
/// Packets per node for the first write, which builds the tree.
const FIRST_WRITE_PACKETS: f64 = 33.0;
/// Beyond this many failures, membership updates share packets.
const FLOODS_MAX: usize = 30;

/// Fallback for protocols without an estimate: packets per node per second, and per node per write.
const TYPICAL_PACKETS: f64 = 3.0;

/// Typical cool-down time, unless the scenario's limit is shorter.
const TYPICAL_COOL_DOWN: Duration = Duration::from_secs(5);
/// Typical duration of a crash round, in protocol periods.
const CRASH_ROUND_PERIODS: u32 = 18;
/// Parallel efficiency of the stepped clock.
const THREAD_EFFICIENCY: f64 = 0.8;

/// The resources that a scenario needs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ResourceEstimate {
    nodes_per_process: u64,
    /// UDP ports.
    pub ports: u64,
    /// Memory of all processes, in bytes.
    pub memory_bytes: f64,
    /// Cores used during the measured phase, excluding full-state sync. `None` if there is no estimate.
    pub cores: Option<f64>,
    /// The part of `cores` that is due to writes.
    pub(crate) writes: WriteCost,
    clock: Clock,
    /// CPU time from the end of the boot to the end of the run.
    run_cpu_seconds: f64,
    /// CPU time of all handshakes during the boot.
    boot_cpu_seconds: f64,
    settle: Duration,
    phases: Duration,
}

impl ResourceEstimate {
    /// Estimates the needs of a scenario whose nodes are divided among `processes` processes.
    pub fn new(scenario: &Scenario, footprint: &Footprint, processes: usize, cost: PacketCost) -> Self {
        let nodes = scenario.total_nodes();
        let connections = footprint.connections.min(nodes.saturating_sub(1)) as f64;
        let settle = SETTLE_WINDOWS * Duration::from_secs(1).max(2 * scenario.node.capabilities.period);

        Self {
            nodes_per_process: nodes.div_ceil(processes) as u64,
            ports: nodes as u64,
            memory_bytes: processes as f64 * PROCESS_BYTES
                + nodes as f64 * (NODE_BYTES + connections * Footprint::CONNECTION_BYTES)
                + state_bytes(scenario, processes),
            cores: cores(scenario, footprint, cost),
            writes: WriteCost::new(scenario, footprint, cost),
            boot_cpu_seconds: nodes as f64 * connections / 2.0 * HANDSHAKE_SECONDS * cost.slowdown(),
            clock: scenario.run.clock,
            run_cpu_seconds: run_cpu_seconds(scenario, footprint, cost, settle),
            settle,
            phases: scenario.expected_duration(),
        }
    }

    /// The file descriptors of one process that has this many cores to itself.
    pub fn descriptors(&self, cores: f64) -> u64 {
        self.nodes_per_process + self.overhead_descriptors(cores)
    }

    /// The part of [`descriptors`](Self::descriptors) that isn't a node's socket.
    pub(crate) fn overhead_descriptors(&self, cores: f64) -> u64 {
        let threads_max = self.nodes_per_process.min(2 * cores.ceil() as u64);
        match self.clock {
            Clock::Real => SPARE_DESCRIPTORS + DESCRIPTORS_PER_THREAD * threads_max,
            Clock::Stepped => SPARE_DESCRIPTORS,
        }
    }

    /// The estimated duration of boot and settling on this many cores.
    pub fn time_until_warm_up(&self, cores: f64) -> Duration {
        match self.clock {
            Clock::Real => {
                Duration::from_secs_f64(1.0 + self.boot_cpu_seconds * BOOT_FACTOR / cores) + self.settle
            }
            Clock::Stepped => self.stepped_time(self.boot_cpu_seconds, cores),
        }
    }

    /// The expected duration of a run on this many cores.
    pub fn duration(&self, cores: f64) -> Duration {
        match self.clock {
            Clock::Real => self.time_until_warm_up(cores) + self.phases,
            Clock::Stepped => self.stepped_time(self.boot_cpu_seconds + self.run_cpu_seconds, cores),
        }
    }

    /// Wall time for the stepped clock to do `cpu_seconds` of work, rounded up to whole seconds.
    fn stepped_time(&self, cpu_seconds: f64, cores: f64) -> Duration {
        let threads = stepped_threads(self.ports as usize, cores as usize) as f64;
        let working_cores = (threads * THREAD_EFFICIENCY).max(1.0).min(cores);
        Duration::from_secs((cpu_seconds / working_cores).ceil() as u64)
    }

    /// Describes the memory, CPU and time that a run needs on this many cores.
    pub fn estimate(&self, cores: f64) -> String {
        let mut text = format!("{} of memory, ", units::bytes(self.memory_bytes));
        if self.clock == Clock::Stepped {
            return text
                + &format!("and about {} with the stepped clock", format_duration(self.duration(cores)));
        }

        if let Some(busy) = self.cores {
            text += &format!("{} of {cores} cores, ", units::significant(busy));
        }
        let warm_up = format_duration(whole_seconds(self.time_until_warm_up(cores)));
        let end = format_duration(whole_seconds(self.duration(cores)));
        text + &format!("{warm_up} to boot, and about {end} per variant")
    }
}

const fn whole_seconds(time: Duration) -> Duration {
    Duration::from_secs(time.as_secs())
}

/// Memory for data and membership views of all nodes. Values and keys are stored once in the process.
fn state_bytes(scenario: &Scenario, processes: usize) -> f64 {
    let cluster = &scenario.cluster;
    let workload = &scenario.workload;
    let nodes = scenario.total_nodes() as f64;
    let entries = scenario.initial_data().keys as f64;

    let random = scenario.random_write_count();
    let rumormill_scenario::WriteTotals { count: fixed, bytes: fixed_bytes } = scenario.fixed_writes();
    let writes = random + fixed as f64;
    let written_bytes = random * workload.write_bytes as f64 + fixed_bytes as f64;
    let process_bytes = scenario.state_memory_bytes() + written_bytes + writes * ENTRY_BYTES;

    let joins = cluster.boot == Boot::Join || scenario.total_nodes() > cluster.nodes;
    let learned_writers = if joins { nodes } else { writes.min(nodes) };
    let applied = if joins { writes + entries } else { writes };
    let member_bytes = if joins { Footprint::DISCOVERED_MEMBER_BYTES } else { 0.0 };
    let node_bytes =
        learned_writers * LEARNED_BYTES + applied.min(APPLIED_MAX) * APPLIED_BYTES + nodes * member_bytes;

    processes as f64 * process_bytes + nodes * node_bytes
}

/// Cores used by gossip, excluding full states and digests. `None` if the protocol has no estimate.
pub(crate) fn cores(scenario: &Scenario, footprint: &Footprint, cost: PacketCost) -> Option<f64> {
    let rates = footprint.packet_rates?;
    let nodes = scenario.cluster.nodes;
    let failures_per_second = failures(scenario) as f64 / scenario.phases.measure.as_secs_f64();
    let for_packets = rates.idle_packets_per_second * PACKET_COST_FACTOR * cost.small_seconds;
    let for_members = HANDSHAKE_SECONDS * rates.handshakes_per_second + FAILURE_SECONDS * failures_per_second;
    let for_writes = WriteCost::new(scenario, footprint, cost).cores(scenario.workload.writes_per_second);
    Some(nodes as f64 * (for_packets + for_members * cost.slowdown()) + for_writes)
}

/// Number of nodes stopped by faults.
fn failures(scenario: &Scenario) -> usize {
    let stops = scenario.faults.iter().filter(|fault| fault.kind.stops_nodes());
    stops.map(|fault| fault.nodes.count(scenario.cluster.nodes)).sum()
}

/// CPU time for every node to send one packet.
fn round_seconds(scenario: &Scenario, cost: PacketCost) -> f64 {
    scenario.cluster.nodes as f64 * PACKET_COST_FACTOR * cost.small_seconds
}

/// See [`ResourceEstimate::run_cpu_seconds`].
fn run_cpu_seconds(scenario: &Scenario, footprint: &Footprint, cost: PacketCost, settle: Duration) -> f64 {
    let phases = &scenario.phases;
    let round_seconds = round_seconds(scenario, cost);
    let writes = WriteCost::new(scenario, footprint, cost);
    let writing_seconds = (phases.warm_up + phases.measure).as_secs_f64();
    let mean_rate = (scenario.random_write_count() + scenario.fixed_writes().count as f64) / writing_seconds;
    let (idle_cores, write_cores) = match cores(scenario, footprint, cost) {
        Some(all) => (all - writes.cores(scenario.workload.writes_per_second), writes.cores(mean_rate)),
        None => (TYPICAL_PACKETS * round_seconds, TYPICAL_PACKETS * round_seconds * mean_rate),
    };

    let crashes = scenario.crash_round_victims().len();
    let crashing = scenario.node.capabilities.period * CRASH_ROUND_PERIODS * u32::from(crashes > 0);
    let all_seconds =
        writing_seconds + (settle + crashing + phases.cool_down.min(TYPICAL_COOL_DOWN)).as_secs_f64();

    let floods = (failures(scenario) + crashes).min(FLOODS_MAX)
        + scenario.plan.joins.len()
        + scenario.plan.leaves.len();
    let burst_packets =
        floods as f64 * FLOOD_PACKETS + if write_cores > 0.0 { FIRST_WRITE_PACKETS } else { 0.0 };

    (idle_cores + full_state::cores(footprint, cost)) * all_seconds
        + write_cores * writing_seconds
        + burst_packets * round_seconds
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{SLOW_MACHINE, builder, footprint};

    fn needs(preset: &str, settings: &[&str]) -> ResourceEstimate {
        needs_on(SLOW_MACHINE, preset, settings)
    }

    fn needs_on(cost: PacketCost, preset: &str, settings: &[&str]) -> ResourceEstimate {
        let mut builder = builder(preset);
        settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
        let scenario = builder.finish().expect("a valid scenario");
        ResourceEstimate::new(&scenario, &footprint(&scenario), 1, cost)
    }

    #[test]
    fn the_memory_estimate_matches_measurements() {
        // Peak memory measured with `run --preset idle`.
        for (nodes, neighbors, measured) in
            [(600, 4, 72e6), (600, 8, 121e6), (600, 16, 219e6), (1_000, 8, 200e6), (3_000, 8, 628e6)]
        {
            let settings = [format!("cluster.nodes={nodes}"), format!("node.neighbors={neighbors}")];
            let needs = needs("idle", &settings.each_ref().map(String::as_str));
            let ratio = needs.memory_bytes / measured;
            assert!((0.95..1.30).contains(&ratio), "{nodes} nodes, {neighbors} neighbors: {ratio}");
        }
    }

    #[test]
    fn ten_thousand_idle_nodes_fit_on_two_cores_unless_the_period_is_short() {
        let cores = |period| {
            let settings = ["cluster.nodes=10000", period, "node.probe_timeout=50ms"];
            needs("idle", &settings).cores.expect("estimate should exist")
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

            let needs = needs_on(cost, "idle", &settings.each_ref().map(String::as_str));
            let ratio = needs.cores.expect("estimate should exist") / measured;
            assert!((0.85..1.2).contains(&ratio), "{settings:?}: {ratio}");
        }
    }

    #[test]
    fn the_memory_estimate_counts_each_value_once() {
        let kilobytes = ["cluster.nodes=10000", "cluster.keys_per_node=1", "cluster.value_bytes=1024"];
        let bytes = needs("idle", &kilobytes).memory_bytes;
        assert!(bytes < 2.5e9, "values must not be counted once per node: {bytes}");
    }
}
