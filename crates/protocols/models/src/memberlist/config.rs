use std::time::Duration;

use rumormill_protocol::{
    NodeId, Preset, ProtocolTraits, Range, SettingConflict, SettingValue, Settings, choices, settings,
};

use super::{names, serf, user_message};
use crate::timing::milliseconds;

/// An interval, or 0 for never.
const INTERVAL_OR_NEVER: Range =
    Range::Duration { least: Duration::ZERO, most: Duration::from_secs(24 * 60 * 60) };

/// Serf's `ReconnectInterval`.
const SERF_RECONNECT_INTERVAL: Duration = Duration::from_secs(30);

settings! {
    /// The settings of memberlist, under memberlist's names. The defaults are those of `DefaultLANConfig`.
    pub struct MemberlistSettings {
        /// Number of nodes that each round of gossip goes to.
        gossip_nodes: usize = 3, Range::integer(1, 64);
        /// Time between two rounds of gossip.
        gossip_interval: Duration = Duration::from_millis(200), Range::INTERVAL;
        /// How long a dead member still receives gossip, so that it can refute its death.
        gossip_to_the_dead_time: Duration = Duration::from_secs(30), Range::INTERVAL;
        /// How long a member must be dead before it can return at a new address, as a restarted pod does.
        /// Other nodes ignore it until then. With 0, they ignore it until they forget the dead member.
        dead_node_reclaim_time: Duration = Duration::ZERO, INTERVAL_OR_NEVER;
        /// Time between two probes by one node.
        probe_interval: Duration = Duration::from_secs(1), Range::INTERVAL;
        /// How long a node waits for an ack before it asks others to probe.
        /// From `probe_interval` on, no time is left for indirect probes.
        probe_timeout: Duration = Duration::from_millis(500), Range::INTERVAL;
        /// Number of members that are asked to probe a member that does not answer.
        indirect_checks: usize = 3, Range::integer(0, 64);
        /// How a node chooses random members for indirect probes, gossip and push/pulls.
        member_selection: MemberSelection = MemberSelection::Random, MemberSelection::RANGE;
        /// Each message is gossiped `retransmit_mult` × ⌈log10(nodes + 1)⌉ times.
        retransmit_mult: usize = 4, Range::integer(1, 64);
        /// Shortest suspicion timeout = `suspicion_mult` × max(1, log10(nodes)) × `probe_interval`. A higher value means fewer
        /// false alarms and slower detection.
        suspicion_mult: usize = 4, Range::integer(1, 64);
        /// Longest suspicion timeout, as a multiple of the shortest. With 1, confirmations do not shorten a suspicion.
        suspicion_max_timeout_mult: usize = 6, Range::integer(1, 64);
        /// Whether a node pings a suspect once more before it declares the suspect dead.
        /// An ack ends the suspicion. No release of memberlist does this. It is a proposed repair.
        ping_before_dead: Switch = Switch::Off, Switch::RANGE;
        /// Whether a node waits before it declares others dead, if it got no ack from anybody for four
        /// `probe_interval`. It waits for up to three times the longest suspicion.
        /// No release of memberlist does this. It is a proposed repair.
        defer_dead_when_isolated: Switch = Switch::Off, Switch::RANGE;
        /// A node with problems of its own waits longer for acks, by up to this factor. 1 switches this off.
        awareness_max_multiplier: usize = 8, Range::integer(1, 64);
        /// Time between two push/pulls of a node, in a cluster of up to 32 nodes. It doubles at 33 nodes and triples at 65.
        push_pull_interval: Duration = Duration::from_secs(30), Range::INTERVAL;
        /// Whether nodes run Serf above memberlist, as agents of Consul, Serf and Nomad do. Serf adds
        /// user events, announcements of joins and leaves, and the defaults `coordinates = "on"`
        /// and `reconnect_interval = "30s"`.
        serf: bool = false, Range::Flag, Cluster;
        /// Time between two attempts of a node to reconnect to failed members. With Serf it tries one
        /// of them, otherwise all. With 0s it never tries, so a cluster can stay split after a partition.
        reconnect_interval: Duration = Duration::ZERO, INTERVAL_OR_NEVER;
        /// Time between two joins of a node through its seed nodes, which can heal a split cluster.
        /// With 0s, a node joins only at its start.
        rejoin_interval: Duration = Duration::ZERO, INTERVAL_OR_NEVER;
        /// Whether acks carry network coordinates.
        coordinates: Coordinates = Coordinates::Off, Coordinates::RANGE;
        /// Whether messages are encrypted, as with Consul's key `encrypt`. It adds 29 bytes to each datagram.
        encrypt: bool = false, Range::Flag, Cluster;
        /// Whether messages are compressed if that makes them shorter.
        compress: bool = true, Range::Flag, Cluster;
        /// Tags of each member. They are part of announcements and push/pulls.
        tags: Tags = Tags::None, Tags::RANGE, Cluster;
        /// Pattern of the members' names. `{}` is the number of the node, and each `?` is a letter or digit that
        /// looks random. It needs `{}` or at least four `?`.
        name: &'static str = names::NUMBERED, Range::Text { most: 128 }, Cluster;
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
    pub enum MemberSelection {
        /// It draws at most three times for each member, so it can miss members of a small cluster.
        /// Source: memberlist up to 0.5.4, as in Consul, Serf and Nomad.
        Random = "random",
        /// It misses no member of a small cluster. Source: memberlist 0.6.0.
        Exhaustive = "exhaustive",
    }
}

choices! {
    /// The tags of a member.
    pub enum Tags {
        /// As in a Serf agent without tags of its own.
        None = "none",
        /// As in a Consul client agent, with 125 bytes.
        Consul = "consul",
        /// As in a Nomad server, with 195 bytes.
        Nomad = "nomad",
    }
}

impl Settings for MemberlistSettings {
    const PRESETS: &'static [Preset] = &[
        Preset { name: "lan", description: "memberlist's DefaultLANConfig.", values: &[] },
        Preset {
            name: "wan",
            description: "memberlist's DefaultWANConfig.",
            values: &[
                ("gossip_nodes", SettingValue::Integer(4)),
                milliseconds("gossip_interval", 500),
                milliseconds("gossip_to_the_dead_time", 60_000),
                milliseconds("probe_interval", 5_000),
                milliseconds("probe_timeout", 3_000),
                ("suspicion_mult", SettingValue::Integer(6)),
                milliseconds("push_pull_interval", 60_000),
            ],
        },
        Preset {
            name: "local",
            description: "memberlist's DefaultLocalConfig, for nodes on one machine.",
            values: &[
                milliseconds("gossip_interval", 100),
                milliseconds("gossip_to_the_dead_time", 15_000),
                milliseconds("probe_timeout", 200),
                ("indirect_checks", SettingValue::Integer(1)),
                ("retransmit_mult", SettingValue::Integer(2)),
                ("suspicion_mult", SettingValue::Integer(3)),
                milliseconds("push_pull_interval", 15_000),
            ],
        },
        Preset {
            name: "serf",
            description: "A Serf agent's defaults: lan with the Serf layer.",
            values: &[("serf", SettingValue::Flag(true))],
        },
        Preset {
            name: "consul",
            description: "A Consul 1.17 client's defaults: serf with Consul's tags and reclaim time.",
            values: &[
                ("serf", SettingValue::Flag(true)),
                ("tags", SettingValue::Name(Tags::Consul.name())),
                milliseconds("dead_node_reclaim_time", 30_000),
            ],
        },
        Preset {
            name: "consul-wan",
            description: "Like consul, with the timing that Consul uses between datacenters.",
            values: &[
                ("serf", SettingValue::Flag(true)),
                ("tags", SettingValue::Name(Tags::Consul.name())),
                milliseconds("dead_node_reclaim_time", 30_000),
                milliseconds("gossip_interval", 500),
                milliseconds("gossip_to_the_dead_time", 60_000),
                milliseconds("probe_interval", 5_000),
                milliseconds("probe_timeout", 3_000),
                ("suspicion_mult", SettingValue::Integer(6)),
                milliseconds("push_pull_interval", 60_000),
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

    fn check(&self) -> Result<(), SettingConflict> {
        names::check(self.name)
    }

    fn traits(&self) -> ProtocolTraits {
        let (write_bytes_max, write_limit) = if self.serf {
            (serf::WRITE_BYTES_MAX, " in a user event of 512 bytes")
        } else {
            (user_message::write_bytes_max(self), " in a UDP packet of 1400 bytes")
        };
        let model_of = if self.serf { "memberlist 0.2.2 with Serf 0.9.4" } else { "memberlist 0.2.2" };
        ProtocolTraits {
            period: self.probe_interval,
            probe_timeout: Some(self.probe_timeout),
            gossip_interval: self.gossip_interval,
            writes_are_events: true,
            leave_time: super::leave::time_max(self.serf),
            write_bytes_max: Some(write_bytes_max),
            write_limit,
            handles_address_changes: true,
            model_of: Some(model_of),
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

/// The settings of a [`Memberlist`](super::Memberlist) node and its seed nodes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemberlistConfig {
    /// The settings of the scenario.
    pub settings: MemberlistSettings,
    /// The seeds that a node uses with `rejoin_interval` if it is a member from the start.
    pub seeds: Vec<NodeId>,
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
