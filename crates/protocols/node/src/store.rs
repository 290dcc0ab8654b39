//! The replicated key-value store, organized as one log per writer that holds its latest write to each key.
//!
//! This file, `log`, `compaction` and `siblings` define what the store means. `NodeStore::copy_with` is the plain
//! way to apply writes, and every other way must give the same log. `key_index` describes the same writes as a set
//! of hashes. [`sharing`] holds the logs in a form that lets thousands of stores fit in one process, and [`sizes`]
//! tells how large they are in a message.
//!
//! # Invariants
//!
//! - A log is in counter order, and has at most one write for each key and at most [`MAX_KEYS`] keys.
//! - A writer's *version* is the last counter in its log. [`NodeStore::apply`] ignores writes up to that, so callers
//!   must pass each writer's writes in order, and may skip only superseded ones. [`NodeStore::fill_gaps`] is the
//!   only way to add an earlier write.
//! - A write leaves its log only if a later one has the same key, a whole value replaces its patch, a compaction
//!   marker omits it, or its writer expires.
//! - Stores with the same writes have the same [hash](NodeStore::hash), in whatever order they got them.

mod compaction;
mod key_index;
pub(crate) mod log;
mod sharing;
mod siblings;
mod sizes;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, sync::Arc};

use rumormill_protocol::{Dot, Entry, Key, NodeId, Value, WriteMetadata, is_multi_writer};

use self::{
    log::{LogBuilder, MAX_KEYS},
    sharing::{LogView, are_equal},
    siblings::{ApplyResult, SharedKeys, StateAfter, loses_context},
};
use crate::{
    patch,
    util::limits::{ALL_WRITERS, COUNTER_BITS, MAX_MEMBERS},
};

pub(crate) use self::{
    compaction::{MAX_LISTED_KEYS, MAX_MARKER_BYTES, Scope, is_compaction},
    key_index::{ItemPrefix, KeyIndex},
    log::expires,
    sharing::{Snapshot, StoreCache, WarmBootState, WriterLog, WriterRun},
    siblings::MAX_CONTEXT,
    sizes::{ENTRY_OVERHEAD_BYTES, PageEstimate, approximate_bytes, split_versions},
};
pub use self::{
    log::{counter_floor, generation_of},
    sharing::{EntryList, StatePage, VersionList},
};

/// A node's replicated state.
///
/// # Calling order
///
/// 1. After [`new`](Self::new), call [`load`](Self::load) before anything else if the node has a warm boot.
/// 2. Change the logs. Local writes go through [`write`](Self::write), [`write_or_patch`](Self::write_or_patch),
///    [`delete`](Self::delete) or [`compact`](Self::compact). Those of other nodes go through [`apply`](Self::apply),
///    [`adopt`](Self::adopt), [`merge`](Self::merge) or [`fill_gaps`](Self::fill_gaps), and leave through
///    [`expire`](Self::expire).
/// 3. Before the next change, pass each new write to a shared key to
///    [`resolve_local_write`](Self::resolve_local_write) or [`resolve_write`](Self::resolve_write), in order. Until
///    then, that key's siblings are out of date.
/// 4. Call [`update_index`](Self::update_index) before reading the [`KeyIndex`], which doesn't follow by itself.
///
/// All other reads are current at any time. A clone of [`state`](Self::state) never sees later changes.
#[derive(Debug, Default)]
pub(crate) struct NodeStore {
    state: Snapshot,
    shared_cache: Option<Arc<StoreCache>>,
    siblings: SharedKeys,
    /// New writes to shared keys that dropped part of their predecessor's causal context.
    lost_contexts: Vec<Dot>,
    has_expired_writes: bool,
    /// Whether any patch has arrived. Until then, there is no need to look for superseded ones.
    has_patches: bool,
    /// For each of our own keys that has a patch.
    patch_costs: BTreeMap<Key, patch::CostSinceBase>,
    /// The logs that have been replaced since the last [`update_index`](Self::update_index), if there was one.
    /// `None` stands for a writer's log in the warm boot.
    indexed_logs: Option<BTreeMap<NodeId, Option<Arc<WriterLog>>>>,
}

