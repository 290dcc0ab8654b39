//! The kinds of faults. A kind is a value of [`FaultKind`] and a row in `FaultKind::spec`. Its own keys are in [`FaultSettings`].

use std::time::Duration;

use rumormill_protocol::{Range, choices, settings};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

choices! {
    /// A kind of fault.
    pub enum FaultKind {
        /// The nodes stop suddenly and do not return. Their packets on the way still arrive.
        Crash = "crash",
        /// The nodes send a leave message and stop. With `for`, they start again without any state, and join.
        Leave = "leave",
        /// The nodes stop suddenly. After `for` they start again with the same ids, but without any state, and join
        /// through the seed nodes.
        Restart = "restart",
        /// The nodes are suspended, and then continue as if no time had passed. Their packets wait in the kernel.
        Pause = "pause",
        /// The nodes continue, but their packets wait in both directions until the end of the fault (Lifeguard's anomaly).
        Block = "block",
        /// Packets between the nodes and all others are dropped. Packets among the nodes pass.
        Partition = "partition",
        /// Packets between the nodes and all others are lost at random, in addition to network.loss.
        Loss = "loss",
        /// Packets between the nodes and all others are delayed.
        Slow = "slow",
        /// Long UDP packets between the nodes and all others are dropped silently, as by a firewall or a path with a small MTU.
        /// TCP passes, because real hosts adapt the length of their segments.
        Filter = "filter",
        /// The nodes get a new encryption key, one after the other. Nodes with different keys drop each other's
        /// packets. At the end of `over`, all nodes of the cluster have the new key. Serf does this if agents restart
        /// with a new key and no keyring.
        Rekey = "rekey",
        /// The clocks of the nodes run faster or slower.
        Skew = "skew",
        /// This number of new nodes joins at the same time.
        JoinStorm = "join_storm",
    }
}

/// All facts about one kind of fault.
struct FaultSpec {
    target: FaultTarget,
    drops: Drops,
    /// The keys that only this kind and similar ones have. The target decides about the others.
    keys: &'static [(&'static str, Requirement)],
    words: FaultWords,
}

/// The things that a fault can disturb.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultTarget {
    /// The nodes stop.
    Lifecycle,
    /// The nodes are up, but held up.
    Activity,
    /// Packets between two groups of nodes.
    Links,
    /// The encryption keys of the nodes.
    Keys,
    /// The clocks of the nodes.
    Clocks,
    /// New nodes join. The others do not change.
    Members,
}

/// The packets between two groups of nodes that a fault drops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Drops {
    Nothing,
    Part,
    All,
}

/// Whether a fault needs a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requirement {
    /// The key must be set.
    Required,
    /// Without the key, the default in `FaultSettings` applies, if there is one.
    Optional,
    /// Without the key, this value applies.
    Default(&'static str),
}

/// The words for a kind of fault, after the name or the number of its nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultWords {
    /// When it begins, as in "n1 stands still".
    pub begins: Verb,
    /// When it ends. `None` if the nodes are up again, or never return.
    pub ends: Option<Verb>,
}

/// The words that follow the subject of a sentence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verb {
    /// After one node.
    pub one: &'static str,
    /// After several nodes.
    pub many: &'static str,
}

