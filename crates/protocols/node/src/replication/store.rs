//! The replicated state: for each writer, a log of the writes that no later write has replaced.

mod boot;
pub(super) mod compaction;
mod journal;
mod page_estimate;
mod siblings;
mod snapshot;
mod state_page;
mod version_list;
mod writer_log;

use std::{collections::BTreeMap, sync::Arc};

use rumormill_protocol::{Dot, Entry, Key, NodeId, Tag, Value, is_shared};

pub(crate) use self::{
    boot::BootState, journal::are_equal, page_estimate::PageEstimate, siblings::MAX_CONTEXT,
    snapshot::Snapshot, writer_log::WriterLog,
};
use self::{
    siblings::{ApplyResult, SharedKeys, StateAfter, loses_context},
    writer_log::LogBuilder,
};
pub use self::{state_page::StatePage, version_list::VersionList};
use crate::{
    shared_cache::SharedCache,
    util::{
        limits::{COUNTER_BITS, MAX_MEMBERS},
        writes_hash,
    },
};

/// The greatest number of keys of one writer. The node ignores writes to further keys.
const MAX_KEYS: usize = 1 << 16;

/// Up to this number of writes in a run, nodes with a pool apply them one by one. Other nodes probably take the same steps.
const SHARED_STEPS_MAX: usize = 8;

/// The writes to a log of this length go into a journal. The pool holds shorter logs, so only one node copies them.
const JOURNAL_FROM: usize = 128;

/// The state of a node. All nodes of a process use one copy of the logs of a warm boot. A node has its own copy
/// of a log only after a change. With a pool, nodes with the same changed log use one copy too.
#[derive(Debug, Default)]
pub(crate) struct NodeStore {
    state: Snapshot,
    pool: Option<Arc<SharedCache>>,
    hash: u64,
    shared: SharedKeys,
    /// New writes to shared keys that lack a part of the context of the writes that they replaced.
    lost_contexts: Vec<Dot>,
    has_expired_writes: bool,
}

impl NodeStore {
    pub(crate) fn new(pool: Option<Arc<SharedCache>>) -> Self {
        Self { pool, ..Self::default() }
    }

    pub(crate) fn load(&mut self, base: Arc<BootState>) {
        self.hash = base.state_hash;
        let has_shared_keys = base.has_shared_keys;
        self.state = Snapshot::from_boot(base);
        if has_shared_keys {
            self.shared.load(&self.state);
        }
    }

    /// The size of a writer's values. Sweeps do not count, because they are no data of the user.
    pub(crate) fn value_bytes(&self, writer: NodeId) -> usize {
        self.state
            .view(writer)
            .iter()
            .filter(|entry| !compaction::is_compaction(entry))
            .map(|entry| entry.value.len())
            .sum()
    }

    /// Applies writes of one writer, which arrive in order. Returns for each whether it was new.
    pub(crate) fn apply(&mut self, run: &[Entry]) -> Vec<bool> {
        let Some(writer) = run.first().map(|entry| entry.dot.writer) else { return Vec::new() };
        let before = self.version(writer);
        if writer.index() >= MAX_MEMBERS || run.iter().all(|entry| entry.dot.counter <= before) {
            return vec![false; run.len()];
        }
        let keys =
            self.state.changed_log(writer).map_or_else(|| self.state.boot_log(writer).len(), |log| log.len());
        let goes_one_by_one = self.pool.is_some() && run.len() <= SHARED_STEPS_MAX
            || (JOURNAL_FROM..=MAX_KEYS.saturating_sub(run.len())).contains(&keys);
        if goes_one_by_one && !run.iter().any(compaction::is_compaction) {
            return run.iter().map(|write| self.apply_shared(write)).collect();
        }
        self.apply_by_copy(writer, run)
    }

