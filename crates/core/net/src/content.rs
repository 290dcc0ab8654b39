//! Reduces the content of nodes to hashes. Each thread of a backend reads its nodes with one [`ContentReader`].

use std::{
    collections::{BTreeMap, BTreeSet},
    num::Wrapping,
    sync::Arc,
};

use rumormill_protocol::{Entry, Key, NodeId, View, WarmBoot, is_shared, mix};
use serde::{Deserialize, Serialize};

/// Asks all live nodes for their content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentQuery {
    /// The role of each node, by node number.
    pub roles: Vec<ContentRole>,
}

/// The part that a node has in the comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentRole {
    /// Whether the node is up. Only such nodes answer.
    pub is_up: bool,
    /// Whether the protocol may have dropped the keys of this writer on purpose. No hash contains them.
    pub may_be_dropped: bool,
    /// The counter of a write of this writer that all nodes must have.
    pub last_write: Option<u64>,
}

/// The answers of some nodes to a [`ContentQuery`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentReport {
    /// The nodes that have shown their content, in any order.
    pub nodes: Vec<NodeContent>,
    /// By writer, the keys for which at least one of these nodes has a value.
    pub keys: BTreeMap<NodeId, BTreeSet<Key>>,
}

/// The content of one node. Its hashes are the same on all platforms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeContent {
    /// A hash of all keys and values.
    pub values_hash: u64,
    /// A hash of the IDs of the stored writes, and of all versions. Nodes differ in it while a write is missing.
    pub writes_hash: u64,
    /// Whether the node lacks a [`ContentRole::last_write`].
    pub lacks_last_write: bool,
}

/// Reads nodes one after the other. It hashes each write once, however many nodes have it, and all readers
/// share the hashes of a warm boot.
#[derive(Debug, Default)]
pub struct ContentReader {
    nodes: Vec<ContentSums>,
    /// By writer number, the writes outside the warm boots.
    writes: Vec<HashedWrites>,
    boots: Vec<HashedBoot>,
}

/// Sums over writers. So the log of one writer can replace that of a warm boot.
#[derive(Clone, Copy, Debug, Default)]
struct ContentSums {
    values_hash: Wrapping<u64>,
    writes_hash: Wrapping<u64>,
    /// The number of writers whose last write is there.
    last_writes: Wrapping<usize>,
}

/// Writes of one writer with their hashes, ascending by counter. A counter can have several values.
#[derive(Debug, Default)]
struct HashedWrites {
    all: Vec<(Entry, u64)>,
    /// The position after the last result. Most nodes have the same writes in the same order.
    next: usize,
}

#[derive(Debug)]
struct HashedBoot {
    boot: Arc<WarmBoot>,
    total: ContentSums,
    by_writer: Vec<ContentSums>,
    /// The number of nodes that began with this boot.
    nodes: usize,
    /// By writer number, how many of these nodes have another log.
    replaced: Vec<usize>,
}

impl ContentReader {
    /// Adds a node, if it is up and can show its content. All calls need the same query.
    pub fn read(&mut self, query: &ContentQuery, node: NodeId, view: &dyn View) {
        if !query.roles.get(node.index()).is_some_and(|role| role.is_up) {
            return;
        }
        let Some(content) = view.content() else { return };
        self.writes.resize_with(query.roles.len(), HashedWrites::default);
        let mut total = ContentSums::default();
        if let Some(boot) = content.boot {
            total = self.hashed_boot(query, boot).add_node(content.logs.iter().map(|(writer, _)| *writer));
        }
        for (writer, log) in &content.logs {
            let Some(&role) = query.roles.get(writer.index()) else { continue };
            let writes = &mut self.writes[writer.index()];
            total.add(ContentSums::from_log(*writer, role, view.version(*writer), log, || {
                values_hash(log, |entry| writes.hash(entry))
            }));
        }
        self.nodes.push(total);
    }

    /// Returns the answers of all nodes that were read.
    pub fn finish(self, query: &ContentQuery) -> ContentReport {
        let mut report = ContentReport::default();
        let compared = query.roles.iter().filter(|role| !role.may_be_dropped);
        let last_writes = compared.filter(|role| role.last_write.is_some()).count();
        for tally in &self.nodes {
            report.nodes.push(NodeContent {
                values_hash: tally.values_hash.0,
                writes_hash: tally.writes_hash.0,
                lacks_last_write: tally.last_writes.0 < last_writes,
            });
        }
        let later = self.writes.iter().flat_map(|writes| &writes.all).map(|(entry, _)| entry);
        for entry in later.chain(self.boots.iter().flat_map(HashedBoot::held_entries)) {
            if !entry.tag.deletes() {
                report.keys.entry(entry.dot.writer).or_default().insert(entry.key.clone());
            }
        }
        report
    }

    fn hashed_boot(&mut self, query: &ContentQuery, boot: &Arc<WarmBoot>) -> &mut HashedBoot {
        let known = self.boots.iter().position(|known| Arc::ptr_eq(&known.boot, boot));
        let index = known.unwrap_or(self.boots.len());
        if known.is_none() {
            self.boots.push(HashedBoot::new(query, boot));
        }
        &mut self.boots[index]
    }
}

