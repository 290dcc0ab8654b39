//! Sync strategies: when a node sends writes, to whom, and in what form.
//!
//! Each strategy is a module with one [`Definition`], registered in [`STRATEGIES`]. The command line, the
//! reports, the tests and the fuzzer all read that list. A strategy that works in rounds only has to
//! implement [`periodic::Offer`]; any other implements [`Strategy`].

mod delta;
mod delta_push;
mod delta_tree;
mod digest;
mod full;
mod periodic;
mod recent;
mod rumor;

use std::{fmt, time::Duration};

use rumormill_protocol::{ClusterShape, Range, SettingType, SettingValue, StateExchange};

use crate::{
    config::{Config, Peers, SyncStrategy},
    replication::{Reconciliation, Replica, Replication, Strategy},
};

/// Every strategy, in the order of the help and of a comparison's rows.
const STRATEGIES: &[Definition] = &[
    full::DEFINITION,
    digest::DEFINITION,
    delta::DEFINITION,
    delta_push::DEFINITION,
    delta_tree::DEFINITION,
    rumor::DEFINITION,
];

/// Everything the rest of the program knows about a strategy.
pub(crate) struct Definition {
    /// The value of `--sync` and `node.sync`.
    name: &'static str,
    /// One sentence for the help and the reports.
    pub(crate) description: &'static str,
    /// The kinds of peers it works with, its default first.
    pub(crate) peers: &'static [Peers],
    /// Whether writes leave only in rounds, once per `node.sync_interval`.
    pub(crate) is_periodic: bool,
    /// The optional settings that it reads. A scenario that changes any other gets a warning.
    pub(crate) settings: &'static [SyncSetting],
    /// `Log` supports every kind of offer, while the others save its bookkeeping.
    reconciliation: Reconciliation,
    /// The time from the first write until traffic is steady, given the cluster size and the writes per second.
    warm_up: fn(&Config, usize, f64) -> Duration,
    /// A strategy that sends full state or digests must report their average bytes per `node.sync_interval` here.
    pub(crate) cost: fn(&Config, &ClusterShape) -> Cost,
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

/// A rough estimate of a strategy's traffic, used only to decide whether a cluster fits on a machine.
#[derive(Default)]
pub(crate) struct Cost {
    /// Packets that each node sends per write in the cluster.
    pub(crate) packets_per_write: f64,
    /// The packet rate per node at which writes start to share packets.
    pub(crate) write_packets_per_second_max: f64,
    /// Traffic that grows with the state rather than with the write rate.
    pub(crate) state_exchange: Option<StateExchange>,
}

impl Cost {
    /// Without a tree, a write or its version crosses most of a node's connections.
    const PACKETS_PER_FLOODED_WRITE: f64 = 7.0;
}

impl Definition {
    const fn id(&self) -> SyncStrategy {
        SyncStrategy(self.name)
    }
}

impl SyncStrategy {
    /// The default of the command line, the tests and the benchmarks.
    pub const DEFAULT: Self = delta_tree::DEFINITION.id();

    /// The rows of a default comparison. Each differs from the one before it in a single respect.
    pub const COMPARED: [Self; 4] =
        [full::DEFINITION.id(), digest::DEFINITION.id(), delta::DEFINITION.id(), delta_tree::DEFINITION.id()];

    pub(crate) const RANGE: Range = Range::OneOf(&{
        let mut choices = [("", ""); STRATEGIES.len()];
        let mut index = 0;
        while index < choices.len() {
            choices[index] = (STRATEGIES[index].name, STRATEGIES[index].description);
            index += 1;
        }
        choices
    });

    /// Every strategy.
    pub fn all() -> impl Iterator<Item = Self> {
        STRATEGIES.iter().map(Definition::id)
    }

    /// Looks up a strategy by its [`name`](Self::name).
    pub fn named(name: &str) -> Option<Self> {
        Self::all().find(|strategy| strategy.name() == name)
    }

    /// The value of `--sync` and `node.sync`.
    pub const fn name(self) -> &'static str {
        self.0
    }

    /// One sentence on what nodes send.
    pub fn description(self) -> &'static str {
        self.definition().description
    }

    /// Whether writes leave only in rounds, once per `node.sync_interval`.
    pub fn is_periodic(self) -> bool {
        self.definition().is_periodic
    }

    /// Whether every round transfers the whole state, even without writes.
    pub fn sends_full_state(self) -> bool {
        self.definition().reconciliation == Reconciliation::FullState
    }

    pub(crate) fn definition(self) -> &'static Definition {
        STRATEGIES.iter().find(|definition| definition.id() == self).expect("only a definition creates an ID")
    }
}

impl fmt::Display for SyncStrategy {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

impl SettingType for SyncStrategy {
    fn to_value(self) -> SettingValue {
        SettingValue::Name(self.name())
    }

    fn from_value(value: SettingValue) -> Option<Self> {
        Self::named(SettingType::from_value(value)?)
    }
}

impl Config {
    /// The default configuration of every strategy, with each kind of peers that it supports.
    pub fn of_every_strategy() -> Vec<Self> {
        let mut configs = Vec::new();
        for definition in STRATEGIES {
            for &peers in definition.peers {
                configs.push(Self { sync: definition.id(), peers, ..Self::default() });
            }
        }
        configs
    }

    /// The time from the first write until traffic is steady. Needs at least two nodes and a positive write rate.
    pub fn warm_up(&self, nodes: usize, writes_per_second: f64) -> Duration {
        (self.sync.definition().warm_up)(self, nodes, writes_per_second)
    }
}

/// Creates an empty replica driven by the configured strategy.
pub(crate) fn start(config: &Config) -> Replication {
    let definition = config.sync.definition();
    let replica = Replica::new(config.pool.clone(), definition.reconciliation, definition.is_periodic);
    Replication { replica, strategy: (definition.start)() }
}

/// The warm-up of a strategy that pushes writes as they happen: until the first write has spread.
fn first_write_warm_up(_: &Config, _nodes: usize, writes_per_second: f64) -> Duration {
    const SPREAD_TIME: Duration = Duration::from_secs(2);
    SPREAD_TIME.max(Duration::from_secs((writes_per_second.recip().ceil() as u32).into()))
}
