//! The [`Scenario`] type and its fixed tables.
//!
//! Doc comments inside `settings!` and `choices!` are shown to users by `rumormill keys`.

use std::time::Duration;

use rumormill_protocol::{
    DeclaredSettings, IpVersion, MAX_VALUE_BYTES, NodeId, NodeKind, NodeSet, Range, SettingValue, choices,
    settings,
};
use toml::{Table, Value};

use crate::{
    BackendKind, ChurnEvent, Clock, Fault, FaultPlan, Fidelity, FixedWrites, Group, ProtocolSettings,
    Protocols, Rate, ScenarioError, Values, WriteStage, Writers, Zone, ZoneLink,
    builder::value_at,
    group,
    limits::{NODES_MAX, WRITE_BYTES_MAX},
    seeds::{self, SEEDS_MAX},
    thresholds, trace, values, window,
    workload::{rate, writers},
    writes,
};

/// A fully resolved and validated scenario.
#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    /// Name of the scenario.
    pub name: String,
    /// The pass/fail criteria, as written. They don't affect the runs.
    pub thresholds: Vec<String>,
    /// The top-level settings.
    pub run: RunSettings,
    /// Whether `clock` was set explicitly. If not, the command may choose one.
    pub has_explicit_clock: bool,
    /// Whether `phases.warm_up` is final. Otherwise a command may lengthen it to suit the sync strategy.
    pub has_fixed_warm_up: bool,
    /// The protocol name.
    pub protocol: String,
    /// `[cluster]`
    pub cluster: ClusterSettings,
    /// The seed nodes in ascending order, if `cluster.seeds` lists them.
    pub seeds: Vec<NodeId>,
    /// `[node]`
    pub node: ProtocolSettings,
    /// `[[group]]`
    pub groups: Vec<Group>,
    /// `[[zones]]`
    pub zones: Vec<Zone>,
    /// `[network]`
    pub network: NetworkSettings,
    /// `[[network.between]]`
    pub between: Vec<ZoneLink>,
    /// `[workload]`
    pub workload: WorkloadSettings,
    /// `workload.values`
    pub values: Values,
    /// `workload.writers`. Call [`update_plan`](Self::update_plan) if the seed or the number of nodes
    /// changes.
    pub writers: Writers,
    /// `workload.trace`, sorted by time.
    pub trace: Vec<ChurnEvent>,
    /// `[[write]]`, sorted by time.
    pub writes: Vec<FixedWrites>,
    /// `[[stage]]`, in order. If empty, the measured phase uses the `[workload]` write rate.
    pub stages: Vec<WriteStage>,
    /// `[phases]`
    pub phases: Phases,
    /// `[[fault]]`
    pub faults: Vec<Fault>,
    /// The schedule of faults and churn. Call [`update_plan`](Self::update_plan) after changing either.
    pub plan: FaultPlan,
}

const COUNT_MAX: u64 = i64::MAX as u64;
const FRACTION: Range = Range::number(0.0, 1.0);
pub(crate) const DAY: Duration = Duration::from_secs(24 * 60 * 60);
pub(crate) const UP_TO_A_DAY: Range = Range::Duration { min: Duration::ZERO, max: DAY };
const CPU_PER_PACKET: Range = Range::Duration { min: Duration::ZERO, max: Duration::from_secs(1) };
/// The maximum is low because packets in flight are stored in memory.
const DELAY: Range = Range::Duration { min: Duration::ZERO, max: Duration::from_secs(60) };
const RATE: Range = Range::number(0.0, 1_000.0);
/// The maximum cluster-wide write rate.
pub const WRITES_PER_SECOND_MAX: f64 = 100_000.0;
pub(crate) const WRITE_RATE: Range = Range::number(0.0, WRITES_PER_SECOND_MAX);
const VALUE_BYTES: Range = Range::integer(1, WRITE_BYTES_MAX as u64);
/// The highest value of `cluster.keys_per_node`.
pub(crate) const KEYS_PER_NODE_MAX: usize = 65_536;
/// 365.25 days.
const YEAR_SECONDS: u64 = 31_557_600;
const AGE: Range = Range::Duration { min: Duration::ZERO, max: Duration::from_secs(10 * YEAR_SECONDS) };
/// Small enough for every stateful protocol, even after Base64 encoding.
const CONSTANT_BYTES: Range = Range::integer(0, MAX_VALUE_BYTES as u64 / 2);

