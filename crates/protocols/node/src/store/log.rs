//! A writer's log: its latest write to each key, in counter order.

use std::collections::BTreeMap;

use rumormill_protocol::{Dot, Entry, Key, is_multi_writer};

use crate::util::limits::COUNTER_BITS;

/// Maximum number of keys per writer. Writes to additional keys are ignored.
pub(crate) const MAX_KEYS: usize = 1 << 16;

/// Batch size from which indexing by key pays off.
const INDEXED_FROM: usize = 32;

/// Returns the counter that all writes of this generation exceed, and those of earlier ones don't.
pub const fn counter_floor(generation: u32) -> u64 {
    (generation as u64) << COUNTER_BITS
}

/// Returns the generation in which a write's node made it.
pub const fn generation_of(write: Dot) -> u32 {
    (write.counter >> COUNTER_BITS) as u32
}

/// Whether a write expires once its writer has left in `generation`. Shared keys have no owner, so never do.
pub(crate) fn expires(entry: &Entry, generation: u32) -> bool {
    !is_multi_writer(&entry.key) && generation_of(entry.dot) <= generation
}

/// Whether `mine` becomes `theirs` by applying the later writes of `theirs` one by one.
pub(super) fn is_extended_by(mine: &[Entry], theirs: &[Entry]) -> bool {
    let version = mine.last().map_or(0, |entry| entry.dot.counter);
    let (old, new) = theirs.split_at(theirs.partition_point(|entry| entry.dot.counter <= version));
    let kept = mine.iter().filter(|entry| !new.iter().any(|later| later.key == entry.key));
    mine.len() + new.len() <= MAX_KEYS && kept.eq(old)
}

/// A mutable log, used to apply a batch of writes.
pub(crate) struct LogBuilder {
    /// Superseded writes leave a `None`.
    entries: Vec<Option<Entry>>,
    gaps: usize,
    /// Only built for batches of at least [`INDEXED_FROM`] writes.
    index_by_key: Option<BTreeMap<Key, usize>>,
}

impl LogBuilder {
    #[inline]
    pub(crate) fn new<'a>(log: impl Iterator<Item = &'a Entry>, max_len: usize, new_writes: usize) -> Self {
        let mut entries = Vec::with_capacity(max_len + new_writes);
        entries.extend(log.cloned().map(Some));
        Self::from_entries(entries, new_writes >= INDEXED_FROM)
    }

    fn from_entries(entries: Vec<Option<Entry>>, indexed: bool) -> Self {
        let keys = entries.iter().enumerate();
        let keys = keys.filter_map(|(index, entry)| Some((entry.as_ref()?.key.clone(), index)));
        let index_by_key = indexed.then(|| keys.collect());
        Self { entries, gaps: 0, index_by_key }
    }

    pub(crate) const fn len(&self) -> usize {
        self.entries.len() - self.gaps
    }

    /// Removes the existing write to `key`, returning whether there was one.
    #[inline]
    pub(crate) fn replace(&mut self, key: &Key) -> bool {
        let index = match &mut self.index_by_key {
            Some(index_by_key) => index_by_key.remove(key),
            None => {
                self.entries.iter().position(|known| known.as_ref().is_some_and(|known| known.key == *key))
            }
        };
        let Some(index) = index else { return false };

        self.entries[index] = None;
        self.gaps += 1;
        true
    }

    #[inline]
    pub(crate) fn push(&mut self, entry: Entry) {
        if let Some(index_by_key) = &mut self.index_by_key {
            index_by_key.insert(entry.key.clone(), self.entries.len());
        }
        self.entries.push(Some(entry));
    }

    /// Edits the log as a plain vector.
    pub(crate) fn change(&mut self, change: impl FnOnce(&mut Vec<Entry>)) {
        let mut log = std::mem::take(&mut self.entries).into_iter().flatten().collect();
        change(&mut log);
        *self = Self::from_entries(log.into_iter().map(Some).collect(), self.index_by_key.is_some());
    }

    pub(crate) fn finish(self) -> Vec<Entry> {
        let mut entries = Vec::with_capacity(self.len());
        self.entries.into_iter().flatten().for_each(|entry| entries.push(entry));
        entries
    }
}
