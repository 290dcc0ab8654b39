//! A row's benchmark conditions, as measured where possible and otherwise as configured.

use std::{collections::BTreeMap, time::Duration};

use itertools::Itertools;
use rumormill_protocol::{settings::KeyUnit, subject::History};
use rumormill_scenario::{
    BackendKind, Boot, Case, Clock, DeclaredProtocol, FaultKind, NetworkPath, PlannedFault, Scenario,
    Setting, Trace, key, node_unit,
};
use serde::{Deserialize, Serialize};

use crate::redact_setting;

/// The prefixes of settings that can appear in [`Conditions::settings`].
const LISTED: [&str; 5] = ["cluster.", "group ", "network.", "node.", "workload."];
/// The keys that have their own field, or say little about a result.
const UNLISTED: [&str; 14] = [
    "cluster.age",
    "cluster.keys_per_node",
    "cluster.value_bytes",
    "network.downlink_rate",
    "network.jitter",
    "network.latency",
    "network.loss",
    "network.rate",
    "workload.trace",
    "workload.trace_from",
    "workload.values",
    "workload.write_bytes",
    "workload.writers",
    "workload.writes_per_second",
];

/// The nodes, network and workload of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Conditions {
    /// The initial cluster size.
    pub nodes: u64,
    /// The smallest and the largest size, if joins or leaves change it by more than a quarter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size_range: Option<[u64; 2]>,
    /// Where the nodes ran.
    pub backend: BackendKind,
    /// Whether the nodes used the wall clock or the stepped clock, unless they were simulated.
    pub clock: Option<Clock>,
    /// The fidelity of a simulation.
    pub fidelity: Option<String>,
    /// Whether `auto` chose that fidelity.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_default_fidelity: bool,
    /// The models and defaults that shaped this result and have changed since method 1, each with the method version
    /// that did so.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub revisions: BTreeMap<String, u32>,
    /// The number of agents that ran the nodes, or 0 if they ran in one process.
    pub agents: u64,
    /// The name and version of the program that ran as each node.
    pub program: Option<String>,
    /// The implementation that the nodes imitate, if they are our model of it.
    pub model_of: Option<String>,
    /// The model's known limitations.
    pub limitations: Option<String>,
    /// Other facts that a reader of the figures should know, as phrases without a final period.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub caveats: Vec<String>,
    /// Whether the nodes are a library for which the same seed can give different metrics.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_nondeterministic: bool,
    /// The modeled network. On a physical network, its latency and loss are added to these.
    pub network: Network,
    /// The measured workload.
    pub workload: Workload,
    /// The protocol's timing, as far as it is known.
    pub gossip: Gossip,
    /// What `--trace` read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<TraceStats>,
    /// The length of the measured phase.
    pub measured_seconds: f64,
    /// The number of nodes that joined, left or were targeted by each fault kind. A node counts once per
    /// fault.
    pub faults: BTreeMap<String, u64>,
    /// Whether some restarts last long enough to count as crashes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_long_restarts: bool,
    /// When the last fault ends, if the measured phase is too short to cover the recovery from it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub late_fault_end_seconds: Option<f64>,
    /// Whether faults, churn or a trace took the place of the crash round.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub omits_crash_round: bool,
    /// Other settings that differ from the defaults, as `key=value`.
    pub settings: Vec<Setting>,
    /// The units that the protocol declares for its keys among those settings.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub node_units: BTreeMap<String, KeyUnit>,
}

/// Link properties. Each list holds the distinct values across zones and groups.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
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

/// The settings that decide most of a protocol's latency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Gossip {
    /// The number of peers per round, if writes spread in rounds.
    pub fanout: Option<u64>,
    /// The mean number of peers that a round reaches, if nodes have too few neighbors for their fanout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reached_peers: Option<f64>,
    /// The time between those rounds.
    pub interval_seconds: Option<f64>,
    /// The shortest time from suspecting a node to declaring it dead.
    pub suspicion_seconds: Option<f64>,
}

