use std::time::Duration;

use rumormill_protocol::{
    Declared, IpVersion, MAX_VALUE_BYTES, NodeId, NodeKind, NodeSet, Range, SettingValue, choices, settings,
};
use toml::{Table, Value};

use crate::{
    BackendKind, ChurnEvent, Clock, EpidemicSettings, Fault, FaultPlan, FixedWrites, Group, NODES_MAX,
    ProtocolSettings, Protocols, Rate, ScenarioError, Values, WriteStage, Writers, Zone, ZoneLink,
    builder::value_at,
    group,
    limits::WRITE_BYTES_MAX,
    seeds::{self, SEEDS_MAX},
    thresholds, trace, values, window,
    workload::{rate, writers},
    writes,
};

/// A complete scenario. All values are within their ranges and do not contradict each other.
#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    /// Name of the scenario.
    pub name: String,
    /// The pass/fail criteria, as written. They don't affect the runs.
    pub thresholds: Vec<String>,
    /// Settings of the whole run.
    pub run: RunSettings,
    /// Whether the scenario has the key `clock`. Otherwise a command may choose the clock.
    pub has_explicit_clock: bool,
    /// Whether `phases.warm_up` is final. Otherwise a command may lengthen it to suit the sync strategy.
    pub has_fixed_warm_up: bool,
    /// Name of the nodes' protocol.
    pub protocol: String,
    /// Set if the scenario is an epidemic instead of a cluster. An epidemic uses only the number of nodes
    /// from the other fields.
    pub epidemic: Option<EpidemicSettings>,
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
    /// `workload.writers`. Call [`update_plan`](Self::update_plan) if the seed or the number of nodes changes.
    pub writers: Writers,
    /// `workload.trace`, in the order of time.
    pub trace: Vec<ChurnEvent>,
    /// `[[write]]`, in the order of time.
    pub writes: Vec<FixedWrites>,
    /// `[[stage]]`, in the order of time. Without stages, the measured phase has the rate of `[workload]`.
    pub stages: Vec<WriteStage>,
    /// `[phases]`
    pub phases: Phases,
    /// `[[fault]]`
    pub faults: Vec<Fault>,
    /// The nodes of the faults, joins and leaves. Call [`update_plan`](Self::update_plan) if these change.
    pub plan: FaultPlan,
}

const COUNT_MAX: u64 = i64::MAX as u64;
const FRACTION: Range = Range::number(0.0, 1.0);
pub(crate) const DAY: Duration = Duration::from_secs(24 * 60 * 60);
pub(crate) const PAUSE: Range = Range::Duration { least: Duration::ZERO, most: DAY };
const CPU_PER_PACKET: Range = Range::Duration { least: Duration::ZERO, most: Duration::from_secs(1) };
/// The maximum is low because packets in flight are stored in memory.
const DELAY: Range = Range::Duration { least: Duration::ZERO, most: Duration::from_secs(60) };
const RATE: Range = Range::number(0.0, 1_000.0);
/// The highest rate of writes in a scenario, per second.
pub const WRITES_PER_SECOND_MAX: f64 = 100_000.0;
pub(crate) const WRITE_RATE: Range = Range::number(0.0, WRITES_PER_SECOND_MAX);
const VALUE_BYTES: Range = Range::integer(1, WRITE_BYTES_MAX as u64);
/// The highest value of `cluster.keys_per_node`.
pub(crate) const KEYS_PER_NODE_MAX: usize = 1_024;
/// The seconds of 365.25 days.
const YEAR_SECONDS: u64 = 31_557_600;
const AGE: Range = Range::Duration { least: Duration::ZERO, most: Duration::from_secs(10 * YEAR_SECONDS) };
/// Each protocol with state accepts a value of this size, also as Base64.
const CONSTANT_BYTES: Range = Range::integer(0, MAX_VALUE_BYTES as u64 / 2);

settings! {
    /// Settings of the whole run.
    pub struct RunSettings {
        /// Seed of all random numbers.
        seed: u64 = 1, Range::integer(0, COUNT_MAX);
        /// Backend of the nodes.
        on: BackendKind = BackendKind::default(), BackendKind::RANGE;
        /// Price of a GB that is sent from one zone to another, in any currency. With a price, the result has the monthly cost.
        price_per_gb: f64 = 0.0, Range::number(0.0, 1_000.0);
        /// In virtual time: the unit of simulation.
        fidelity: Fidelity = Fidelity::Message, Fidelity::RANGE;
        /// The clock of real nodes. Without this key, `compare` uses the stepped clock, and so does `run` if this
        /// machine is too small for real time. `load`, programs, hosts and several processes always use real time.
        clock: Clock = Clock::Real, Clock::RANGE;
    }
}

