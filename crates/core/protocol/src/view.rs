use serde::{Deserialize, Serialize};

use crate::{Dot, NodeId, StoredContent};

/// A node's view of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Status {
    /// Unknown.
    Unknown,
    /// Considered alive.
    Alive,
    /// Suspected.
    Suspect,
    /// Declared dead.
    Dead,
    /// Has left.
    Left,
}

/// A node's view of members and writes. The measurement compares it with the truth.
pub trait View {
    /// The status of a member. A node considers itself alive.
    fn status(&self, member: NodeId) -> Status;

    /// The known generation of a member, which is the number of its earlier starts. 0 for an unknown member.
    fn generation_of(&self, member: NodeId) -> u32;

    /// Number of members that the node considers alive, including itself.
    /// With a partial view, only this node and its neighbours count.
    fn alive(&self) -> usize;

    /// The highest number up to which this node has all writes of `writer`. 0 if it has none. For other writers,
    /// a protocol that reports [`Event::Received`](crate::Event::Received) returns the last write of the boot.
    fn version(&self, writer: NodeId) -> u64;

    /// The size of all values of `writer` that this node stores, in bytes. `None` by default, for protocols without state.
    fn stored_bytes(&self, writer: NodeId) -> Option<usize> {
        let _ = writer;
        None
    }

    /// The keys and values that this node stores. `None` by default, and the result then says "not checked".
    fn content(&self) -> Option<StoredContent<'_>> {
        None
    }

    /// The current writes of a shared key at this node, in ascending order. Several writes are in conflict.
    /// Empty by default, for protocols without shared keys.
    fn siblings(&self, key: &str) -> Vec<Dot> {
        let _ = key;
        Vec::new()
    }

    /// The queues of messages that this node gossips. `None` by default, for protocols without such queues.
    fn queues(&self) -> Option<Queues> {
        None
    }

    /// The value of a counter since the start of this node. 0 by default, and for counters that the protocol does not keep.
    fn counter(&self, counter: Counter) -> u64 {
        let _ = counter;
        0
    }
}

/// A count that only the protocol knows. It never falls. The measurement adds it up over all generations of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Counter {
    /// Writes that the node has received, including those that it already had.
    WritesReceived,
    /// Periodic syncs that the node has sent. Each direction of an exchange counts once.
    SyncsSent,
    /// Periodic syncs that the node left out because its links to reachable peers were still busy.
    SyncsSkipped,
}

impl Counter {
    /// All counters, in the order of the declaration.
    pub const ALL: [Self; 3] = [Self::WritesReceived, Self::SyncsSent, Self::SyncsSkipped];
}

/// The queues of messages that one node gossips.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queues {
    /// Number of waiting messages about the state of members.
    pub members: usize,
    /// Number of waiting announcements of joins and leaves.
    pub intents: usize,
    /// Number of waiting writes.
    pub writes: usize,
    /// Messages that the node dropped since its start, because a queue was too long.
    pub dropped: u64,
    /// Log lines since the start of the node that warn of a long queue.
    pub warnings: u64,
}