impl FaultKind {
    /// The row of this kind.
    #[inline]
    const fn spec(self) -> &'static FaultSpec {
        use Requirement::{Optional, Required};
        match self {
            Self::Crash => &FaultSpec {
                target: FaultTarget::Lifecycle,
                drops: Drops::Nothing,
                keys: &[("host", Optional)],
                words: FaultWords { begins: Verb { one: "crashes", many: "crash" }, ends: None },
            },
            Self::Leave => &FaultSpec {
                target: FaultTarget::Lifecycle,
                drops: Drops::Nothing,
                keys: &[("for", Optional)],
                words: FaultWords { begins: Verb { one: "leaves", many: "leave" }, ends: None },
            },
            Self::Restart => &FaultSpec {
                target: FaultTarget::Lifecycle,
                drops: Drops::Nothing,
                keys: &[("for", Requirement::Default("1s")), ("host", Optional), ("address", Optional)],
                words: FaultWords { begins: Verb { one: "crashes", many: "crash" }, ends: None },
            },
            Self::Pause => &FaultSpec {
                target: FaultTarget::Activity,
                drops: Drops::Nothing,
                keys: &[("for", Required)],
                words: FaultWords {
                    begins: Verb { one: "stands still", many: "stand still" },
                    ends: Some(Verb { one: "continues", many: "continue" }),
                },
            },
            Self::Block => &FaultSpec {
                target: FaultTarget::Activity,
                drops: Drops::Nothing,
                keys: &[("for", Required), ("drain_per_packet", Optional)],
                words: FaultWords {
                    begins: Verb {
                        one: "is blocked: its packets wait",
                        many: "are blocked: their packets wait",
                    },
                    ends: Some(Verb {
                        one: "is released: its packets leave",
                        many: "are released: their packets leave",
                    }),
                },
            },
            Self::Partition => &FaultSpec {
                target: FaultTarget::Links,
                drops: Drops::All,
                keys: &[("for", Required), ("direction", Optional)],
                words: FaultWords {
                    begins: Verb { one: "is cut off from the others", many: "are cut off from the others" },
                    ends: Some(Verb { one: "reaches the others again", many: "reach the others again" }),
                },
            },
            Self::Loss => &FaultSpec {
                target: FaultTarget::Links,
                drops: Drops::Part,
                keys: &[("for", Required), ("direction", Optional), ("loss", Required)],
                words: FaultWords {
                    begins: Verb { one: "begins to lose packets", many: "begin to lose packets" },
                    ends: Some(Verb { one: "has a good network again", many: "have a good network again" }),
                },
            },
            Self::Slow => &FaultSpec {
                target: FaultTarget::Links,
                drops: Drops::Nothing,
                keys: &[("for", Required), ("direction", Optional), ("delay", Required)],
                words: FaultWords {
                    begins: Verb {
                        one: "has a slow network from now on",
                        many: "have a slow network from now on",
                    },
                    ends: Some(Verb { one: "has a good network again", many: "have a good network again" }),
                },
            },
            Self::Filter => &FaultSpec {
                target: FaultTarget::Links,
                drops: Drops::Part,
                keys: &[("for", Required), ("direction", Optional), ("max_udp_bytes", Required)],
                words: FaultWords {
                    begins: Verb {
                        one: "cannot exchange long packets",
                        many: "cannot exchange long packets with others",
                    },
                    ends: Some(Verb { one: "has a good network again", many: "have a good network again" }),
                },
            },
            Self::Rekey => &FaultSpec {
                target: FaultTarget::Keys,
                drops: Drops::All,
                keys: &[("over", Required)],
                words: FaultWords {
                    begins: Verb {
                        one: "has a new key, and the others drop its packets",
                        many: "have a new key, and the others drop their packets",
                    },
                    ends: Some(Verb { one: "reaches the others again", many: "reach the others again" }),
                },
            },
            Self::Skew => &FaultSpec {
                target: FaultTarget::Clocks,
                drops: Drops::Nothing,
                keys: &[("for", Required), ("drift", Required)],
                words: FaultWords {
                    begins: Verb {
                        one: "has a wrong clock from now on",
                        many: "have a wrong clock from now on",
                    },
                    ends: Some(Verb { one: "has a normal clock again", many: "have normal clocks again" }),
                },
            },
            Self::JoinStorm => &FaultSpec {
                target: FaultTarget::Members,
                drops: Drops::Nothing,
                keys: &[],
                words: FaultWords { begins: Verb { one: "joins", many: "join" }, ends: None },
            },
        }
    }

    /// The words for this kind of fault.
    pub const fn words(self) -> FaultWords {
        self.spec().words
    }

    /// Whether the fault stops its nodes. A node can be stopped at most once in a run, except by a recurring
    /// fault.
    #[inline]
    pub const fn stops_nodes(self) -> bool {
        matches!(self.spec().target, FaultTarget::Lifecycle)
    }

    /// Whether the fault holds up its nodes. It has no effect on a node that is down.
    #[inline]
    pub const fn suspends_nodes(self) -> bool {
        matches!(self.spec().target, FaultTarget::Activity)
    }

    /// Whether the fault concerns packets between two groups of nodes.
    #[inline]
    pub const fn affects_links(self) -> bool {
        matches!(self.spec().target, FaultTarget::Links)
    }

    /// Whether the fault concerns the clocks of the nodes.
    #[inline]
    pub const fn affects_clocks(self) -> bool {
        matches!(self.spec().target, FaultTarget::Clocks)
    }

    /// Whether the fault drops all packets between two groups of nodes.
    #[inline]
    pub const fn is_partition(self) -> bool {
        matches!(self.spec().drops, Drops::All)
    }

    /// Whether the fault can divide the cluster into groups that do not reach each other.
    #[inline]
    pub const fn divides(self) -> bool {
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
        found.copied().ok_or_else(|| D::Error::custom(format!("{name} is not a kind of fault")))
    }
}

