use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use serde::{Deserialize, Serialize};

use crate::{Dot, NodeId};

/// A key of the replicated state, at most [`MAX_KEY_BYTES`] long.
pub type Key = Arc<str>;

/// A value of the replicated state, at most [`MAX_VALUE_BYTES`] long. Nodes of the same process share its
/// memory.
pub type Value = Arc<[u8]>;

/// Maximum length of a key in bytes. Nodes reject longer keys in commands and messages.
pub const MAX_KEY_BYTES: usize = 256;

/// Maximum length of a value in bytes. Nodes reject longer values in commands and messages.
pub const MAX_VALUE_BYTES: usize = 64 * 1024;

/// Maximum length of a value for consensus in bytes. This is enough for the name or hash of a configuration.
pub const MAX_PROPOSAL_BYTES: usize = 1024;
/// First character of shared keys. All other keys belong to a single writer.
pub const SHARED_KEY_PREFIX: char = '@';

/// Whether several nodes may write the key.
pub fn is_shared(key: &str) -> bool {
    key.starts_with(SHARED_KEY_PREFIX)
}

/// A command to a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Start without any state, and join through one of these nodes.
    Join {
        /// Nodes that are already members.
        seeds: Vec<Contact>,
    },
    /// Send a leave message and stop.
    Leave,
    /// Write a value to an own key or to a shared key (see [`is_shared`]). The node reports
    /// [`Event::Wrote`](crate::Event::Wrote) or [`Event::Rejected`](crate::Event::Rejected) with the same
    /// number.
    Put {
        /// The number of the write in the run.
        number: u64,
        /// The key. It must not be empty.
        key: Key,
        /// The new value.
        value: Value,
    },
    /// Propose a value for a slot. Other nodes may propose other values.
    Propose {
        /// The number of the decision. Later decisions have higher numbers.
        slot: u64,
        /// The proposed value, at most [`MAX_PROPOSAL_BYTES`] long.
        value: Value,
    },
    /// Delete an existing key. The node reports the same events as for a write. A protocol without deletes
    /// refuses this ([`RejectReason::Unsupported`](crate::RejectReason::Unsupported)).
    Delete {
        /// The number of the write in the run.
        number: u64,
        /// The key.
        key: Key,
    },
    /// Start as a member of a cluster in which all nodes already know all members and the whole state. Other
    /// processes create this state themselves, because it can take megabytes. The skipped variant must be the
    /// last one, so that the others have the same numbers at both ends.
    #[serde(skip)]
    Warm(Arc<WarmBoot>),
}

/// A node and its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// The node.
    pub id: NodeId,
    /// The address at which other nodes can reach this node.
    pub address: SocketAddr,
}

/// The initial knowledge of all nodes in a warm boot. Nodes of the same process share its memory.
#[derive(Debug)]
pub struct WarmBoot {
    /// All members. The contact at position `i` has the ID `i`.
    pub roster: Vec<Contact>,
    /// The initial state of every node, sorted by dot.
    pub entries: Vec<Entry>,
    /// Whether the cluster counts as having run for a long time. False for the seed nodes of a new cluster.
    pub is_long_running: bool,
    /// The start of each writer's entries, by the writer's number. The last value is the end of all entries.
    starts: Vec<usize>,
    log_hashes: OnceLock<Vec<u64>>,
}

impl WarmBoot {
    /// Accepts entries in any order. Writers should have small numbers, because the index takes 8 bytes per
    /// number up to the largest one.
    pub fn new(roster: Vec<Contact>, mut entries: Vec<Entry>) -> Self {
        entries.sort_by_key(|entry| entry.dot);
        let writers = entries.last().map_or(0, |entry| entry.dot.writer.index() + 1);
        let mut starts = vec![0; writers + 1];
        for entry in &entries {
            starts[entry.dot.writer.index() + 1] += 1;
        }
        for writer in 0..writers {
            starts[writer + 1] += starts[writer];
        }
        Self { roster, entries, is_long_running: false, starts, log_hashes: OnceLock::new() }
    }

    /// A hash of a writer's log, or 0 beyond the last writer. The first call hashes all logs for all threads, so
    /// every caller must pass the same function.
    pub fn log_hash(&self, writer: NodeId, hash: fn(&[Entry]) -> u64) -> u64 {
        let hashes = self
            .log_hashes
            .get_or_init(|| self.starts.windows(2).map(|log| hash(&self.entries[log[0]..log[1]])).collect());
        hashes.get(writer.index()).copied().unwrap_or(0)
    }

    /// The entries of one writer.
    pub fn log(&self, writer: NodeId) -> &[Entry] {
        match self.starts.get(writer.index()..).and_then(|starts| starts.first_chunk()) {
            Some(&[start, end]) => &self.entries[start..end],
            None => &[],
        }
    }

    /// The counter of a writer's last entry. 0 if it has none.
    pub fn version(&self, writer: NodeId) -> u64 {
        self.log(writer).last().map_or(0, |entry| entry.dot.counter)
    }

    /// The entries of the writers from `first` up to, but not including, `end`.
    pub fn logs(&self, first: NodeId, end: NodeId) -> &[Entry] {
        let start = |writer: NodeId| self.starts[writer.index().min(self.starts.len() - 1)];
        &self.entries[start(first)..start(end.max(first))]
    }
}

/// One write to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The ID of the write.
    pub dot: Dot,
    /// The key written.
    pub key: Key,
    /// The new value.
    pub value: Value,
    /// Additional properties of the write.
    pub tag: Tag,
}

/// Additional properties of a write. A plain write has none, and uses no memory for them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tag(Option<Arc<TagData>>);

#[derive(Debug, PartialEq, Eq)]
struct TagData {
    deletes: bool,
    context: Box<[Dot]>,
}

impl Tag {
    /// Creates the tag of a write. The write deletes its key if `deletes` is set, and replaces the writes of
    /// other nodes in `context`.
    pub fn new(deletes: bool, context: Vec<Dot>) -> Self {
        let is_plain = !deletes && context.is_empty();
        Self((!is_plain).then(|| Arc::new(TagData { deletes, context: context.into() })))
    }

    /// Whether the write deletes the key.
    pub fn deletes(&self) -> bool {
        self.0.as_ref().is_some_and(|marks| marks.deletes)
    }

    /// The writes of other nodes to the same key that this write replaces. Each also stands for all earlier
    /// writes of its writer to the key.
    pub fn context(&self) -> &[Dot] {
        self.0.as_ref().map_or(&[], |marks| &marks.context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(writer: u32, counter: u64) -> Entry {
        let dot = Dot { writer: NodeId(writer), counter };
        Entry { dot, key: Arc::from("key"), value: Arc::from([]), tag: Tag::default() }
    }

    #[test]
    fn the_index_gives_the_same_entries_as_a_search() {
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