    /// Applies one write. The first node of a process builds the new log, and the others take it over.
    fn apply_shared(&mut self, write: &Entry) -> bool {
        let writer = write.dot.writer;
        let old = self.state.changed_log(writer).cloned();
        if let Some(old) = &old
            && let Some(next) = old.after(write)
        {
            self.replace(writer, next);
            return true;
        }
        if write.dot.counter <= self.version(writer) {
            return false;
        }
        let long = old.as_ref().filter(|old| (JOURNAL_FROM..MAX_KEYS).contains(&old.len()));
        let is_new = match long.and_then(|old| old.appended(write)) {
            Some(log) => {
                self.replace(writer, Arc::new(log));
                true
            }
            None => self.apply_by_copy(writer, std::slice::from_ref(write)) == [true],
        };
        if is_new && let Some((old, next)) = old.zip(self.state.changed_log(writer)) {
            old.set_next(next);
        }
        is_new
    }

    fn apply_by_copy(&mut self, writer: NodeId, run: &[Entry]) -> Vec<bool> {
        let before = self.version(writer);
        let mut log = LogBuilder::new(self.state.view(writer), run.len());
        let mut version = before;
        let mut has_swept = false;
        let mut new = vec![false; run.len()];
        for (entry, new) in run.iter().zip(&mut new) {
            // Each sweep takes a pass over the whole log, so only one is allowed in a message.
            let sweeps = compaction::is_compaction(entry);
            if entry.dot.counter <= version
                || sweeps && std::mem::replace(&mut has_swept, true)
                || !log.replace(&entry.key) && log.len() >= MAX_KEYS
            {
                continue;
            }
            if sweeps {
                log.change(|log| log.retain(|earlier| compaction::keeps(entry, earlier)));
            }
            log.push(entry.clone());
            version = entry.dot.counter;
            *new = true;
        }
        if version > before {
            self.replace_entries(writer, log.finish());
        }
        new
    }

    /// Adds the writes of one writer that this node has skipped: they are older than its version,
    /// but the newest ones of their keys. Returns them, ascending.
    /// Nodes that repeat this with each other end with equal logs.
    pub(crate) fn fill_gaps(&mut self, writer: NodeId, run: &[Entry]) -> Vec<Dot> {
        let held = self.log(writer);
        let is_skipped = |entry: &&Entry| {
            held.binary_search_by_key(&entry.dot, |held| held.dot).is_err_and(|index| index < held.len())
        };
        let skipped: BTreeMap<Dot, &Entry> =
            run.iter().filter(is_skipped).map(|entry| (entry.dot, entry)).collect();
        if skipped.is_empty() {
            return Vec::new();
        }
        let mut by_key: BTreeMap<&str, &Entry> = held.iter().map(|entry| (&*entry.key, entry)).collect();
        for &entry in skipped.values() {
            if by_key.get(&*entry.key).map_or(by_key.len() < MAX_KEYS, |held| held.dot < entry.dot) {
                by_key.insert(&entry.key, entry);
            }
        }
        if let Some(&last_sweep) = by_key.get(compaction::KEY) {
            by_key.retain(|_, entry| compaction::keeps(last_sweep, entry));
        }
        let mut log: Vec<Entry> = by_key.into_values().cloned().collect();
        log.sort_unstable_by_key(|entry| entry.dot);
        let added: Vec<Dot> =
            log.iter().map(|entry| entry.dot).filter(|dot| skipped.contains_key(dot)).collect();
        if !added.is_empty() {
            self.replace_entries(writer, log);
        }
        added
    }

    /// Drops the keys of a writer that has left in this generation, unless it has written again since.
    pub(crate) fn expire(&mut self, writer: NodeId, generation: u32) {
        let log = self.log(writer);
        let kept: Vec<Entry> = log.iter().filter(|entry| !expires(entry, generation)).cloned().collect();
        if kept.len() < log.len() && self.version(writer) >> COUNTER_BITS <= u64::from(generation) {
            self.has_expired_writes = true;
            self.replace_entries(writer, kept);
        }
    }

