//! The settings of the node as a scenario names them.

use std::time::Duration;

use rumormill_protocol::{
    KeyExpiry, Preset, ProtocolTraits, Range, SettingConflict, SettingValue, Settings, SyncTraits, choices,
    settings,
};

use crate::{Compression, Config, ElectionMode, Lifeguard, Peers, SyncStrategy, sync::SyncSetting};

const MULTIPLIER: Range = Range::number(1.0, 100.0);

settings! {
    /// `[node]` of our own node. The defaults are memberlist's published LAN values, on partners that stay the same for long.
    pub struct NodeSettings {
        /// The sync strategy: how writes spread. `--sync` sets it too.
        sync: SyncStrategy = SyncStrategy::DEFAULT, SyncStrategy::RANGE, Cluster;
        /// Time between two rounds of a periodic strategy. An exchange that is still under way delays the next one.
        sync_interval: Duration = Duration::from_secs(1), Range::INTERVAL;
        /// Number of distinct peers per round of a periodic strategy. A node with fewer neighbors syncs with all of them.
        fanout: usize = 1, Range::integer(1, 64);
        /// Time between two probes by one node. While all partners answer, a node with partners probes in every second period.
        protocol_period: Duration = Duration::from_secs(1), Range::INTERVAL;
        /// How long a probe waits for its answer before other nodes are asked to probe too.
        probe_timeout: Duration = Duration::from_millis(500), Range::INTERVAL;
        /// Number of other nodes that are asked to probe a node that does not answer.
        indirect_probes: usize = 3, Range::integer(0, 32);
        /// Length of a suspicion: suspicion_mult × log10(nodes) × protocol_period, with log10(nodes) at least 1.
        /// If partners confirm it, 1.55 replaces log10(nodes).
        suspicion_mult: f64 = 4.0, MULTIPLIER;
        /// With Lifeguard's suspicion, a suspicion that no other node confirms lasts this many times as long.
        suspicion_max_mult: f64 = 6.0, MULTIPLIER;
        /// Parts of Lifeguard (arXiv 1707.00788) in use.
        lifeguard: LifeguardMode = LifeguardMode::All, LifeguardMode::RANGE;
        /// Time between two rounds of gossip, while there is news. Periodic strategies use `sync_interval` instead.
        gossip_interval: Duration = Duration::from_millis(200), Range::INTERVAL;
        /// Number of peers per gossip round. These rounds carry rumors, membership updates among uniform peers,
        /// and the announcements of a busy tree.
        gossip_fanout: usize = 3, Range::integer(1, 64);
        /// Which members a node probes and syncs with. Only strategies that keep no state per link, such as full and
        /// digest, work with both kinds.
        peers: PeersMode = PeersMode::Auto, PeersMode::RANGE;
        /// Number of partners of a node; an even number.
        neighbors: usize = 8, Range::integer(2, 64);
        /// Number of children of a node in the tree of writes. More children make the tree faster, and the busiest uplink fuller.
        children: usize = 3, Range::integer(2, 64);
        /// Under load, the time between two batches of writes over a link of the tree.
        /// The first writes after a quiet time do not wait.
        batch_interval: Duration = Duration::from_millis(20), Range::Duration {
            least: Duration::ZERO,
            most: Duration::from_secs(1),
        };
        /// Whether partners lie in the node's own zone, all but two. Each node knows the zone of each member.
        zone_aware: bool = false, Range::Flag;
        /// Average time after which a node dials one new partner, in place of an old one.
        rotate_every: Duration = Duration::from_secs(180), Range::INTERVAL;
        /// Time from the goodbye of a node until the others drop its name and its keys. Crashed nodes and hot keys do not expire.
        expire_after: Duration = Duration::from_secs(60), Range::Duration {
            least: Duration::from_secs(1),
            most: Duration::from_secs(86_400),
        }, Cluster;
        /// Compression of large messages.
        compression: Compression = Compression::Zstd, Compression::RANGE;
        /// Number of times that one node sends a membership update: retransmit_mult × ⌈log10(nodes + 1)⌉.
        retransmit_mult: usize = 4, Range::integer(1, 100);
        /// Whether nodes elect a leader.
        election: Election = Election::Off, Election::RANGE, Cluster;
        /// How long a vote for the leader lasts.
        election_lease: Duration = Duration::from_secs(4), Range::Duration {
            least: Duration::from_millis(100),
            most: Duration::from_secs(3_600),
        }, Cluster;
    }
}

choices! {
    /// Parts of Lifeguard in use.
    pub enum LifeguardMode {
        /// All parts.
        All = "all",
        /// None: plain SWIM.
        Off = "off",
        /// A node that misses answers waits longer for the next ones.
        Probe = "probe",
        /// A suspicion ends sooner if other nodes confirm it.
        Suspicion = "suspicion",
        /// The next probe tells a node that it is suspected.
        Buddy = "buddy",
    }
}

choices! {
    /// Which members a node probes and gossips with.
    pub enum PeersMode {
        /// The sync strategy's default.
        Auto = "auto",
        /// A few partners that stay the same for a long time, over open connections.
        Sticky = "sticky",
        /// Random members. Connections open when needed, and stay open while there is room.
        Uniform = "uniform",
    }
}

choices! {
    /// Whether nodes elect a leader.
    pub enum Election {
        /// They do not.
        Off = "off",
        /// By the votes of a majority of all members.
        Majority = "majority",
    }
}