/// All keys of this kind, besides `at`, `kind` and `nodes`.
pub(super) fn keys_of(kind: FaultKind) -> Vec<(&'static str, Requirement)> {
    let kind_keys = kind.spec().keys;
    let mut keys = kind_keys.to_vec();
    if kind.stops_nodes() || kind == FaultKind::JoinStorm {
        keys.push(("over", Requirement::Optional));
    }
    // Only faults from which nodes recover can recur, so only they get the keys of a recurrence.
    let always_ends = kind_keys.iter().any(|(name, need)| *name == "for" && *need != Requirement::Optional);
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
pub(super) const MOMENT: Duration = Duration::from_millis(1);

pub(super) const fn duration(least: Duration, most: Duration) -> Range {
    Range::Duration { least, most }
}

settings! {
    /// The settings of a fault that only some kinds have.
    pub struct FaultSettings {
        /// State of the host while its node is down.
        host: Host = Host::Down, Host::RANGE;
        /// Address of the nodes after a restart.
        address: RestartAddress = RestartAddress::Same, RestartAddress::RANGE;
        /// Time that a released node needs for each packet that waited. Only used in virtual time.
        drain_per_packet: Duration = Duration::from_micros(50), duration(Duration::ZERO, Duration::from_millis(100));
        /// Time from one start of the fault to the next at the same node.
        every: Duration = Duration::ZERO, duration(MOMENT, HOUR);
        /// Time after which a recurring fault ends completely.
        repeat_for: Duration = Duration::ZERO, duration(MOMENT, DAY);
        /// Whether a recurring fault hits its nodes at the same time.
        timing: Timing = Timing::Staggered, Timing::RANGE;
        /// The packets that are affected. With `between`, the nodes of the fault are those of the first group. So
        /// `between = [[1], [2]]` with "out" cuts only the way from node 1 to node 2.
        direction: Direction = Direction::Both, Direction::RANGE;
        /// Share of packets that are lost.
        loss: f64 = 0.0, Range::number(0.0, 1.0);
        /// Additional time that each packet takes.
        delay: Duration = Duration::ZERO, duration(Duration::ZERO, Duration::from_secs(60));
        /// Longest UDP payload that passes, in bytes. With 0, only TCP passes.
        max_udp_bytes: usize = 0, Range::integer(0, 65_535);
        /// Relative speed difference of the clocks: 0.1 means 1.1 s per second, and -0.5 means 0.5 s per second.
        drift: f64 = 0.0, Range::number(-0.9, 1.0);
    }
}

choices! {
    /// The state of a host whose node has crashed.
    pub enum Host {
        /// The host is silent, as after a power failure.
        Down = "down",
        /// Only the process ends, as after `kill -9`. The host closes its TCP connections and refuses new ones. UDP
        /// and QUIC get no answer.
        Up = "up",
    }
}

choices! {
    /// The address of a node after a restart.
    pub enum RestartAddress {
        /// At the same address, like a server.
        Same = "same",
        /// At a new address, like a pod of Kubernetes. Only our own node and memberlist can do this, in virtual time.
        New = "new",
    }
}

choices! {
    /// When a recurring fault hits each of its nodes.
    pub enum Timing {
        /// Each node has its own random phase.
        Staggered = "staggered",
        /// All nodes are hit at the same time.
        Synchronized = "synchronized",
    }
}

choices! {
    /// The packets that a network fault affects.
    pub enum Direction {
        /// Packets in both directions.
        Both = "both",
        /// Only packets that the nodes of the fault send. They still receive.
        Out = "out",
        /// Only packets to the nodes of the fault. They still send.
        In = "in",
    }
}
