//! The node's scenario settings and presets.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{
    Error, Features, KeyExpiry, Preset, Settings, Subject, choices,
    settings::{
        As, DAY, HOUR, Integer, Interval, Number, OptionalInterval, SECOND, Span, cluster_wide,
        require_shorter,
    },
    subject::{
        Detector, Gossip, History, Membership, Notes, Probes, State, SuspicionTimeout, SyncStrategyInfo,
        Timing, WarmUps,
    },
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

use crate::{
    Compression, Config, ElectionMode, Lifeguard, Peers, SyncStrategy,
    sync::{RandomPeers, SyncSetting},
};

/// The `[node]` settings of rumormill's own node. Defaults follow memberlist's LAN configuration, but
/// with long-lived neighbors instead of random peers.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeSettings {
    /// Sync strategy, which determines how writes propagate. Also set by `--sync`.
    #[default(SyncStrategy::DEFAULT)]
    #[serde(with = "As::<SyncStrategy>")]
    #[schemars(transform = cluster_wide)]
    pub sync: SyncStrategy,
    /// Interval between anti-entropy rounds of a periodic strategy (any but `delta-tree` and `rumor`).
    /// An unfinished exchange delays the next one.
    #[default(Duration::from_secs(1))]
    #[serde(with = "Interval")]
    pub sync_interval: Duration,
    /// Number of distinct peers per round of a periodic strategy. With sticky peers, it can't exceed
    /// `neighbors`.
    #[default(1)]
    #[serde(with = "Integer::<1, 64>")]
    pub fanout: usize,
    /// Interval at which each node also exchanges its whole state with one peer, like memberlist's push/pull.
    /// Doesn't apply to the `full` strategy.
    #[serde(with = "As::<OptionalInterval>")]
    pub full_sync_interval: Option<Duration>,
    /// Probe interval. With `peers = "sticky"`, a node only probes every other period as long as none of
    /// its neighbors is suspected.
    #[default(Duration::from_secs(1))]
    #[serde(with = "Interval")]
    pub protocol_period: Duration,
    /// How long to wait for an ack before probing indirectly.
    #[default(Duration::from_millis(500))]
    #[serde(with = "Interval")]
    pub probe_timeout: Duration,
    /// Number of nodes asked to probe an unresponsive node indirectly.
    #[default(3)]
    #[serde(with = "Integer::<0, 32>")]
    pub indirect_probes: usize,
    /// Suspicion timeout multiplier. The timeout is `suspicion_mult` × max(1, log10(nodes)) ×
    /// `protocol_period`. Once neighbors confirm the suspicion, the logarithmic factor is fixed at 1.55.
    #[default(4.0)]
    #[serde(with = "Number::<1, 100>")]
    pub suspicion_mult: f64,
    /// Lifeguard's additional timeout multiplier for suspicions that no other node has confirmed.
    #[default(6.0)]
    #[serde(with = "Number::<1, 100>")]
    pub suspicion_max_mult: f64,
    /// Which Lifeguard extensions (arXiv 1707.00788) to enable.
    #[default(LifeguardMode::All)]
    pub lifeguard: LifeguardMode,
    /// Interval between gossip rounds while updates are pending. Periodic strategies use `sync_interval`
    /// instead.
    #[default(Duration::from_millis(200))]
    #[serde(with = "Interval")]
    pub gossip_interval: Duration,
    /// Number of peers per gossip round. These rounds carry rumors, the broadcast tree's announcements
    /// under load and, with `peers = "uniform"`, membership updates.
    #[default(3)]
    #[serde(with = "Integer::<1, 64>")]
    pub gossip_fanout: usize,
    /// How a node selects peers to probe and sync with. Only `full`, `digest`, `merkle` and `iblt`
    /// support both sticky and uniform peers.
    #[default(PeersMode::Auto)]
    pub peers: PeersMode,
    /// Number of overlay neighbors per node. Must be even.
    #[default(8)]
    #[serde(with = "Integer::<2, 64>")]
    pub neighbors: usize,
    /// Number of children per node in the broadcast tree. Higher values reduce latency but put more load
    /// on the busiest uplinks.
    #[default(3)]
    #[serde(with = "Integer::<2, 64>")]
    pub children: usize,
    /// Mean interval between write batches on a broadcast tree link under load. The first writes after an idle
    /// period are sent immediately.
    #[default(Duration::from_millis(20))]
    #[serde(with = "Span::<0, SECOND>")]
    pub batch_interval: Duration,
    /// Whether a node picks all but two of its neighbors from its own zone. Assumes that every member's
    /// zone is known.
    pub zone_aware: bool,
    /// Average interval at which a node dials a new neighbor to replace an old one.
    #[default(Duration::from_secs(180))]
    #[serde(with = "Interval")]
    pub rotate_every: Duration,
    /// How long a node and its keys are retained after it leaves gracefully. Crashed nodes and hot keys
    /// never expire.
    #[default(Duration::from_secs(60))]
    #[serde(with = "Span::<SECOND, DAY>")]
    #[schemars(transform = cluster_wide)]
    pub expire_after: Duration,
    /// Compression of large messages.
    #[default(CompressionMode::Zstd)]
    pub compression: CompressionMode,
    /// Whether to send a patch against a key's last whole value, if it is at most a third of the size. Doesn't
    /// apply to hot keys or to the `full` strategy.
    pub patches: bool,
    /// Retransmission multiplier. Each node sends a membership update `retransmit_mult` × ⌈log10(nodes +
    /// 1)⌉ times.
    #[default(4)]
    #[serde(with = "Integer::<1, 100>")]
    pub retransmit_mult: usize,
    /// Whether nodes elect a leader.
    #[default(Election::Off)]
    #[schemars(transform = cluster_wide)]
    pub election: Election,
    /// Duration of the leader's lease.
    #[default(Duration::from_secs(4))]
    #[serde(with = "Span::<100, HOUR>")]
    #[schemars(transform = cluster_wide)]
    pub election_lease: Duration,
}

