//! Hashes each node's *state* (its stored keys and values) for the final consistency check.
//!
//! Each backend thread reads its nodes with one [`StateReader`], and the reports are then merged.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::Wrapping,
    ops::Range,
    sync::Arc,
};

use rumormill_protocol::{Entry, Key, NodeId, StoredState, View, WarmBoot, is_multi_writer, mix};
use serde::{Deserialize, Serialize};

/// Hashing a larger log waits for [`StateReader::finish`], so that it doesn't stall the thread of real nodes.
const MAX_INLINE_LOG_BYTES: usize = 64 * 1024;

/// A request for the state of all live nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateQuery {
    /// Each node's status, indexed by node ID.
    pub writers: Vec<WriterStatus>,
}

/// How a node takes part in the consistency check, as a replica and as a writer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriterStatus {
    /// Whether the node is up. Nodes that are down are skipped.
    pub is_up: bool,
    /// Whether this writer's keys may have expired by design, which excludes them from all hashes.
    pub may_be_dropped: bool,
    /// Whether the node was down for good halfway through the measured phase, with its keys still around.
    pub is_gone: bool,
    /// How many of its tombstones are typically still spreading, and so count as neither live nor dead.
    pub recent_deletes: usize,
    /// The counter of this writer's last write, if every node is required to have it.
    pub last_write: Option<u64>,
}

/// The response to a [`StateQuery`] from some subset of the nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateReport {
    /// One entry per node that exposes its state, in no particular order.
    pub nodes: Vec<StateHashes>,
    /// For each writer, the keys that at least one of these nodes has a value for.
    pub keys: BTreeMap<NodeId, BTreeSet<Key>>,
    /// The [`write_hash`] of each write since the boot that at least one of these nodes has.
    pub writes: BTreeSet<u64>,
    /// The size of the state at the first node that is up, if it is one of these nodes.
    pub size: Option<StateSize>,
}

/// Platform-independent hashes of one node's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateHashes {
    /// A hash of all keys and values.
    pub values_hash: u64,
    /// A hash of the stored dots and the version vector. It differs between nodes while a write is
    /// undelivered.
    pub writes_hash: u64,
    /// Whether the node is missing any writer's [`WriterStatus::last_write`].
    pub is_missing_last_write: bool,
}

/// How much one node stores, in bytes of keys, values and metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateSize {
    /// Current values.
    pub live_bytes: u64,
    /// Writes to shared keys that another node has overwritten.
    pub superseded_bytes: u64,
    /// The keys of nodes that are gone.
    pub orphaned_bytes: u64,
    /// Tombstones that have done their job, and the compaction markers that replace them.
    pub tombstone_bytes: u64,
}

impl StateSize {
    /// The typical size of a write's counter and lengths, or of a dot in its causal context.
    const DOT_BYTES: usize = 4;

    fn new(query: &StateQuery, state: &StoredState<'_>, view: &dyn View) -> Self {
        let changed: BTreeMap<NodeId, &[Entry]> =
            state.logs.iter().map(|(writer, log)| (*writer, &log[..])).collect();
        let mut size = Self::default();
        for (writer, status) in (0..).map(NodeId).zip(&query.writers) {
            let log = changed.get(&writer).copied().filter(|log| !(log.is_empty() && status.is_gone));
            // Keys that have expired since were about as large as at the start.
            let log = log.or_else(|| Some(state.boot?.log(writer)));
            let mut tombstones = 0;
            for Entry { dot, key, value, metadata } in log.unwrap_or_default() {
                let siblings = if is_multi_writer(key) { view.siblings(key) } else { Vec::new() };
                tombstones += usize::from(metadata.deletes());
                if metadata.deletes() && tombstones <= status.recent_deletes {
                    continue;
                }

                let total = if !siblings.is_empty() && !siblings.contains(dot) {
                    &mut size.superseded_bytes
                } else if status.is_gone && !is_multi_writer(key) {
                    &mut size.orphaned_bytes
                } else if metadata.deletes() || Entry::is_internal_key(key) {
                    &mut size.tombstone_bytes
                } else {
                    &mut size.live_bytes
                };
                *total += (key.len() + value.len() + Self::DOT_BYTES * (1 + metadata.context().len())) as u64;
            }
        }
        size
    }
}

/// Builds a [`StateReport`], one node at a time.
///
/// Each write is hashed only once, however many nodes store it, and all readers share the warm boot's hashes.
#[derive(Debug, Default)]
pub struct StateReader {
    nodes: Vec<HashSums>,
    /// Writes that aren't part of a warm boot, indexed by writer.
    writes: Vec<HashedWrites>,
    boots: Vec<HashedBoot>,
    size: Option<StateSize>,
}

/// Hashes are summed across writers, so that one writer's warm boot log can be subtracted and replaced.
#[derive(Clone, Copy, Debug, Default)]
struct HashSums {
    values_hash: Wrapping<u64>,
    writes_hash: Wrapping<u64>,
    /// How many writers' last writes are present.
    last_writes: Wrapping<usize>,
}