    /// Whether [`expire`](Self::expire) has ever dropped a write.
    pub(crate) const fn has_expired_writes(&self) -> bool {
        self.has_expired_writes
    }

    /// Applies one writer's log from another node that began with the same warm boot.
    /// `run` is the part of the log in one message. Returns the new writes.
    pub(crate) fn merge(&mut self, log: &Arc<WriterLog>, run: &[Entry]) -> Vec<Dot> {
        let Some(last) = run.last() else { return Vec::new() };
        let before = self.version(last.dot.writer);
        if last.dot.counter <= before || last.dot.writer.index() >= MAX_MEMBERS {
            return Vec::new();
        }
        if run.len() == log.len() && is_extended_by(self.log(last.dot.writer), log) {
            self.replace(last.dot.writer, Arc::clone(log));
            return log.iter().map(|entry| entry.dot).filter(|dot| dot.counter > before).collect();
        }
        let applied = self.apply(run);
        run.iter().zip(applied).filter(|(_, new)| *new).map(|(entry, _)| entry.dot).collect()
    }

    /// Writes a value. The counter of the write is the next of `writer`, and above `floor`.
    /// Returns `None` if the writer has too many keys, or if a forged write has used up the counters.
    pub(crate) fn write(&mut self, writer: NodeId, floor: u64, key: Key, value: Value) -> Option<Entry> {
        self.append(writer, floor, key, value, false)
    }

    /// Deletes a key. The result is as in [`write`](Self::write).
    pub(crate) fn delete(&mut self, writer: NodeId, floor: u64, key: Key) -> Option<Entry> {
        self.append(writer, floor, key, Arc::from([]), true)
    }

    /// Writes a sweep, which keeps the keys that have got a value above the counter `floor`.
    /// Returns `None` if the list would be too long.
    pub(crate) fn compact(&mut self, writer: NodeId, floor: u64) -> Option<Entry> {
        let value = compaction::value(self.writes_after(writer, floor))?;
        self.append(writer, floor, Arc::from(compaction::KEY), value, false)
    }

    fn append(&mut self, writer: NodeId, floor: u64, key: Key, value: Value, deletes: bool) -> Option<Entry> {
        let counter = self.version(writer).max(floor).checked_add(1)?;
        let context =
            if is_shared(&key) { self.shared.context(writer, &key, &self.state) } else { Vec::new() };
        let tag = Tag::new(deletes, context);
        let entry = Entry { dot: Dot { writer, counter }, key, value, tag };
        (self.apply(std::slice::from_ref(&entry)) == [true]).then_some(entry)
    }

    /// The writes of a writer that no later write has replaced, ascending.
    pub(crate) fn log(&self, writer: NodeId) -> &[Entry] {
        self.state.log(writer)
    }

    /// The counter of the last known write of a writer.
    pub(crate) fn version(&self, writer: NodeId) -> u64 {
        self.state.version(writer)
    }

    /// A write, unless a later one has replaced it.
    pub(crate) fn entry(&self, dot: Dot) -> Option<&Entry> {
        self.state.entry(dot)
    }

    /// Updates the shared keys after a write of this node. Returns `None` if the key is not shared.
    pub(crate) fn resolve_local_write(&mut self, dot: Dot) -> Option<ApplyResult> {
        if self.lost_contexts.contains(&dot) {
            return self.resolve_write(dot);
        }
        let entry = self.state.entry(dot)?;
        if !is_shared(&entry.key) {
            return None;
        }
        Some(self.shared.handle_local_write(entry, &self.state))
    }