impl NodeSettings {
    /// The members that a node probes and gossips with.
    pub fn kind_of_peers(&self) -> Peers {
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
        let is_sticky = node.kind_of_peers() == Peers::Sticky;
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
            peers: node.kind_of_peers(),
            sync: node.sync,
            sync_interval: if_read(SyncSetting::SyncInterval).sync_interval,
            fanout: if_read(SyncSetting::Fanout).fanout,
            compression: node.compression,
            retransmit_mult: if_gossiped(SyncSetting::RetransmitMult).retransmit_mult,
            election: match node.election {
                Election::Off => ElectionMode::Off,
                Election::Majority => ElectionMode::Majority { lease: node.election_lease },
            },
            zones: None,
            seed_nodes: Vec::new(),
            pool: None,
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
        Preset { name: "lan", description: "The defaults.", values: &[] },
        Preset { name: "wan", description: "For nodes that are far from each other.", values: WAN },
        Preset {
            name: "memberlist-lan",
            description: "Our node with the settings of memberlist's DefaultLANConfig (Consul, Serf).",
            values: MEMBERLIST_LAN,
        },
        Preset {
            name: "memberlist-wan",
            description: "Our node with the settings of memberlist's DefaultWANConfig.",
            values: MEMBERLIST_WAN,
        },
    ];

    /// Sets `probe_timeout` to half of `protocol_period`, unless the user has set it or it is shorter than the period.
    fn fit(&mut self, is_set: impl Fn(&str) -> bool) {
        if !is_set("probe_timeout") && self.probe_timeout >= self.protocol_period {
            self.probe_timeout = self.protocol_period / 2;
        }
    }

    fn check(&self) -> Result<(), SettingConflict> {
        let wrong = |setting, problem, fix| Err(SettingConflict { setting, problem, fix });
        let period = self.protocol_period;
        if self.probe_timeout >= period {
            let problem =
                format!("is {:?}, not below node.protocol_period of {period:?}", self.probe_timeout);
            return wrong("probe_timeout", problem, "lower it, or lengthen the period");
        }
        let is_sticky = self.kind_of_peers() == Peers::Sticky;
        if is_sticky && self.rotate_every < period {
            let problem = format!("is {:?}, below node.protocol_period of {period:?}", self.rotate_every);
            return wrong("rotate_every", problem, "raise it: partners would leave before they are probed");
        }
        if !self.sync.definition().peers.contains(&self.kind_of_peers()) {
            let problem =
                format!("is \"{}\", which the sync strategy {} does not support", self.peers, self.sync);
            return wrong(
                "peers",
                problem,
                "leave it out, or choose --sync full or digest, which support both kinds",
            );
        }
        if !self.neighbors.is_multiple_of(2) {
            let problem = format!("is {}, an odd number", self.neighbors);
            return wrong("neighbors", problem, "use an even number: each ring gives a node two partners");
        }
        Ok(())
    }

    fn traits(&self) -> ProtocolTraits {
        let definition = self.sync.definition();
        ProtocolTraits {
            sync: Some(SyncTraits {
                strategy: self.sync.name(),
                description: definition.description,
                interval: definition.is_periodic.then_some(self.sync_interval),
            }),
            period: self.protocol_period,
            probe_timeout: Some(self.probe_timeout),
            gossip_interval: self.gossip_interval,
            election_lease: (self.election == Election::Majority).then_some(self.election_lease),
            has_consensus: true,
            boots_with_history: true,
            shares_stores: true,
            // The clock of a node can run twice as fast, and the node rounds to whole seconds.
            key_expiry: KeyExpiry {
                after_leave: Some(self.expire_after.saturating_sub(Duration::from_secs(1)) / 2),
                ..KeyExpiry::default()
            },
            uses_zstd: self.compression == Compression::Zstd,
            ..ProtocolTraits::default()
        }
    }
}

const fn seconds(seconds: u64) -> SettingValue {
    SettingValue::Duration(Duration::from_secs(seconds))
}

const fn millis(millis: u64) -> SettingValue {
    SettingValue::Duration(Duration::from_millis(millis))
}

/// The values of memberlist's `DefaultWANConfig`, for a node with partners.
const WAN: &[(&str, SettingValue)] = &[
    ("protocol_period", seconds(5)),
    ("probe_timeout", seconds(3)),
    ("suspicion_mult", SettingValue::Number(6.0)),
    ("gossip_interval", millis(500)),
    ("gossip_fanout", SettingValue::Integer(4)),
];

/// `DefaultLANConfig` in config.go of hashicorp/memberlist, on random members instead of partners.
const MEMBERLIST_LAN: &[(&str, SettingValue)] = &[
    ("sync", SettingValue::Name("rumor")),
    ("protocol_period", seconds(1)),
    ("probe_timeout", millis(500)),
    ("indirect_probes", SettingValue::Integer(3)),
    ("suspicion_mult", SettingValue::Number(4.0)),
    ("suspicion_max_mult", SettingValue::Number(6.0)),
    ("gossip_interval", millis(200)),
    ("gossip_fanout", SettingValue::Integer(3)),
    ("retransmit_mult", SettingValue::Integer(4)),
];

/// `DefaultWANConfig` in config.go of hashicorp/memberlist, on random members instead of partners.
const MEMBERLIST_WAN: &[(&str, SettingValue)] = &[
    ("sync", SettingValue::Name("rumor")),
    ("protocol_period", seconds(5)),
    ("probe_timeout", seconds(3)),
    ("indirect_probes", SettingValue::Integer(3)),
    ("suspicion_mult", SettingValue::Number(6.0)),
    ("suspicion_max_mult", SettingValue::Number(6.0)),
    ("gossip_interval", millis(500)),
    ("gossip_fanout", SettingValue::Integer(4)),
    ("retransmit_mult", SettingValue::Integer(4)),
];