impl Gossip {
    fn new(case: &Case) -> Self {
        let node = case.subject();
        let interval = node.gossip.round_interval();
        let suspicion = node.detector.suspicion_timeout.map(|timeout| timeout.for_nodes(case.cluster.nodes));
        Self {
            fanout: node.gossip.fanout.map(|peers| peers as u64),
            reached_peers: None,
            interval_seconds: node.gossip.fanout.and(Some(interval.as_secs_f64())),
            suspicion_seconds: suspicion.map(|timeout| timeout.as_secs_f64()),
        }
    }
}

/// The writes and the state of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Workload {
    /// The rate at which writes were offered to the whole cluster.
    pub writes_per_second: f64,
    /// The lowest and the highest rate, if stages vary it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate_range: Option<[f64; 2]>,
    /// The number of nodes that write, unless all do.
    pub writers: Option<u64>,
    /// The mean number of writers that are up, unless it is constant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live_writers: Option<f64>,
    /// The kind of values written: `json`, `random`, `file` or `trace`.
    pub values: String,
    /// What `--values` read. Absent for generated values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_file: Option<ValueFileStats>,
    /// The mean size of a written value.
    pub write_bytes: Option<f64>,
    /// With `--change`, the fraction of bytes in which overwrites differed from the previous value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed_fraction: Option<f64>,
    /// The mean size of all values that a node owns.
    pub state_bytes_per_node: Option<f64>,
    /// How long the workload is assumed to have run before the boot, if the nodes start with a history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub age_seconds: Option<f64>,
    /// How many earlier writes the nodes resend in each exchange of their member tables.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resent_writes: Option<u64>,
}

/// The values in the file or directory passed to `--values`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ValueFileStats {
    /// The number of values, including duplicates.
    pub count: u64,
    /// Their mean size.
    pub mean_bytes: f64,
    /// How many times smaller zstd level 1 makes 64 KiB pages of shuffled values. At least 1.
    pub compression_ratio: f64,
}

/// The replayed part of the file passed to `--trace`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TraceStats {
    /// The number of nodes. One that joins again after a leave counts twice.
    pub nodes: u64,
    /// The number of distinct keys across all nodes.
    pub keys: u64,
    /// The number of writes and deletes, excluding the initial state.
    pub writes: u64,
    /// The number of crashes, leaves and joins.
    pub membership_events: u64,
    /// Its duration, rounded up.
    pub seconds: f64,
    /// How much of the file precedes it, and was folded into the initial state.
    pub skipped_seconds: f64,
    /// The number of deletes that weren't replayed because their key didn't exist.
    pub skipped_deletes: u64,
    /// The number of the file's crashes, leaves and joins that only repeated their node's previous one.
    #[serde(default)]
    pub skipped_repeats: u64,
    /// The names of the file's columns that have no meaning in a trace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignored_columns: Vec<String>,
    /// The number of keys that were left out because their node was down for the whole window.
    #[serde(default)]
    pub omitted_keys: u64,
    /// Whether it has writes, but no initial state.
    pub starts_empty: bool,
    /// Whether it has writes but no snapshot, so that the state has only the keys that it wrote.
    #[serde(default)]
    pub lacks_snapshot: bool,
    /// How much of it served as the warm-up.
    pub warm_up_seconds: f64,
    /// Whether the measured phase ended before its last event.
    pub is_cut_short: bool,
}

impl TraceStats {
    fn new(trace: &Trace, measured: Duration) -> Self {
        let outline = &trace.outline;
        Self {
            nodes: outline.nodes.len() as u64,
            keys: outline.stored.keys as u64,
            writes: outline.writes,
            membership_events: outline.nodes.iter().map(|node| node.membership.len() as u64).sum(),
            seconds: trace.duration().as_secs_f64(),
            warm_up_seconds: trace.warm_up.as_secs_f64(),
            skipped_seconds: outline.starts_at.as_secs_f64(),
            skipped_deletes: outline.skipped_deletes,
            skipped_repeats: outline.skipped_repeats,
            ignored_columns: outline.ignored_columns.clone(),
            omitted_keys: outline.omitted_keys,
            starts_empty: trace.starts_empty(),
            lacks_snapshot: trace.lacks_snapshot(),
            is_cut_short: outline.cut_at.is_some() || outline.last_event_at >= Some(trace.warm_up + measured),
        }
    }
}