    /// Updates the shared keys after a new write. Returns `None` if it does not affect any.
    /// The caller passes each new write, in the order in which they were applied.
    pub(crate) fn resolve_write(&mut self, dot: Dot) -> Option<ApplyResult> {
        let lost_context = self.lost_contexts.extract_if(.., |lost| *lost == dot).count() > 0;
        let entry = self.state.entry(dot).filter(|entry| is_shared(&entry.key))?;
        let state = StateAfter::until(dot, &self.state);
        let mut outcome = self.shared.handle_remote_write(entry, state);
        if lost_context {
            outcome.add(self.shared.recompute(&entry.key, state));
        }
        Some(outcome)
    }

    /// The present writes of a shared key, ascending. If there are several, they are in conflict.
    pub(crate) fn current_siblings(&self, key: &str) -> &[Dot] {
        self.shared.current_siblings(key)
    }

    /// Whether a key has a value for `writer`.
    pub(crate) fn has(&self, writer: NodeId, key: &str) -> bool {
        let has_value = |entry: &Entry| *entry.key == *key && !entry.tag.deletes();
        if is_shared(key) {
            return self.current_siblings(key).iter().any(|dot| self.entry(*dot).is_some_and(has_value));
        }
        self.state.view(writer).iter().any(has_value)
    }

    /// The writes of a writer that are newer than a version.
    fn writes_after(&self, writer: NodeId, version: u64) -> &[Entry] {
        let log = self.log(writer);
        &log[log.partition_point(|entry| entry.dot.counter <= version)..]
    }

    /// All writers with any writes, ascending, and the counters of their last writes.
    pub(crate) fn versions(&self) -> impl Iterator<Item = (NodeId, u64)> + '_ {
        self.state.versions()
    }

    /// All writers with any writes, ascending, and their logs.
    pub(crate) fn logs(&self) -> impl Iterator<Item = (NodeId, &[Entry])> + '_ {
        self.state.logs(NodeId(0), NodeId(u32::MAX))
    }

    /// The present state. A copy of it is cheap.
    pub(crate) const fn state(&self) -> &Snapshot {
        &self.state
    }

    /// A sum over all writes. Equal states have equal hashes.
    pub(crate) const fn hash(&self) -> u64 {
        self.hash
    }

    fn replace_entries(&mut self, writer: NodeId, entries: Vec<Entry>) {
        let log = match &self.pool {
            Some(pool) => pool.log(entries),
            None => Arc::new(WriterLog::new(entries)),
        };
        self.replace(writer, log);
    }

    fn replace(&mut self, writer: NodeId, log: Arc<WriterLog>) {
        if log.version() >> COUNTER_BITS > 0 {
            // A journal adds only later writes. Any other log can have new ones anywhere.
            let first_new = if log.follows(self.state.changed_log(writer)) { log.version() } else { 0 };
            let [_, candidates] = log.view().split_at(first_new);
            let new_shared =
                candidates.filter(|entry| is_shared(&entry.key) && self.state.entry(entry.dot).is_none());
            self.lost_contexts
                .extend(new_shared.filter(|entry| loses_context(&self.state, entry)).map(|entry| entry.dot));
        }
        let old = match self.state.changed_log(writer) {
            Some(old) => old.state_hash(),
            None => writes_hash(self.state.boot_log(writer)),
        };
        self.hash = self.hash.wrapping_sub(old).wrapping_add(log.state_hash());
        self.state.replace(writer, log);
    }
}

/// Whether a write expires after its writer has left in this generation. Shared keys belong to all nodes, so they stay.
pub(crate) fn expires(entry: &Entry, generation: u32) -> bool {
    !is_shared(&entry.key) && entry.dot.counter >> COUNTER_BITS <= u64::from(generation)
}