choices! {
    /// The unit of simulation.
    pub enum Fidelity {
        /// A message. The packets that QUIC makes of it are modelled.
        Message = "message",
        /// A QUIC packet. Each connection runs QUIC's own state machines.
        Quic = "quic",
    }
}

settings! {
    /// `[cluster]`: the nodes and their state.
    pub struct ClusterSettings {
        /// Number of nodes after the boot.
        nodes: usize = 100, Range::integer(2, NODES_MAX as u64);
        /// How the nodes become a cluster.
        boot: Boot = Boot::Warm, Boot::RANGE;
        /// Number of seed nodes, or a list of them such as `[0, 1, 2]`. Restarted and new nodes join through them. A
        /// number stands for the lowest-numbered nodes that no fault shuts down. Listed nodes stay the seed nodes,
        /// whatever faults do.
        seeds: usize = 3, Range::integer(1, SEEDS_MAX as u64);
        /// Number of random members that each node dials. Only programs that do not find their peers
        /// themselves use it, such as `--program libp2p-gossipsub`.
        connections: usize = 10, Range::integer(1, 64);
        /// The nodes that start with keys.
        owners: Owners = Owners::All, Owners::RANGE;
        /// Number of keys that each node owns at the start. Its writes replace their values.
        keys_per_node: usize = 8, Range::integer(0, KEYS_PER_NODE_MAX as u64);
        /// Size of each value at the start, in bytes. If only `workload.write_bytes` is set, that holds here too.
        value_bytes: usize = 128, VALUE_BYTES;
        /// Size of one more value of each node, in bytes. It is random and never changes, like the tokens of a hash ring.
        constant_bytes: usize = 0, CONSTANT_BYTES;
        /// How long the cluster has made its writes before a warm boot. An older cluster has larger versions, so its
        /// digests are longer.
        age: Duration = Duration::from_secs(60 * 60), AGE;
        /// CPU time that a simulated node needs for each packet that it sends, and for each packet that it receives.
        /// Acknowledgements count, and a long message counts as all its packets. A node handles one packet after the
        /// other, so it manages 1 s / `cpu_per_packet` packets per second, sent and received together. It drops
        /// packets while more than 1 s of work waits. With 0, nodes need no CPU time. Real nodes need about "25us".
        /// Only a simulation has this limit.
        cpu_per_packet: Duration = Duration::ZERO, CPU_PER_PACKET;
    }
}

/// The CPU time that a real node needs to send a packet, or to receive one. It is a constant, so that no simulated
/// result depends on the machine. On a Xeon with 2 GHz, 10,000 nodes need 1.5 cores to send and receive 30,000
/// packets per second.
pub const TYPICAL_CPU_PER_PACKET: Duration = Duration::from_micros(25);

choices! {
    /// The nodes that start with keys.
    pub enum Owners {
        /// All nodes, also those that never write.
        All = "all",
        /// Only the nodes of `workload.writers`.
        Writers = "writers",
    }
}

choices! {
    /// How nodes become a cluster.
    pub enum Boot {
        /// All nodes know all members and the whole state from the start.
        Warm = "warm",
        /// Nodes join through the seeds.
        Join = "join",
    }
}

settings! {
    /// `[network]`: properties of the network between any two nodes.
    pub struct NetworkSettings {
        /// Version of IP.
        ip: IpVersion = IpVersion::V4, Range::Numbers(&[4, 6]);
        /// Minimum one-way latency. The default is 1 ms in a simulation and with the stepped clock, and 0 in real time.
        latency: Duration = Duration::ZERO, DELAY;
        /// Maximum additional latency. Each packet has its own random value.
        jitter: Duration = Duration::ZERO, DELAY;
        /// Share of packets that are lost.
        loss: f64 = 0.0, FRACTION;
        /// Mean number of packets that are lost in a row. With 1, each packet is lost independently.
        loss_burst: f64 = 1.0, Range::number(1.0, 1000.0);
        /// Maximum rate at which a node can send.
        rate: Rate = Rate { bits_per_second: None }, Range::Rate;
        /// Maximum rate at which a node can receive. Only a simulation has this limit.
        downlink_rate: Rate = Rate { bits_per_second: None }, Range::Rate;
        /// Share of packets that get an additional delay, so that later packets can overtake them.
        reorder: f64 = 0.0, FRACTION;
        /// Share of packets that arrive twice.
        duplicate: f64 = 0.0, FRACTION;
        /// Share of packets that the real network between hosts may lose. A higher loss makes the result invalid.
        real_loss_max: f64 = 0.001, FRACTION;
        /// TCP's congestion control between programs (`--program`). Only they use the TCP of the host.
        congestion_control: CongestionControl = CongestionControl::Reno, CongestionControl::RANGE;
    }
}

