//! Events that nodes report to the coordinator.

use serde::{Deserialize, Serialize};

use crate::{MAX_KEY_BYTES, MAX_VALUE_BYTES, NodeId, id::Dot};

/// Something observable that happened on a node.
///
/// The backend timestamps events, which keeps measurement concerns out of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Event {
    /// This node suspects a member.
    Suspected(NodeId),
    /// This node declared a member dead.
    DeclaredDead(NodeId),
    /// This node now considers a previously unknown, suspected or dead member alive.
    Alive(NodeId),
    /// This node learned that a member has left.
    Left(NodeId),
    /// This node accepted a local write.
    Wrote {
        /// The request ID from the [`Command`](crate::Command).
        request_id: u64,
        /// The ID that the node assigned to the write.
        dot: Dot,
    },
    /// This node applied a remote write, having applied all earlier writes by the same writer. A write to a
    /// shared key is also applied only after the writes it supersedes.
    Applied(Dot),
    /// This node received a remote write, possibly out of order. Used by protocols that broadcast each write
    /// independently.
    Received(Dot),
    /// This node recognized a new leader, which may be itself, or the same leader in a new term.
    LeaderChosen {
        /// The leader.
        leader: NodeId,
        /// The election term, which increases monotonically.
        term: u64,
    },
    /// This node no longer has a leader. If it was the leader, it has stepped down.
    LeaderLost,
    /// This node decided on a value for a consensus slot.
    Decided {
        /// The consensus instance.
        slot: u64,
        /// Hash of the value.
        value: u64,
    },
    /// This node detected two concurrent writes to a shared key, given in ascending order. A write that only
    /// one of them superseded also conflicts with the other.
    Conflict(Dot, Dot),
    /// This node rejected a local write.
    Rejected {
        /// The request ID from the [`Command`](crate::Command).
        request_id: u64,
        /// Why the write was rejected.
        rejection: RejectReason,
    },
    /// This node received a remote write and discarded it.
    Ignored(Dot),
    /// A remote write disappeared from this node without having been deleted.
    WriteLost(Dot),
    /// This node evicted a write from a full queue, so it forwards the write to fewer peers or none.
    Dropped(Dot),
    /// The value that this node received for a write is not the one that was written.
    Corrupted(Dot),
}

impl RejectReason {
    /// Checks the length limits that apply to every protocol, returning `None` if the write is within them.
    pub fn check(key: &str, value: &[u8]) -> Option<Self> {
        match (key.len(), value.len()) {
            (0, _) => Some(Self::KeyLength),
            (length, _) if length > MAX_KEY_BYTES => Some(Self::KeyLength),
            (_, length) if length > MAX_VALUE_BYTES => Some(Self::ValueLength),
            _ => None,
        }
    }
}

/// Why a node rejected a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RejectReason {
    /// The key is empty, reserved or longer than [`MAX_KEY_BYTES`].
    KeyLength,
    /// The value is longer than [`MAX_VALUE_BYTES`].
    ValueLength,
    /// The protocol does not support this command.
    Unsupported,
    /// The key to delete does not exist.
    Absent,
    /// The node already has the maximum number of keys.
    TooManyKeys,
    /// Too many writes are queued while the restarted node recovers its earlier ones.
    TooManyWaiting,
    /// An external program's write command failed.
    CommandFailed,
}