choices! {
    /// Compression of large messages.
    pub enum CompressionMode {
        /// Compress with zstd.
        Zstd = "zstd",
        /// Compress with zstd and a shared 4 kB dictionary, which is trained on the initial state.
        Dictionary = "dictionary",
        /// Don't compress.
        None = "none",
    }
}

choices! {
    /// Which Lifeguard extensions to enable.
    pub enum LifeguardMode {
        /// All extensions.
        All = "all",
        /// Plain SWIM.
        Off = "off",
        /// LHA-Probe only: a node that misses acks lengthens its own timeouts.
        Probe = "probe",
        /// LHA-Suspicion only: confirmations shorten the suspicion timeout.
        Suspicion = "suspicion",
        /// Buddy system only: probes notify their target that it is suspected.
        Buddy = "buddy",
    }
}

choices! {
    /// Which members a node probes and gossips with.
    pub enum PeersMode {
        /// The sync strategy's default.
        Auto = "auto",
        /// A small, slowly rotating set of neighbors with persistent connections.
        Sticky = "sticky",
        /// Uniformly random members. Connections are opened on demand and cached, up to a limit.
        Uniform = "uniform",
    }
}

choices! {
    /// Whether nodes elect a leader.
    pub enum Election {
        /// No elections.
        Off = "off",
        /// A leader needs votes from a majority of all members.
        Majority = "majority",
    }
}

impl NodeSettings {
    /// Returns the peer selection policy, resolving `auto` to the sync strategy's default.
    pub fn peer_selection(&self) -> Peers {
        match self.peers {
            PeersMode::Auto => self.sync.definition().peers[0],
            PeersMode::Sticky => Peers::Sticky,
            PeersMode::Uniform => Peers::Uniform,
        }
    }
}

