//! Settings and presets for the memberlist model.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{
    Error, Features, NodeId, Preset, Settings, Subject, choices,
    settings::{As, DAY, Integer, Interval, Span, cluster_wide},
    subject::{
        Detector, Gossip, History, Membership, Notes, Probes, State, SuspicionTimeout, Timing, WriteLog,
    },
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

use super::{names, serf, user_message};

/// The alias keeps serde from borrowing the string from its input.
type InternedStr = &'static str;

/// Serf's `ReconnectInterval`.
const SERF_RECONNECT_INTERVAL: Duration = Duration::from_secs(30);

/// memberlist settings, with the names and defaults of its `DefaultLANConfig`.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MemberlistSettings {
    /// Gossip fanout: the number of peers per round.
    #[default(3)]
    #[serde(with = "Integer::<1, 64>")]
    pub gossip_nodes: usize,
    /// Interval between gossip rounds.
    #[default(Duration::from_millis(200))]
    #[serde(with = "Interval")]
    pub gossip_interval: Duration,
    /// How long a dead member keeps receiving gossip, which gives it a chance to refute.
    #[default(Duration::from_secs(30))]
    #[serde(with = "Interval")]
    pub gossip_to_the_dead_time: Duration,
    /// How long a member must be dead before it can return at a new address, as a restarted pod does. If
    /// 0, the new address is ignored until the dead member has been reaped.
    #[serde(with = "Span::<0, DAY>")]
    pub dead_node_reclaim_time: Duration,
    /// Interval between a node's probes.
    #[default(Duration::from_secs(1))]
    #[serde(with = "Interval")]
    pub probe_interval: Duration,
    /// How long to wait for an ack before probing indirectly. A value of `probe_interval` or more
    /// leaves no time for indirect probes.
    #[default(Duration::from_millis(500))]
    #[serde(with = "Interval")]
    pub probe_timeout: Duration,
    /// Number of peers used for an indirect probe.
    #[default(3)]
    #[serde(with = "Integer::<0, 64>")]
    pub indirect_checks: usize,
    /// How a node chooses random members for indirect probes, gossip and push/pulls.
    #[default(MemberSelection::Random)]
    pub member_selection: MemberSelection,
    /// Each message is gossiped `retransmit_mult` × ⌈log10(nodes + 1)⌉ times.
    #[default(4)]
    #[serde(with = "Integer::<1, 64>")]
    pub retransmit_mult: usize,
    /// Scales the minimum suspicion timeout, which is `suspicion_mult` × max(1, log10(nodes)) ×
    /// `probe_interval`. Higher values mean fewer false positives but slower detection.
    #[default(4)]
    #[serde(with = "Integer::<1, 64>")]
    pub suspicion_mult: usize,
    /// Maximum suspicion timeout as a multiple of the minimum. With 1, confirmations don't shorten
    /// it.
    #[default(6)]
    #[serde(with = "Integer::<1, 64>")]
    pub suspicion_max_timeout_mult: usize,
    /// Whether to ping a suspect one last time before declaring it dead. An ack clears the
    /// suspicion. This is a proposed fix that no memberlist release includes.
    #[default(Switch::Off)]
    pub ping_before_dead: Switch,
    /// Whether a node that has received no acks for four probe intervals postpones declaring others
    /// dead, for up to three times the maximum suspicion timeout. This is a proposed fix that no
    /// memberlist release includes.
    #[default(Switch::Off)]
    pub defer_dead_when_isolated: Switch,
    /// Maximum factor by which an unhealthy node slows its probing (Lifeguard). 1 disables this.
    #[default(8)]
    #[serde(with = "Integer::<1, 64>")]
    pub awareness_max_multiplier: usize,
    /// Push/pull interval for clusters of up to 32 nodes. It doubles at 33 nodes, triples at
    /// 65, and so on.
    #[default(Duration::from_secs(30))]
    #[serde(with = "Interval")]
    pub push_pull_interval: Duration,
    /// The deadline of a dial, and then of the exchange (`TCPTimeout`). It is not a key, so only a preset changes it.
    #[default(Duration::from_secs(10))]
    #[serde(deserialize_with = "Interval::deserialize", skip_serializing)]
    #[schemars(skip)]
    pub tcp_timeout: Duration,
    /// Whether to run Serf on top of memberlist, as Consul and Nomad do. Serf adds user events and
    /// join and leave intents, and changes the defaults to `coordinates = "on"` and
    /// `reconnect_interval = "30s"`.
    #[schemars(transform = cluster_wide)]
    pub serf: bool,
    /// Interval between attempts to reconnect to one failed member (with Serf) or all of them
    /// (without). 0s disables this, so a cluster may stay split after a partition.
    #[serde(with = "Span::<0, DAY>")]
    pub reconnect_interval: Duration,
    /// Interval between rejoins through the seeds, which can heal a split cluster. With 0s, a node
    /// only joins at startup.
    #[serde(with = "Span::<0, DAY>")]
    pub rejoin_interval: Duration,
    /// Whether acks carry network coordinates.
    #[default(Coordinates::Off)]
    pub coordinates: Coordinates,
    /// Whether to add the overhead of encryption (Consul's `encrypt`), which is 29 bytes per
    /// datagram.
    #[schemars(transform = cluster_wide)]
    pub encrypt: bool,
    /// Whether to compress messages with LZW.
    #[default(true)]
    #[schemars(transform = cluster_wide)]
    pub compress: bool,
    /// Member tags, which are included in `Alive` messages and push/pulls.
    #[default(Tags::None)]
    #[schemars(transform = cluster_wide)]
    pub tags: Tags,
    /// Pattern for member names, where `{}` is the node ID and each `?` is a pseudorandom letter or
    /// digit. Must contain `{}` or at least four `?`.
    #[default(names::DEFAULT_PATTERN)]
    #[serde(with = "As::<names::Pattern>")]
    #[schemars(transform = cluster_wide)]
    pub name: InternedStr,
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
        Preset { name: "lan", description: "memberlist's DefaultLANConfig.", values: "" },
        Preset {
            name: "wan",
            description: "memberlist's DefaultWANConfig.",
            values: "
                gossip_nodes = 4
                gossip_interval = '500ms'
                gossip_to_the_dead_time = '60s'
                probe_interval = '5s'
                probe_timeout = '3s'
                suspicion_mult = 6
                push_pull_interval = '60s'
                tcp_timeout = '30s'",
        },
        Preset {
            name: "local",
            description: "memberlist's DefaultLocalConfig, for nodes on one machine.",
            values: "
                gossip_interval = '100ms'
                gossip_to_the_dead_time = '15s'
                probe_timeout = '200ms'
                indirect_checks = 1
                retransmit_mult = 2
                suspicion_mult = 3
                push_pull_interval = '15s'
                tcp_timeout = '1s'",
        },
        Preset {
            name: "serf",
            description: "A Serf agent's defaults: `lan` with the Serf layer.",
            values: "serf = true",
        },
        Preset {
            name: "consul",
            description: "A Consul 1.17 client's defaults: `serf` with Consul's tags and reclaim time.",
            values: "
                serf = true
                tags = 'consul'
                dead_node_reclaim_time = '30s'",
        },
        Preset {
            name: "consul-wan",
            description: "Like `consul`, with the timing that Consul uses between datacenters.",
            values: "
                serf = true
                tags = 'consul'
                dead_node_reclaim_time = '30s'
                gossip_interval = '500ms'
                gossip_to_the_dead_time = '60s'
                probe_interval = '5s'
                probe_timeout = '3s'
                suspicion_mult = 6
                push_pull_interval = '60s'
                tcp_timeout = '30s'",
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

    fn check(&self) -> Result<(), Error> {
        names::check(self.name)
    }

    fn subject(&self) -> Subject {
        let (write_bytes_max, write_limit_reason) = if self.serf {
            (serf::MAX_WRITE_BYTES, " in a 512-byte user event")
        } else {
            (user_message::write_bytes_max(self), " in a 1400-byte UDP packet")
        };
        let model_of = if self.serf { "memberlist 0.2.2 with Serf 0.9.4" } else { "memberlist 0.2.2" };
        let warning = (self.probe_timeout > self.probe_interval).then(|| {
            format!(
                "`node.probe_timeout` ({:?}) exceeds `node.probe_interval` ({:?}), which leaves no time for \
                 indirect probes, so one lost packet can cause a suspicion. Lower the timeout or raise the \
                 interval.",
                self.probe_timeout, self.probe_interval
            )
        });

        Subject {
            supports: Features::default() | Features::ADDRESS_CHANGES,
            period: self.probe_interval,
            detector: Detector {
                probes: Some(Probes {
                    interval: Timing { key: "node.probe_interval", duration: self.probe_interval },
                    timeout: Timing { key: "node.probe_timeout", duration: self.probe_timeout },
                }),
                suspicion_timeout: Some(SuspicionTimeout::Logarithmic(
                    self.probe_interval * self.suspicion_mult as u32,
                )),
                ..Detector::default()
            },
            membership: Membership {
                uses_seeds: !self.rejoin_interval.is_zero(),
                leave_time: super::leave::max_duration(self.serf),
                ..Membership::default()
            },
            gossip: Gossip {
                interval: self.gossip_interval,
                fanout: Some(self.gossip_nodes),
                full_sync_interval: (!self.serf).then_some(self.push_pull_interval),
                full_sync_scale: Some(push_pull_scale),
                ..Gossip::default()
            },
            state: State {
                writes_are_events: true,
                history: Some(if self.serf {
                    History::Log(Arc::new(self.clone()))
                } else {
                    History::LastValues
                }),
                write_bytes_max: Some(write_bytes_max),
                write_limit_reason,
                ..State::default()
            },
            notes: Notes {
                model_of: Some(model_of),
                writes_revised_in: (!self.serf).then_some(2),
                warning,
                ..Notes::default()
            },
            ..Subject::default()
        }
    }
}

impl WriteLog for MemberlistSettings {
    fn capacity(&self, writers: usize, writes_per_second: f64, burst_writes: f64) -> usize {
        serf::buffered_events(self, writers, writes_per_second, burst_writes)
    }

    fn exchange_interval(&self, nodes: usize) -> Duration {
        self.scaled_push_pull_interval(nodes)
    }
}

impl MemberlistSettings {
    /// The push/pull interval, scaled for a cluster of `nodes` members.
    pub fn scaled_push_pull_interval(&self, nodes: usize) -> Duration {
        self.push_pull_interval * push_pull_scale(nodes)
    }
}

fn push_pull_scale(nodes: usize) -> u32 {
    const SCALED_FROM: f64 = 32.0;
    (nodes.max(1) as f64 / SCALED_FROM).log2().ceil().max(0.0) as u32 + 1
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