impl NodeStore {
    pub(crate) fn new(shared_cache: Option<Arc<StoreCache>>) -> Self {
        let history = shared_cache.as_ref().map(|cache| cache.histories.latest());
        Self { state: Snapshot::new(None, history), shared_cache, ..Self::default() }
    }

    pub(crate) fn load(&mut self, base: Arc<WarmBootState>) {
        let has_shared_keys = base.has_shared_keys;
        let cache = self.shared_cache.as_ref().filter(|cache| cache.has_boot(&base));
        self.state = Snapshot::new(Some(base), cache.map(|cache| cache.histories.latest()));
        if has_shared_keys {
            self.siblings.load(&self.state);
        }
    }

    /// Total size of a writer's values as a reader sees them, excluding compaction markers.
    pub(crate) fn value_bytes(&self, writer: NodeId) -> usize {
        let values = self.state.view(writer).iter().filter(|entry| !is_compaction(entry));
        patch::with_patches(values).map(|(base, patch)| patch::value_bytes(base, patch)).sum()
    }

    /// Returns the value of one of a writer's keys as a reader sees it.
    pub(crate) fn value(&self, writer: NodeId, key: &str) -> Option<Value> {
        let is_internal = key.is_empty() || patch::is_patch(key);
        let base =
            self.state.latest(writer, key).filter(|entry| !is_internal && !entry.metadata.deletes())?;
        let [_, mut later] = self.state.view(writer).split_at(base.dot.counter);
        let patch = later.rfind(|entry| patch::base_key(&entry.key) == Some(key));
        Some(patch.and_then(|patch| patch::decode(base, &patch.value)).unwrap_or_else(|| base.value.clone()))
    }

    /// Returns the key that a write changed as a reader sees it.
    pub(crate) fn written_key(&self, write: Dot) -> Option<Key> {
        let entry = self.state.entry(write).filter(|entry| !is_compaction(entry))?;
        Some(patch::base_key(&entry.key).map_or_else(|| entry.key.clone(), Key::from))
    }

    /// Applies one writer's writes in counter order, and returns whether each was new.
    pub(crate) fn apply(&mut self, writer_entries: &[Entry]) -> Vec<bool> {
        let Some(writer) = writer_entries.first().map(|entry| entry.dot.writer) else { return Vec::new() };
        let before = self.version(writer);
        if writer.index() >= MAX_MEMBERS || writer_entries.iter().all(|entry| entry.dot.counter <= before) {
            return vec![false; writer_entries.len()];
        }

        self.note_patches(writer_entries);
        if self.shares_steps(writer, writer_entries.len()) && !writer_entries.iter().any(is_compaction) {
            return writer_entries.iter().map(|write| self.apply_shared(write)).collect();
        }

        let mut new = vec![false; writer_entries.len()];
        if let Some(log) = self.copy_with(writer, writer_entries, &mut new) {
            self.replace(writer, log);
        }
        new
    }

    /// Returns a writer's log with these writes applied, unless none is new. Sets `new` for those that are.
    fn copy_with(
        &self,
        writer: NodeId,
        writer_entries: &[Entry],
        new: &mut [bool],
    ) -> Option<Arc<WriterLog>> {
        let before = self.version(writer);
        let held = self.state.view(writer);
        let mut log = LogBuilder::new(held.iter(), held.end(), writer_entries.len());
        let mut version = before;
        // Compaction scans the whole log, so do it once per message.
        let last_marker = writer_entries.iter().rfind(|entry| is_compaction(entry));

        for (entry, new) in writer_entries.iter().zip(new) {
            if entry.dot.counter <= version {
                continue;
            }

            log.replace(&entry.key);
            log.push(self.intern_write(entry));
            if last_marker.is_some_and(|marker| marker.dot == entry.dot) {
                log.change(compaction::apply_markers);
            }
            // This comes last, because a marker can make room for itself.
            if log.len() > MAX_KEYS {
                log.replace(&entry.key);
                continue;
            }
            version = entry.dot.counter;
            *new = true;
        }

        (version > before).then(|| self.intern_log(self.without_old_patches(log.finish())))
    }

