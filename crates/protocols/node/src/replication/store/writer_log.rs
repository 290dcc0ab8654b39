use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    ops::Deref,
    sync::{Arc, Mutex, OnceLock, PoisonError, Weak},
};

use rumormill_protocol::{Entry, Key, varint_len};

use crate::{
    util::writes_hash,
    wire::{FULL_NAME_BYTES, Names, key_field, name_bytes},
};

/// The writes of one writer that no later write has replaced, ascending. A log never changes, so all nodes can share it.
#[derive(Debug)]
pub(crate) struct WriterLog {
    entries: Box<[Entry]>,
    /// The result of [`run_bytes`].
    bytes: usize,
    /// The number of members in the contexts of its writes.
    mentions: usize,
    /// The result of [`writes_hash`].
    hash: u64,
    fingerprint: OnceLock<u64>,
    /// This log after one more write, if a node of this process holds that. The next node with the same write then copies nothing.
    next: Mutex<Weak<Self>>,
}

impl WriterLog {
    pub(crate) fn new(entries: Vec<Entry>) -> Self {
        let bytes = run_bytes(&entries);
        let mentions = mentions(&entries);
        Self {
            bytes,
            mentions,
            hash: writes_hash(&entries),
            entries: entries.into(),
            fingerprint: OnceLock::new(),
            next: Mutex::default(),
        }
    }

    /// This log after `write`, if it is known.
    pub(crate) fn after(&self, write: &Entry) -> Option<Arc<Self>> {
        let next = self.next.lock().unwrap_or_else(PoisonError::into_inner).upgrade()?;
        (next.last() == Some(write)).then_some(next)
    }

    /// Remembers the log that one more write makes of this one.
    pub(crate) fn set_next(&self, next: &Arc<Self>) {
        *self.next.lock().unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(next);
    }

    /// The length on the wire without member names.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The greatest length on the wire without the writer's name.
    pub(crate) const fn bytes_max(&self) -> usize {
        self.bytes + self.mentions * FULL_NAME_BYTES
    }

    /// The length on the wire of the member names in the causal contexts of the entries.
    pub(crate) fn mentioned_bytes(&self, names: Names) -> usize {
        if self.mentions == 0 { 0 } else { mentioned_bytes(names, &self.entries) }
    }

    /// The share of this log in the hash of a state.
    pub(crate) const fn state_hash(&self) -> u64 {
        self.hash
    }

    /// The counter of the last write.
    pub(crate) fn version(&self) -> u64 {
        self.entries.last().map_or(0, |entry| entry.dot.counter)
    }

    /// A hash of all writes.
    pub(crate) fn fingerprint(&self) -> u64 {
        *self.fingerprint.get_or_init(|| fingerprint(&self.entries))
    }
}

/// A log to which writes are added. Each one replaces the earlier write of its key.
pub(crate) struct LogBuilder {
    /// A replaced write leaves a gap.
    entries: Vec<Option<Entry>>,
    gaps: usize,
    /// The positions by key, if enough writes are added that this saves time.
    index_by_key: Option<BTreeMap<Key, usize>>,
}

/// With this number of new writes, an index by key saves time.
const INDEXED_FROM: usize = 32;

impl LogBuilder {
    pub(crate) fn new(log: &[Entry], takes: usize) -> Self {
        Self::from_entries(log.iter().cloned().map(Some).collect(), takes >= INDEXED_FROM)
    }

    fn from_entries(entries: Vec<Option<Entry>>, indexed: bool) -> Self {
        let keys = entries.iter().enumerate();
        let keys = keys.filter_map(|(index, entry)| Some((entry.as_ref()?.key.clone(), index)));
        let places = indexed.then(|| keys.collect());
        Self { entries, gaps: 0, index_by_key: places }
    }

    pub(crate) const fn len(&self) -> usize {
        self.entries.len() - self.gaps
    }

    /// Drops the write of a key. Returns whether there was one.
    pub(crate) fn replace(&mut self, key: &Key) -> bool {
        let index = match &mut self.index_by_key {
            Some(places) => places.remove(key),
            None => {
                self.entries.iter().position(|known| known.as_ref().is_some_and(|known| known.key == *key))
            }
        };
        let Some(index) = index else { return false };
        self.entries[index] = None;
        self.gaps += 1;
        true
    }

    pub(crate) fn push(&mut self, entry: Entry) {
        if let Some(places) = &mut self.index_by_key {
            places.insert(entry.key.clone(), self.entries.len());
        }
        self.entries.push(Some(entry));
    }

    /// Changes the whole log.
    pub(crate) fn change(&mut self, change: impl FnOnce(&mut Vec<Entry>)) {
        let mut log = std::mem::take(&mut self.entries).into_iter().flatten().collect();
        change(&mut log);
        *self = Self::from_entries(log.into_iter().map(Some).collect(), self.index_by_key.is_some());
    }

    pub(crate) fn finish(self) -> Vec<Entry> {
        self.entries.into_iter().flatten().collect()
    }
}

impl Deref for WriterLog {
    type Target = [Entry];

    fn deref(&self) -> &[Entry] {
        &self.entries
    }
}

/// A hash of writes with their keys and values. It is only a key for caches, because it can differ between builds.
pub(crate) fn fingerprint(entries: &[Entry]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for Entry { dot, key, value, tag } in entries {
        (dot, key, value, tag.deletes(), tag.context()).hash(&mut hasher);
    }
    hasher.finish()
}

fn mentions(run: &[Entry]) -> usize {
    run.iter().map(|entry| entry.tag.context().len()).sum()
}

/// The length of the member names in the contexts of a run.
pub(crate) fn mentioned_bytes(names: Names, run: &[Entry]) -> usize {
    run.iter().flat_map(|entry| entry.tag.context()).map(|dot| name_bytes(names, dot.writer)).sum()
}

/// The greatest length of a run on the wire without the writer's name.
pub(crate) fn run_bytes_max(run: &[Entry]) -> usize {
    run_bytes(run) + mentions(run) * FULL_NAME_BYTES
}

/// The length of a run of one writer's writes on the wire without member names.
pub(crate) fn run_bytes(run: &[Entry]) -> usize {
    match run.len() {
        0 => 0,
        length => varint_len(length as u64) + run.iter().map(entry_bytes).sum::<usize>(),
    }
}

fn entry_bytes(entry: &Entry) -> usize {
    let key = entry.key.len();
    let value = entry.value.len();
    let context = entry.tag.context();
    let mut bytes = varint_len(entry.dot.counter) + varint_len(key_field(entry)) + key;
    if !entry.tag.deletes() {
        bytes += varint_len(value as u64) + value;
    }
    if !context.is_empty() {
        bytes += varint_len(context.len() as u64);
        bytes += context.iter().map(|dot| varint_len(dot.counter)).sum::<usize>();
    }
    bytes
}
