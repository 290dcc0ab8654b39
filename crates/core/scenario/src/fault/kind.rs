//! The kinds of faults.

use rumormill_protocol::choices;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

choices! {
    /// A kind of fault.
    pub enum FaultKind {
        /// The nodes stop suddenly and do not return. Their packets on the way still arrive.
        Crash = "crash",
        /// The nodes send a leave message and stop. With `for`, they start again without any state, and join.
        Leave = "leave",
        /// The nodes stop suddenly. After `for` they start again with the same ids, but without any state, and join through the seed nodes.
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
        /// The nodes get a new encryption key, one after the other. Nodes with different keys drop each other's packets. At the
        /// end of `over`, all nodes of the cluster have the new key. Serf does this if agents restart with a new key and no keyring.
        Rekey = "rekey",
        /// The clocks of the nodes run faster or slower.
        Skew = "skew",
        /// This number of new nodes joins at the same time.
        JoinStorm = "join_storm",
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

/// The things that a fault can disturb.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Target {
    /// The nodes stop.
    Life,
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

impl FaultKind {
    #[inline]
    const fn target(self) -> Target {
        match self {
            Self::Crash | Self::Leave | Self::Restart => Target::Life,
            Self::Pause | Self::Block => Target::Activity,
            Self::Partition | Self::Loss | Self::Slow | Self::Filter => Target::Links,
            Self::Rekey => Target::Keys,
            Self::Skew => Target::Clocks,
            Self::JoinStorm => Target::Members,
        }
    }

    /// Whether the fault stops its nodes. A node can be stopped at most once in a run, except by a recurring
    /// fault.
    #[inline]
    pub const fn ends_life(self) -> bool {
        matches!(self.target(), Target::Life)
    }

    /// Whether the fault holds up its nodes. It has no effect on a node that is down.
    #[inline]
    pub const fn holds_up(self) -> bool {
        matches!(self.target(), Target::Activity)
    }

    /// Whether the fault concerns packets between two groups of nodes.
    #[inline]
    pub const fn concerns_links(self) -> bool {
        matches!(self.target(), Target::Links)
    }

    /// Whether the fault concerns the clocks of the nodes.
    #[inline]
    pub const fn concerns_clocks(self) -> bool {
        matches!(self.target(), Target::Clocks)
    }

    /// Whether the fault drops all packets between two groups of nodes.
    #[inline]
    pub const fn cuts_off(self) -> bool {
        matches!(self, Self::Partition | Self::Rekey)
    }

    /// Whether the fault can divide the cluster into groups that do not reach each other.
    #[inline]
    pub const fn divides(self) -> bool {
        self.cuts_off() || matches!(self, Self::Loss | Self::Filter)
    }
}
