//! The [`Scenario`] type, whose fields are the keys of a scenario file.
//!
//! `rumormill keys` shows their doc comments to users. Shorthands such as `topology` are `None` once the
//! builder has expanded them.

pub(crate) mod cluster;
pub(crate) mod network;
pub(crate) mod workload;

use std::{collections::BTreeMap, time::Duration};

use rumormill_protocol::{
    MAX_ZONES, Subject,
    settings::{As, DAY, Integer, Span},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;
use toml::Table;

use crate::{
    BackendKind, Clock, ClusterSettings, Fault, Fidelity, FixedWrites, Group, NetworkSettings,
    ProtocolSettings, RUMORMILL, WorkloadSettings, WriteStage, Zone, matrix, name::Name, paths,
    topology::Topology, trace, window::Window, workload::sizes,
};

/// The cluster, network, workload and faults of a benchmark.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Scenario {
    /// Name of the scenario. Defaults to the name of the command.
    #[default("run")]
    #[serde(with = "As::<Name>")]
    pub name: String,
    /// Gossip protocol to run.
    #[default(RUMORMILL.to_owned())]
    pub protocol: String,
    /// Built-in set of zones and the latencies between them. Use `run --print` to expand it into editable
    /// settings.
    #[serde(with = "As::<Topology>")]
    pub topology: Option<String>,
    /// Number of runs, each with a different seed. Simulated and stepped clusters default to three if they
    /// have at most 300 nodes and measure for at most five minutes. Other clusters run once.
    #[serde(with = "Integer::<1, 1_000_000, u64>")]
    pub repetitions: Option<u64>,
    /// Pass/fail criteria. Each one applies to every row of the summary, unless it selects rows as in
    /// `bandwidth{variant=delta} < 2kB/s`. `--threshold` adds to this list.
    #[schemars(length(max = 100))]
    #[schemars(extend("x-expected" = r#"a list of up to 100 strings, such as ["convergence-p99 < 2s"]"#))]
    pub thresholds: Vec<String>,
    /// Parameter sweep. Runs every combination of the listed values, such as `nodes = [50, 200]`.
    #[schemars(with = "BTreeMap<String, serde_json::Value>", extend("x-expected" = matrix::EXPECTED))]
    pub matrix: Option<Table>,
    /// The other top-level keys.
    #[serde(flatten)]
    pub run: RunSettings,
    /// The nodes and their state.
    pub cluster: ClusterSettings,
    /// Zones and regions.
    #[schemars(length(max = MAX_ZONES), extend("x-example" = r#"[{name = "a", nodes = "50%"}, …]"#))]
    pub zones: Vec<Zone>,
    /// The protocol's own settings.
    #[serde(with = "As::<ProtocolSettings>")]
    pub node: ProtocolSettings,
    /// Groups of nodes that have different settings, as in a rolling upgrade.
    #[serde(rename = "group")]
    #[schemars(length(max = 16), extend("x-example" = r#"[{nodes = "50%", node = {fanout = 4}}]"#))]
    pub groups: Vec<Group>,
    /// The network between any two nodes.
    pub network: NetworkSettings,
    /// Writes, proposals, joins and leaves.
    pub workload: WorkloadSettings,
    /// Write rates that vary over time.
    #[serde(rename = "stage")]
    #[schemars(extend("x-example" = r#"[{duration = "30s", writes_per_second = 100}]"#))]
    pub stages: Vec<WriteStage>,
    /// Writes at fixed times.
    #[serde(rename = "write")]
    #[schemars(extend("x-example" = r#"[{at = "5s"}]"#))]
    pub writes: Vec<FixedWrites>,
    /// The duration of each phase of a run.
    pub phases: Phases,
    /// Injected faults.
    #[serde(rename = "fault")]
    #[schemars(extend("x-example" = r#"[{at = "5s", kind = "crash", nodes = 1}]"#))]
    pub faults: Vec<Fault>,
}