/// A cache of one writer's hashed writes, sorted by counter. If replicas diverged, a counter can appear with
/// several values.
#[derive(Debug, Default)]
struct HashedWrites {
    all: Vec<(Entry, u64)>,
    /// The index after the last hit. We try it first because most nodes have the same writes in the same
    /// order.
    next: usize,
    /// The last log, with its version and sums. Most nodes share it.
    last: Option<(Arc<[Entry]>, u64, HashSums)>,
    deferred: Vec<DeferredLog>,
}

/// A large log that is yet to be hashed.
#[derive(Debug)]
struct DeferredLog {
    log: Arc<[Entry]>,
    version: u64,
    /// The indexes of the nodes that have it.
    nodes: Range<usize>,
}

#[derive(Debug)]
struct HashedBoot {
    boot: Arc<WarmBoot>,
    total: HashSums,
    by_writer: Vec<HashSums>,
    /// The number of nodes that began with this boot.
    nodes: usize,
    /// For each writer, how many of those nodes override its log.
    replaced: Vec<usize>,
}

impl StateReader {
    /// Hashes a warm boot in advance. Otherwise, the first node to be read would have to wait for that.
    pub fn prepare(boot: &WarmBoot) {
        boot_log_hash(boot, NodeId(0));
    }

    /// Adds a node, provided it is up and exposes its state. Every call must pass the same `query`.
    pub fn read(&mut self, query: &StateQuery, node: NodeId, view: &dyn View) {
        if !query.writers.get(node.index()).is_some_and(|status| status.is_up) {
            return;
        }
        let Some(state) = view.stored_state() else { return };
        if query.writers.iter().position(|status| status.is_up) == Some(node.index()) {
            self.size = Some(StateSize::new(query, &state, view));
        }

        self.writes.resize_with(query.writers.len(), HashedWrites::default);
        let mut total = HashSums::default();
        if let Some(boot) = state.boot {
            total = self.hashed_boot(query, boot).add_node(state.logs.iter().map(|(writer, _)| *writer));
        }

        for (writer, log) in &state.logs {
            let Some(&status) = query.writers.get(writer.index()) else { continue };
            let writes = &mut self.writes[writer.index()];
            if is_large(log) {
                writes.defer(self.nodes.len(), view.version(*writer), log);
            } else {
                total.add(writes.sums(*writer, status, view.version(*writer), log));
            }
        }

        self.nodes.push(total);
    }

    /// Returns the report for all nodes read so far.
    pub fn finish(mut self, query: &StateQuery) -> StateReport {
        self.add_deferred_logs(query);

        let mut report = StateReport { size: self.size, ..StateReport::default() };
        let compared = query.writers.iter().filter(|status| !status.may_be_dropped);
        let last_writes = compared.filter(|status| status.last_write.is_some()).count();

        for sums in &self.nodes {
            report.nodes.push(StateHashes {
                values_hash: sums.values_hash.0,
                writes_hash: sums.writes_hash.0,
                is_missing_last_write: sums.last_writes.0 < last_writes,
            });
        }

        let later = self.writes.iter().flat_map(|writes| &writes.all);
        report.writes = later.clone().map(|(_, hash)| *hash).collect();
        for entry in later.map(|(entry, _)| entry).chain(self.boots.iter().flat_map(HashedBoot::held_entries))
        {
            if !entry.metadata.deletes() {
                report.keys.entry(entry.dot.writer).or_default().insert(entry.key.clone());
            }
        }

        report
    }

    fn add_deferred_logs(&mut self, query: &StateQuery) {
        for ((writer, &status), writes) in (0..).map(NodeId).zip(&query.writers).zip(&mut self.writes) {
            for DeferredLog { log, version, nodes } in std::mem::take(&mut writes.deferred) {
                let sums = writes.sums(writer, status, version, &log);
                self.nodes[nodes].iter_mut().for_each(|total| total.add(sums));
            }
        }
    }

    fn hashed_boot(&mut self, query: &StateQuery, boot: &Arc<WarmBoot>) -> &mut HashedBoot {
        let known = self.boots.iter().position(|known| Arc::ptr_eq(&known.boot, boot));
        let index = known.unwrap_or(self.boots.len());
        if known.is_none() {
            self.boots.push(HashedBoot::new(query, boot));
        }
        &mut self.boots[index]
    }
}

/// Merges reports that cover disjoint sets of nodes.
impl FromIterator<Self> for StateReport {
    fn from_iter<I: IntoIterator<Item = Self>>(parts: I) -> Self {
        let mut all = Self::default();
        for part in parts {
            all.nodes.extend(part.nodes);
            all.writes.extend(part.writes);
            all.size = all.size.or(part.size);
            for (writer, mut keys) in part.keys {
                all.keys.entry(writer).or_default().append(&mut keys);
            }
        }
        all
    }
}

