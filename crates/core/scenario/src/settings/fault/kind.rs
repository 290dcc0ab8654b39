//! The fault kinds and their properties. The coordinator carries them out, in its `faults.rs`.
//!
//! To add a kind, add a [`FaultKind`] variant and an arm in `FaultKind::spec`. Kind-specific keys go in
//! [`FaultSettings`].

use std::time::Duration;

use rumormill_protocol::{
    choices,
    settings::{As, ByteSize, DAY, Fraction, FractionFrom, HOUR, MINUTE, Span},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

choices! {
    /// A kind of fault.
    #[derive(Default)]
    pub enum FaultKind {
        /// The nodes stop abruptly and permanently. Packets already in flight still arrive.
        #[default]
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

/// How long a restart takes by default.
const DOWNTIME: Duration = Duration::from_secs(1);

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
    Links,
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
    Default(Duration),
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
                keys: &[("for", Requirement::Default(DOWNTIME)), ("host", Optional), ("address", Optional)],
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
                target: FaultTarget::Links,
                drops: Drops::All,
                keys: &[("for", Required), ("direction", Optional)],
            },
            Self::Loss => &FaultSpec {
                target: FaultTarget::Links,
                drops: Drops::Partial,
                keys: &[("for", Required), ("direction", Optional), ("loss", Required)],
            },
            Self::Slow => &FaultSpec {
                target: FaultTarget::Links,
                drops: Drops::Nothing,
                keys: &[("for", Required), ("direction", Optional), ("delay", Required)],
            },
            Self::Filter => &FaultSpec {
                target: FaultTarget::Links,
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
        matches!(self.spec().target, FaultTarget::Links)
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

/// The keys that `kind` accepts in addition to `at`, `kind` and `nodes`.
pub(crate) fn keys_of(kind: FaultKind) -> Vec<(&'static str, Requirement)> {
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

/// Settings that apply only to some fault kinds.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FaultSettings {
    /// Whether the host stays up when its node crashes.
    #[default(HostState::Down)]
    pub host: HostState,
    /// Whether nodes keep their address across a restart.
    #[default(RestartAddress::Same)]
    pub address: RestartAddress,
    /// Time that an unblocked node takes to process each queued packet. Simulation only.
    #[default(Duration::from_micros(50))]
    #[serde(with = "Span::<0, 100>")]
    pub drain_per_packet: Duration,
    /// Repeat the fault at this interval, measured from start to start on each node.
    #[serde(with = "Span::<1, HOUR>", skip_serializing_if = "Duration::is_zero")]
    pub every: Duration,
    /// Total duration of a recurring fault.
    #[serde(with = "Span::<1, DAY>", skip_serializing_if = "Duration::is_zero")]
    pub repeat_for: Duration,
    /// Whether a recurring fault affects all its nodes at once.
    #[default(RecurrenceTiming::Staggered)]
    pub timing: RecurrenceTiming,
    /// Direction of the affected traffic, as seen from the target nodes or the first group in `between`.
    /// For example, "out" with `between = [[1], [2]]` affects only packets from node 1 to node 2.
    #[default(Direction::Both)]
    pub direction: Direction,
    /// Fraction of packets lost.
    #[serde(with = "Fraction")]
    pub loss: f64,
    /// Latency added to each packet.
    #[serde(with = "Span::<0, MINUTE>")]
    pub delay: Duration,
    /// Largest UDP payload that gets through, in bytes. Use 0 to allow only TCP.
    #[serde(with = "ByteSize::<0, 65_535>")]
    pub max_udp_bytes: usize,
    /// Relative clock drift. At 0.1 a clock advances 1.1 s per second, and at -0.5 it runs at half speed.
    #[serde(with = "As::<FractionFrom<-90>>")]
    pub drift: f64,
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