settings! {
    /// The top-level settings in a scenario file.
    pub struct RunSettings {
        /// Seed for the random number generators.
        seed: u64 = 1, Range::integer(0, COUNT_MAX);
        /// Backend that runs the nodes.
        on: BackendKind = BackendKind::default(), BackendKind::RANGE;
        /// Price per GB of cross-zone traffic, in any currency. If set, the result includes the monthly cost.
        price_per_gb: f64 = 0.0, Range::number(0.0, 1_000.0);
        /// Level of detail in a simulation.
        fidelity: Fidelity = Fidelity::Auto, Fidelity::RANGE;
        /// Clock that drives real nodes. If unset, `run` and `compare` use the stepped clock. `load`,
        /// external programs, and multi-host or multi-process runs always use real time.
        clock: Clock = Clock::Real, Clock::RANGE;
    }
}

settings! {
    /// `[cluster]`: the nodes and their state.
    pub struct ClusterSettings {
        /// Initial cluster size.
        nodes: usize = 100, Range::integer(2, NODES_MAX as u64);
        /// How the cluster is bootstrapped.
        boot: Boot = Boot::Warm, Boot::RANGE;
        /// Seed nodes that new and restarted nodes join through, as a count or a list such as `[0, 1, 2]`. A
        /// count selects the lowest-numbered nodes that aren't stopped by a fault, while listed nodes remain
        /// seeds regardless of faults.
        seeds: usize = 3, Range::integer(1, SEEDS_MAX as u64);
        /// Number of random peers that each node dials. Applies only to programs without peer discovery, such
        /// as `--program libp2p-gossipsub`.
        connections: usize = 10, Range::integer(1, 64);
        /// Which nodes own keys at startup.
        owners: Owners = Owners::All, Owners::RANGE;
        /// Number of keys that each node owns at startup. A node's writes update these keys.
        keys_per_node: usize = 8, Range::integer(0, KEYS_PER_NODE_MAX as u64);
        /// Size of each initial value, in bytes. Defaults to `workload.write_bytes` if you set that key.
        value_bytes: usize = 128, VALUE_BYTES;
        /// Size of an extra random value per node that never changes, like hash ring tokens, in bytes.
        constant_bytes: usize = 0, CONSTANT_BYTES;
        /// How long the workload is assumed to have run before a warm boot. Older clusters have higher
        /// version numbers, and therefore larger digests. The built-in workloads assume a day.
        age: Duration = Duration::from_secs(60 * 60), AGE;
        /// CPU time to send or receive one packet. Simulation only. The cost applies to every packet,
        /// including acknowledgments. Nodes process packets sequentially, so this caps their combined send
        /// and receive rate, and they drop packets once the backlog exceeds 1 s. Real nodes take about
        /// "25us", and 0 disables the limit.
        cpu_per_packet: Duration = Duration::ZERO, CPU_PER_PACKET;
    }
}

/// The approximate CPU time for a real node to send or receive one packet.
///
/// This is a constant so that simulations don't depend on the machine. On a 2 GHz Xeon, 10,000 nodes use 1.5
/// cores to send and receive 30,000 packets per second.
pub const TYPICAL_CPU_PER_PACKET: Duration = Duration::from_micros(25);

choices! {
    /// Which nodes own keys at startup.
    pub enum Owners {
        /// All nodes, including those that never write.
        All = "all",
        /// Only the nodes selected by `workload.writers`.
        Writers = "writers",
    }
}

choices! {
    /// How the cluster is bootstrapped.
    pub enum Boot {
        /// Start with membership and state already converged.
        Warm = "warm",
        /// Nodes join through the seeds.
        Join = "join",
    }
}

settings! {
    /// `[network]`: properties of the network between any two nodes.
    pub struct NetworkSettings {
        /// IP version.
        ip: IpVersion = IpVersion::V4, Range::Numbers(&[4, 6]);
        /// Minimum one-way latency. The default is 1 ms in a simulation and with the stepped clock, and 0 in
        /// real time.
        latency: Duration = Duration::ZERO, DELAY;
        /// Maximum extra latency, drawn at random for each packet.
        jitter: Duration = Duration::ZERO, DELAY;
        /// Fraction of packets lost.
        loss: f64 = 0.0, FRACTION;
        /// Mean number of consecutive packets lost. Use 1 for independent losses.
        loss_burst: f64 = 1.0, Range::number(1.0, 1000.0);
        /// Per-node upload bandwidth limit.
        rate: Rate = Rate { bits_per_second: None }, Range::Rate;
        /// Per-node download bandwidth limit. Simulation only.
        downlink_rate: Rate = Rate { bits_per_second: None }, Range::Rate;
        /// Fraction of packets that are delayed so that later ones can overtake them.
        reorder: f64 = 0.0, FRACTION;
        /// Fraction of packets delivered twice.
        duplicate: f64 = 0.0, FRACTION;
        /// Fraction of packets that the real network between hosts may lose before the result is invalid.
        real_loss_max: f64 = 0.001, FRACTION;
        /// TCP congestion control algorithm. Applies only to `--program`, which uses the host's TCP stack.
        congestion_control: CongestionControl = CongestionControl::Reno, CongestionControl::RANGE;
    }
}