choices! {
    /// TCP's congestion control.
    pub enum CongestionControl {
        /// Each host has it.
        Reno = "reno",
        /// The usual default of Linux.
        Cubic = "cubic",
        /// Google's algorithm, which measures the bandwidth.
        Bbr = "bbr",
    }
}

settings! {
    /// `[workload]`: writes, proposals, joins and leaves.
    pub struct WorkloadSettings {
        /// Writes per second in the whole cluster. Their number is exact, and each comes at a random time from a
        /// random writer. With "/node", this is the rate of each node that writes. Another time than the second can
        /// follow a slash too.
        writes_per_second: f64 = 0.0, WRITE_RATE;
        /// Size of each written value in bytes. If only `cluster.value_bytes` is set, that holds here too.
        write_bytes: usize = 128, VALUE_BYTES;
        /// Time between two bursts of writes. All writes of this time come in its first fifth, and within 1 s. The
        /// time is adjusted so that each phase has a whole number of bursts. With 0, writes come evenly.
        burst_interval: Duration = Duration::ZERO, PAUSE;
        /// Whether the writers take turns, so that each one writes at regular intervals.
        round_robin: bool = false, Range::Flag;
        /// New slots per second. For each slot, nodes propose values, and the cluster agrees on one of them.
        proposals_per_second: f64 = 0.0, RATE;
        /// Number of nodes that propose a value for each slot, all at the same time.
        proposers: usize = 1, Range::integer(1, 1_000);
        /// Number of keys that all nodes write, besides their own.
        hot_keys: usize = 0, Range::integer(0, 65_536);
        /// Share of writes that go to a hot key, if there are hot keys.
        hot_key_fraction: f64 = 1.0, FRACTION;
        /// Share of writes that delete their key.
        delete_fraction: f64 = 0.0, FRACTION;
        /// The nodes whose writes count in the metrics, and that these writes must reach.
        measured_nodes: MeasuredNodes = MeasuredNodes::All, MeasuredNodes::RANGE;
        /// New nodes per second that join.
        joins_per_second: f64 = 0.0, RATE;
        /// Nodes per second that leave.
        leaves_per_second: f64 = 0.0, RATE;
    }
}

choices! {
    /// The nodes whose writes count.
    pub enum MeasuredNodes {
        /// All nodes that are up.
        All = "all",
        /// Only nodes that no fault of the scenario hits.
        Healthy = "healthy",
    }
}

settings! {
    /// `[phases]`: the duration of each phase of a run.
    pub struct Phases {
        /// Time before the measured phase in which nodes already make writes. These writes do not count. An explicit value is
        /// used as written. The default is lengthened if the sync strategy needs more time to reach steady traffic.
        warm_up: Duration = Duration::from_secs(5), PAUSE;
        /// How long before the measured phase faults can begin. Their times count from then. At most `warm_up`.
        fault_lead_time: Duration = Duration::ZERO, PAUSE;
        /// Duration of the measured phase. The default experiment has `"auto"`: 35 s, or longer if writes are rare or
        /// the sync interval is long.
        measure: Duration = Duration::from_secs(30), Range::INTERVAL;
        /// Maximum time to wait until all writes and failures are known to all nodes.
        cool_down: Duration = Duration::from_secs(30), PAUSE;
        /// With 1, a crash round follows the cool-down and measures detection without writes: a tenth of the nodes
        /// crash, at most 30. The default experiment has one, except in a parameter sweep. A scenario with faults, joins
        /// or leaves has none. Use `repetitions` for more crashes.
        crash_rounds: usize = 0, Range::integer(0, 1);
    }
}

/// The default latency of a simulated network. It corresponds to a data centre.
pub(crate) const SIMULATED_LATENCY: Duration = Duration::from_millis(1);

/// Reads a table with valid keys. Missing keys get their defaults.
pub(crate) fn read_table<S: Declared>(table: Option<&Value>) -> S {
    values::declared(table.and_then(Value::as_table))
}

