use std::{sync::Arc, time::Duration};

use rumormill_protocol::{
    Contradiction, MAX_VALUE_BYTES, NodeId, Preset, Product, ProtocolTraits, Range, SettingValue, Settings,
    Similar, choices, settings,
};

use super::{names, products::PRODUCTS, renaming::Renaming, ring, serf, user_message, zones::ZoneRoles};

/// An interval, or 0 for never.
const INTERVAL_OR_NEVER: Range =
    Range::Duration { least: Duration::ZERO, most: Duration::from_secs(24 * 60 * 60) };

/// Serf's `ReconnectInterval`.
const SERF_RECONNECT_INTERVAL: Duration = Duration::from_secs(30);

settings! {
    /// The settings of memberlist, under memberlist's names. The defaults are those of `DefaultLANConfig`.
    pub struct MemberlistSettings {
        /// Number of nodes that each round of gossip goes to.
        gossip_nodes: usize = 3, Range::whole(1, 64);
        /// Time between two rounds of gossip.
        gossip_interval: Duration = Duration::from_millis(200), Range::INTERVAL;
        /// How long a dead member still receives gossip, so that it can refute its death.
        gossip_to_the_dead_time: Duration = Duration::from_secs(30), Range::INTERVAL;
        /// How long a member must be dead before it can return at a new address, as a restarted pod does.
        /// Other nodes ignore it until then. With 0, they ignore it until they forget the dead member.
        /// The default with the protocol name "consul" is 30 s.
        dead_node_reclaim_time: Duration = Duration::ZERO, INTERVAL_OR_NEVER;
        /// Time between two probes by one node.
        probe_interval: Duration = Duration::from_secs(1), Range::INTERVAL;
        /// How long a node waits for an ack before it asks others to probe.
        /// From `probe_interval` on, no time is left for indirect probes.
        probe_timeout: Duration = Duration::from_millis(500), Range::INTERVAL;
        /// Number of members that are asked to probe a member that does not answer.
        indirect_checks: usize = 3, Range::whole(0, 64);
        /// How a node chooses random members for indirect probes, gossip and push/pulls.
        member_choice: MemberChoice = MemberChoice::Draws, MemberChoice::RANGE;
        /// Each message is gossiped `retransmit_mult` × ⌈log10(nodes + 1)⌉ times.
        retransmit_mult: usize = 4, Range::whole(1, 64);
        /// Shortest suspicion timeout = `suspicion_mult` × max(1, log10(nodes)) × `probe_interval`. A higher value means fewer
        /// false alarms and slower detection.
        suspicion_mult: usize = 4, Range::whole(1, 64);
        /// Longest suspicion timeout, as a multiple of the shortest. With 1, confirmations do not shorten a suspicion.
        suspicion_max_timeout_mult: usize = 6, Range::whole(1, 64);
        /// Whether a node pings a suspect once more before it declares the suspect dead.
        /// An ack ends the suspicion. No release of memberlist does this. It is a proposed repair.
        ping_before_dead: Switch = Switch::Off, Switch::RANGE;
        /// Whether a node waits before it declares others dead, if it got no ack from anybody for four
        /// `probe_interval`. It waits for up to three times the longest suspicion.
        /// No release of memberlist does this. It is a proposed repair.
        judge_only_when_connected: Switch = Switch::Off, Switch::RANGE;
        /// A node with problems of its own waits longer for acks, by up to this factor. 1 switches this off.
        awareness_max_multiplier: usize = 8, Range::whole(1, 64);
        /// Time between two push/pulls of a node, in a cluster of up to 32 nodes. It doubles at 33 nodes and triples at 65.
        push_pull_interval: Duration = Duration::from_secs(30), Range::INTERVAL;
        /// Whether nodes run Serf above memberlist, as agents of Consul, Serf and Nomad do. Serf adds
        /// user events, announcements of joins and leaves, and the defaults `coordinates = "on"`
        /// and `reconnect_interval = "30s"`.
        serf: bool = false, Range::Flag, Cluster;
        /// Time between two attempts of a node to reconnect to failed members. Serf and Docker Swarm try
        /// one of them, Alertmanager all. With 0s, nodes never try it, and a cluster can stay split
        /// after a partition.
        reconnect_interval: Duration = Duration::ZERO, INTERVAL_OR_NEVER;
        /// Time between two joins of a node through its seed nodes, which can heal a split cluster.
        /// With 0s, a node joins only at its start.
        rejoin_interval: Duration = Duration::ZERO, INTERVAL_OR_NEVER;
        /// When a node joins again after `rejoin_interval`.
        rejoin_when: RejoinWhen = RejoinWhen::Always, RejoinWhen::RANGE;
        /// Members are missing for `rejoin_when` while a node has fewer live ones, including itself. 0 means `cluster.nodes`.
        expected_members: usize = 0, Range::whole(0, 1_000_000);
        /// Time between two heartbeats of a node in the ring of Grafana's dskit. Each heartbeat goes to all nodes,
        /// with all tokens of its node. With 0s there is no ring, and a large simulation is much faster.
        ring_heartbeat_period: Duration = Duration::ZERO, INTERVAL_OR_NEVER, Cluster;
        /// Number of tokens of each node in the ring. Each token adds 5 bytes to a heartbeat.
        ring_tokens: usize = 128, Range::whole(0, ring::TOKENS_MAX as u64), Cluster;
        /// Whether acks carry network coordinates.
        coordinates: Coordinates = Coordinates::Off, Coordinates::RANGE;
        /// Whether messages are encrypted, as with Consul's key `encrypt`. It adds 29 bytes to each datagram.
        encrypt: bool = false, Range::Flag, Cluster;
        /// Whether messages are compressed if that makes them shorter.
        compress: bool = true, Range::Flag, Cluster;
        /// How nodes send pings, acks and gossip.
        packets: Packets = Packets::Udp, Packets::RANGE, Cluster;
        /// The effect of a false death on the services of the member. Operators of Docker Swarm find services by names in DNS.
        services: Services = Services::None, Services::RANGE, Cluster;
        /// Tags of each member. They are part of announcements and push/pulls.
        tags: Tags = Tags::None, Tags::RANGE, Cluster;
        /// Pattern of the members' names. `{}` is the number of the node, and each `?` is a letter or digit that
        /// looks random. It needs `{}` or at least four `?`. The default with the protocol name "nomad"
        /// is `n{}.global`, and "alertmanager" has names of 26 letters.
        name: &'static str = names::NUMBERED, Range::Text { most: 128 }, Cluster;
        /// Whether a node draws a new name at each start. Others accept it immediately, also at a new address.
        /// The old name stays behind, and is declared dead.
        randomize_name: bool = false, Range::Flag, Cluster;
        /// Whether gossip and push/pulls stay inside zones, as in Grafana's dskit.
        /// Probes always go to all zones, and carry news as well.
        zone_routing: ZoneRouting = ZoneRouting::Off, ZoneRouting::RANGE;
        /// Number of members of each zone that connect it with the other zones, if `zone_routing` is on.
        /// These are the members with the lowest numbers.
        bridges_per_zone: usize = 3, Range::whole(1, 64);
    }
}

