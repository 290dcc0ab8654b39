//! Estimates the resources that a cluster of real nodes needs. docs/METHOD.md lists the
//! constants.

use std::time::Duration;

use humantime::format_duration;
use rumormill_node::{DisseminationMode, Peers, StateMode};
use rumormill_protocol::units;
use rumormill_scenario::{Boot, RUMORMILL, Scenario};
use rumormill_session::{END_BYTES, JOINED_BYTES, connections_kept, own};

use super::Local;

/// File descriptors for everything except nodes: standard streams, runtimes and files.
pub(crate) const SPARE_DESCRIPTORS: u64 = 64;

/// Memory of a process without nodes, and of a node without connections.
const PROCESS_BYTES: f64 = 20e6;
const NODE_BYTES: f64 = 35e3;

/// Memory of an entry in addition to its value. The process stores each entry once.
const ENTRY_BYTES: f64 = 120.0;
/// Memory per node for each writer from which it received writes: an id and a reference.
const LEARNED_BYTES: f64 = 16.0;
/// Memory per node for each applied write in its log, and the maximum length of the log.
const APPLIED_BYTES: f64 = 24.0;
const APPLIED_MAX: f64 = 8_192.0;

/// CPU time of a packet (send, receive and process), and of a handshake at both ends.
const PACKET_SECONDS: f64 = 30e-6;
const HANDSHAKE_SECONDS: f64 = 800e-6;
/// CPU time per node to process the messages about one failure.
const FAILURE_SECONDS: f64 = 20e-6;

/// Packets per node for each probe, and for each received write. With a tree, a write takes one packet and
/// its acknowledgement. Otherwise it arrives over most connections.
const PACKETS_PER_PROBE: f64 = 3.1;
const PACKETS_PER_WRITE_ON_A_TREE: f64 = 2.0;
const PACKETS_PER_WRITE: f64 = 7.0;

/// A boot takes longer than its handshakes by this factor, because nodes also do other work.
const BOOT_FACTOR: f64 = 1.5;
/// The minimum number of windows until traffic counts as steady. A window covers two protocol periods.
const SETTLE_WINDOWS: u32 = 3;

/// The resources that a scenario needs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Needs {
    /// For each process.
    pub(crate) descriptors: u64,
    /// UDP ports.
    pub(crate) ports: u64,
    pub(crate) memory_bytes: f64,
    /// Cores that are busy during the measured phase, without full state. `None` if there is no estimate.
    pub(crate) cores: Option<f64>,
    /// CPU time of all handshakes during the boot.
    boot_cpu_seconds: f64,
    settle: Duration,
    phases: Duration,
}

impl Needs {
    pub(crate) fn of(scenario: &Scenario, protocol: &str, local: &Local) -> Self {
        let nodes = scenario.nodes_ever();
        let ends = ends_per_node(scenario, protocol);
        let phases = &scenario.phases;
        Self {
            descriptors: nodes.div_ceil(local.processes) as u64 + SPARE_DESCRIPTORS,
            ports: nodes as u64,
            memory_bytes: local.processes as f64 * PROCESS_BYTES
                + nodes as f64 * (NODE_BYTES + ends * END_BYTES)
                + state_bytes(scenario, local),
            cores: (protocol == RUMORMILL).then(|| cores(scenario)),
            boot_cpu_seconds: nodes as f64 * ends / 2.0 * HANDSHAKE_SECONDS,
            settle: SETTLE_WINDOWS * Duration::from_secs(1).max(2 * own(scenario).protocol_period),
            phases: phases.warm_up + phases.measure + phases.cool_down,
        }
    }

    /// The estimated duration of boot and settling on this many cores.
    pub(crate) fn until_warm_up(&self, cores: usize) -> Duration {
        Duration::from_secs_f64(1.0 + self.boot_cpu_seconds * BOOT_FACTOR / cores as f64) + self.settle
    }

    /// The longest duration of a run on this many cores.
    pub(crate) fn duration(&self, cores: usize) -> Duration {
        self.until_warm_up(cores) + self.phases
    }

    /// The resources and the time of a run on this many cores, as text.
    pub(crate) fn estimate(&self, cores: usize) -> String {
        let mut text = format!("{} of memory, ", units::bytes(self.memory_bytes));
        if let Some(busy) = self.cores {
            text += &format!("{} of {cores} cores, ", units::significant(busy));
        }
        let [warm_up, end] = [self.until_warm_up(cores), self.duration(cores)]
            .map(|time| format_duration(Duration::from_secs(time.as_secs())));
        text + &format!("{warm_up} until the warm-up and at most {end} per variant")
    }
}

/// Ends of connections per node. An unknown protocol is assumed to hold as many as our own node.
fn ends_per_node(scenario: &Scenario, protocol: &str) -> f64 {
    let (nodes, node) = (scenario.nodes_ever(), own(scenario));
    let ends = match (protocol, node.kind_of_peers()) {
        ("all-to-all", _) => nodes,
        ("central", _) => 2,
        ("foca", _) => connections_kept(nodes),
        (_, Peers::Sticky) => node.partners,
        (_, Peers::Uniform) => connections_kept(nodes),
    };
    ends.min(nodes.saturating_sub(1)) as f64
}

