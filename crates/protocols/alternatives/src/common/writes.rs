//! The key-value store shared by this crate's reference protocols.
//!
//! Each writer numbers its writes with a *counter*, and its *version* is the highest counter that we have
//! from it. A warm boot preloads the same writes into every node.

use std::{borrow::Cow, collections::BTreeMap, sync::Arc};

use rumormill_protocol::{Dot, Entry, Key, NodeId, StoredState, Value, WarmBoot, WriteMetadata};

use crate::common::member_table::MAX_MEMBERS;

/// Maximum number of keys per writer, excluding preloaded ones. Writes to further keys are ignored.
const MAX_KEYS: usize = 1 << 16;

/// Number of low counter bits that number the writes within a generation. The high bits hold the generation
/// (restart count), so a restarted writer never reuses a counter even though it has forgotten its last one.
const COUNTER_BITS: u32 = 32;

/// The latest write for each (writer, key), stored as changes on top of the shared warm-boot state.
#[derive(Debug, Default)]
pub(crate) struct WriteStore {
    base: Option<Arc<WarmBoot>>,
    /// Writes that weren't preloaded, sorted by counter. They shadow `base` entries with the same key.
    overlay: BTreeMap<NodeId, Vec<Entry>>,
}

impl WriteStore {
    pub(crate) fn load(&mut self, warm: &Arc<WarmBoot>) {
        self.base = Some(Arc::clone(warm));
    }

    /// Applies the next write of a writer. Returns whether it was new. The writes of one writer arrive in
    /// order.
    pub(crate) fn apply(&mut self, entry: &Entry) -> bool {
        entry.dot.counter > self.version(entry.dot.writer) && self.insert(entry)
    }

    /// Applies a late write from one of its writer's earlier generations. Returns whether it was stored.
    pub(crate) fn apply_from_earlier_generation(&mut self, entry: &Entry) -> bool {
        self.restore(entry, (self.version(entry.dot.writer) >> COUNTER_BITS) as u32)
    }

    /// Applies a write from before `generation`, unless it is known or superseded. Returns whether it
    /// was stored.
    pub(crate) fn restore(&mut self, entry: &Entry, generation: u32) -> bool {
        let Dot { writer, counter } = entry.dot;
        let mut log = self.preloaded_writes(writer).iter().chain(self.overlay_writes(writer));
        let dominated = log.any(|stored| stored.key == entry.key && stored.dot >= entry.dot);
        counter <= generation_base_counter(generation) && !dominated && self.insert(entry)
    }

    /// Issues `writer`'s next write, or returns `None` if it has too many keys.
    pub(crate) fn write(&mut self, writer: NodeId, generation: u32, key: Key, value: Value) -> Option<Entry> {
        let counter = self.version(writer).max(generation_base_counter(generation)).checked_add(1)?;
        let entry = Entry { dot: Dot { writer, counter }, key, value, metadata: WriteMetadata::default() };
        self.insert(&entry).then_some(entry)
    }

    /// The counter of the latest write from `writer`.
    pub(crate) fn version(&self, writer: NodeId) -> u64 {
        let last = self.overlay_writes(writer).last().or_else(|| self.preloaded_writes(writer).last());
        last.map_or(0, |entry| entry.dot.counter)
    }

    /// The writes from `writer` that are newer than `version` and not superseded, in order.
    pub(crate) fn writes_after(&self, writer: NodeId, version: u64) -> impl Iterator<Item = &Entry> {
        let later = self.overlay_writes(writer);
        let preloaded = self.preloaded_writes(writer).iter();
        let kept = preloaded.filter(|entry| !later.iter().any(|newer| newer.key == entry.key));
        kept.chain(later).filter(move |entry| entry.dot.counter > version)
    }

    /// Total size of `writer`'s values.
    pub(crate) fn value_bytes(&self, writer: NodeId) -> usize {
        self.writes_after(writer, 0).map(|entry| entry.value.len()).sum()
    }

