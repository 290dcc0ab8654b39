//! Settings for the memberlist model.

use std::time::Duration;

use rumormill_protocol::{
    NodeId,
    settings::{As, DAY, Integer, Interval, Span, cluster_wide},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

use super::{Coordinates, MemberSelection, Switch, Tags, wire::names};

/// The alias keeps serde from borrowing the string from its input.
type InternedStr = &'static str;

/// Serf's `ReconnectInterval`.
pub(super) const SERF_RECONNECT_INTERVAL: Duration = Duration::from_secs(30);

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

impl MemberlistSettings {
    /// The push/pull interval, scaled for a cluster of `nodes` members.
    pub fn scaled_push_pull_interval(&self, nodes: usize) -> Duration {
        self.push_pull_interval * push_pull_scale(nodes)
    }
}

pub(super) fn push_pull_scale(nodes: usize) -> u32 {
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