    /// Inserts writes that are below our version but still the latest for their keys, and returns their dots
    /// in order. Nodes that repeatedly exchange logs this way converge.
    pub(crate) fn fill_gaps(&mut self, writer: NodeId, writer_entries: &[Entry]) -> Vec<Dot> {
        self.note_patches(writer_entries);
        if writer_entries.first().is_none_or(|first| first.dot.counter > self.version(writer)) {
            return Vec::new();
        }

        let held = self.contiguous_log(writer);
        let is_skipped = |entry: &&Entry| {
            held.binary_search_by_key(&entry.dot, |held| held.dot).is_err_and(|index| index < held.len())
        };
        let skipped: BTreeMap<Dot, Entry> = writer_entries
            .iter()
            .filter(is_skipped)
            .map(|entry| (entry.dot, self.intern_write(entry)))
            .collect();
        if skipped.is_empty() {
            return Vec::new();
        }

        let mut by_key: BTreeMap<&str, &Entry> = held.iter().map(|entry| (&*entry.key, entry)).collect();
        for entry in skipped.values() {
            if by_key.get(&*entry.key).map_or(by_key.len() < MAX_KEYS, |held| held.dot < entry.dot) {
                by_key.insert(&entry.key, entry);
            }
        }

        let mut log = self.without_old_patches(by_key.into_values().cloned().collect());
        log.sort_unstable_by_key(|entry| entry.dot);
        // Don't resurrect keys that were compacted away.
        compaction::apply_markers(&mut log);
        let added: Vec<Dot> =
            log.iter().map(|entry| entry.dot).filter(|dot| skipped.contains_key(dot)).collect();
        if !added.is_empty() {
            self.replace(writer, self.intern_log(log));
        }
        added
    }

    /// Drops the keys of a writer that left in `generation`, unless it has since restarted and written again.
    pub(crate) fn expire(&mut self, writer: NodeId, generation: u32) {
        let log = self.contiguous_log(writer);
        let kept: Vec<Entry> = log.iter().filter(|entry| !expires(entry, generation)).cloned().collect();
        if kept.len() < log.len() && self.version(writer) >> COUNTER_BITS <= u64::from(generation) {
            self.has_expired_writes = true;
            self.replace(writer, self.intern_log(kept));
        }
    }

    /// Whether [`expire`](Self::expire) has ever dropped a write.
    pub(crate) const fn has_expired_writes(&self) -> bool {
        self.has_expired_writes
    }

    /// Writes a value using `writer`'s next counter above `floor`.
    ///
    /// Returns `None` if the writer has too many keys, or a forged write has exhausted its counters.
    pub(crate) fn write(&mut self, writer: NodeId, floor: u64, key: Key, value: Value) -> Option<Entry> {
        self.append(writer, floor, key, value, false)
    }

    /// Like [`write`](Self::write), but writes a patch if that pays off. Writes with the same `round` are
    /// sent together.
    pub(crate) fn write_or_patch(
        &mut self,
        writer: NodeId,
        floor: u64,
        key: Key,
        value: Value,
        round: u64,
    ) -> Option<Entry> {
        let latest = self.state.latest(writer, &key);
        // A base from before a restart may have been superseded without our knowledge. Patches count toward
        // the key limit, so leave room for new keys.
        let base = latest.filter(|base| base.dot.counter > floor && self.key_count(writer) < MAX_KEYS / 2);

        let mut cost = self.patch_costs.remove(&key).unwrap_or_default();
        let patch = base.and_then(|base| patch::encode(base, &value, &cost));
        if let Some((_, patch)) = &patch {
            cost.add(patch.len(), round);
            self.patch_costs.insert(key.clone(), cost);
        }

        let (key, value) = patch.unwrap_or((key, value));
        self.write(writer, floor, key, value)
    }