choices! {
    /// Whether acks carry network coordinates.
    pub enum Coordinates {
        /// As in Serf and Consul.
        On = "on",
        /// As in programs that use memberlist without Serf.
        Off = "off",
    }
}

choices! {
    /// When a node joins again through its seed nodes.
    pub enum RejoinWhen {
        /// After each interval. Source: Grafana's dskit.
        Always = "always",
        /// Only while it has fewer than `expected_members`. Source: Weaviate, pull request 10698.
        Missing = "missing",
        /// Only through the seed nodes that are not among its live members.
        /// Source: Alertmanager, `refresh` in `cluster/cluster.go`.
        SeedMissing = "seed-missing",
    }
}

choices! {
    /// The transport of pings, acks and gossip. Complete tables always use TCP.
    pub enum Packets {
        /// UDP, with up to 1,400 bytes in a packet.
        Udp = "udp",
        /// TCP, with a new connection for each packet, and up to 10 MiB in it. A second ping over TCP is left out.
        /// Source: Grafana's dskit, as in Loki, Mimir and Tempo.
        Tcp = "tcp",
        /// UDP, but the writer sends a write above 700 bytes to each live member over TCP. Writes are text,
        /// and nodes gossip shorter ones with `gossip_nodes` instead of `retransmit_mult`.
        /// Source: Alertmanager, `cluster/channel.go`.
        Alertmanager = "alertmanager",
    }
}