/// Whether `mine` becomes `theirs` by applying the later writes of `theirs` one by one.
fn is_extended_by(mine: &[Entry], theirs: &[Entry]) -> bool {
    let version = mine.last().map_or(0, |entry| entry.dot.counter);
    let (old, new) = theirs.split_at(theirs.partition_point(|entry| entry.dot.counter <= version));
    let kept = mine.iter().filter(|entry| !new.iter().any(|later| later.key == entry.key));
    mine.len() + new.len() <= MAX_KEYS && kept.eq(old)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rumormill_protocol::WarmBoot;

    use super::*;

    fn entry(writer: u32, counter: u64, key: &str) -> Entry {
        Entry {
            dot: Dot { writer: NodeId(writer), counter },
            key: Arc::from(key),
            value: Arc::from([counter as u8]),
            tag: Tag::default(),
        }
    }

    fn warm() -> Arc<BootState> {
        let entries = (0..4).flat_map(|writer| [entry(writer, 1, "a"), entry(writer, 2, "b")]).collect();
        Arc::new(BootState::new(&Arc::new(WarmBoot::new(Vec::new(), entries))))
    }

    fn all(store: &NodeStore) -> Vec<Entry> {
        store.logs().flat_map(|(_, log)| log.to_vec()).collect()
    }

    fn put(store: &mut NodeStore, writer: u32, key: &str) {
        store.write(NodeId(writer), 0, Arc::from(key), Arc::from([9])).expect("a new write");
    }

    #[test]
    fn a_state_received_write_by_write_equals_that_of_a_warm_boot() {
        let mut booted = NodeStore::default();
        let mut learned = NodeStore::default();
        booted.load(warm());
        for entry in &warm().warm.entries {
            let single = std::slice::from_ref(entry);
            assert_eq!(learned.apply(single), [true]);
            assert_eq!(learned.apply(single), [false], "a write is new once");
        }
        assert_eq!(booted.hash(), learned.hash());
        assert_eq!(all(&booted), all(&learned));
    }

    #[test]
    fn a_later_write_of_a_key_replaces_the_earlier() {
        let mut store = NodeStore::default();
        store.load(warm());
        put(&mut store, 2, "a");
        assert_eq!(store.log(NodeId(2)).iter().map(|entry| entry.dot.counter).collect::<Vec<_>>(), [2, 3]);
        assert_eq!(store.entry(Dot { writer: NodeId(2), counter: 1 }), None);
        assert_eq!(store.logs().count(), 4);
    }

    #[test]
    fn nodes_with_a_pool_share_logs_that_they_received_separately() {
        let pool = Arc::new(SharedCache::default());
        let mut stores = [0, 1].map(|_| NodeStore::new(Some(Arc::clone(&pool))));
        for store in &mut stores {
            store.load(warm());
            store.apply(&[entry(1, 3, "b")]);
            store.apply(&[entry(1, 4, "c")]);
        }
        assert!(std::ptr::eq(stores[0].log(NodeId(1)), stores[1].log(NodeId(1))));
        assert_eq!(stores[0].log(NodeId(1)).len(), 3);
        // A different write with the same counter does not change the shared log.
        let mut odd = NodeStore::new(Some(pool));
        odd.load(warm());
        odd.apply(&[entry(1, 4, "other")]);
        assert_eq!(odd.log(NodeId(1))[2].key, Arc::from("other"));
    }

    proptest! {
        /// Two nodes with one pool each miss some writes. A plain list drops the earlier write of a key, and appends the new one.
        #[test]
        fn logs_with_a_journal_equal_plain_lists(
            writes in proptest::collection::vec((0u64..170, 0usize..30, 0u64..300), 1..150),
        ) {
            let writer = NodeId(1);
            let pool = Arc::new(SharedCache::default());
            let first: Vec<_> = (1..=127).map(|key| entry(1, key, &key.to_string())).collect();
            let mut nodes = [0, 1].map(|_| (NodeStore::new(Some(Arc::clone(&pool))), first.clone()));
            for (number, (store, plain)) in nodes.iter_mut().enumerate() {
                store.apply(&first);
                for (version, &(key, _, counter)) in (128..).zip(&writes).filter(|(_, (_, misses, _))| *misses != number) {
                    let write = entry(1, version, &key.to_string());
                    store.apply(std::slice::from_ref(&write));
                    plain.retain(|earlier| earlier.key != write.key);
                    plain.push(write);
                    let log = store.state.changed_log(writer).expect("it has changed");
                    let [_, later] = log.view().split_at(counter);
                    prop_assert!(later.eq(plain.iter().filter(|entry| entry.dot.counter >= counter)));
                    prop_assert!(store.log(writer) == plain);
                    let expected = plain.iter().find(|entry| entry.dot.counter == counter);
                    prop_assert_eq!(store.entry(Dot { writer, counter }), expected);
                    prop_assert_eq!(log.len(), plain.len());
                    prop_assert_eq!(log.bytes(), writer_log::run_bytes(plain));
                    prop_assert_eq!(store.hash(), writes_hash(plain));
                }
            }
        }

        /// Two nodes each receive a random part of a writer's writes, deletes and sweeps. Then they exchange their logs.
        #[test]
        fn nodes_with_different_gaps_end_with_equal_logs(
            steps in proptest::collection::vec((0usize..5, 0u8..8, any::<[bool; 2]>()), 1..40),
        ) {
            let writer = NodeId(1);
            let mut source = NodeStore::default();
            let mut stores = [0, 1].map(|_| NodeStore::default());
            let mut arrived = Vec::new();
            for (key, kind, receives) in steps {
                let key = Arc::from(["a", "b", "c", "d", "e"][key]);
                let write = match kind {
                    0 => source.compact(writer, 0),
                    1 | 2 => source.delete(writer, 0, key),
                    _ => source.write(writer, 0, key, Arc::from([kind])),
                };
                for (store, _) in stores.iter_mut().zip(receives).filter(|(_, receives)| *receives) {
                    store.apply(write.as_slice());
                    arrived.extend(write.clone());
                }
            }
            // After the first round, both have the same sweep.
            for (from, to) in [(0, 1), (1, 0)].repeat(2) {
                let log = all(&stores[from]);
                stores[to].fill_gaps(writer, &log);
                stores[to].apply(&log);
            }
            prop_assert_eq!(all(&stores[0]), all(&stores[1]));
            prop_assert_eq!(stores[0].hash(), stores[1].hash());
            for present in all(&source).iter().filter(|write| arrived.contains(write)) {
                prop_assert_eq!(stores[0].entry(present.dot), Some(present));
            }
        }

        /// Each step writes at the source. Sometimes the receiver applies a single write, or the whole state of the source.
        #[test]
        fn merging_a_shared_page_equals_applying_all_its_entries(
            steps in proptest::collection::vec((0u32..6, 0usize..5, 0u8..4), 1..60),
        ) {
            let base = warm();
            let mut stores = [0, 1, 2].map(|_| NodeStore::default());
            stores.iter_mut().for_each(|store| store.load(Arc::clone(&base)));
            let [source, merged, applied] = &mut stores;
            for (writer, key, then) in steps {
                let key = ["a", "b", "c", "d", "e"][key];
                if then == 0 {
                    // The source never learns of this write.
                    let counter = source.version(NodeId(writer)) + 1;
                    for store in [&mut *merged, &mut *applied] {
                        store.apply(&[entry(writer, counter, "stray")]);
                    }
                }
                put(source, writer, key);
                if then != 1 {
                    continue;
                }
                for part in source.state().pages(0) {
                    let new: Vec<Dot> = part.unshared_logs(merged.state()).into_iter().flat_map(|(log, run)| merged.merge(log, run)).collect();
                    let mut expected = Vec::new();
                    for entry in part.entries() {
                        if applied.apply(std::slice::from_ref(entry)) == [true] {
                            expected.push(entry.dot);
                        }
                    }
                    prop_assert_eq!(new, expected);
                }
                prop_assert_eq!(all(merged), all(applied));
                prop_assert_eq!(merged.hash(), applied.hash());
            }
        }
    }
}
