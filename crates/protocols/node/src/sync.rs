//! Sync strategies: when a node sends writes, to whom, and in what form.
//!
//! Each strategy is a module with one [`StrategyDefinition`], registered in [`STRATEGIES`]. The command line,
//! the reports, the tests and the fuzzer all read that list. A strategy that works in rounds only has to
//! implement [`periodic::SyncPayload`]; any other implements [`Strategy`].

mod delta;
mod delta_push;
mod delta_tree;
mod digest;
mod full;
mod iblt;
mod merkle;
mod periodic;
mod recent;
mod rumor;

use std::time::Duration;

use rumormill_protocol::{
    ClusterShape, PoolConfig,
    settings::{Syntax, Value, choice_schema},
    subject::WarmUp,
};
use schemars::Schema;

use crate::{
    context::{Config, Peers, SyncStrategy},
    replication::{Reconciliation, Replica, Replication, Strategy},
    wire::{Body, Reconcile},
};

/// Every strategy, in the order used by the help and by comparisons.
const STRATEGIES: &[StrategyDefinition] = &[
    full::DEFINITION,
    digest::DEFINITION,
    delta::DEFINITION,
    delta_push::DEFINITION,
    delta_tree::DEFINITION,
    rumor::DEFINITION,
    merkle::DEFINITION,
    iblt::DEFINITION,
];

/// Everything the rest of the program knows about a strategy.
pub(crate) struct StrategyDefinition {
    /// The value of `--sync` and `node.sync`.
    name: &'static str,
    /// One sentence for the help and the reports.
    pub(crate) description: &'static str,
    /// The peer selection policies it supports, default first.
    pub(crate) peers: &'static [Peers],
    /// Whether writes are only sent in rounds, once per `node.sync_interval`.
    pub(crate) is_periodic: bool,
    /// The optional settings that it reads. A scenario that changes any other gets a warning.
    pub(crate) settings: &'static [SyncSetting],
    /// The kinds of messages that it sends, among those that other strategies don't.
    messages: &'static [SyncMessage],
    /// `Log` supports every kind of offer, while the others save its bookkeeping.
    reconciliation: Reconciliation,
    /// Time from the first write to steady-state traffic, given the cluster size and writes per second.
    warm_up: fn(&Config, usize, f64) -> Duration,
    /// A strategy that sends full state or digests must report their average bytes per `node.sync_interval`
    /// here.
    cost: fn(&Config, &ClusterShape) -> CostEstimate,
    /// Creates the state of one node.
    start: fn() -> Box<dyn Strategy>,
}

/// A `node.*` key that only some strategies read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyncSetting {
    SyncInterval,
    Fanout,
    GossipInterval,
    GossipFanout,
    RetransmitMult,
    BatchInterval,
    Children,
}

/// A kind of message that only some strategies send. Any two strategies differ in at least one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SyncMessage {
    SyncRequest,
    Versions,
    ChangedVersions,
    Hashes,
    Symbols,
    Push,
    Tree,
}

impl SyncMessage {
    const fn of(body: &Body) -> Option<Self> {
        Some(match body {
            Body::SyncRequest => Self::SyncRequest,
            Body::Versions(_) => Self::Versions,
            Body::ChangedVersions(_) => Self::ChangedVersions,
            Body::Reconcile(Reconcile::Symbols { .. }) => Self::Symbols,
            Body::Reconcile(_) => Self::Hashes,
            Body::Rumors(_) | Body::SparseWrites { .. } => Self::Push,
            Body::Wave(_) | Body::Graft | Body::Prune => Self::Tree,
            _ => return None,
        })
    }
}

/// A rough estimate of a strategy's cost, used only to decide whether a cluster fits on a machine.
#[derive(Default)]
pub(crate) struct CostEstimate {
    /// Packets that each node sends per write in the cluster.
    pub(crate) packets_per_write: f64,
    /// The packet rate per node at which writes start to share packets.
    pub(crate) write_packets_per_second_max: f64,
    /// Cluster-wide traffic that grows with the state rather than with the write rate.
    pub(crate) state_bytes_per_second: f64,
    /// Memory per node for each write that it has gained or lost since the warm boot.
    pub(crate) changed_key_bytes: f64,
}

impl CostEstimate {
    /// Without a tree, a write or its version crosses most of a node's connections.
    const PACKETS_PER_FLOODED_WRITE: f64 = 7.0;
}

impl StrategyDefinition {
    const fn id(&self) -> SyncStrategy {
        SyncStrategy(self.name)
    }
}

impl SyncStrategy {
    /// The default of `node.sync`.
    pub const DEFAULT: Self = delta::DEFINITION.id();

    /// The broadcast tree, which has the lowest latency.
    pub const DELTA_TREE: Self = delta_tree::DEFINITION.id();

    /// The strategies compared by default. Each differs from the previous one in a single respect.
    pub const COMPARED_BY_DEFAULT: [Self; 4] =
        [full::DEFINITION.id(), digest::DEFINITION.id(), delta::DEFINITION.id(), delta_tree::DEFINITION.id()];