    /// All keys and values, for the divergence check.
    pub(crate) fn stored_state(&self) -> StoredState<'_> {
        let logs = self
            .overlay
            .keys()
            .map(|&writer| (writer, Cow::Owned(self.writes_after(writer, 0).cloned().collect())));
        StoredState { boot: self.base.as_ref(), logs: logs.collect() }
    }

    /// Removes all of `writer`'s writes except the preloaded ones.
    pub(crate) fn forget(&mut self, writer: NodeId) {
        self.overlay.remove(&writer);
    }

    fn insert(&mut self, entry: &Entry) -> bool {
        if entry.dot.writer.index() >= MAX_MEMBERS {
            return false;
        }

        let log = self.overlay.entry(entry.dot.writer).or_default();
        log.retain(|stored| stored.key != entry.key);
        if log.len() >= MAX_KEYS {
            return false;
        }
        let index = log.partition_point(|stored| stored.dot < entry.dot);
        log.insert(index, entry.clone());
        true
    }

    fn overlay_writes(&self, writer: NodeId) -> &[Entry] {
        self.overlay.get(&writer).map_or(&[], Vec::as_slice)
    }

    fn preloaded_writes(&self, writer: NodeId) -> &[Entry] {
        self.base.as_ref().map_or(&[], |warm| warm.log(writer))
    }
}

/// The highest counter that a writer can have used before this generation.
pub(crate) fn generation_base_counter(generation: u32) -> u64 {
    u64::from(generation) << COUNTER_BITS
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITER: NodeId = NodeId(2);

    fn entry(writer: u32, counter: u64, key: &str) -> Entry {
        let dot = Dot { writer: NodeId(writer), counter };
        Entry {
            dot,
            key: Arc::from(key),
            value: Arc::from([counter as u8]),
            metadata: WriteMetadata::default(),
        }
    }

    fn preloaded() -> WriteStore {
        let entries = (0..4).flat_map(|writer| [entry(writer, 1, "a"), entry(writer, 2, "b")]).collect();
        let mut writes = WriteStore::default();
        writes.load(&Arc::new(WarmBoot::new(Vec::new(), entries)));
        writes
    }

    fn counters(writes: &WriteStore, version: u64) -> Vec<u64> {
        writes.writes_after(WRITER, version).map(|entry| entry.dot.counter).collect()
    }

    #[test]
    fn a_later_write_of_a_key_replaces_the_earlier_one() {
        let mut writes = preloaded();
        assert!(!writes.apply(&entry(2, 2, "b")));
        assert!(writes.apply(&entry(2, 3, "a")));
        assert!(!writes.apply(&entry(2, 3, "a")));
        assert_eq!((counters(&writes, 0), counters(&writes, 2)), (vec![2, 3], vec![3]));
        assert!(writes.apply(&entry(2, 4, "a")));
        assert_eq!((counters(&writes, 0), writes.version(WRITER)), (vec![2, 4], 4));
        assert_eq!(writes.version(NodeId(3)), 2);
    }

    #[test]
    fn a_restarted_writer_uses_higher_counters_and_gets_back_old_writes() {
        let mut writes = WriteStore::default();
        let new = writes.write(WRITER, 1, Arc::from("a"), Arc::from([9])).expect("a new write");
        assert_eq!(new.dot.counter, generation_base_counter(1) + 1);
        assert!(!writes.restore(&entry(2, 1, "a"), 1), "superseded by the new generation");
        assert!(writes.restore(&entry(2, 2, "b"), 1));
        assert!(!writes.restore(&entry(2, 2, "b"), 1));
        assert!(writes.restore(&entry(2, 3, "b"), 1), "a later write to the same key");
        let forged = entry(2, generation_base_counter(1) + 1, "c");
        assert!(!writes.restore(&forged, 1), "not from an earlier generation");
        assert_eq!(counters(&writes, 0), [3, new.dot.counter]);
    }
}