choices! {
    /// The effect of a declaration of death on the member's services.
    pub enum Services {
        /// Members have no services.
        None = "none",
        /// It hides them until the member is alive again. Source: Docker Swarm since moby/moby#53142.
        Hidden = "hidden",
        /// It deletes them. They return with the second of two exchanges with other nodes, after up to a minute.
        /// Source: Docker Swarm before moby/moby#53142.
        Deleted = "deleted",
    }
}

choices! {
    /// Whether nodes follow a rule.
    pub enum Switch {
        /// They follow it.
        On = "on",
        /// They do not follow it, like all releases of memberlist.
        Off = "off",
    }
}

choices! {
    /// How a node chooses random members.
    pub enum MemberChoice {
        /// It draws at most three times for each member, so it can miss members of a small cluster.
        /// Source: memberlist up to 0.5.4, as in Consul, Serf and Nomad.
        Draws = "draws",
        /// It misses no member of a small cluster. Source: memberlist 0.6.0.
        Exhaustive = "exhaustive",
    }
}

choices! {
    /// The tags of a member.
    pub enum Tags {
        /// As in a Serf agent without tags of its own, or in Alertmanager.
        None = "none",
        /// As in a Consul client agent, with 125 bytes. This is the default with the protocol name "consul".
        Consul = "consul",
        /// As in a Nomad server, with 195 bytes. This is the default with the protocol name "nomad".
        Nomad = "nomad",
        /// Zone and role, with 13 bytes. This is the default with `zone_routing`.
        Dskit = "dskit",
    }
}

choices! {
    /// The members that a node chooses for gossip and push/pulls.
    pub enum ZoneRouting {
        /// Members of all zones.
        Off = "off",
        /// Members of its own zone. Bridges also choose bridges of other zones. Source: dskit, pull request 762.
        Strict = "strict",
        /// Like strict, but members of all zones while a zone has no live bridge. Source: dskit, pull requests 798 and 800.
        Failover = "failover",
    }
}

/// The preset for the pool of Consul's servers in several data centres.
pub(super) const CONSUL_WAN: &str = "consul-wan";