impl Conditions {
    /// For how many whole seconds the measured phase goes on after the end of a trace with writes.
    pub fn idle_seconds(&self) -> f64 {
        let Some(trace) = self.trace.as_ref().filter(|trace| trace.writes > 0 && !trace.is_cut_short) else {
            return 0.0;
        };
        (trace.warm_up_seconds + self.measured_seconds - trace.seconds).round().max(0.0)
    }

    /// Whether the nodes ran in the simulator.
    pub fn is_simulated(&self) -> bool {
        self.backend == BackendKind::Sim
    }

    /// Whether the nodes ran on several hosts.
    pub fn has_hosts(&self) -> bool {
        self.backend == BackendKind::Fleet
    }

    /// Whether latencies were measured on the wall clock, rather than modeled.
    pub fn is_real_time(&self) -> bool {
        !self.is_simulated() && self.clock != Some(Clock::Stepped)
    }

    /// Whether the nodes joined through seed nodes. A warm boot has a boot time too, but it says nothing about
    /// the protocol.
    pub fn boots_by_joining(&self) -> bool {
        self.settings
            .iter()
            .any(|setting| setting.key == key::BOOT.path && setting.value == Boot::Join.name())
    }

    /// Describes a run that has yet to happen.
    pub fn planned(case: &Case) -> Self {
        let Scenario { cluster, workload, phases, .. } = &**case;
        let plan = case.plan();
        let faults = plan.faults.iter().map(|fault| (fault.kind, fault.nodes.len() as u64));
        let joined = case.total_nodes() - cluster.nodes;
        let sizes = case.size_range();
        let is_resized = sizes.end() - sizes.start() > cluster.nodes / 4;

        let warm_up_writes = workload.writes_per_second * phases.warm_up.as_secs_f64();
        let writes = case.random_write_count() - warm_up_writes + case.fixed_writes().count as f64;
        let writers = case.writers().len();
        let is_recorded = case.traced_workload().is_some_and(|trace| trace.outline.has_recorded_values);
        let starts_empty = case.traced_workload().is_some_and(Trace::starts_empty);
        let has_own_size = case.random_write_count() > 0.0 && case.workload.values.file().is_none();

        let mut conditions = Self {
            nodes: cluster.nodes as u64,
            size_range: is_resized.then_some([*sizes.start() as u64, *sizes.end() as u64]),
            backend: case.mode().backend(),
            clock: case.mode().clock(),
            fidelity: case.mode().fidelity().map(|fidelity| fidelity.to_string()),
            is_default_fidelity: case.has_default_fidelity(),
            model_of: case.subject().notes.model_of.map(str::to_owned),
            caveats: caveats(case),
            network: Network::new(case),
            gossip: Gossip::new(case),
            workload: Workload {
                writes_per_second: writes / phases.measure.as_secs_f64(),
                rate_range: case.staged_rate_range(),
                writers: (writers < cluster.nodes).then_some(writers as u64),
                live_writers: case.mean_live_writers(),
                values: if is_recorded { "trace" } else { workload.values.name() }.to_owned(),
                value_file: None,
                changed_fraction: None,
                write_bytes: has_own_size.then_some(workload.write_bytes as f64),
                state_bytes_per_node: Some(case.stored_data().bytes as f64 / cluster.nodes as f64),
                age_seconds: case.assumed_age().filter(|_| !starts_empty).map(|age| age.as_secs_f64()),
                resent_writes: case
                    .logged_writes(phases.warm_up + phases.measure / 2)
                    .map(|writes| writes as u64),
            },
            trace: workload.trace.as_ref().map(|trace| TraceStats::new(trace, phases.measure)),
            measured_seconds: phases.measure.as_secs_f64(),
            has_long_restarts: plan.faults.iter().any(PlannedFault::is_long_restart),
            late_fault_end_seconds: case.late_fault_end().map(|end| end.as_secs_f64()),
            omits_crash_round: !phases.crash_round && !case.has_crash_round_by_default(),
            ..Self::default()
        };
        conditions.count_events(faults, joined as u64, plan.leaves.len() as u64);
        conditions
    }