    fn note_patches(&mut self, entries: &[Entry]) {
        self.has_patches |= entries.iter().any(|entry| patch::is_patch(&entry.key));
    }

    fn without_old_patches(&self, mut log: Vec<Entry>) -> Vec<Entry> {
        if self.has_patches {
            patch::drop_superseded(&mut log);
        }
        log
    }

    pub(crate) fn key_count(&self, writer: NodeId) -> usize {
        self.state.changed_log(writer).map_or_else(|| self.state.warm_boot_log(writer).len(), |log| log.len())
    }

    /// Like [`write`](Self::write), but writes a tombstone.
    pub(crate) fn delete(&mut self, writer: NodeId, floor: u64, key: Key) -> Option<Entry> {
        self.patch_costs.remove(&key);
        self.append(writer, floor, key, Arc::from([]), true)
    }

    /// Writes a compaction marker that lists the entries to keep. Returns `None` if there are too many.
    pub(crate) fn compact(
        &mut self,
        writer: NodeId,
        floor: u64,
        scope: Scope,
        keeps: impl Fn(&Entry) -> bool,
    ) -> Option<Entry> {
        let value = compaction::value(self.state.view(writer).iter().filter(|entry| keeps(entry)))?;
        self.append(writer, floor, scope.key(floor >> COUNTER_BITS), value, false)
    }

    fn append(&mut self, writer: NodeId, floor: u64, key: Key, value: Value, deletes: bool) -> Option<Entry> {
        let counter = self.version(writer).max(floor).checked_add(1)?;
        let context =
            if is_multi_writer(&key) { self.siblings.context(writer, &key, &self.state) } else { Vec::new() };
        let metadata = WriteMetadata::new(deletes, context);
        let entry = Entry { dot: Dot { writer, counter }, key, value, metadata };
        (self.apply(std::slice::from_ref(&entry)) == [true]).then_some(entry)
    }

    /// Returns a writer's current writes in counter order. See [`WriterLog::make_contiguous`] for the cost.
    pub(crate) fn contiguous_log(&self, writer: NodeId) -> &[Entry] {
        self.state.contiguous_log(writer)
    }

    /// Returns a writer's highest known counter.
    pub(crate) fn version(&self, writer: NodeId) -> u64 {
        self.state.version(writer)
    }

    /// Returns the versions of many writers. In a large cluster each lookup misses the cache, and the CPU can
    /// overlap those misses only if no other work comes between them.
    pub(crate) fn versions_of(&self, writers: impl Iterator<Item = NodeId>) -> Vec<u64> {
        writers.map(|writer| self.state.version(writer)).collect()
    }

    /// Returns a write, unless it has been superseded.
    pub(crate) fn entry(&self, dot: Dot) -> Option<&Entry> {
        self.state.entry(dot)
    }

    /// Updates the siblings after a local write. Returns `None` if the key isn't shared.
    pub(crate) fn resolve_local_write(&mut self, dot: Dot) -> Option<ApplyResult> {
        if self.lost_contexts.contains(&dot) {
            return self.resolve_write(dot);
        }
        let entry = self.state.entry(dot)?;
        if !is_multi_writer(&entry.key) {
            return None;
        }
        Some(self.siblings.handle_local_write(entry, &self.state))
    }

