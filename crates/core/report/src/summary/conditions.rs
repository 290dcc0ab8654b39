//! A row's benchmark conditions, as measured where possible and otherwise as configured.

use std::collections::BTreeMap;

use rumormill_metrics::{ValueFileStats, VariantResult};
use rumormill_scenario::{BackendKind, Clock, FaultKind, Rate, Scenario};
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use super::redact_setting;
use crate::format::distinct;

/// The prefixes of settings that can appear in [`Cluster::settings`].
const LISTED: [&str; 6] = ["cluster.", "group ", "network.", "node.", "price_per_gb", "workload."];
/// The prefixes of settings that have their own field, or say little about a result.
const UNLISTED: [&str; 14] = [
    "cluster.age",
    "cluster.keys_per_node",
    "cluster.value_bytes",
    "network.between",
    "network.downlink_rate",
    "network.jitter",
    "network.latency",
    "network.loss=",
    "network.rate",
    "workload.trace",
    "workload.values",
    "workload.write_bytes",
    "workload.writers",
    "workload.writes_per_second",
];

/// The nodes, network and workload of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Cluster {
    /// The initial cluster size.
    pub nodes: u64,
    /// Where the nodes ran.
    pub backend: BackendKind,
    /// Whether the nodes used the wall clock or the stepped clock, unless they were simulated.
    pub clock: Option<Clock>,
    /// The fidelity of a simulation.
    pub fidelity: Option<String>,
    /// The number of agents that ran the nodes, or 0 if they ran in one process.
    pub agents: u64,
    /// The name and version of the program that ran as each node.
    pub program: Option<String>,
    /// The implementation that the nodes imitate, if they are our model of it.
    pub model_of: Option<String>,
    /// The model's known limitations.
    pub limitations: Option<String>,
    /// The modeled network. On a physical network, its latency and loss are added to these.
    pub network: Network,
    /// The measured workload.
    pub workload: Workload,
    /// The length of the measured phase.
    pub measured_seconds: f64,
    /// The number of nodes that joined, left or were targeted by each fault kind. A node counts once per
    /// fault.
    pub faults: BTreeMap<String, u64>,
    /// Other settings that differ from the defaults, as `key=value`.
    pub settings: Vec<String>,
}

/// Link properties. Each list holds the distinct values across zones and groups.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Network {
    /// The number of zones, or 0.
    pub zones: u64,
    /// One-way latencies.
    pub latency_seconds: Vec<f64>,
    /// The maximum random latency on top of that.
    pub jitter_seconds: Vec<f64>,
    /// Fractions of lost packets.
    pub loss: Vec<f64>,
    /// Upload rates. `None` means unlimited.
    pub up_bits_per_second: Vec<Option<u64>>,
    /// Download rates. `None` means unlimited.
    pub down_bits_per_second: Vec<Option<u64>>,
}

/// The writes and the state of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Workload {
    /// The rate at which writes were offered to the whole cluster.
    pub writes_per_second: f64,
    /// The number of nodes that write, unless all do.
    pub writers: Option<u64>,
    /// The kind of values written: `json`, `random` or `file`.
    pub values: String,
    /// What `--values` read. Absent for generated values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_file: Option<ValueFileStats>,
    /// The mean size of a written value.
    pub write_bytes: Option<f64>,
    /// The mean size of all values that a node owns.
    pub state_bytes_per_node: Option<f64>,
    /// How long the workload is assumed to have run before the boot, if the nodes start with a history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub age_seconds: Option<f64>,
}

impl Cluster {
    /// Describes a run, given its complete scenario file and the settings that differ from the defaults.
    pub fn new(scenario_toml: &str, changed_settings: &[String], run: &VariantResult) -> Self {
        let faults = run.faults.iter().map(|fault| (fault.kind, fault.nodes));
        let workload = run.workload.clone().unwrap_or_default();

        Self {
            nodes: run.nodes,
            backend: run.backend.unwrap_or_default(),
            clock: run.clock,
            fidelity: run.fidelity.clone(),
            agents: run.fleet.as_ref().map_or(0, |fleet| fleet.agents.len() as u64),
            program: run.program_version.as_ref().map(|version| format!("{} {version}", run.protocol)),
            // If the nodes ran in an external process, the result reuses `model_of` for that process's
            // command line. Omit it, because it may contain secrets.
            model_of: if run.is_library() { None } else { run.model_of.clone() },
            limitations: run.limitations.clone(),
            network: Network::new(&scenario_toml.parse().unwrap_or_default()),
            workload: Workload {
                writes_per_second: run.throughput.map_or(0.0, |throughput| throughput.offered_per_second),
                writers: workload.writers,
                values: workload.values,
                value_file: workload.value_file,
                write_bytes: workload.write_bytes,
                state_bytes_per_node: workload.state_bytes_per_node,
                age_seconds: workload.age_seconds,
            },
            measured_seconds: run.measured_seconds,
            faults: count_events(faults, run.churn.joined, run.churn.left),
            settings: listed(changed_settings),
        }
    }

