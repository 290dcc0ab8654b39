//! The fault kinds and their properties.
//!
//! To add a kind, add a [`FaultKind`] variant and an arm in `FaultKind::spec`. Kind-specific keys go in
//! [`FaultSettings`].

use std::time::Duration;

use rumormill_protocol::{Range, choices, settings};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

choices! {
    /// A kind of fault.
    pub enum FaultKind {
        /// The nodes stop abruptly and permanently. Packets already in flight still arrive.
        Crash = "crash",
        /// The nodes leave gracefully. If `for` is set, they then restart with empty state and rejoin.
        Leave = "leave",
        /// The nodes crash, restart after `for` with the same IDs but empty state, and rejoin through the
        /// seed nodes.
        Restart = "restart",
        /// The nodes are suspended and later resume where they left off. Incoming packets queue in the
        /// kernel.
        Pause = "pause",
        /// The nodes keep running, but their packets are held in both directions until the fault ends (an
        /// "anomaly" in the Lifeguard paper).
        Block = "block",
        /// The nodes are partitioned from the rest of the cluster, but can still reach each other.
        Partition = "partition",
        /// Packets between the nodes and the rest of the cluster are lost at random, on top of
        /// `network.loss`.
        Loss = "loss",
        /// Packets between the nodes and the rest of the cluster are delayed.
        Slow = "slow",
        /// Large UDP packets between the nodes and the rest of the cluster are silently dropped, as with a
        /// firewall or a small path MTU. TCP is unaffected, because real hosts adapt their segment size.
        Filter = "filter",
        /// The nodes switch to a new encryption key one at a time, and nodes with different keys drop each
        /// other's packets. After `over`, the whole cluster has the new key. This models restarting Serf
        /// agents with a new key and no keyring.
        Rekey = "rekey",
        /// The nodes' clocks run fast or slow.
        Skew = "skew",
        /// The given number of new nodes join at once.
        JoinStorm = "join_storm",
    }
}

/// The static properties of a fault kind.
struct FaultSpec {
    target: FaultTarget,
    drops: Drops,
    /// Kind-specific keys. [`keys_of`] adds those implied by `target`.
    keys: &'static [(&'static str, Requirement)],
}

/// What a fault acts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultTarget {
    /// The nodes stop.
    Lifecycle,
    /// The nodes stay up, but are paused or blocked.
    Activity,
    /// Packets between two groups of nodes.
    ConnectionPool,
    /// Encryption keys.
    Keys,
    Clocks,
    /// New nodes join, and existing ones are unaffected.
    Members,
}

/// How much of the traffic between two groups a fault drops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Drops {
    Nothing,
    Partial,
    All,
}

/// Whether a fault needs a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requirement {
    Required,
    /// Falls back to the default in `FaultSettings`, if any.
    Optional,
    /// Falls back to this kind-specific value.
    Default(&'static str),
}

impl FaultKind {
    #[inline]
    const fn spec(self) -> &'static FaultSpec {
        use Requirement::{Optional, Required};
        match self {
            Self::Crash => &FaultSpec {
                target: FaultTarget::Lifecycle,
                drops: Drops::Nothing,
                keys: &[("host", Optional)],
            },
            Self::Leave => &FaultSpec {
                target: FaultTarget::Lifecycle,
                drops: Drops::Nothing,
                keys: &[("for", Optional)],
            },
            Self::Restart => &FaultSpec {
                target: FaultTarget::Lifecycle,
                drops: Drops::Nothing,
                keys: &[("for", Requirement::Default("1s")), ("host", Optional), ("address", Optional)],
            },
            Self::Pause => &FaultSpec {
                target: FaultTarget::Activity,
                drops: Drops::Nothing,
                keys: &[("for", Required)],
            },
            Self::Block => &FaultSpec {
                target: FaultTarget::Activity,
                drops: Drops::Nothing,
                keys: &[("for", Required), ("drain_per_packet", Optional)],
            },
            Self::Partition => &FaultSpec {
                target: FaultTarget::ConnectionPool,
                drops: Drops::All,
                keys: &[("for", Required), ("direction", Optional)],
            },
            Self::Loss => &FaultSpec {
                target: FaultTarget::ConnectionPool,
                drops: Drops::Partial,
                keys: &[("for", Required), ("direction", Optional), ("loss", Required)],
            },
            Self::Slow => &FaultSpec {
                target: FaultTarget::ConnectionPool,
                drops: Drops::Nothing,
                keys: &[("for", Required), ("direction", Optional), ("delay", Required)],
            },
            Self::Filter => &FaultSpec {
                target: FaultTarget::ConnectionPool,
                drops: Drops::Partial,
                keys: &[("for", Required), ("direction", Optional), ("max_udp_bytes", Required)],
            },
            Self::Rekey => {
                &FaultSpec { target: FaultTarget::Keys, drops: Drops::All, keys: &[("over", Required)] }
            }
            Self::Skew => &FaultSpec {
                target: FaultTarget::Clocks,
                drops: Drops::Nothing,
                keys: &[("for", Required), ("drift", Required)],
            },
            Self::JoinStorm => &FaultSpec { target: FaultTarget::Members, drops: Drops::Nothing, keys: &[] },
        }
    }

    /// Whether the fault stops its nodes. A node can be stopped at most once in a run, except by a recurring
    /// fault.
    #[inline]
    pub const fn stops_nodes(self) -> bool {
        matches!(self.spec().target, FaultTarget::Lifecycle)
    }

    /// Whether the fault pauses or blocks its nodes. Such a fault has no effect on a node that is down.
    #[inline]
    pub const fn suspends_nodes(self) -> bool {
        matches!(self.spec().target, FaultTarget::Activity)
    }

    /// Whether the fault affects traffic between two groups of nodes.
    #[inline]
    pub const fn affects_links(self) -> bool {
        matches!(self.spec().target, FaultTarget::ConnectionPool)
    }

    /// Whether the fault skews node clocks.
    #[inline]
    pub const fn affects_clocks(self) -> bool {
        matches!(self.spec().target, FaultTarget::Clocks)
    }

    /// Whether the fault drops all packets between two groups of nodes.
    #[inline]
    pub const fn is_partition(self) -> bool {
        matches!(self.spec().drops, Drops::All)
    }

    /// Whether the fault drops packets between two groups, and so may split the cluster.
    #[inline]
    pub const fn may_split_cluster(self) -> bool {
        !matches!(self.spec().drops, Drops::Nothing)
    }
}