/// Joins the reports of different nodes.
impl FromIterator<Self> for ContentReport {
    fn from_iter<I: IntoIterator<Item = Self>>(parts: I) -> Self {
        let mut all = Self::default();
        for part in parts {
            all.nodes.extend(part.nodes);
            for (writer, mut keys) in part.keys {
                all.keys.entry(writer).or_default().append(&mut keys);
            }
        }
        all
    }
}

impl ContentSums {
    fn from_log(
        writer: NodeId,
        role: ContentRole,
        version: u64,
        log: &[Entry],
        values_hash: impl FnOnce() -> u64,
    ) -> Self {
        let mut tally = Self::default();
        if role.may_be_dropped {
            return tally;
        }
        let salt = mix(u64::from(writer.0) + 1);
        if version > 0 {
            tally.writes_hash += mix(!salt ^ version);
        }
        // A version alone does not prove the last write. A higher version belongs to a write of the protocol, which
        // may have replaced the last write.
        if role
            .last_write
            .is_some_and(|last| version > last || log.iter().any(|entry| entry.dot.counter == last))
        {
            tally.last_writes += 1;
        }
        tally.values_hash += values_hash();
        for entry in log.iter().filter(|entry| is_content(entry)) {
            tally.writes_hash += mix(salt ^ entry.dot.counter);
        }
        tally
    }

    fn add(&mut self, other: Self) {
        self.values_hash += other.values_hash;
        self.writes_hash += other.writes_hash;
        self.last_writes += other.last_writes;
    }

    fn subtract(&mut self, other: Self) {
        self.values_hash -= other.values_hash;
        self.writes_hash -= other.writes_hash;
        self.last_writes -= other.last_writes;
    }
}

impl HashedWrites {
    fn hash(&mut self, entry: &Entry) -> u64 {
        if !self.all.get(self.next).is_some_and(|(known, _)| is_same_write(known, entry)) {
            self.next = self.find_or_insert(entry);
        }
        let (_, hash) = self.all[self.next];
        self.next += 1;
        hash
    }

    fn find_or_insert(&mut self, entry: &Entry) -> usize {
        let first = self.all.partition_point(|(known, _)| known.dot < entry.dot);
        let mut candidates = self.all[first..].iter().take_while(|(known, _)| known.dot == entry.dot);
        if let Some(offset) = candidates.position(|(known, _)| is_same_write(known, entry)) {
            return first + offset;
        }
        self.all.insert(first, (entry.clone(), entry_hash(entry)));
        first
    }
}

impl HashedBoot {
    fn new(query: &ContentQuery, boot: &Arc<WarmBoot>) -> Self {
        let mut total = ContentSums::default();
        let mut by_writer = Vec::new();
        for (writer, &role) in (0..).map(NodeId).zip(&query.roles) {
            let tally = ContentSums::from_log(writer, role, boot.version(writer), boot.log(writer), || {
                boot.log_hash(writer, |log| values_hash(log, entry_hash))
            });
            total.add(tally);
            by_writer.push(tally);
        }
        Self { boot: Arc::clone(boot), total, by_writer, nodes: 0, replaced: vec![0; query.roles.len()] }
    }

    /// Adds a node that has other logs of these writers. Returns the sums of the remaining writers.
    fn add_node(&mut self, replaced: impl Iterator<Item = NodeId>) -> ContentSums {
        self.nodes += 1;
        let mut rest = self.total;
        for writer in replaced.filter(|writer| writer.index() < self.by_writer.len()) {
            rest.subtract(self.by_writer[writer.index()]);
            self.replaced[writer.index()] += 1;
        }
        rest
    }

    /// The entries of the logs that at least one node has not replaced.
    fn held_entries(&self) -> impl Iterator<Item = &Entry> {
        let writers = (0..).map(NodeId).zip(&self.replaced);
        writers.filter(|(_, replaced)| **replaced < self.nodes).flat_map(|(writer, _)| self.boot.log(writer))
    }
}

/// A deleted key equals a key that was never written. But the delete of a shared key counts, because it hides
/// values of other writers.
fn is_content(entry: &Entry) -> bool {
    !entry.key.is_empty() && (!entry.tag.deletes() || is_shared(&entry.key))
}

/// Reads no bytes if both entries share their memory.
fn is_same_write(first: &Entry, second: &Entry) -> bool {
    first.dot == second.dot
        && first.tag.deletes() == second.tag.deletes()
        && (Arc::ptr_eq(&first.key, &second.key) || first.key == second.key)
        && (Arc::ptr_eq(&first.value, &second.value) || first.value == second.value)
}

fn values_hash(log: &[Entry], hash: impl FnMut(&Entry) -> u64) -> u64 {
    log.iter().filter(|entry| is_content(entry)).map(hash).fold(0, u64::wrapping_add)
}

fn entry_hash(entry: &Entry) -> u64 {
    let seed = mix(2 * u64::from(entry.dot.writer.0) + u64::from(entry.tag.deletes()));
    bytes_hash(bytes_hash(seed, entry.key.as_bytes()), &entry.value)
}

fn bytes_hash(seed: u64, bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let words = words.iter().map(|word| u64::from_le_bytes(*word));
    let all = words.chain(rest.iter().copied().map(u64::from));
    all.fold(mix(seed ^ bytes.len() as u64), |hash, word| mix(hash ^ word))
}
