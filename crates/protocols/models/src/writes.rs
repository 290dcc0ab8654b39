use std::{collections::BTreeMap, sync::Arc};

use rumormill_protocol::{Dot, Entry, Key, NodeId, StoredContent, Tag, Value, WarmBoot};

use crate::roster::MAX_MEMBERS;

/// Maximum number of new keys per writer after the boot. Writes to further keys are ignored.
const MAX_KEYS: usize = 1 << 16;

/// The number of counter bits per generation. A restarted writer has forgotten its old counters. So its new
/// writes start above all counters of earlier generations.
const COUNTER_BITS: u32 = 32;

/// The replicated state: the latest write of each writer to each key. The data of a warm boot is shared
/// between nodes, and only later writes need memory in each node.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    base: Option<Arc<WarmBoot>>,
    /// Writes after the boot, by writer, in ascending order. They replace writes of the boot with the
    /// same key.
    since_boot: BTreeMap<NodeId, Vec<Entry>>,
}

impl Writes {
    pub(crate) fn load(&mut self, warm: &Arc<WarmBoot>) {
        self.base = Some(Arc::clone(warm));
    }

    /// Applies the next write of a writer. Returns whether it was new. The writes of one writer arrive in
    /// order.
    pub(crate) fn apply(&mut self, entry: &Entry) -> bool {
        entry.dot.counter > self.version(entry.dot.writer) && self.insert(entry)
    }

    /// Applies a write that arrives after those of a later generation of its writer. Returns whether it was new and not replaced.
    pub(crate) fn apply_earlier(&mut self, entry: &Entry) -> bool {
        self.restore(entry, (self.version(entry.dot.writer) >> COUNTER_BITS) as u32)
    }

    /// Applies a write that a writer made before its restart to generation `generation`. The writer may have made
    /// new writes since. Returns whether the write was new and not replaced.
    pub(crate) fn restore(&mut self, entry: &Entry, generation: u32) -> bool {
        let Dot { writer, counter } = entry.dot;
        let mut log = self.boot_writes(writer).iter().chain(self.writes_since_boot(writer));
        let dominated = log.any(|known| known.key == entry.key && known.dot >= entry.dot);
        counter <= written_before(generation) && !dominated && self.insert(entry)
    }

    /// Creates the next write of `writer` in its generation `generation`.
    pub(crate) fn write(&mut self, writer: NodeId, generation: u32, key: Key, value: Value) -> Option<Entry> {
        let counter = self.version(writer).max(written_before(generation)).checked_add(1)?;
        let entry = Entry { dot: Dot { writer, counter }, key, value, tag: Tag::default() };
        self.insert(&entry).then_some(entry)
    }

    /// The version up to which this node has the writes of `writer`.
    pub(crate) fn version(&self, writer: NodeId) -> u64 {
        let last = self.writes_since_boot(writer).last().or_else(|| self.boot_writes(writer).last());
        last.map_or(0, |entry| entry.dot.counter)
    }

    /// The writes of `writer` that are newer than `version`, in ascending order. Replaced writes are missing.
    pub(crate) fn writes_after(&self, writer: NodeId, version: u64) -> impl Iterator<Item = &Entry> {
        let later = self.writes_since_boot(writer);
        let booted = self.boot_writes(writer).iter();
        let kept = booted.filter(|entry| !later.iter().any(|newer| newer.key == entry.key));
        kept.chain(later).filter(move |entry| entry.dot.counter > version)
    }

    /// The size of all values of `writer`.
    pub(crate) fn value_bytes(&self, writer: NodeId) -> usize {
        self.writes_after(writer, 0).map(|entry| entry.value.len()).sum()
    }

    /// All keys and values, for the comparison with other nodes.
    pub(crate) fn content(&self) -> StoredContent<'_> {
        let logs =
            self.since_boot.keys().map(|&writer| (writer, self.writes_after(writer, 0).cloned().collect()));
        StoredContent { boot: self.base.as_ref(), logs: logs.collect() }
    }

    /// Removes the writes of `writer` after the boot.
    pub(crate) fn forget(&mut self, writer: NodeId) {
        self.since_boot.remove(&writer);
    }

    fn insert(&mut self, entry: &Entry) -> bool {
        if entry.dot.writer.index() >= MAX_MEMBERS {
            return false;
        }
        let log = self.since_boot.entry(entry.dot.writer).or_default();
        log.retain(|known| known.key != entry.key);
        if log.len() >= MAX_KEYS {
            return false;
        }
        let index = log.partition_point(|known| known.dot < entry.dot);
        log.insert(index, entry.clone());
        true
    }

    fn writes_since_boot(&self, writer: NodeId) -> &[Entry] {
        self.since_boot.get(&writer).map_or(&[], Vec::as_slice)
    }

    fn boot_writes(&self, writer: NodeId) -> &[Entry] {
        self.base.as_ref().map_or(&[], |warm| warm.log(writer))
    }
}

/// The highest counter that a writer can have used before this generation.
pub(crate) fn written_before(generation: u32) -> u64 {
    u64::from(generation) << COUNTER_BITS
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITER: NodeId = NodeId(2);

    fn entry(writer: u32, counter: u64, key: &str) -> Entry {
        let dot = Dot { writer: NodeId(writer), counter };
        Entry { dot, key: Arc::from(key), value: Arc::from([counter as u8]), tag: Tag::default() }
    }

    fn booted() -> Writes {
        let entries = (0..4).flat_map(|writer| [entry(writer, 1, "a"), entry(writer, 2, "b")]).collect();
        let mut writes = Writes::default();
        writes.load(&Arc::new(WarmBoot::new(Vec::new(), entries)));
        writes
    }

    fn counters(writes: &Writes, version: u64) -> Vec<u64> {
        writes.writes_after(WRITER, version).map(|entry| entry.dot.counter).collect()
    }

    #[test]
    fn a_later_write_of_a_key_replaces_the_earlier_one() {
        let mut writes = booted();
        assert!(!writes.apply(&entry(2, 2, "b")));
        assert!(writes.apply(&entry(2, 3, "a")) && !writes.apply(&entry(2, 3, "a")));
        assert_eq!((counters(&writes, 0), counters(&writes, 2)), (vec![2, 3], vec![3]));
        assert!(writes.apply(&entry(2, 4, "a")));
        assert_eq!((counters(&writes, 0), writes.version(WRITER)), (vec![2, 4], 4));
        assert_eq!(writes.version(NodeId(3)), 2);
    }

    #[test]
    fn a_restarted_writer_uses_higher_counters_and_gets_back_old_writes() {
        let mut writes = Writes::default();
        let new = writes.write(WRITER, 1, Arc::from("a"), Arc::from([9])).expect("a new write");
        assert_eq!(new.dot.counter, written_before(1) + 1);
        assert!(!writes.restore(&entry(2, 1, "a"), 1), "the new life wrote it again");
        assert!(writes.restore(&entry(2, 2, "b"), 1) && !writes.restore(&entry(2, 2, "b"), 1));
        assert!(writes.restore(&entry(2, 3, "b"), 1), "someone else had a later one");
        let forged = entry(2, written_before(1) + 1, "c");
        assert!(!writes.restore(&forged, 1), "that is a write of this life, and not its own");
        assert_eq!(counters(&writes, 0), [3, new.dot.counter]);
    }
}