impl From<&NodeSettings> for Config {
    fn from(node: &NodeSettings) -> Self {
        // A setting that nothing reads keeps its default, which is how a run can tell that it has no effect.
        let defaults = NodeSettings::default();
        let is_sticky = node.peer_selection() == Peers::Sticky;
        let if_sticky = if is_sticky { node } else { &defaults };
        let if_read =
            |setting| if node.sync.definition().settings.contains(&setting) { node } else { &defaults };
        // Among uniform peers, membership updates are gossiped under any strategy.
        let if_gossiped = |setting| if is_sticky { if_read(setting) } else { node };

        Self {
            protocol_period: node.protocol_period,
            probe_timeout: node.probe_timeout,
            indirect_probes: node.indirect_probes,
            suspicion_mult: node.suspicion_mult,
            suspicion_max_mult: node.suspicion_max_mult,
            lifeguard: match node.lifeguard {
                LifeguardMode::All => Lifeguard::ALL,
                LifeguardMode::Off => Lifeguard::OFF,
                LifeguardMode::Probe => Lifeguard { probe: true, ..Lifeguard::OFF },
                LifeguardMode::Suspicion => Lifeguard { suspicion: true, ..Lifeguard::OFF },
                LifeguardMode::Buddy => Lifeguard { buddy: true, ..Lifeguard::OFF },
            },
            gossip_interval: if_gossiped(SyncSetting::GossipInterval).gossip_interval,
            gossip_fanout: if_gossiped(SyncSetting::GossipFanout).gossip_fanout,
            neighbors: if_sticky.neighbors,
            rotate_every: if_sticky.rotate_every,
            expire_after: node.expire_after,
            children: if_read(SyncSetting::Children).children,
            batch_interval: if_read(SyncSetting::BatchInterval).batch_interval,
            peers: node.peer_selection(),
            sync: node.sync,
            sync_interval: if_read(SyncSetting::SyncInterval).sync_interval,
            fanout: if_read(SyncSetting::Fanout).fanout,
            full_sync_interval: if node.sync.sends_full_state() { None } else { node.full_sync_interval },
            compression: match node.compression {
                CompressionMode::Zstd => Compression::Zstd,
                // The content doesn't come from the settings.
                CompressionMode::Dictionary => Compression::Dictionary(Arc::default()),
                CompressionMode::None => Compression::None,
            },
            // Full state would carry both the base and the patch in every round.
            patches: node.patches && !node.sync.sends_full_state(),
            retransmit_mult: if_gossiped(SyncSetting::RetransmitMult).retransmit_mult,
            election: match node.election {
                Election::Off => ElectionMode::Off,
                Election::Majority => ElectionMode::Majority { lease: node.election_lease },
            },
            zones: None,
            seed_nodes: Vec::new(),
            shared_cache: None,
            ring_salt: 0,
            bundles_pages: false,
        }
    }
}

impl From<SyncStrategy> for Config {
    /// The default settings with this strategy.
    fn from(sync: SyncStrategy) -> Self {
        Self::from(&NodeSettings { sync, ..NodeSettings::default() })
    }
}

impl Default for Config {
    fn default() -> Self {
        Self::from(&NodeSettings::default())
    }
}