/// Memory for data and membership views of all nodes. Values and keys are stored once in the process.
fn state_bytes(scenario: &Scenario, local: &Local) -> f64 {
    let (cluster, workload, phases) = (&scenario.cluster, &scenario.workload, &scenario.phases);
    let nodes = scenario.nodes_ever() as f64;
    let entries = nodes * cluster.keys_per_node as f64;
    let random = workload.writes_per_second * (phases.warm_up + phases.measure).as_secs_f64();
    let (fixed, fixed_bytes) = scenario.fixed_writes();
    let writes = random + fixed as f64;
    let written_bytes = random * workload.write_bytes as f64 + fixed_bytes as f64;
    let once = entries * (cluster.value_bytes as f64 + ENTRY_BYTES) + written_bytes + writes * ENTRY_BYTES;
    let joins = cluster.boot == Boot::Join || scenario.nodes_ever() > cluster.nodes;
    let learned_writers = if joins { nodes } else { writes.min(nodes) };
    let applied = if joins { writes + entries } else { writes };
    let of_members = if joins { JOINED_BYTES } else { 0.0 };
    let each =
        learned_writers * LEARNED_BYTES + applied.min(APPLIED_MAX) * APPLIED_BYTES + nodes * of_members;
    local.processes as f64 * once + nodes * each
}

/// Cores that our own node's gossip keeps busy, without full state and digests.
pub(crate) fn cores(scenario: &Scenario) -> f64 {
    let (nodes, node) = (scenario.cluster.nodes, own(scenario));
    let probes_per_second = 1.0 / node.protocol_period.as_secs_f64();
    // Writes that are flushed together for a partner share packets.
    let flushes_per_second = node.partners as f64 / node.gossip_interval.as_secs_f64();
    let writes_per_second = scenario.workload.writes_per_second;
    let writes = match node.state {
        StateMode::Delta if node.writes_share_a_tree() => writes_per_second * PACKETS_PER_WRITE_ON_A_TREE,
        StateMode::Delta if node.dissemination == DisseminationMode::Periodic => {
            (writes_per_second * PACKETS_PER_WRITE).min(PACKETS_PER_WRITE / node.full_interval.as_secs_f64())
        }
        StateMode::Delta => (writes_per_second * PACKETS_PER_WRITE).min(flushes_per_second),
        // Full state and digests carry the writes.
        StateMode::Full | StateMode::Digest => 0.0,
    };
    let unconnected = match node.kind_of_peers() {
        Peers::Sticky => 0.0,
        Peers::Uniform => 1.0 - (connections_kept(nodes) as f64 / nodes as f64).min(1.0),
    };
    let failures: usize = scenario
        .faults
        .iter()
        .filter(|fault| fault.kind.ends_life())
        .map(|fault| fault.nodes.count(nodes))
        .sum();
    let failures_per_second = failures as f64 / scenario.phases.measure.as_secs_f64();
    nodes as f64
        * (PACKET_SECONDS * (PACKETS_PER_PROBE * probes_per_second + writes)
            + HANDSHAKE_SECONDS * unconnected * probes_per_second
            + FAILURE_SECONDS * failures_per_second)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::draft;

    fn needs(preset: &str, settings: &[&str]) -> Needs {
        let mut draft = draft(preset);
        settings.iter().for_each(|setting| draft.set(setting).expect("a valid setting"));
        let scenario = draft.finish().expect("a valid scenario");
        Needs::of(&scenario, RUMORMILL, &Local { processes: 1, force: false })
    }

    #[test]
    fn the_memory_estimate_matches_measurements() {
        // Measured peak memory of `run --preset idle` with this number of nodes and partners.
        for (nodes, partners, measured) in
            [(600, 4, 72e6), (600, 8, 121e6), (600, 16, 219e6), (1_000, 8, 200e6), (3_000, 8, 628e6)]
        {
            let settings = [format!("cluster.nodes={nodes}"), format!("node.partners={partners}")];
            let needs = needs("idle", &settings.each_ref().map(String::as_str));
            let ratio = needs.memory_bytes / measured;
            assert!((0.95..1.30).contains(&ratio), "{nodes} nodes, {partners} partners: {ratio}");
        }
    }

    #[test]
    fn ten_thousand_idle_nodes_fit_on_two_cores_unless_the_period_is_short() {
        let cores = |period| {
            let settings = ["cluster.nodes=10000", period, "node.probe_timeout=50ms"];
            needs("idle", &settings).cores.expect("it is estimated")
        };
        assert!((0.8..1.1).contains(&cores("node.protocol_period=1s")));
        assert!((8.0..11.0).contains(&cores("node.protocol_period=100ms")));
    }

    #[test]
    fn the_memory_estimate_counts_each_value_once() {
        let kilobytes = ["cluster.nodes=10000", "cluster.keys_per_node=1", "cluster.value_bytes=1024"];
        let bytes = needs("idle", &kilobytes).memory_bytes;
        assert!(bytes < 2.5e9, "10,000 values of 1 kB, and not 10,000 times as many: {bytes}");
    }
}