impl HashSums {
    fn from_log(
        writer: NodeId,
        status: WriterStatus,
        version: u64,
        log: &[Entry],
        values_hash: impl FnOnce() -> u64,
    ) -> Self {
        let mut sums = Self::default();
        if status.may_be_dropped {
            return sums;
        }

        let salt = mix(u64::from(writer.0) + 1);
        if version > 0 {
            sums.writes_hash += mix(!salt ^ version);
        }

        // A matching version doesn't prove that the write is stored. A higher one is accepted, because it
        // comes from a protocol-internal write that may have superseded it.
        if status
            .last_write
            .is_some_and(|last| version > last || log.iter().any(|entry| entry.dot.counter == last))
        {
            sums.last_writes += 1;
        }

        sums.values_hash += values_hash();
        for entry in log.iter().filter(|entry| is_compared(entry)) {
            sums.writes_hash += mix(salt ^ entry.dot.counter);
        }
        sums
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
    fn defer(&mut self, node: usize, version: u64, log: &Arc<[Entry]>) {
        match self.deferred.last_mut() {
            Some(last)
                if Arc::ptr_eq(&last.log, log) && last.version == version && last.nodes.end == node =>
            {
                last.nodes.end += 1;
            }
            _ => self.deferred.push(DeferredLog { log: Arc::clone(log), version, nodes: node..node + 1 }),
        }
    }

    fn sums(&mut self, writer: NodeId, status: WriterStatus, version: u64, log: &Arc<[Entry]>) -> HashSums {
        if let Some((last, last_version, sums)) = &self.last
            && Arc::ptr_eq(last, log)
            && *last_version == version
        {
            return *sums;
        }

        let sums =
            HashSums::from_log(writer, status, version, log, || values_hash(log, |entry| self.hash(entry)));
        self.last = Some((Arc::clone(log), version, sums));
        sums
    }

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
    fn new(query: &StateQuery, boot: &Arc<WarmBoot>) -> Self {
        let mut total = HashSums::default();
        let mut by_writer = Vec::new();
        for (writer, &status) in (0..).map(NodeId).zip(&query.writers) {
            let sums = HashSums::from_log(writer, status, boot.version(writer), boot.log(writer), || {
                boot_log_hash(boot, writer)
            });
            total.add(sums);
            by_writer.push(sums);
        }

        Self { boot: Arc::clone(boot), total, by_writer, nodes: 0, replaced: vec![0; query.writers.len()] }
    }

    /// Adds a node that overrides the logs of the `replaced` writers, and returns the sums for all others.
    fn add_node(&mut self, replaced: impl Iterator<Item = NodeId>) -> HashSums {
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

fn boot_log_hash(boot: &WarmBoot, writer: NodeId) -> u64 {
    boot.log_hash(writer, |log| values_hash(log, entry_hash))
}

/// Judges by the first value, so that it takes constant time.
fn is_large(log: &[Entry]) -> bool {
    log.first()
        .is_some_and(|first| log.len() * (size_of::<Entry>() + first.value.len()) > MAX_INLINE_LOG_BYTES)
}

/// A deleted key is equivalent to one that was never written. Tombstones of shared keys do count, because
/// they shadow other writers' values.
fn is_compared(entry: &Entry) -> bool {
    !entry.key.is_empty() && (!entry.metadata.deletes() || is_multi_writer(&entry.key))
}

/// Compares pointers first, to avoid reading values that share an allocation.
fn is_same_write(first: &Entry, second: &Entry) -> bool {
    first.dot == second.dot
        && first.metadata.deletes() == second.metadata.deletes()
        && (Arc::ptr_eq(&first.key, &second.key) || first.key == second.key)
        && (Arc::ptr_eq(&first.value, &second.value) || first.value == second.value)
}

fn values_hash(log: &[Entry], hash: impl FnMut(&Entry) -> u64) -> u64 {
    log.iter().filter(|entry| is_compared(entry)).map(hash).fold(0, u64::wrapping_add)
}

fn entry_hash(entry: &Entry) -> u64 {
    write_hash(entry.dot.writer, &entry.key, (!entry.metadata.deletes()).then_some(&entry.value))
}

/// A platform-independent hash of a write, or of a delete if there is no value.
pub fn write_hash(writer: NodeId, key: &str, value: Option<&[u8]>) -> u64 {
    let seed = mix(2 * u64::from(writer.0) + u64::from(value.is_none()));
    bytes_hash(bytes_hash(seed, key.as_bytes()), value.unwrap_or_default())
}

fn bytes_hash(seed: u64, bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let words = words.iter().map(|word| u64::from_le_bytes(*word));
    let all = words.chain(rest.iter().copied().map(u64::from));
    all.fold(mix(seed ^ bytes.len() as u64), |hash, word| mix(hash ^ word))
}