    /// Updates the siblings after a write, or returns `None` if the key isn't shared. Must be called for
    /// every new write to a shared key, in the order they were applied.
    pub(crate) fn resolve_write(&mut self, dot: Dot) -> Option<ApplyResult> {
        let lost_context = self.lost_contexts.extract_if(.., |lost| *lost == dot).count() > 0;
        let entry = self.state.entry(dot).filter(|entry| is_multi_writer(&entry.key))?;
        let state = StateAfter::until(dot, &self.state);
        let mut outcome = self.siblings.handle_remote_write(entry, state);
        if lost_context {
            outcome.add(self.siblings.recompute(&entry.key, state));
        }
        Some(outcome)
    }

    /// Returns a shared key's current writes, sorted. More than one means a conflict.
    pub(crate) fn current_siblings(&self, key: &str) -> &[Dot] {
        self.siblings.current_siblings(key)
    }

    /// Whether a key has a value for `writer`.
    pub(crate) fn has(&self, writer: NodeId, key: &str) -> bool {
        let has_value = |entry: &Entry| *entry.key == *key && !entry.metadata.deletes();
        if is_multi_writer(key) {
            return self.current_siblings(key).iter().any(|dot| self.entry(*dot).is_some_and(has_value));
        }
        self.state.latest(writer, key).is_some_and(has_value)
    }

    /// Returns the nonempty logs, sorted by writer. See [`WriterLog::make_contiguous`] for the cost.
    pub(crate) fn logs(&self) -> impl Iterator<Item = (NodeId, &[Entry])> + '_ {
        self.state.logs(NodeId(0), NodeId(u32::MAX))
    }

    /// Returns the current state, which is cheap to clone.
    pub(crate) const fn state(&self) -> &Snapshot {
        &self.state
    }

    /// Order-independent hash of all writes.
    pub(crate) fn hash(&self) -> u64 {
        self.state.state_hash()
    }

    /// Brings this store's only index up to date, and returns the items that it gained or lost.
    pub(crate) fn update_index(&mut self, index: &mut KeyIndex) -> Vec<u64> {
        let indexed_logs = self.indexed_logs.replace(BTreeMap::new()).unwrap_or_else(|| {
            *index = self.state.boot().map(|boot| KeyIndex::new(boot.items())).unwrap_or_default();
            self.state.changed_logs(ALL_WRITERS).map(|(writer, _)| (writer, None)).collect()
        });

        let mut toggled = Vec::new();
        for (writer, old) in indexed_logs {
            let old =
                old.as_ref().map_or_else(|| LogView::new(self.state.warm_boot_log(writer)), |log| log.view());
            let mut old = old.iter().peekable();
            for entry in self.state.view(writer).iter() {
                while let Some(removed) = old.next_if(|old| old.dot < entry.dot) {
                    toggled.push(index.toggle(removed));
                }
                if old.next_if(|old| are_equal((old, entry))).is_none() {
                    toggled.push(index.toggle(entry));
                }
            }
            toggled.extend(old.map(|removed| index.toggle(removed)));
        }
        toggled
    }

    fn replace(&mut self, writer: NodeId, log: Arc<WriterLog>) {
        // Only a restarted writer can have lost a causal context.
        if log.version() >> COUNTER_BITS > 0 {
            // A journal only appends, whereas any other log can have new writes anywhere.
            let first_new = if log.follows(self.state.changed_log(writer)) { log.version() } else { 0 };
            let [_, candidates] = log.view().split_at(first_new);
            let new_shared = candidates
                .filter(|entry| is_multi_writer(&entry.key) && self.state.entry(entry.dot).is_none());
            self.lost_contexts
                .extend(new_shared.filter(|entry| loses_context(&self.state, entry)).map(|entry| entry.dot));
        }

        self.note_unindexed(writer);
        self.state.replace(writer, log);
    }

    /// Keeps the log that the index describes, before it is replaced.
    #[inline]
    fn note_unindexed(&mut self, writer: NodeId) {
        if let Some(indexed_logs) = &mut self.indexed_logs {
            indexed_logs.entry(writer).or_insert_with(|| self.state.changed_log(writer).cloned());
        }
    }
}