/// The top-level settings in a scenario file.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RunSettings {
    /// Seed for the random number generators.
    #[default(1)]
    #[serde(with = "Integer::<0, { usize::MAX / 2 }, u64>")]
    pub seed: u64,
    /// Backend that runs the nodes.
    pub(crate) on: BackendKind,
    /// Level of detail in a simulation.
    #[default(Fidelity::Auto)]
    pub(crate) fidelity: Fidelity,
    /// Clock that drives real nodes. `load`, external programs, and multi-host or multi-process runs always
    /// use real time.
    #[default(Clock::Stepped)]
    pub(crate) clock: Clock,
}

impl Scenario {
    /// The code under test.
    pub const fn subject(&self) -> &Subject {
        &self.node.subject
    }

    /// The code under test as each group configures it, and then as the other nodes do.
    pub fn subjects(&self) -> impl Iterator<Item = &Subject> {
        self.groups.iter().map(|group| &group.node.subject).chain([self.subject()])
    }

    /// Serializes the scenario as TOML from which the builder creates an equal scenario.
    pub fn to_toml(&self) -> String {
        self.to_table().to_string()
    }

    /// Like [`to_toml`](Self::to_toml), without the keys that apply to all runs together.
    pub fn to_toml_of_run(&self) -> String {
        Self { thresholds: Vec::new(), repetitions: None, ..self.clone() }.to_toml()
    }

    pub(crate) fn to_table(&self) -> Table {
        let mut table = Table::try_from(self).expect("a scenario is representable as TOML");
        table.insert("fault".to_owned(), Vec::from_iter(self.faults.iter().map(Fault::to_table)).into());
        table.retain(|_, value| !value.as_array().is_some_and(Vec::is_empty));

        for (path, is_omitted) in [
            ("network.between", self.network.between.is_empty()),
            // Sizes come from the values file, and setting them too would be an error.
            (sizes::VALUE_BYTES, self.workload.values.file().is_some()),
            (sizes::WRITE_BYTES, self.workload.values.file().is_some()),
            // These defaults must still adapt if the file is run on another backend.
            ("clock", self.run.on == BackendKind::Sim),
            ("network.latency", self.run.on != BackendKind::Sim && self.network.latency.is_zero()),
        ] {
            if is_omitted {
                paths::take(&mut table, path);
            }
        }

        if let Some(trace) = self.traced_workload() {
            for path in trace::SUPPLIED_KEYS {
                paths::take(&mut table, path);
            }
            // Record which part of the trace is the warm-up, even if a program has extended that phase.
            table["phases"]["warm_up"] = humantime::format_duration(trace.warm_up).to_string().into();
        }
        table
    }
}

/// `[phases]`: the duration of each phase of a run.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Phases {
    /// How long the workload runs before measurement starts. The default is extended if the sync strategy
    /// needs longer to reach a steady state, but an explicit value is used as is.
    #[default(Duration::from_secs(5))]
    #[serde(with = "Span::<0, DAY>")]
    pub warm_up: Duration,
    /// Start the fault schedule this long before the measured phase, so that `fault.at` counts from
    /// there. Must not exceed `warm_up`.
    #[serde(with = "Span::<0, DAY>")]
    pub fault_lead_time: Duration,
    /// Duration of the measured phase. `"auto"` is 35 s, or longer if writes are rare or the sync interval
    /// is long. With faults, it lasts until 30 s after the last one has ended.
    #[serde(with = "As::<Window>")]
    pub measure: Duration,
    /// How long to wait after the measured phase for writes to converge and failures to be detected. The
    /// wait is extended while writes are still arriving, by up to 300 gossip rounds or an hour (less in
    /// `load`). If you set less than 30 s, the wait is never extended.
    #[default(Duration::from_secs(60))]
    #[serde(with = "Span::<0, DAY>")]
    pub cool_down: Duration,
    /// Whether to measure detection latency after the cool-down, by crashing 10% of the nodes (at most 30)
    /// with no writes running. Defaults to false with faults, churn or a trace. If you enable it there, the
    /// cluster must recover during the cool-down. Use `repetitions` for more samples.
    #[default(true)]
    pub crash_round: bool,
}

impl Phases {
    /// The longest warm-up, unless the scenario asks for more.
    pub const MAX_AUTO_WARM_UP: Duration = Duration::from_secs(300);

    /// A shorter cool-down is a deliberate cutoff, so it is never extended.
    pub const MIN_FULL_COOL_DOWN: Duration = Duration::from_secs(30);
}
