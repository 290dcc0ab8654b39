//! Settings and presets for the memberlist model.

use std::time::Duration;

use rumormill_protocol::{
    NodeId, Preset, ProtocolCapabilities, Range, SettingConflict, SettingValue, Settings, choices, settings,
};

use super::{names, serf, user_message};
use crate::timing::milliseconds;

/// An interval, or 0 for never.
const INTERVAL_OR_NEVER: Range =
    Range::Duration { min: Duration::ZERO, max: Duration::from_secs(24 * 60 * 60) };

/// Serf's `ReconnectInterval`.
const SERF_RECONNECT_INTERVAL: Duration = Duration::from_secs(30);

settings! {
    /// memberlist settings, with the names and defaults of its `DefaultLANConfig`.
    pub struct MemberlistSettings {
        /// Gossip fanout: the number of peers per round.
        gossip_nodes: usize = 3, Range::integer(1, 64);
        /// Interval between gossip rounds.
        gossip_interval: Duration = Duration::from_millis(200), Range::INTERVAL;
        /// How long a dead member keeps receiving gossip, which gives it a chance to refute.
        gossip_to_the_dead_time: Duration = Duration::from_secs(30), Range::INTERVAL;
        /// How long a member must be dead before it can return at a new address, as a restarted pod does. If
        /// 0, the new address is ignored until the dead member has been reaped.
        dead_node_reclaim_time: Duration = Duration::ZERO, INTERVAL_OR_NEVER;
        /// Interval between a node's probes.
        probe_interval: Duration = Duration::from_secs(1), Range::INTERVAL;
        /// How long to wait for an ack before probing indirectly. A value of `probe_interval` or more
        /// leaves no time for indirect probes.
        probe_timeout: Duration = Duration::from_millis(500), Range::INTERVAL;
        /// Number of peers used for an indirect probe.
        indirect_checks: usize = 3, Range::integer(0, 64);
        /// How a node chooses random members for indirect probes, gossip and push/pulls.
        member_selection: MemberSelection = MemberSelection::Random, MemberSelection::RANGE;
        /// Each message is gossiped `retransmit_mult` × ⌈log10(nodes + 1)⌉ times.
        retransmit_mult: usize = 4, Range::integer(1, 64);
        /// Scales the minimum suspicion timeout, which is `suspicion_mult` × max(1, log10(nodes)) ×
        /// `probe_interval`. Higher values mean fewer false positives but slower detection.
        suspicion_mult: usize = 4, Range::integer(1, 64);
        /// Maximum suspicion timeout as a multiple of the minimum. With 1, confirmations don't shorten
        /// it.
        suspicion_max_timeout_mult: usize = 6, Range::integer(1, 64);
        /// Whether to ping a suspect one last time before declaring it dead. An ack clears the
        /// suspicion. This is a proposed fix that no memberlist release includes.
        ping_before_dead: Switch = Switch::Off, Switch::RANGE;
        /// Whether a node that has received no acks for four probe intervals postpones declaring others
        /// dead, for up to three times the maximum suspicion timeout. This is a proposed fix that no
        /// memberlist release includes.
        defer_dead_when_isolated: Switch = Switch::Off, Switch::RANGE;
        /// Maximum factor by which an unhealthy node slows its probing (Lifeguard). 1 disables this.
        awareness_max_multiplier: usize = 8, Range::integer(1, 64);
        /// Push/pull interval for clusters of up to 32 nodes. It doubles at 33 nodes, triples at
        /// 65, and so on.
        push_pull_interval: Duration = Duration::from_secs(30), Range::INTERVAL;
        /// Whether to run Serf on top of memberlist, as Consul and Nomad do. Serf adds user events and
        /// join and leave intents, and changes the defaults to `coordinates = "on"` and
        /// `reconnect_interval = "30s"`.
        serf: bool = false, Range::Flag, Cluster;
        /// Interval between attempts to reconnect to one failed member (with Serf) or all of them
        /// (without). 0s disables this, so a cluster may stay split after a partition.
        reconnect_interval: Duration = Duration::ZERO, INTERVAL_OR_NEVER;
        /// Interval between rejoins through the seeds, which can heal a split cluster. With 0s, a node
        /// only joins at startup.
        rejoin_interval: Duration = Duration::ZERO, INTERVAL_OR_NEVER;
        /// Whether acks carry network coordinates.
        coordinates: Coordinates = Coordinates::Off, Coordinates::RANGE;
        /// Whether to add the overhead of encryption (Consul's `encrypt`), which is 29 bytes per
        /// datagram.
        encrypt: bool = false, Range::Flag, Cluster;
        /// Whether to compress messages with LZW.
        compress: bool = true, Range::Flag, Cluster;
        /// Member tags, which are included in `Alive` messages and push/pulls.
        tags: Tags = Tags::None, Tags::RANGE, Cluster;
        /// Pattern for member names, where `{}` is the node ID and each `?` is a pseudorandom letter or
        /// digit. Must contain `{}` or at least four `?`.
        name: &'static str = names::DEFAULT_PATTERN, Range::Text { max: 128 }, Cluster;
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
    /// Whether a proposed fix is enabled.
    pub enum Switch {
        /// Enabled.
        On = "on",
        /// Disabled, as in every memberlist release.
        Off = "off",
    }
}

choices! {
    /// How a node chooses random members.
    pub enum MemberSelection {
        /// Up to three random draws per member, which can miss members in a small cluster. Used by
        /// memberlist up to 0.5.4, and by Consul, Serf and Nomad.
        Random = "random",
        /// Considers every member in a small cluster. Used by memberlist 0.6.0.
        Exhaustive = "exhaustive",
    }
}

choices! {
    /// The set of tags that members advertise.
    pub enum Tags {
        /// No tags, like a plain Serf agent.
        None = "none",
        /// A Consul client's tags (125 bytes).
        Consul = "consul",
        /// A Nomad server's tags (195 bytes).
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
            description: "A Serf agent's defaults: `lan` with the Serf layer.",
            values: &[("serf", SettingValue::Flag(true))],
        },
        Preset {
            name: "consul",
            description: "A Consul 1.17 client's defaults: `serf` with Consul's tags and reclaim time.",
            values: &[
                ("serf", SettingValue::Flag(true)),
                ("tags", SettingValue::Name(Tags::Consul.name())),
                milliseconds("dead_node_reclaim_time", 30_000),
            ],
        },
        Preset {
            name: "consul-wan",
            description: "Like `consul`, with the timing that Consul uses between datacenters.",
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

    fn adjust_defaults(&mut self, is_set: impl Fn(&str) -> bool) {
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

    fn capabilities(&self) -> ProtocolCapabilities {
        let (write_bytes_max, write_limit_reason) = if self.serf {
            (serf::WRITE_BYTES_MAX, " in a 512-byte user event")
        } else {
            (user_message::write_bytes_max(self), " in a 1400-byte UDP packet")
        };
        let model_of = if self.serf { "memberlist 0.2.2 with Serf 0.9.4" } else { "memberlist 0.2.2" };
        ProtocolCapabilities {
            period: self.probe_interval,
            probe_timeout: Some(self.probe_timeout),
            gossip_interval: self.gossip_interval,
            writes_are_events: true,
            leave_time: super::leave::max_duration(self.serf),
            write_bytes_max: Some(write_bytes_max),
            write_limit_reason,
            handles_address_changes: true,
            model_of: Some(model_of),
            ..ProtocolCapabilities::default()
        }
    }
}

impl MemberlistSettings {
    /// The push/pull interval, scaled for a cluster of `nodes` members.
    pub fn scaled_push_pull_interval(&self, nodes: usize) -> Duration {
        const SCALED_FROM: f64 = 32.0;
        let doublings = (nodes.max(1) as f64 / SCALED_FROM).log2().ceil().max(0.0);
        self.push_pull_interval * (doublings as u32 + 1)
    }
}

/// Configuration for a [`Memberlist`](super::Memberlist) node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemberlistConfig {
    /// Settings from the scenario.
    pub settings: MemberlistSettings,
    /// The seeds that a warm-booted node contacts every `rejoin_interval`.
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
            .map(|nodes| MemberlistSettings::default().scaled_push_pull_interval(nodes).as_secs());
        assert_eq!(intervals, [30, 30, 60, 60, 90, 180, 240, 300]);
    }
}
