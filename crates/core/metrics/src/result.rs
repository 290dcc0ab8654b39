//! The types behind `result.json`. Start with [`RunResult`] and [`VariantResult`].

mod anomaly;
mod environment;
mod fleet;
mod node_distribution;
mod optimization;
mod replication;
mod summary;
mod transport;
mod verdict;
mod zones;

use rumormill_protocol::{IpVersion, NodeKind};
use rumormill_scenario::{BackendKind, Clock};
use serde::{Deserialize, Serialize};

pub use self::{
    anomaly::*, environment::*, fleet::*, node_distribution::*, optimization::*, replication::*, summary::*,
    transport::*, verdict::*, zones::*,
};
use crate::{
    Bandwidth, BootResult, CatchUpResult, Churn, Conflicts, ConsensusResult, ConsistencyResult, Convergence,
    Detection, ElectionResult, FaultReport, MachineUsage, MembershipResult, Metric, QueueDepths, StageResult,
    Throughput, UnsupportedMetric, Utilization, WorkloadResult,
};

/// Schema version, incremented whenever a field is renamed, removed or changes its unit.
pub const SCHEMA_VERSION: u32 = 5;

/// Version of the measurement method. Results with different versions are not comparable.
pub const METHOD_VERSION: u32 = 1;

/// One run of a cluster: one variant at one sweep point with one seed. This is the content of `result.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RunResult {
    /// Schema version, incremented whenever a field is renamed, removed or changes its unit.
    pub schema_version: u32,
    /// Version of the measurement method. Results with different versions are not comparable.
    pub method_version: u32,
    /// Name and version of the program that produced the result.
    pub tool: String,
    /// Seed of the run.
    pub seed: u64,
    /// Backend in which the nodes ran.
    pub backend: BackendKind,
    /// Name of the scenario.
    pub scenario: String,
    /// The complete scenario file, which reproduces the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenario_toml: Option<String>,
    /// The settings that differ from that program's defaults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_settings: Option<Vec<String>>,
    /// The machine and build that produced the result.
    pub environment: Environment,
    /// Whether the metrics can be trusted.
    pub verdict: Verdict,
    /// The metrics. A file has exactly one entry.
    pub variants: Vec<VariantResult>,
}

/// One protocol with one set of settings, and its metrics.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VariantResult {
    /// Name of the variant.
    pub name: String,
    /// Name of the protocol.
    pub protocol: String,
    /// What the nodes represent: for a model, the name and version of the implementation it simulates, and
    /// for a library in an external process, its command line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model_of: Option<String>,
    /// What the protocol or QUIC model omits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limitations: Option<String>,
    /// The sync strategy. Absent for protocols that offer no choice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication: Option<ReplicationResult>,
    /// Version of the program that ran as each node. Absent if its recipe has no command for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program_version: Option<String>,
    /// The TCP congestion control algorithm used by external programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub congestion_control: Option<String>,
    /// Optimizations that made real nodes cheaper than separate processes. Each node always has its own
    /// socket.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub optimizations: Vec<Optimization>,
    /// Backend in which the nodes ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backend: Option<BackendKind>,
    /// The clock of real nodes. Absent for simulated nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Clock>,
    /// Level of detail of simulated connections. Absent for real nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fidelity: Option<String>,
    /// IP version, which determines the header size.
    #[serde(default)]
    pub ip: IpVersion,
    /// Number of nodes at boot.
    pub nodes: u64,
    /// Duration of the measured phase. In virtual time, this is the simulated time.
    #[serde(default)]
    pub measured_seconds: f64,
    /// Whether the metrics can be trusted.
    pub verdict: Verdict,
    /// Cluster startup.
    #[serde(default)]
    pub boot: BootResult,
    /// The measured state and writes. Absent if nodes have neither.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<WorkloadResult>,
    /// Sent bytes and packets.
    #[serde(default)]
    pub bandwidth: Bandwidth,
    /// How fast writes reached the nodes.
    #[serde(default)]
    pub convergence: Convergence,
    /// Whether the cluster kept up with the writes. Absent without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throughput: Option<Throughput>,
    /// The metrics of each `[[stage]]`. Absent without stages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stages: Vec<StageResult>,
    /// Concurrent writes to shared keys. Absent without shared keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conflicts: Option<Conflicts>,
    /// How fast failures were detected.
    #[serde(default)]
    pub detection: Detection,
    /// Nodes that joined, left or restarted. Absent if there were none.
    #[serde(default, skip_serializing_if = "Churn::is_empty")]
    pub churn: Churn,
    /// Catch-up after joins and faults. Absent if no node was behind, or if the protocol keeps no state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub catch_up: Option<CatchUpResult>,
    /// The member lists at the end.
    #[serde(default)]
    pub membership: MembershipResult,
    /// Whether all live nodes had the same keys and values at the end.
    #[serde(default)]
    pub consistency: ConsistencyResult,
    /// Faults of the scenario, in order of time.
    #[serde(default)]
    pub faults: Vec<FaultReport>,
    /// Anomalies, worst first. Beyond the first ten, only one of each remaining kind is listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<Anomaly>,
    /// Whether there was one leader. Absent if nodes elect none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub election: Option<ElectionResult>,
    /// Whether nodes agreed on proposed values. Absent if there were none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consensus: Option<ConsensusResult>,
    /// How late nodes woke up for their timers.
    #[serde(default)]
    pub scheduler_lag_us: Summary,
    /// Gossip queue depths. Absent for protocols without such queues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queues: Option<QueueDepths>,
    /// Connections and packets.
    #[serde(default)]
    pub transport: TransportCounts,
    /// The busiest links and CPUs.
    #[serde(default)]
    pub utilization: Utilization,
    /// Harness CPU time (user and system) per real node per second of node time. Absent for simulated nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_us_per_node_per_second: Option<f64>,
    /// Machine load during the measured phase, flattened into this object.
    #[serde(flatten)]
    pub load: MachineUsage,
    /// Hash of all events. Only the simulator has one because its runs are deterministic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event_hash: Option<String>,
    /// Hash of all packets. Only the simulator has one because its runs are deterministic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packet_hash: Option<String>,
    /// Path prefixes of the metrics that these nodes don't report. Their values are 0 and should be ignored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub unsupported: Vec<UnsupportedMetric>,
    /// The agents that ran the nodes. Absent if the backend is not `fleet`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fleet: Option<FleetResult>,
}