    /// Describes a run that has yet to happen, given the settings that differ from the defaults.
    pub fn planned(scenario: &Scenario, changed_settings: &[String]) -> Self {
        let Scenario { cluster, workload, phases, plan, .. } = scenario;
        let faults = plan.faults.iter().map(|fault| (fault.kind, fault.nodes.len() as u64));
        let joined = scenario.total_nodes() - cluster.nodes;

        let warm_up_writes = workload.writes_per_second * phases.warm_up.as_secs_f64();
        let writes = scenario.random_write_count() - warm_up_writes + scenario.fixed_writes().count as f64;
        let writers = scenario.writers.nodes().len();
        let has_own_size = scenario.random_write_count() > 0.0 && scenario.values.file().is_none();

        Self {
            nodes: cluster.nodes as u64,
            backend: scenario.run.on,
            clock: scenario.clock(),
            fidelity: scenario.clock().is_none().then(|| scenario.run.fidelity.to_string()),
            model_of: scenario.node.capabilities.model_of.map(str::to_owned),
            network: Network::new(&scenario.to_toml().parse().unwrap_or_default()),
            workload: Workload {
                writes_per_second: writes / phases.measure.as_secs_f64(),
                writers: (writers < cluster.nodes).then_some(writers as u64),
                values: scenario.values.name().to_owned(),
                value_file: None,
                write_bytes: has_own_size.then_some(workload.write_bytes as f64),
                state_bytes_per_node: Some(scenario.initial_data().bytes as f64 / cluster.nodes as f64),
                age_seconds: scenario.assumed_age().map(|age| age.as_secs_f64()),
            },
            measured_seconds: phases.measure.as_secs_f64(),
            faults: count_events(faults, joined as u64, plan.leaves.len() as u64),
            settings: listed(changed_settings),
            ..Self::default()
        }
    }
}

/// See [`Cluster::faults`]. `faults` has the kind and the number of nodes of each fault.
fn count_events(
    faults: impl Iterator<Item = (FaultKind, u64)>,
    joined: u64,
    left: u64,
) -> BTreeMap<String, u64> {
    let mut events = BTreeMap::new();
    for (kind, nodes) in faults {
        let total: &mut u64 = events.entry(kind.name().to_owned()).or_default();
        *total = total.saturating_add(nodes);
    }

    // The number of joins includes join storms.
    events.remove(FaultKind::JoinStorm.name());
    for (kind, count) in [("join", joined), ("leave", left)] {
        if count > 0 {
            events.insert(kind.to_owned(), count);
        }
    }
    events
}

fn listed(changed_settings: &[String]) -> Vec<String> {
    let settings = changed_settings.iter().filter(|setting| {
        LISTED.iter().any(|prefix| setting.starts_with(prefix))
            && !UNLISTED.iter().any(|key| setting.starts_with(key))
    });
    settings.map(|setting| redact_setting(setting)).collect()
}

impl Network {
    fn new(scenario: &Table) -> Self {
        let defaults = scenario.get("network");
        let zones = list(scenario.get("zones")).len();
        let groups = list(scenario.get("group"));

        // The `[network]` defaults apply to every pair of zones that has no table of its own.
        let mut links: Vec<&Value> =
            list(defaults.and_then(|network| network.get("between"))).iter().collect();
        if zones == 0 || links.len() < zones * (zones + 1) / 2 {
            links.extend(defaults);
        }
        let values =
            |key: &'static str| links.iter().map(move |link| link.get(key).or_else(|| defaults?.get(key)));
        let of_groups = |key: &'static str| groups.iter().filter_map(move |group| group.get(key)).map(Some);

        Self {
            zones: zones as u64,
            latency_seconds: distinct(values("latency").map(seconds)),
            jitter_seconds: distinct(values("jitter").map(seconds)),
            loss: distinct(values("loss").map(|loss| loss.and_then(Value::as_float).unwrap_or(0.0))),
            up_bits_per_second: distinct(values("rate").chain(of_groups("uplink_rate")).map(bits_per_second)),
            down_bits_per_second: distinct(
                values("downlink_rate").chain(of_groups("downlink_rate")).map(bits_per_second),
            ),
        }
    }
}

fn list(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn seconds(value: Option<&Value>) -> f64 {
    let duration = value.and_then(Value::as_str).and_then(|text| humantime::parse_duration(text).ok());
    duration.unwrap_or_default().as_secs_f64()
}

fn bits_per_second(value: Option<&Value>) -> Option<u64> {
    value?.as_str()?.parse::<Rate>().ok()?.bits_per_second
}
