//! Commands that the coordinator sends to nodes, and the replicated data they carry.

use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use serde::{Deserialize, Serialize};

use crate::{Dot, NodeId};

/// A key in the replicated state, at most [`MAX_KEY_BYTES`] long.
pub type Key = Arc<str>;

/// A value in the replicated state, at most [`MAX_VALUE_BYTES`] long. It is reference counted so that nodes
/// in one process can share the allocation.
pub type Value = Arc<[u8]>;

/// Maximum key length in bytes. Nodes reject longer keys in both commands and messages.
pub const MAX_KEY_BYTES: usize = 256;

/// Maximum value length in bytes. Nodes reject longer values in both commands and messages.
pub const MAX_VALUE_BYTES: usize = 64 * 1024;

/// Maximum length of a consensus proposal in bytes, enough for a configuration's name or hash.
pub const MAX_PROPOSAL_BYTES: usize = 1024;

/// The prefix that marks a key as shared (multi-writer). All other keys have a single writer.
pub const SHARED_KEY_PREFIX: char = '@';

/// Whether several nodes may write the key.
pub fn is_multi_writer(key: &str) -> bool {
    key.starts_with(SHARED_KEY_PREFIX)
}

/// A command to a node. Later versions may add commands, and a protocol should ignore those that it does not know.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// Start with empty state and join the cluster through a seed node.
    Join {
        /// Nodes that are already members.
        seeds: Vec<Contact>,
    },
    /// Leave the cluster gracefully and stop.
    Leave,
    /// Write to one of this node's keys, or to a shared key (see [`is_multi_writer`]).
    ///
    /// The node responds with [`Event::Wrote`](crate::Event::Wrote) or
    /// [`Event::Rejected`](crate::Event::Rejected), echoing `request_id`.
    Put {
        /// A run-wide request ID, unrelated to the per-writer [`Dot::counter`].
        request_id: u64,
        /// The key, which must not be empty.
        key: Key,
        /// The new value.
        value: Value,
    },
    /// Propose a value for a consensus slot, possibly in competition with other nodes.
    Propose {
        /// The consensus instance. Slot numbers increase over time.
        slot: u64,
        /// The proposed value, at most [`MAX_PROPOSAL_BYTES`] long.
        value: Value,
    },
    /// Delete an existing key. The node responds as it does to `Put`.
    ///
    /// Protocols that cannot delete report [`RejectReason::Unsupported`](crate::RejectReason::Unsupported).
    Delete {
        /// A run-wide request ID, unrelated to the per-writer [`Dot::counter`].
        request_id: u64,
        /// The key to delete.
        key: Key,
    },
    /// Warm boot: start with membership and state already converged.
    ///
    /// The state can run to megabytes, so each process builds it locally rather than receiving it. This
    /// variant must stay last, or skipping it would shift the other variants' indices on deserialization.
    #[serde(skip)]
    WarmBoot(Arc<WarmBoot>),
}

/// A node and its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// The node's ID.
    pub id: NodeId,
    /// The node's advertised address.
    pub address: SocketAddr,
}

/// The converged membership and state that every node starts with in a warm boot. Nodes in one process share
/// a single copy.
#[derive(Debug)]
pub struct WarmBoot {
    /// All members, indexed by node ID.
    pub members: Vec<Contact>,
    /// The initial state of every node, sorted by dot.
    pub entries: Vec<Entry>,
    /// Whether nodes should act as if the cluster had been up for a long time. False for the seed nodes of a
    /// new cluster.
    pub is_long_running: bool,
    /// Whether nodes should now set up whatever their first write would, as a long-running cluster has.
    pub prepares_for_writes: bool,
    /// Earlier writes that nodes still resend, if the subject's [`History`](crate::subject::History)
    /// asks for them. They only add to the size of messages, so nodes must not report them. Their counters are 0.
    pub past_writes: Arc<[Entry]>,
    /// Each writer's offset into `entries`, indexed by node ID and followed by `entries.len()`.
    starts: Vec<usize>,
    log_hashes: OnceLock<Vec<u64>>,
}

impl WarmBoot {
    /// Sorts `entries` and indexes them by writer.
    ///
    /// Writer IDs should be small, because the index takes 8 bytes for every ID up to the largest.
    pub fn new(members: Vec<Contact>, mut entries: Vec<Entry>) -> Self {
        entries.sort_by_key(|entry| entry.dot);

        let writers = entries.last().map_or(0, |entry| entry.dot.writer.index() + 1);
        let mut starts = vec![0; writers + 1];
        for entry in &entries {
            starts[entry.dot.writer.index() + 1] += 1;
        }
        for writer in 0..writers {
            starts[writer + 1] += starts[writer];
        }

        Self {
            members,
            entries,
            is_long_running: false,
            prepares_for_writes: false,
            past_writes: Arc::default(),
            starts,
            log_hashes: OnceLock::new(),
        }
    }

