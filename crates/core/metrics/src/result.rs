//! The schema of `result.json`. Read [`RunResult`] first, then [`VariantResult`].

mod anomaly;
mod environment;
mod fleet;
mod interval_adjustment;
mod node_distribution;
mod optimization;
mod replication;
mod staleness;
mod summary;
mod transport;
mod verdict;
mod zones;

use rumormill_protocol::{IpVersion, NodeKind};
use rumormill_scenario::{BackendKind, Clock};
use serde::{Deserialize, Serialize};

pub use self::{
    anomaly::*, environment::*, fleet::*, interval_adjustment::*, node_distribution::*, optimization::*,
    replication::*, staleness::*, summary::*, transport::*, verdict::*, zones::*,
};
use crate::{
    Bandwidth, BootResult, Churn, Conflicts, ConsensusResult, ContentResult, Convergence, Detection,
    ElectionResult, FaultReport, Gap, MachineUsage, MembershipResult, Metric, QueueDepths, StageResult,
    Throughput, Utilization, WorkloadResult,
};

/// Version of the field names. It increases if a field is renamed, removed or gets another unit.
pub const SCHEMA_VERSION: u32 = 4;

/// Version of the measuring method. Results with different versions are not comparable.
pub const METHOD_VERSION: u32 = 1;

/// One run of a cluster: one variant at one sweep point with one seed. This is the content of `result.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RunResult {
    /// Version of the field names. It increases if a field is renamed, removed or gets another unit.
    pub schema_version: u32,
    /// Version of the measuring method. Results with different versions are not comparable.
    pub method_version: u32,
    /// Name and version of the program that made it.
    pub tool: String,
    /// Seed of the run.
    pub seed: u64,
    /// Backend in which the nodes ran.
    pub backend: BackendKind,
    /// Name of the scenario.
    pub scenario: String,
    /// The complete scenario file, to repeat the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenario_toml: Option<String>,
    /// The settings that differ from the defaults of the program that made the result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_settings: Option<Vec<String>>,
    /// The machine and the program that made it.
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
    /// Name and version of the implementation that the protocol follows, if it simulates one.
    /// For nodes in another process, the command that started them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model_of: Option<String>,
    /// A sentence that says what the model of a protocol or of QUIC leaves out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limitations: Option<String>,
    /// The sync strategy. Missing for protocols that offer no choice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication: Option<ReplicationResult>,
    /// Version of the program that ran as each node. Missing if its recipe has no command for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program_version: Option<String>,
    /// TCP's congestion control between programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub congestion_control: Option<String>,
    /// The reasons why real nodes were cheaper than separate processes. Each node always has its own socket.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub optimizations: Vec<Optimization>,
    /// Backend in which the nodes ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backend: Option<BackendKind>,
    /// The clock of real nodes. Missing for simulated nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Clock>,
    /// Level of detail of simulated connections. Missing for real nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fidelity: Option<String>,
    /// IP version of the nodes' packets. It decides the size of the headers.
    #[serde(default)]
    pub ip: IpVersion,
    /// Number of nodes at boot.
    pub nodes: u64,
    /// Duration of the measured phase. In virtual time, this is the simulated time.
    #[serde(default)]
    pub measured_seconds: f64,
    /// Whether the metrics can be trusted.
    pub verdict: Verdict,
    /// The start of the cluster.
    #[serde(default)]
    pub boot: BootResult,
    /// The measured state and writes. Missing if nodes have neither.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<WorkloadResult>,
    /// Sent bytes and packets.
    #[serde(default)]
    pub bandwidth: Bandwidth,
    /// How fast writes reached the nodes.
    #[serde(default)]
    pub convergence: Convergence,
    /// Whether the cluster kept up with the writes. Missing without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throughput: Option<Throughput>,
    /// The metrics of each `[[stage]]`. Missing without stages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stages: Vec<StageResult>,
    /// How many reads are stale. Missing without writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staleness: Option<Staleness>,
    /// Concurrent writes to shared keys. Missing without shared keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conflicts: Option<Conflicts>,
    /// How fast failures were detected.
    #[serde(default)]
    pub detection: Detection,
    /// Nodes that joined, left or restarted. Missing if there were none.
    #[serde(default, skip_serializing_if = "Churn::is_nothing")]
    pub churn: Churn,
    /// The member lists at the end.
    #[serde(default)]
    pub membership: MembershipResult,
    /// Whether all live nodes had the same keys and values at the end.
    #[serde(default)]
    pub content: ContentResult,
    /// Faults of the scenario, in order of time.
    #[serde(default)]
    pub faults: Vec<FaultReport>,
    /// The anomalies of the run, the worst first. After ten, only the first one of each further kind follows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<Anomaly>,
    /// Whether there was one leader. Missing if nodes elect none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub election: Option<ElectionResult>,
    /// Whether nodes agreed on proposed values. Missing if there were none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consensus: Option<ConsensusResult>,
    /// Direct liveness checks per protocol period, for the whole cluster.
    #[serde(default)]
    pub checks_per_period: f64,
    /// How late nodes woke up for their timers.
    #[serde(default)]
    pub scheduler_lag_us: Summary,
    /// The queues in which messages wait for gossip. Missing for protocols without such queues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queues: Option<QueueDepths>,
    /// Connections and packets.
    #[serde(default)]
    pub transport: TransportCounts,
    /// The busiest links and CPUs.
    #[serde(default)]
    pub utilization: Utilization,
    /// The CPU time of one real node in one second of its clock, with the kernel's part. Missing for simulated nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_us_per_node_per_second: Option<f64>,
    /// Load of the machine in the measured phase. The fields are part of this object.
    #[serde(flatten)]
    pub load: MachineUsage,
    /// Hash of all events. Only the simulator has one, because its runs are repeatable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event_hash: Option<String>,
    /// Hash of all packets. Only the simulator has one, because its runs are repeatable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packet_hash: Option<String>,
    /// Metrics that the nodes of this variant do not report, as prefixes of their paths. Their values are 0 and have no meaning.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub unsupported: Vec<Gap>,
    /// The agents that ran the nodes. Missing if the backend is not `fleet`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fleet: Option<FleetResult>,
}