impl Settings for NodeSettings {
    const PRESETS: &'static [Preset] = &[
        Preset { name: "lan", description: "The defaults.", values: "" },
        Preset {
            name: "wan",
            description: "Longer intervals and timeouts for wide-area networks.",
            values: WAN,
        },
        Preset {
            name: "memberlist-lan",
            description: "The built-in node, configured like memberlist's DefaultLANConfig (Consul, Serf).",
            values: MEMBERLIST_LAN,
        },
        Preset {
            name: "memberlist-wan",
            description: "The built-in node, configured like memberlist's DefaultWANConfig.",
            values: MEMBERLIST_WAN,
        },
    ];

    /// Lowers `probe_timeout` to half of `protocol_period` if it would be too long and wasn't set explicitly.
    fn adjust_defaults(&mut self, is_set: impl Fn(&str) -> bool) {
        if !is_set("probe_timeout") && self.probe_timeout >= self.protocol_period {
            self.probe_timeout = self.protocol_period / 2;
        }
    }

    fn check(&self) -> Result<(), Error> {
        let conflict = |key, problem: String, hint| Err(Error::conflict(key, problem, hint));
        let period = self.protocol_period;
        require_shorter(("node.probe_timeout", self.probe_timeout), ("node.protocol_period", period))?;

        let is_sticky = self.peer_selection() == Peers::Sticky;
        if is_sticky && self.rotate_every < period {
            let problem = format!(
                "is {:?}, but must be at least `node.protocol_period` ({period:?})",
                self.rotate_every
            );
            return conflict(
                "node.rotate_every",
                problem,
                "raise `node.rotate_every` so that neighbors are probed before they are replaced",
            );
        }

        if !self.sync.definition().peers.contains(&self.peer_selection()) {
            let problem =
                format!("is \"{}\", which the `{}` sync strategy does not support", self.peers, self.sync);
            return conflict(
                "node.peers",
                problem,
                "remove `node.peers`, or set `node.sync` to `full`, `digest`, `merkle` or `iblt`",
            );
        }

        if is_sticky && self.fanout > self.neighbors {
            let problem = format!("is {}, but each node has only {} neighbors", self.fanout, self.neighbors);
            return conflict(
                "node.fanout",
                problem,
                "raise `node.neighbors`, or set `node.peers=uniform` if the sync strategy supports it",
            );
        }

        if !self.neighbors.is_multiple_of(2) {
            let problem = format!("is {}, but must be even", self.neighbors);
            return conflict(
                "node.neighbors",
                problem,
                "use a multiple of 2, because each overlay ring contributes two neighbors",
            );
        }

        Ok(())
    }

    fn subject(&self) -> Subject {
        let definition = self.sync.definition();
        let uses_dictionary = self.compression == CompressionMode::Dictionary;
        let config = Config::from(self);
        let scaling = if config.only_neighbors_confirm() {
            SuspicionTimeout::Fixed
        } else {
            SuspicionTimeout::Logarithmic
        };

        let limitations = match (uses_dictionary, self.patches) {
            (false, false) => None,
            (true, false) => Some("Distributing the dictionary isn't counted."),
            (false, true) => {
                Some("The initial state has no patches, so catching up gets more expensive over time.")
            }
            (true, true) => Some(
                "Distributing the dictionary isn't counted. The initial state has no patches, so catching \
                     up gets more expensive over time.",
            ),
        };

        Subject {
            supports: Features::all(),
            period: self.protocol_period,
            detector: Detector {
                probes: Some(Probes {
                    interval: Timing { key: "node.protocol_period", duration: self.protocol_period },
                    timeout: Timing { key: "node.probe_timeout", duration: self.probe_timeout },
                }),
                suspicion_timeout: Some(scaling(config.min_suspicion_timeout(1))),
                ..Detector::default()
            },
            membership: Membership {
                election_lease: (self.election == Election::Majority)
                    .then_some(Timing { key: "node.election_lease", duration: self.election_lease }),
                ..Membership::default()
            },
            gossip: Gossip {
                interval: self.gossip_interval,
                fanout: match self.sync {
                    SyncStrategy::DELTA_TREE => None,
                    _ if definition.is_periodic => Some(self.fanout),
                    _ => Some(self.gossip_fanout),
                },
                has_neighbors: config.has_persistent_neighbors(),
                sync: Some(SyncStrategyInfo {
                    strategy: self.sync.name(),
                    description: definition.description,
                    interval: definition
                        .is_periodic
                        .then_some(Timing { key: "node.sync_interval", duration: self.sync_interval }),
                }),
                full_sync_interval: config.full_sync_interval,
                uses_zstd: self.compression != CompressionMode::None,
                dictionary_key: uses_dictionary.then_some("node.compression"),
                ..Gossip::default()
            },
            state: State {
                history: Some(History::Versions),
                shares_memory: true,
                // A node's clock may run up to twice as fast, and expiry times are rounded to whole seconds.
                key_expiry: KeyExpiry {
                    after_leave: Some(self.expire_after.saturating_sub(Duration::from_secs(1)) / 2),
                    ..KeyExpiry::default()
                },
                ..State::default()
            },
            warm_up: WarmUps {
                connections: (!config.has_persistent_neighbors())
                    .then(|| Arc::new(RandomPeers(config.clone())) as _),
                writes: Some(Arc::new(config)),
                ..WarmUps::default()
            },
            notes: Notes { limitations, ..Notes::default() },
            ..Subject::default()
        }
    }
}

/// memberlist's `DefaultWANConfig` values, with sticky peers.
const WAN: &str = "
    protocol_period = '5s'
    probe_timeout = '3s'
    suspicion_mult = 6.0
    gossip_interval = '500ms'
    gossip_fanout = 4";

/// `DefaultLANConfig` from hashicorp/memberlist's config.go, with uniform peers.
const MEMBERLIST_LAN: &str = "
    sync = 'rumor'
    protocol_period = '1s'
    probe_timeout = '500ms'
    indirect_probes = 3
    suspicion_mult = 4.0
    suspicion_max_mult = 6.0
    gossip_interval = '200ms'
    gossip_fanout = 3
    retransmit_mult = 4";

/// `DefaultWANConfig` from hashicorp/memberlist's config.go, with uniform peers.
const MEMBERLIST_WAN: &str = "
    sync = 'rumor'
    protocol_period = '5s'
    probe_timeout = '3s'
    indirect_probes = 3
    suspicion_mult = 6.0
    suspicion_max_mult = 6.0
    gossip_interval = '500ms'
    gossip_fanout = 4
    retransmit_mult = 4";