choices! {
    /// A TCP congestion control algorithm.
    pub enum CongestionControl {
        /// Available on every host.
        Reno = "reno",
        /// The default on most Linux systems.
        Cubic = "cubic",
        /// Google's algorithm, based on estimating the bottleneck bandwidth.
        Bbr = "bbr",
    }
}

settings! {
    /// `[workload]`: writes, proposals, joins and leaves.
    pub struct WorkloadSettings {
        /// Cluster-wide write rate. The number of writes is exact, but by default their times and writers are random.
        /// Append "/node" for a per-writer rate, or a unit such as "/min" for a different time unit.
        writes_per_second: f64 = 0.0, WRITE_RATE;
        /// Size of each written value, in bytes. Defaults to `cluster.value_bytes` if you set that key.
        write_bytes: usize = 128, VALUE_BYTES;
        /// Interval between write bursts, or 0 for a steady rate. Each burst takes the first fifth of its
        /// interval, up to 1 s. The interval is adjusted to divide each phase evenly.
        burst_interval: Duration = Duration::ZERO, UP_TO_A_DAY;
        /// Whether writes are evenly spaced and the writers take turns, so that each one writes at regular
        /// intervals.
        round_robin: bool = false, Range::Flag;
        /// Consensus slots started per second. In each slot, nodes propose values and the cluster decides on
        /// one.
        proposals_per_second: f64 = 0.0, RATE;
        /// Number of nodes that propose concurrently in each slot.
        proposers: usize = 1, Range::integer(1, 1_000);
        /// Number of shared keys that all nodes write to, in addition to their own.
        hot_keys: usize = 0, Range::integer(0, 65_536);
        /// Fraction of writes that go to a hot key, if there are any.
        hot_fraction: f64 = 1.0, FRACTION;
        /// Fraction of writes that delete an existing key.
        delete_fraction: f64 = 0.0, FRACTION;
        /// Which nodes the write metrics cover, both as writers and as receivers.
        measured_nodes: MeasuredNodes = MeasuredNodes::All, MeasuredNodes::RANGE;
        /// Rate at which new nodes join the cluster.
        joins_per_second: f64 = 0.0, RATE;
        /// Rate at which nodes leave gracefully.
        leaves_per_second: f64 = 0.0, RATE;
    }
}

choices! {
    /// Which nodes the write metrics cover.
    pub enum MeasuredNodes {
        /// All nodes that are up.
        All = "all",
        /// Only nodes that no fault targets.
        Healthy = "healthy",
    }
}

settings! {
    /// `[phases]`: the duration of each phase of a run.
    pub struct Phases {
        /// How long the workload runs before measurement starts. The default is extended if the sync strategy
        /// needs longer to reach a steady state, but an explicit value is used as is.
        warm_up: Duration = Duration::from_secs(5), UP_TO_A_DAY;
        /// Start the fault schedule this long before the measured phase, so that `fault.at` counts from
        /// there. Must not exceed `warm_up`.
        fault_lead_time: Duration = Duration::ZERO, UP_TO_A_DAY;
        /// Duration of the measured phase. Without a scenario or preset, the default is `"auto"`, which is 35
        /// s, or longer if writes are rare or the sync interval is long.
        measure: Duration = Duration::from_secs(30), Range::INTERVAL;
        /// How long to wait after the measured phase for writes to converge and failures to be detected. The
        /// wait is extended while writes are still arriving, by up to 300 gossip rounds or an hour (less in
        /// `load`). If you set less than the default, the wait is never extended.
        cool_down: Duration = Duration::from_secs(30), UP_TO_A_DAY;
        /// Set to 1 to measure detection latency after the cool-down, by crashing 10% of the nodes (at most
        /// 30) with no writes running. This is the default without a scenario or preset, except in a
        /// parameter sweep. Ignored in scenarios with faults or churn. Use `repetitions` for more samples.
        crash_rounds: usize = 0, Range::integer(0, 1);
    }
}

/// The default simulated latency, typical of a single data center.
pub(crate) const SIMULATED_LATENCY: Duration = Duration::from_millis(1);

/// Reads an already validated table, filling in defaults.
pub(crate) fn read_table<S: DeclaredSettings>(table: Option<&Value>) -> S {
    values::declared(table.and_then(Value::as_table))
}