/// The settings of `DefaultWANConfig` that differ from `DefaultLANConfig`, with this number of `gossip_nodes`.
const fn wan(gossip_nodes: u64) -> [(&'static str, SettingValue); 7] {
    [
        ("gossip_nodes", SettingValue::Whole(gossip_nodes)),
        ("gossip_interval", SettingValue::Duration(Duration::from_millis(500))),
        ("gossip_to_the_dead_time", SettingValue::Duration(Duration::from_secs(60))),
        ("probe_interval", SettingValue::Duration(Duration::from_secs(5))),
        ("probe_timeout", SettingValue::Duration(Duration::from_secs(3))),
        ("suspicion_mult", SettingValue::Whole(6)),
        ("push_pull_interval", SettingValue::Duration(Duration::from_secs(60))),
    ]
}

impl Settings for MemberlistSettings {
    const SIMILAR: &'static [Similar] = &[
        Similar {
            software: &["cortex"],
            product: Some("mimir"),
            differs: "Cortex has its own copy of this code, so its keys and defaults can differ",
        },
        Similar {
            software: &["docker", "moby"],
            product: Some("swarm"),
            differs: "only the overlay networks of Swarm gossip, and its managers use Raft",
        },
    ];

    const PRODUCTS: &'static [Product] = PRODUCTS;

    const PRESETS: &'static [Preset] = &[
        Preset {
            name: "lan",
            meaning: "memberlist's DefaultLANConfig, which Serf and Consul use.",
            values: &[],
        },
        Preset {
            name: "wan",
            meaning: "memberlist's DefaultWANConfig, which Nomad's servers use.",
            values: &wan(4),
        },
        Preset {
            name: CONSUL_WAN,
            meaning: "Like wan, but with gossip_nodes = 3. Consul's servers use it between data centres.",
            values: &wan(3),
        },
        Preset {
            name: "local",
            meaning: "memberlist's DefaultLocalConfig, for nodes on one machine.",
            values: &[
                ("gossip_interval", SettingValue::Duration(Duration::from_millis(100))),
                ("gossip_to_the_dead_time", SettingValue::Duration(Duration::from_secs(15))),
                ("probe_timeout", SettingValue::Duration(Duration::from_millis(200))),
                ("indirect_checks", SettingValue::Whole(1)),
                ("retransmit_mult", SettingValue::Whole(2)),
                ("suspicion_mult", SettingValue::Whole(3)),
                ("push_pull_interval", SettingValue::Duration(Duration::from_secs(15))),
            ],
        },
    ];

    fn fit(&mut self, is_set: impl Fn(&str) -> bool) {
        if self.serf && !is_set("coordinates") {
            self.coordinates = Coordinates::On;
        }
        if self.serf && !is_set("reconnect_interval") {
            self.reconnect_interval = SERF_RECONNECT_INTERVAL;
        }
    }

    fn check(&self) -> Result<(), Contradiction> {
        names::check(self.name)
    }

    fn traits(&self) -> ProtocolTraits {
        let (write_bytes_max, write_limit) = match self.packets {
            _ if self.serf => (serf::WRITE_BYTES_MAX, " in a user event of 512 bytes"),
            Packets::Alertmanager => (MAX_VALUE_BYTES, ""),
            Packets::Udp => (user_message::write_bytes_max(self), " in a UDP packet of 1400 bytes"),
            Packets::Tcp => (user_message::write_bytes_max(self), " in a packet of 10 MiB"),
        };
        let follows = match self.services {
            Services::None if self.serf => "memberlist 0.2.2 with Serf 0.9.4",
            Services::None => "memberlist 0.2.2",
            Services::Hidden => "Docker Swarm since moby/moby#53142",
            Services::Deleted => "Docker Swarm before moby/moby#53142",
        };
        ProtocolTraits {
            period: self.probe_interval,
            probe_timeout: Some(self.probe_timeout),
            gossip_interval: self.gossip_interval,
            writes_are_events: true,
            leave_time: super::leave::time_max(self.serf),
            // With gossip alone, the rate of writes is too low for old writes to delay new ones.
            accumulates_writes: !self.serf && self.packets == Packets::Alertmanager,
            write_bytes_max: Some(write_bytes_max),
            text_encoding: (self.packets == Packets::Alertmanager)
                .then_some(rumormill_protocol::TextEncoding::Letters),
            write_limit,
            follows_moves: true,
            hides: (self.services != Services::None).then_some("services in DNS"),
            follows: Some(follows),
            ..ProtocolTraits::default()
        }
    }
}

impl MemberlistSettings {
    /// The time between two push/pulls of a node in a cluster of `nodes` members.
    pub fn push_pull_every(&self, nodes: usize) -> Duration {
        const SCALED_FROM: f64 = 32.0;
        let doublings = (nodes.max(1) as f64 / SCALED_FROM).log2().ceil().max(0.0);
        self.push_pull_interval * (doublings as u32 + 1)
    }
}

/// The settings of a [`Memberlist`](super::Memberlist) node, the zones of all members, and the seeds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemberlistConfig {
    /// The settings of the scenario.
    pub settings: MemberlistSettings,
    /// The zone and the role of each member. `None` without zones.
    pub zones: Option<Arc<ZoneRoles>>,
    /// The seeds that a node uses with `rejoin_interval` if it is a member from the start.
    pub seeds: Vec<NodeId>,
    /// The members that nodes become when they restart.
    pub renaming: Renaming,
}

impl From<MemberlistSettings> for MemberlistConfig {
    fn from(settings: MemberlistSettings) -> Self {
        Self { settings, ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn push_pulls_become_rarer_above_32_nodes() {
        let intervals = [1, 32, 33, 64, 65, 1_000, 2_500, 10_000]
            .map(|nodes| MemberlistSettings::default().push_pull_every(nodes).as_secs());
        assert_eq!(intervals, [30, 30, 60, 60, 90, 180, 240, 300]);
    }
}
