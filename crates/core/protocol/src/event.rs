use serde::{Deserialize, Serialize};

use crate::{MAX_KEY_BYTES, MAX_VALUE_BYTES, NodeId};

/// The ID of a write: the writer, and a counter that rises with each of its writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Dot {
    /// The node that made the write.
    pub writer: NodeId,
    /// Higher for later writes of the same node.
    pub counter: u64,
}

/// An event in a node. Events contain no time. The backend adds it, so the protocol does not know that it is
/// measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Event {
    /// This node suspects a member.
    Suspected(NodeId),
    /// This node declared a member dead.
    DeclaredDead(NodeId),
    /// This node considers a member alive that was unknown, suspected or dead before.
    Alive(NodeId),
    /// This node learned that a member has left.
    Left(NodeId),
    /// This node made a write.
    Wrote {
        /// The number of the [`Command`](crate::Command).
        number: u64,
        /// The ID that the node gave to the write.
        dot: Dot,
    },
    /// This node applied a received write, after all earlier writes of the same writer. A write to a shared
    /// key also waits for the writes that it replaces.
    Applied(Dot),
    /// This node received a write of another node, but may lack earlier ones. For protocols that send each
    /// write independently.
    Received(Dot),
    /// This node follows a new leader, or the same leader in a new term. It may be the leader itself.
    LeaderChosen {
        /// The leader.
        leader: NodeId,
        /// The number of the term. Later terms have higher numbers.
        term: u64,
    },
    /// This node has no leader any more. If it was the leader itself, it has stepped down.
    LeaderLost,
    /// This node accepted the agreed value of a slot, and acts on it.
    Decided {
        /// The number of the decision.
        slot: u64,
        /// Hash of the value.
        value: u64,
    },
    /// This node found two concurrent writes to a shared key. The smaller dot is first. A write that only one
    /// of them replaced is also in conflict with the other.
    Conflict(Dot, Dot),
    /// This node refused a write.
    Rejected {
        /// The number of the [`Command`](crate::Command).
        number: u64,
        /// The reason.
        rejection: RejectReason,
    },
    /// This node received a write of another node, and does not use it.
    Ignored(Dot),
    /// This node had a write of another node, and does not have it any more, although nobody deleted it.
    Lost(Dot),
    /// This node drops a write from a full queue, so it passes it on to fewer nodes, or to none.
    Dropped(Dot),
}

impl RejectReason {
    /// The reason why every node refuses this key or value. `None` if their lengths are allowed.
    pub fn check(key: &str, value: &[u8]) -> Option<Self> {
        match (key.len(), value.len()) {
            (0, _) => Some(Self::KeyLength),
            (length, _) if length > MAX_KEY_BYTES => Some(Self::KeyLength),
            (_, length) if length > MAX_VALUE_BYTES => Some(Self::ValueLength),
            _ => None,
        }
    }
}

/// The reason why a node refused a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RejectReason {
    /// The key is empty or longer than [`MAX_KEY_BYTES`](crate::MAX_KEY_BYTES).
    KeyLength,
    /// The value is longer than [`MAX_VALUE_BYTES`](crate::MAX_VALUE_BYTES).
    ValueLength,
    /// The protocol does not support this command.
    Unsupported,
    /// The key to delete does not exist.
    Absent,
    /// The node already has the maximum number of keys.
    TooManyKeys,
    /// Too many writes wait until the restarted node has its earlier writes back.
    TooManyWaiting,
    /// The command with which an external program writes failed.
    CommandFailed,
}