impl Scenario {
    /// Builds a scenario from individually validated keys.
    pub(crate) fn read(
        explicit: &Table,
        values: Values,
        protocols: &Protocols,
    ) -> Result<Self, ScenarioError> {
        let run: RunSettings = values::declared(Some(explicit));
        let mut network: NetworkSettings = read_table(explicit.get("network"));
        let sets_latency = explicit.get("network").is_some_and(|network| network.get("latency").is_some());
        if (run.on.has_virtual_time() || run.clock == Clock::Stepped) && !sets_latency {
            network.latency = SIMULATED_LATENCY;
        }

        let name = explicit.get("name").and_then(Value::as_str).unwrap_or("custom").to_owned();
        let protocol =
            explicit.get("protocol").and_then(Value::as_str).unwrap_or(crate::RUMORMILL).to_owned();
        let empty = Table::new();
        let node = explicit.get("node").and_then(Value::as_table).unwrap_or(&empty);
        let declared = protocols.find(&protocol)?;

        let faults = explicit.get("fault").and_then(Value::as_array).into_iter().flatten();
        let between = explicit.get("network").and_then(|network| network.get("between"));
        let mut scenario = Self {
            name,
            thresholds: thresholds::read(explicit),
            has_explicit_clock: explicit.contains_key("clock"),
            has_fixed_warm_up: value_at(explicit, "phases.warm_up").is_some(),
            cluster: read_table(explicit.get("cluster")),
            seeds: Vec::new(),
            node: declared.settings(node)?,
            groups: Group::read(explicit.get("group"), node, declared)?,
            workload: read_table(explicit.get("workload")),
            values,
            writers: Writers::read(value_at(explicit, writers::KEY.path)),
            trace: trace::read_key(explicit.get("workload").and_then(|workload| workload.get("trace"))),
            writes: writes::read(explicit.get("write")),
            stages: Vec::new(),
            phases: read_table(explicit.get("phases")),
            faults: faults.map(Fault::read).collect(),
            zones: Zone::read_all(explicit.get("zones")),
            between: ZoneLink::read_all(between),
            run,
            protocol,
            network,
            plan: FaultPlan::default(),
        };

        let seeds = explicit.get("cluster").and_then(|cluster| cluster.get("seeds"));
        if let Some(listed) = seeds.and_then(seeds::parse_list) {
            scenario.cluster.seeds = listed.len();
            scenario.seeds = listed;
        }

        // Order matters: the automatic duration depends on the write rate, and stages override it.
        scenario.read_rate(value_at(explicit, rate::KEY))?;
        if value_at(explicit, window::KEY).is_some_and(window::is_auto) {
            scenario.phases.measure = scenario.auto_window();
        }
        scenario.read_stages(explicit)?;
        scenario.resolve_zones()?;
        Ok(scenario)
    }

    /// Returns a copy that runs another protocol, with whichever `[node]` settings it supports.
    ///
    /// # Errors
    /// If the protocol does not exist, or its settings contradict each other.
    pub fn with_protocol(&self, name: &str, protocols: &Protocols) -> Result<Self, ScenarioError> {
        let protocol = protocols.find(name)?;
        let groups = self.groups.iter().map(|group| group.for_protocol(&self.node.explicit, protocol));
        let node = protocol.settings(&self.node.explicit)?;
        let groups = groups.collect::<Result<_, _>>()?;
        Ok(Self { protocol: name.to_owned(), node, groups, ..self.clone() })
    }

    /// Returns a copy with some `[node]` settings changed. Group overrides still take precedence.
    ///
    /// # Errors
    /// If the settings then contradict each other.
    pub fn with_node_settings(
        &self,
        settings: &[(&str, SettingValue)],
        protocols: &Protocols,
    ) -> Result<Self, ScenarioError> {
        let mut changed = self.clone();
        for (name, value) in settings {
            changed.node.explicit.insert((*name).to_owned(), values::to_toml_value(*value));
        }
        changed.with_protocol(&self.protocol, protocols)
    }

    /// Reselects the writers and rebuilds the schedule of faults and churn.
    ///
    /// # Errors
    /// If there are too few nodes.
    pub fn update_plan(&mut self) -> Result<(), ScenarioError> {
        self.select_writers()?;
        self.plan = FaultPlan::new(self)?;
        Ok(())
    }

    /// How long the workload is assumed to have run before the boot, or `None` if nodes start without a history.
    pub fn assumed_age(&self) -> Option<Duration> {
        let has_history = self.node.capabilities.preloads_write_history && self.cluster.boot == Boot::Warm;
        has_history.then_some(self.cluster.age)
    }