impl Default for FaultKind {
    fn default() -> Self {
        Self::ALL[0]
    }
}

impl Serialize for FaultKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for FaultKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        let found = Self::ALL.iter().find(|kind| kind.name() == name);
        found.copied().ok_or_else(|| D::Error::custom(format!("unknown fault kind `{name}`")))
    }
}

/// The keys that `kind` accepts in addition to `at`, `kind` and `nodes`.
pub(super) fn keys_of(kind: FaultKind) -> Vec<(&'static str, Requirement)> {
    let kind_keys = kind.spec().keys;
    let mut keys = kind_keys.to_vec();
    if kind.stops_nodes() || kind == FaultKind::JoinStorm {
        keys.push(("over", Requirement::Optional));
    }

    // A fault can only recur if its nodes always recover from it.
    let always_ends =
        kind_keys.iter().any(|(name, requirement)| *name == "for" && *requirement != Requirement::Optional);
    if kind.suspends_nodes() || kind.stops_nodes() && always_ends {
        keys.extend(["every", "repeat_for", "timing"].map(|name| (name, Requirement::Optional)));
    }

    if kind.affects_links() {
        keys.push(("between", Requirement::Optional));
    }
    keys
}

pub(super) const HOUR: Duration = Duration::from_secs(3_600);
pub(super) const DAY: Duration = Duration::from_secs(24 * 3_600);
pub(super) const MILLISECOND: Duration = Duration::from_millis(1);

pub(super) const fn duration(min: Duration, max: Duration) -> Range {
    Range::Duration { min, max }
}

settings! {
    /// Settings that apply only to some fault kinds.
    pub struct FaultSettings {
        /// Whether the host stays up when its node crashes.
        host: HostState = HostState::Down, HostState::RANGE;
        /// Whether nodes keep their address across a restart.
        address: RestartAddress = RestartAddress::Same, RestartAddress::RANGE;
        /// Time that an unblocked node takes to process each queued packet. Simulation only.
        drain_per_packet: Duration = Duration::from_micros(50),
            duration(Duration::ZERO, Duration::from_millis(100));
        /// Repeat the fault at this interval, measured from start to start on each node.
        every: Duration = Duration::ZERO, duration(MILLISECOND, HOUR);
        /// Total duration of a recurring fault.
        repeat_for: Duration = Duration::ZERO, duration(MILLISECOND, DAY);
        /// Whether a recurring fault affects all its nodes at once.
        timing: RecurrenceTiming = RecurrenceTiming::Staggered, RecurrenceTiming::RANGE;
        /// Direction of the affected traffic, as seen from the target nodes or the first group in `between`.
        /// For example, "out" with `between = [[1], [2]]` affects only packets from node 1 to node 2.
        direction: Direction = Direction::Both, Direction::RANGE;
        /// Fraction of packets lost.
        loss: f64 = 0.0, Range::number(0.0, 1.0);
        /// Latency added to each packet.
        delay: Duration = Duration::ZERO, duration(Duration::ZERO, Duration::from_secs(60));
        /// Largest UDP payload that gets through, in bytes. Use 0 to allow only TCP.
        max_udp_bytes: usize = 0, Range::integer(0, 65_535);
        /// Relative clock drift. At 0.1 a clock advances 1.1 s per second, and at -0.5 it runs at half speed.
        drift: f64 = 0.0, Range::number(-0.9, 1.0);
    }
}

choices! {
    /// The state of a host whose node has crashed.
    pub enum HostState {
        /// The host is silent, as after a power failure.
        Down = "down",
        /// Only the process dies, as with `kill -9`. The host closes its TCP connections and refuses new
        /// ones, while UDP and QUIC packets get no response.
        Up = "up",
    }
}

choices! {
    /// The address of a node after a restart.
    pub enum RestartAddress {
        /// Keep the address, like a physical server.
        Same = "same",
        /// Get a new address, like a Kubernetes pod. Supported only for rumormill and memberlist in
        /// simulation.
        New = "new",
    }
}

choices! {
    /// How a recurring fault is aligned across its nodes.
    pub enum RecurrenceTiming {
        /// Each node has its own random phase.
        Staggered = "staggered",
        /// All nodes are affected at once.
        Synchronized = "synchronized",
    }
}

choices! {
    /// The packets that a network fault affects.
    pub enum Direction {
        /// Packets in both directions.
        Both = "both",
        /// Outbound packets only. The target nodes can still receive.
        Out = "out",
        /// Inbound packets only. The target nodes can still send.
        In = "in",
    }
}
