//! Read-only access to a node's state.

use std::{borrow::Cow, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{Dot, Entry, Key, NodeId, Value, WarmBoot, choices};

choices! {
    /// A node's view of a member.
    #[derive(Hash, PartialOrd, Ord)]
    pub enum Status {
        /// The node has not heard of this member.
        Unknown = "unknown",
        /// Considered alive.
        Alive = "alive",
        /// Suspected of having failed.
        Suspect = "suspect",
        /// Declared dead.
        Dead = "dead",
        /// Left gracefully.
        Left = "left",
    }
}

/// A node's view of membership and replicated state, which the coordinator compares with the ground truth.
pub trait View {
    /// The status of a member. A node considers itself alive.
    fn status(&self, member: NodeId) -> Status;

    /// The latest known generation (restart count) of `member`, or 0 if the member is unknown.
    fn generation_of(&self, member: NodeId) -> u32;

    /// The number of members that the node considers alive, including itself. With a partial view, only the
    /// node and its neighbors count.
    fn alive(&self) -> usize;

    /// The counter up to which this node has all of `writer`'s writes, or 0 if it has none.
    ///
    /// For remote writers, protocols that report [`Event::Received`](crate::Event::Received) return the
    /// version from the warm boot.
    fn version(&self, writer: NodeId) -> u64;

    /// The total size in bytes of the values stored for `writer`. Defaults to `None`, for stateless
    /// protocols.
    fn stored_bytes(&self, writer: NodeId) -> Option<usize> {
        let _ = writer;
        None
    }

    /// The keys and values that this node stores. Defaults to `None`, which results show as "not checked".
    fn stored_state(&self) -> Option<StoredState<'_>> {
        None
    }

    /// Does a small part of the work for [`stored_state`](Self::stored_state), and returns whether there was any.
    /// A node with a large state needs this in real time, where doing it all at once would stall its thread.
    fn prepare_stored_state(&self) -> bool {
        false
    }

    /// The value of one of `writer`'s keys. Only a standalone node needs this, so it defaults to `None`.
    fn value(&self, writer: NodeId, key: &str) -> Option<Value> {
        let _ = (writer, key);
        None
    }

    /// The key that a write changed, unless the write is internal or has been superseded. Only a standalone node
    /// needs this, so it defaults to `None`.
    fn written_key(&self, write: Dot) -> Option<Key> {
        let _ = write;
        None
    }

    /// All members that this node knows of have a lower ID than this. Defaults to the highest ID.
    fn id_limit(&self) -> NodeId {
        NodeId(u32::MAX)
    }

    /// The concurrent versions of a shared key, in ascending order. More than one means a conflict. Defaults
    /// to empty, for protocols without shared keys.
    fn siblings(&self, key: &str) -> Vec<Dot> {
        let _ = key;
        Vec::new()
    }

    /// Statistics on the node's broadcast queues. Defaults to `None`, for protocols that have none.
    fn queues(&self) -> Option<QueueStats> {
        None
    }

    /// The value of `counter` since this node started, or 0 if the protocol doesn't track it.
    fn counter(&self, counter: Counter) -> u64 {
        let _ = counter;
        0
    }
}

/// A monotonic counter maintained by the protocol. The coordinator sums it across a node's generations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Counter {
    /// Writes received, including duplicates.
    WritesReceived,
    /// Periodic syncs that the node has sent. Each direction of an exchange counts once.
    SyncsSent,
    /// Periodic syncs skipped because the links to reachable peers were still busy.
    SyncsSkipped,
    /// How often the node has loaded or sent a state that is larger than the modeled implementation accepts.
    OversizedStates,
}

impl Counter {
    /// All counters, in declaration order.
    pub const ALL: [Self; 4] =
        [Self::WritesReceived, Self::SyncsSent, Self::SyncsSkipped, Self::OversizedStates];
}

/// Statistics on one node's broadcast queues.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueStats {
    /// Queued membership updates.
    pub members: usize,
    /// Queued join and leave intents.
    pub intents: usize,
    /// Queued writes.
    pub writes: usize,
    /// Messages dropped from full queues since the node started.
    pub dropped: u64,
    /// Queue depth warnings logged since the node started.
    pub warnings: u64,
}

/// The keys and values that a node stores.
#[derive(Debug)]
pub struct StoredState<'a> {
    /// The initial state, which applies to every writer not listed in `logs`. Nodes that share it are faster
    /// to compare.
    pub boot: Option<&'a Arc<WarmBoot>>,
    /// Each writer's latest write to each key, with no writer listed twice. Entries with an
    /// [internal key](Entry::is_internal_key) count as dead data. Nodes that share a log are also faster to compare.
    pub logs: Vec<(NodeId, Cow<'a, Arc<[Entry]>>)>,
}

/// When a protocol drops keys by design. The default is never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyExpiry {
    /// How long after a graceful leave nodes may drop the writer's keys.
    pub after_leave: Option<Duration>,
    /// Whether a writer loses its keys when it restarts.
    pub after_restart: bool,
}