    /// The total node count, including nodes that join later.
    pub const fn total_nodes(&self) -> usize {
        self.plan.nodes
    }

    /// Yields each group's members, and a copy of the scenario with that group's settings.
    pub fn groups(&self) -> impl Iterator<Item = (NodeSet, Self)> {
        let members = group::members(&self.groups, self.cluster.nodes);
        members.into_iter().zip(&self.groups).map(|(nodes, group)| {
            let group_scenario = Self { node: group.node.clone(), ..self.clone() };
            (nodes.into_iter().collect(), group_scenario)
        })
    }

    /// The number of random peers that `node` dials.
    pub fn connections_of(&self, node: NodeId) -> usize {
        let common = self.cluster.connections;
        if self.groups.iter().all(|group| group.connections.is_none()) {
            return common;
        }
        let members = group::members(&self.groups, self.cluster.nodes);
        let node_group = members.iter().zip(&self.groups).find(|(nodes, _)| nodes.contains(&node));
        node_group.and_then(|(_, group)| group.connections).unwrap_or(common)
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

    /// Serializes the scenario as TOML that parses back to an equal scenario.
    pub fn to_toml(&self) -> String {
        if self.node.kind == NodeKind::Library {
            // A library's settings aren't declared, so only the explicit ones are known.
            return self.to_common_toml();
        }
        self.write(self.node.keys().map(|(name, value)| (name.to_owned(), value)))
    }

    /// Like [`to_toml`](Self::to_toml), but omits the `[node]` defaults, so that variants or sweep points
    /// with different protocols or presets can share the file.
    pub fn to_common_toml(&self) -> String {
        self.write(self.node.explicit.clone())
    }

    fn write(&self, node: impl IntoIterator<Item = (String, Value)>) -> String {
        let mut text = format!("name = {}\n", Value::from(self.name.as_str()));
        if !self.thresholds.is_empty() {
            text += &format!("{} = {}\n", thresholds::KEY, Value::from(self.thresholds.clone()));
        }

        let run = lines(&self.run);
        text += &if self.has_explicit_clock { run } else { run.replace("clock = \"real\"\n", "") };
        text += &format!("protocol = {}\n", Value::from(self.protocol.as_str()));

        let mut cluster = lines(&self.cluster);
        let mut workload = lines(&self.workload);
        if self.values.file().is_some() {
            // Sizes come from the values file, and setting them too would be an error.
            cluster = cluster.replace(&format!("value_bytes = {}\n", self.cluster.value_bytes), "");
            workload = workload.replace(&format!("write_bytes = {}\n", self.workload.write_bytes), "");
        }
        if !self.seeds.is_empty() {
            let number = format!("\nseeds = {}\n", self.seeds.len());
            cluster = cluster.replace(&number, &format!("\nseeds = {}\n", seeds::to_toml_value(&self.seeds)));
        }

        text += &format!("\n[cluster]\n{cluster}\n[node]\n");
        text.extend(node.into_iter().map(|(name, value)| format!("{name} = {value}\n")));
        text.extend(self.groups.iter().map(Group::to_toml));

        let mut network = lines(&self.network);
        if !self.run.on.has_virtual_time() {
            // Omit the zero default, so that simulating this file still uses the simulator's default latency.
            network = network.replace("latency = \"0s\"\n", "");
        }
        text.extend(self.zones.iter().map(Zone::to_toml));
        text += &format!("\n[network]\n{network}");
        text.extend(self.between.iter().map(ZoneLink::to_toml));

        text += &format!("\n[workload]\nvalues = {}\n", self.values.to_value());
        text += &format!("writers = {}\n{workload}", self.writers.to_value());
        if !self.trace.is_empty() {
            text += &format!("trace = {}\n", trace::to_toml_value(&self.trace));
        }

        text += "\n[phases]\n";
        let is_written = |line: &&str| self.has_fixed_warm_up || !line.starts_with("warm_up =");
        text.extend(lines(&self.phases).split_inclusive('\n').filter(is_written));

        text.extend(self.stages.iter().map(WriteStage::to_toml));
        text.extend(self.writes.iter().map(FixedWrites::to_toml));
        for fault in &self.faults {
            text += &format!("\n[[fault]]\n{}", fault.to_table());
        }

        text
    }
}

fn lines<S: DeclaredSettings>(settings: &S) -> String {
    let mut lines = String::new();
    for (setting, value) in S::SETTINGS.iter().zip(settings.values()) {
        lines += &format!("{} = {}\n", setting.name, values::to_toml_value(value));
    }
    lines
}