    /// Returns the hash of a writer's log, or 0 for IDs past the last writer.
    ///
    /// The first call hashes all logs and caches the results, so every caller must pass the same `hash`.
    pub fn log_hash(&self, writer: NodeId, hash: fn(&[Entry]) -> u64) -> u64 {
        let hashes = self
            .log_hashes
            .get_or_init(|| self.starts.windows(2).map(|log| hash(&self.entries[log[0]..log[1]])).collect());
        hashes.get(writer.index()).copied().unwrap_or(0)
    }

    /// Returns `writer`'s entries, oldest first.
    pub fn log(&self, writer: NodeId) -> &[Entry] {
        match self.starts.get(writer.index()..).and_then(|starts| starts.first_chunk()) {
            Some(&[start, end]) => &self.entries[start..end],
            None => &[],
        }
    }

    /// Returns `writer`'s version: the [`Dot::counter`] of its last entry, or 0 if it has none.
    pub fn version(&self, writer: NodeId) -> u64 {
        self.log(writer).last().map_or(0, |entry| entry.dot.counter)
    }

    /// Returns the entries of all writers in `first..end`.
    pub fn logs(&self, first: NodeId, end: NodeId) -> &[Entry] {
        let start = |writer: NodeId| self.starts[writer.index().min(self.starts.len() - 1)];
        &self.entries[start(first)..start(end.max(first))]
    }
}

/// One write to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The write's unique ID.
    pub dot: Dot,
    /// The key written.
    pub key: Key,
    /// The new value.
    pub value: Value,
    /// The tombstone flag and causal context.
    pub metadata: WriteMetadata,
}

impl Entry {
    /// Ends a key that belongs to the protocol. No user can write or read such a key.
    pub const INTERNAL_SUFFIX: &str = "\0\0";

    /// Whether a key holds the protocol's own bookkeeping, such as a compaction marker.
    #[inline]
    pub fn is_internal_key(key: &str) -> bool {
        key.is_empty() || key.ends_with(Self::INTERNAL_SUFFIX)
    }
}

/// A write's tombstone flag and causal context. Plain writes have neither and don't allocate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteMetadata(Option<Arc<MetadataInner>>);

#[derive(Debug, PartialEq, Eq)]
struct MetadataInner {
    deletes: bool,
    context: Box<[Dot]>,
}

impl WriteMetadata {
    /// Creates the metadata for a write that supersedes the writes in `context`, and is a tombstone if
    /// `deletes` is set.
    pub fn new(deletes: bool, context: Vec<Dot>) -> Self {
        let is_plain = !deletes && context.is_empty();
        Self((!is_plain).then(|| Arc::new(MetadataInner { deletes, context: context.into() })))
    }

    /// Whether the write deletes the key.
    pub fn deletes(&self) -> bool {
        self.0.as_ref().is_some_and(|data| data.deletes)
    }

    /// The causal context: other nodes' writes to the same key that this write supersedes. Each dot also
    /// covers its writer's earlier writes to the key.
    #[inline]
    pub fn context(&self) -> &[Dot] {
        self.0.as_ref().map_or(&[], |data| &data.context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(writer: u32, counter: u64) -> Entry {
        let dot = Dot { writer: NodeId(writer), counter };
        Entry { dot, key: Arc::from("key"), value: Arc::from([]), metadata: WriteMetadata::default() }
    }

    #[test]
    fn index_matches_linear_search() {
        let entries: Vec<Entry> = [(3, 1), (0, 2), (3, 7), (0, 1), (6, 1)].map(|(w, c)| entry(w, c)).into();
        let boot = WarmBoot::new(Vec::new(), entries);
        assert!(boot.entries.is_sorted_by_key(|entry| entry.dot));

        for first in (0..9).map(NodeId) {
            for end in (0..9).map(NodeId) {
                let range = |entry: &&Entry| (first..end).contains(&entry.dot.writer);
                let all: Vec<&Entry> = boot.entries.iter().filter(range).collect();
                assert_eq!(boot.logs(first, end).iter().collect::<Vec<_>>(), all);
            }
            assert_eq!(boot.log(first), boot.logs(first, NodeId(first.0 + 1)));
        }

        assert!(WarmBoot::new(Vec::new(), Vec::new()).log(NodeId(0)).is_empty());
    }
}