impl VariantResult {
    /// Whether the nodes were a library in another process. A result shows this only in the name of the protocol.
    pub fn is_library(&self) -> bool {
        NodeKind::from_name(&self.protocol) == NodeKind::Library
    }

    /// Whether the value of a metric is valid despite overload, missing data and clock errors. Tables mark other values.
    pub fn trusts(&self, metric: &Metric) -> bool {
        if self.is_within_clock_error(metric) {
            return false;
        }
        let Some(delay_us) = self.verdict.machine_delay_us else { return self.verdict.trusts(metric.basis) };
        let is_delayed = metric.value(self).is_some_and(|value| metric.is_delayed(value, delay_us));
        !is_delayed
    }

    /// Whether a metric is a time between two hosts, and is shorter than the error of their clocks.
    pub fn is_within_clock_error(&self, metric: &Metric) -> bool {
        let Some(fleet) = &self.fleet else { return false };
        metric.value(self).is_some_and(|value| metric.is_below_clock_error(value, fleet.time_uncertainty_us))
    }

    /// Whether the run ended early, because the coordinator lost an agent.
    pub fn has_lost_host(&self) -> bool {
        self.fleet.iter().flat_map(|fleet| &fleet.agents).any(|agent| agent.lost)
    }

    /// The mean number of bytes on the wire per node and second.
    pub const fn wire_rate(&self) -> f64 {
        self.bandwidth.wire_bytes_per_node_per_second.mean
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::{Layers, RecoveryLowerBound};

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
            checks_per_period: 0.98,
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

    fn read(json: &Value) -> Result<RunResult, crate::ParseResultError> {
        let crate::Measurement::Cluster(result, _) = crate::Measurement::read(json)? else {
            panic!("a cluster")
        };
        Ok(*result)
    }

    fn json() -> Value {
        serde_json::to_value(result()).expect("a result is plain data")
    }

    #[test]
    fn backends_and_states_are_lower_case_and_missing_hashes_are_left_out() {
        let json = json();
        assert_eq!(json["backend"], "local");
        assert_eq!(json["verdict"]["status"], "valid");
        assert_eq!(json["variants"][0].get("event_hash"), None);
        assert_eq!(json["variants"][0]["machine_busy_fraction"], 0.25);
    }

    #[test]
    fn a_written_result_reads_back_unchanged() {
        let text = serde_json::to_string(&result()).expect("a result is plain data");
        assert_eq!(serde_json::from_str::<RunResult>(&text).expect("written above"), result());
    }

    #[test]
    fn a_recovery_that_the_run_did_not_see_reads_back() {
        let mut result = result();
        result.variants[0].detection.at_least = Some(RecoveryLowerBound { recovery_us: 7 });
        let json = serde_json::to_value(&result).expect("a result is plain data");
        assert_eq!(read(&json), Ok(result));
    }

    #[test]
    fn results_with_impossible_metrics_are_rejected() {
        assert_eq!(read(&json()), Ok(result()));
        let rejection = |path: &str, value: f64| {
            let mut json = json();
            *json.pointer_mut(path).expect("the field exists") = value.into();
            read(&json).expect_err("an impossible value").to_string()
        };
        let wire = "/variants/0/bandwidth/wire_bytes_per_node_per_second/mean";
        assert_eq!(
            rejection(wire, -1e3),
            "bandwidth.wire_bytes_per_node_per_second.mean of \"delta\" is -1e3, below 0"
        );
        let mut later = json();
        later["schema_version"] = 99.into();
        assert!(read(&later).is_err_and(|why| why.to_string().starts_with("schema_version is 99, ")));
    }
}