    /// Fills in [`faults`](Self::faults), given the kind and the number of nodes of each fault.
    pub fn count_events(&mut self, faults: impl Iterator<Item = (FaultKind, u64)>, joined: u64, left: u64) {
        self.faults.clear();
        // The number of joins includes join storms.
        for (kind, nodes) in faults.filter(|(kind, _)| *kind != FaultKind::JoinStorm) {
            *self.faults.entry(kind.name().to_owned()).or_default() += nodes;
        }
        for (kind, count) in [("join", joined), ("leave", left)] {
            if count > 0 {
                self.faults.insert(kind.to_owned(), count);
            }
        }
    }

    /// Fills in [`settings`](Self::settings), given all that differ from the defaults.
    pub fn list_settings(&mut self, changed_settings: &[Setting]) {
        let settings = changed_settings.iter().filter(|setting| {
            LISTED.iter().any(|prefix| setting.key.starts_with(prefix))
                && !UNLISTED.iter().any(|key| setting.key.split('.').take(2).eq(key.split('.')))
        });
        self.settings = settings.map(redact_setting).collect();
    }

    /// Fills in [`node_units`](Self::node_units), because the result may be read by a build without the protocol.
    pub fn list_node_units(&mut self, protocol: &DeclaredProtocol) {
        let keys = self.settings.iter().map(|setting| &setting.key);
        self.node_units = keys.filter_map(|key| Some((key.clone(), node_unit(key, protocol)?))).collect();
    }
}

fn caveats(case: &Case) -> Vec<String> {
    let mut caveats = Vec::from_iter(case.replaced_seeds().map(|seeds| {
        format!("a fault stops all {seeds} seed nodes, so others stand in; list them in cluster.seeds to prevent that")
    }));

    let resends_writes = matches!(case.subject().state.history, Some(History::Log(_) | History::LastValues));
    let has_traced_state = case.traced_workload().is_some() && case.subject().keeps_last_values();
    if resends_writes && case.has_writes() && case.steady_rate() == 0.0 && !has_traced_state {
        let name = &case.subject().name;
        caveats.push(format!(
            "{name} starts without the earlier writes that it would resend in an older cluster"
        ));
    }
    caveats
}

impl Network {
    /// The rate of the fastest uplink, if all are limited. With zones, a node can have several.
    pub(crate) fn node_bytes_per_second_max(&self) -> Option<f64> {
        let rates: Option<Vec<_>> = self.up_bits_per_second.iter().copied().collect();
        rates?.into_iter().max().filter(|_| self.zones == 0).map(|bits| bits as f64 / 8.0)
    }

    fn new(case: &Case) -> Self {
        let zones = case.zones.len();
        let links: Vec<_> = case.network_paths().collect();

        let common = &case.network;
        let mut up: Vec<_> =
            links.iter().map(|link| link.rate.bits_per_second.or(common.rate.bits_per_second)).collect();
        let mut down = vec![common.downlink_rate.bits_per_second];
        for (_, [uplink, downlink]) in case.group_link_rates() {
            up.push(uplink.bits_per_second);
            down.push(downlink.bits_per_second);
        }

        let values =
            |of: fn(&NetworkPath) -> f64| links.iter().map(of).unique_by(|value| value.to_bits()).collect();
        Self {
            zones: zones as u64,
            latency_seconds: values(|link| link.latency.as_secs_f64()),
            jitter_seconds: values(|link| link.jitter.as_secs_f64()),
            loss: values(|link| link.loss),
            up_bits_per_second: up.into_iter().unique().collect_vec(),
            down_bits_per_second: down.into_iter().unique().collect_vec(),
        }
    }
}