    /// Iterates over every strategy.
    pub fn all() -> impl Iterator<Item = Self> {
        STRATEGIES.iter().map(StrategyDefinition::id)
    }

    /// Looks up a strategy by its [`name`](Self::name).
    pub fn named(name: &str) -> Option<Self> {
        Self::all().find(|strategy| strategy.name() == name)
    }

    /// Returns the name used with `--sync` and `node.sync`.
    pub const fn name(self) -> &'static str {
        self.0
    }

    /// Returns a one-sentence description for help text and reports.
    pub fn description(self) -> &'static str {
        self.definition().description
    }

    /// Whether every round transfers the whole state, even without writes.
    pub fn sends_full_state(self) -> bool {
        self.definition().reconciliation == Reconciliation::FullState
    }

    /// Whether a message shows that its sender uses another strategy.
    pub fn is_foreign(self, body: &Body) -> bool {
        SyncMessage::of(body).is_some_and(|kind| !self.definition().messages.contains(&kind))
    }

    pub(crate) fn definition(self) -> &'static StrategyDefinition {
        STRATEGIES.iter().find(|definition| definition.id() == self).expect("only a definition creates an ID")
    }
}

impl Syntax for SyncStrategy {
    type Parsed = Self;

    fn read(value: &Value) -> Option<Self> {
        Self::named(value.as_str()?)
    }

    fn write(strategy: Self) -> Value {
        strategy.name().into()
    }

    fn schema() -> Schema {
        choice_schema(STRATEGIES.iter().map(|strategy| (strategy.name, strategy.description)))
    }
}

impl Config {
    /// Returns a default configuration for every supported combination of strategy and peer selection.
    pub fn for_all_strategies() -> Vec<Self> {
        let mut configs = Vec::new();
        for definition in STRATEGIES {
            for &peers in definition.peers {
                configs.push(Self { sync: definition.id(), peers, ..Self::default() });
            }
        }
        configs
    }

    /// Estimates the cost of the strategy and of any full syncs.
    pub(crate) fn cost(&self, cluster: &ClusterShape) -> CostEstimate {
        let mut cost = (self.sync.definition().cost)(self, cluster);
        if let Some(interval) = self.full_sync_interval {
            cost.state_bytes_per_second += full::round_bytes(cluster) / interval.as_secs_f64();
        }
        cost
    }
}

impl WarmUp for Config {
    /// Requires at least two nodes and a positive write rate.
    fn warm_up(&self, nodes: usize, writes_per_second: f64) -> Duration {
        (self.sync.definition().warm_up)(self, nodes, writes_per_second)
    }
}

/// The configuration of a node with uniform peers, whose traffic is mostly handshakes until it has cached connections.
#[derive(Debug)]
pub(crate) struct RandomPeers(pub(crate) Config);

impl WarmUp for RandomPeers {
    fn warm_up(&self, nodes: usize, writes_per_second: f64) -> Duration {
        /// A handshake costs as much as 30 messages, so the unconnected pairs must fall to exp(-5), or under 1%.
        const TIME_CONSTANTS: f64 = 5.0;

        let config = &self.0;
        let syncs_per_second = if config.sync.definition().is_periodic {
            config.fanout as f64 / config.sync_interval.as_secs_f64()
        } else {
            let interval = config.gossip_interval.as_secs_f64();
            let hot_writes = writes_per_second * interval * rumor::rounds_per_write(config, nodes) as f64;
            (1.0 - (-hot_writes).exp()) * config.gossip_fanout as f64 / interval
        };
        let contacts_per_second = syncs_per_second + config.protocol_period.as_secs_f64().recip();

        // Either end can connect a pair. The traffic is also steady once the cache is full, or its entries expire.
        let peers = nodes.saturating_sub(1).max(1) as f64;
        let pool = PoolConfig::for_random_peers(nodes);
        let until_full = -(1.0 - (pool.unpinned as f64 / peers).min(1.0)).ln();
        let seconds = TIME_CONSTANTS.min(until_full) * peers / (2.0 * contacts_per_second);
        Duration::from_secs(seconds.ceil() as u64).min(pool.idle_timeout)
    }
}

/// Creates an empty replica driven by the configured strategy.
pub(crate) fn start(config: &Config) -> Replication {
    let definition = config.sync.definition();
    let replica =
        Replica::new(config.store_cache().cloned(), definition.reconciliation, definition.is_periodic);
    Replication { replica, strategy: (definition.start)() }
}

/// Warm-up for strategies that push writes immediately: long enough for the first write to propagate.
fn first_write_warm_up(_: &Config, _nodes: usize, writes_per_second: f64) -> Duration {
    const SPREAD_TIME: Duration = Duration::from_secs(2);
    SPREAD_TIME.max(Duration::from_secs((writes_per_second.recip().ceil() as u32).into()))
}