impl Scenario {
    /// Creates a scenario from a table with valid keys.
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
            epidemic: explicit
                .contains_key(crate::epidemic::SPREAD_KEY)
                .then(|| values::declared(Some(explicit))),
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
        scenario.read_rate(value_at(explicit, rate::KEY))?;
        if value_at(explicit, window::KEY).is_some_and(window::is_auto) {
            scenario.phases.measure = scenario.auto_window();
        }
        scenario.read_stages(explicit)?;
        scenario.resolve_zones()?;
        Ok(scenario)
    }

    /// The same scenario with another protocol. Its nodes use the settings of `[node]` that the protocol has.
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

    /// The same scenario with other values for some keys of `[node]`. Groups get them too, unless they have their own.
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

    /// Selects the writers, and the nodes of all faults, joins and leaves again.
    ///
    /// # Errors
    /// If there are too few nodes.
    pub fn update_plan(&mut self) -> Result<(), ScenarioError> {
        if self.epidemic.is_none() {
            self.select_writers()?;
        }
        self.plan = FaultPlan::new(self)?;
        Ok(())
    }

    /// The number of all nodes in the run, including nodes that join later.
    pub const fn total_nodes(&self) -> usize {
        self.plan.nodes
    }

    /// The members of each group, and the scenario with the settings of the group.
    pub fn groups(&self) -> impl Iterator<Item = (NodeSet, Self)> {
        let members = group::members(&self.groups, self.cluster.nodes);
        members.into_iter().zip(&self.groups).map(|(nodes, group)| {
            let group_scenario = Self { node: group.node.clone(), ..self.clone() };
            (nodes.into_iter().collect(), group_scenario)
        })
    }

    /// Number of random members that a node dials.
    pub fn connections_of(&self, node: NodeId) -> usize {
        let common = self.cluster.connections;
        if self.groups.iter().all(|group| group.connections.is_none()) {
            return common;
        }
        let members = group::members(&self.groups, self.cluster.nodes);
        let node_group = members.iter().zip(&self.groups).find(|(nodes, _)| nodes.contains(&node));
        node_group.and_then(|(_, group)| group.connections).unwrap_or(common)
    }

    /// The members and the rates of each group that has its own: to send, and to receive.
    pub fn rates(&self) -> impl Iterator<Item = (NodeSet, [Rate; 2])> {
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

    /// Whether a simulation may carry several messages as one: nothing splits, queues or drops them on their way.
    pub fn allows_bundles(&self) -> bool {
        /// With longer round trips, the congestion window spreads the messages out enough to affect convergence.
        const DELAY_MAX: Duration = Duration::from_millis(5);

        let network = &self.network;
        let has_queues = network.rate.bits_per_second.or(network.downlink_rate.bits_per_second).is_some()
            || self.rates().next().is_some()
            || !self.cluster.cpu_per_packet.is_zero();
        let has_special_paths = self
            .between
            .iter()
            .flat_map(|pair| pair.set.keys())
            .any(|key| key != "latency" && key != "jitter");

        self.run.fidelity == Fidelity::Message
            && network.loss == 0.0
            && self.delay_max() <= DELAY_MAX
            && !has_queues
            && !has_special_paths
            && self.faults.iter().all(|fault| fault.kind.stops_nodes())
    }

    /// The scenario as a file. It reads back as the same scenario.
    pub fn to_toml(&self) -> String {
        if self.node.kind == NodeKind::Library {
            // A library has settings of its own.
            return self.to_common_toml();
        }
        self.write(self.node.keys().map(|(name, value)| (name.to_owned(), value)))
    }

    /// Like [`to_toml`](Self::to_toml), but `[node]` contains only the settings that the scenario sets. This
    /// is needed if variants or cells of a matrix have different protocols or presets.
    pub fn to_common_toml(&self) -> String {
        self.write(self.node.explicit.clone())
    }

    fn write(&self, node: impl IntoIterator<Item = (String, Value)>) -> String {
        let mut text = format!("name = {}\n", Value::from(self.name.as_str()));
        if !self.thresholds.is_empty() {
            text += &format!("{} = {}\n", thresholds::KEY, Value::from(self.thresholds.clone()));
        }
        if let Some(epidemic) = &self.epidemic {
            let seed = self.run.seed;
            text += &format!("seed = {seed}\n{}", lines(epidemic));
            return text + &format!("\n[cluster]\nnodes = {}\n", self.cluster.nodes);
        }
        let run = lines(&self.run);
        text += &if self.has_explicit_clock { run } else { run.replace("clock = \"real\"\n", "") };
        text += &format!("protocol = {}\n", Value::from(self.protocol.as_str()));
        let mut cluster = lines(&self.cluster);
        let mut workload = lines(&self.workload);
        if self.values.file().is_some() {
            // The values of a file have their own sizes.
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
            // Otherwise a simulated network would use this latency instead of its default.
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

fn lines<S: Declared>(settings: &S) -> String {
    let mut lines = String::new();
    for (setting, value) in S::SETTINGS.iter().zip(settings.values()) {
        lines += &format!("{} = {}\n", setting.name, values::to_toml_value(value));
    }
    lines
}