impl VariantResult {
    /// Whether the nodes ran as a library in another process, judging by the protocol name.
    pub fn is_library(&self) -> bool {
        NodeKind::from_name(&self.protocol) == NodeKind::Library
    }

    /// Whether a metric is unaffected by overload, missing data and clock error. Tables mark those that are
    /// affected.
    pub fn trusts(&self, metric: &Metric) -> bool {
        if self.is_within_clock_error(metric) {
            return false;
        }
        let Some(delay_us) = self.verdict.machine_delay_us else { return self.verdict.trusts(metric.basis) };
        let is_delayed = metric.value(self).is_some_and(|value| metric.is_delayed(value, delay_us));
        !is_delayed
    }

    /// Whether a metric is a cross-host latency smaller than the clock uncertainty.
    pub fn is_within_clock_error(&self, metric: &Metric) -> bool {
        let Some(fleet) = &self.fleet else { return false };
        metric.value(self).is_some_and(|value| metric.is_below_clock_error(value, fleet.time_uncertainty_us))
    }

    /// Whether the run ended early because the coordinator lost an agent.
    pub fn has_lost_host(&self) -> bool {
        self.fleet.iter().flat_map(|fleet| &fleet.agents).any(|agent| agent.lost)
    }

    /// The mean number of bytes on the wire per node per second.
    pub const fn wire_rate(&self) -> f64 {
        self.bandwidth.wire_bytes_per_node_per_second.mean
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::{Layers, ParseResultError, RecoveryLowerBound, bandwidth::WIRE};

    fn result() -> RunResult {
        let variant = VariantResult {
            name: "delta".into(),
            protocol: "rumormill".into(),
            backend: Some(BackendKind::Local),
            ip: IpVersion::V6,
            nodes: 10,
            measured_seconds: 60.0,
            bandwidth: Bandwidth {
                wire_bytes_per_node_per_second: NodeDistribution {
                    mean: 0.1,
                    p50: 1.0 / 3.0,
                    p99: 1e9,
                    max: 1e-9,
                },
                layers_bytes_per_node_per_second: Layers { wire: 0.1, ..Layers::default() },
                ..Bandwidth::default()
            },
            load: MachineUsage { machine_busy_fraction: Some(0.25), ..MachineUsage::default() },
            ..VariantResult::default()
        };

        RunResult {
            schema_version: SCHEMA_VERSION,
            method_version: METHOD_VERSION,
            tool: "rumormill 0.1.0".into(),
            seed: u64::MAX,
            backend: BackendKind::Local,
            scenario: "compare".into(),
            scenario_toml: None,
            changed_settings: None,
            environment: Environment::default(),
            verdict: variant.verdict.clone(),
            variants: vec![variant],
        }
    }

    fn read(json: &Value) -> Result<RunResult, ParseResultError> {
        Ok(crate::Measurement::read(json)?.result)
    }

    fn json() -> Value {
        serde_json::to_value(result()).expect("serialization cannot fail")
    }

    #[test]
    fn json_uses_lowercase_names_and_omits_absent_hashes() {
        let json = json();
        assert_eq!(json["backend"], "local");
        assert_eq!(json["verdict"]["status"], "valid");
        assert_eq!(json["variants"][0].get("event_hash"), None);
        assert_eq!(json["variants"][0]["machine_busy_fraction"], 0.25);
    }

    #[test]
    fn result_round_trips() {
        let text = serde_json::to_string(&result()).expect("serialization cannot fail");
        assert_eq!(
            serde_json::from_str::<RunResult>(&text).expect("serialized output should parse"),
            result()
        );
    }

    #[test]
    fn recovery_lower_bound_round_trips() {
        let mut result = result();
        result.variants[0].detection.lower_bounds = Some(RecoveryLowerBound { recovery_us: 7 });
        let json = serde_json::to_value(&result).expect("serialization cannot fail");
        assert_eq!(read(&json), Ok(result));
    }

    #[test]
    fn results_with_impossible_metrics_are_rejected() {
        assert_eq!(read(&json()), Ok(result()));

        let rejection = |path: &str, value: f64| {
            let mut json = json();
            *json.pointer_mut(path).expect("the field exists") = value.into();
            read(&json).expect_err("an impossible value")
        };
        let wire = "/variants/0/bandwidth/wire_bytes_per_node_per_second/mean";
        assert_eq!(
            rejection(wire, -1e3),
            ParseResultError::Negative { variant: "delta".into(), path: WIRE.path(), value: -1e3 }
        );

        let mut later = json();
        later["schema_version"] = 99.into();
        assert_eq!(read(&later), Err(ParseResultError::Schema(crate::SchemaMismatch::Newer(99))));
    }
}
