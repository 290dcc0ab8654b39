//! The [`Scenario`] type, whose fields are the keys of a scenario file.
//!
//! `rumormill keys` shows their doc comments to users. Shorthands such as `topology` are `None` once the
//! builder has expanded them.

pub(crate) mod built_in;
pub(crate) mod cluster;
pub(crate) mod durations;
pub(crate) mod fault;
pub(crate) mod group;
pub mod limits;
pub(crate) mod network;
pub(crate) mod node;
pub(crate) mod phases;
pub(crate) mod run;
pub(crate) mod secrets;
pub(crate) mod sizes;
pub(crate) mod stages;
pub(crate) mod syntax;
pub(crate) mod trace;
pub(crate) mod workload;
pub(crate) mod write_totals;
pub(crate) mod writes;
pub(crate) mod zones;

use std::collections::BTreeMap;

use rumormill_protocol::{
    MAX_ZONES, NodeId, NodeSet, Subject,
    settings::{As, Integer},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;
use toml::Table;

use crate::{
    BackendKind, ClusterSettings, Fault, FixedWrites, Group, NetworkSettings, Phases, ProtocolSettings,
    RUMORMILL, Rate, RunSettings, Trace, TraceNode, WorkloadSettings, WriteStage, Zone,
    settings::{
        built_in::topologies::Topology,
        syntax::{name::Name, paths},
    },
};

const MATRIX_EXPECTED: &str = r#"a table of lists such as {"node.fanout" = [2, 3]}"#;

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
    #[serde(with = "Integer::<1, { limits::MAX_RUNS }, u64>")]
    pub repetitions: Option<u64>,
    /// Pass/fail criteria. Each one applies to every row of the summary, unless it selects rows as in
    /// `bandwidth{variant=delta} < 2kB/s`. `--threshold` adds to this list.
    #[schemars(length(max = 100))]
    #[schemars(extend("x-expected" = r#"a list of up to 100 strings, such as ["convergence-p99 < 2s"]"#))]
    pub thresholds: Vec<String>,
    /// Parameter sweep. Runs every combination of the listed values, such as `nodes = [50, 200]`.
    #[schemars(with = "BTreeMap<String, serde_json::Value>", extend("x-expected" = MATRIX_EXPECTED))]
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

impl Scenario {
    /// The code under test.
    pub const fn subject(&self) -> &Subject {
        &self.node.subject
    }

    /// The code under test as each group configures it, and then as the other nodes do.
    pub fn subjects(&self) -> impl Iterator<Item = &Subject> {
        self.groups.iter().map(|group| &group.node.subject).chain([self.subject()])
    }

    /// Yields each group's members and settings.
    pub fn groups(&self) -> impl Iterator<Item = (NodeSet, &ProtocolSettings)> {
        let members = group::members(&self.groups, self.cluster.nodes).into_iter().map(NodeSet::from_iter);
        members.zip(self.groups.iter().map(|group| &group.node))
    }

    /// Yields the members and `[uplink, downlink]` rates of each group that overrides either rate.
    pub fn group_link_rates(&self) -> impl Iterator<Item = (NodeSet, [Rate; 2])> {
        let members = group::members(&self.groups, self.cluster.nodes);
        let groups = members.into_iter().zip(&self.groups);
        groups.filter(|(_, group)| group.uplink_rate.or(group.downlink_rate).is_some()).map(
            |(nodes, group)| {
                let rates = [
                    group.uplink_rate.unwrap_or(self.network.rate),
                    group.downlink_rate.unwrap_or(self.network.downlink_rate),
                ];
                (nodes.into_iter().collect(), rates)
            },
        )
    }

    /// The trace, if it supplies the state and the writes.
    pub fn traced_workload(&self) -> Option<&Trace> {
        self.workload.trace.as_ref().filter(|trace| trace.is_workload())
    }

    /// The nodes that the trace names.
    pub fn traced_nodes(&self) -> impl Iterator<Item = (NodeId, &TraceNode)> {
        self.workload.trace.iter().flat_map(|trace| {
            let nodes = trace.outline.nodes.iter().enumerate();
            nodes.map(|(index, node)| (trace.node_id(index, self.cluster.nodes), node))
        })
    }

    /// The default of `phases.crash_round`. Faults, churn and traces have their own questions to answer.
    pub fn has_crash_round_by_default(&self) -> bool {
        let workload = &self.workload;
        let has_churn = workload.joins_per_second + workload.leaves_per_second > 0.0;
        self.faults.is_empty() && !has_churn && workload.trace.is_none()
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
