use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    ops::Deref,
    sync::{Arc, Mutex, OnceLock, PoisonError, Weak},
};

use rumormill_protocol::{Entry, Key, varint_len};

use super::journal::{Journal, LogView};
use crate::{
    util::writes_hash,
    wire::{FULL_NAME_BYTES, Names, key_field, name_bytes},
};

/// The writes of one writer that no later write has replaced, ascending. A log never changes, so all nodes can share it.
#[derive(Debug)]
pub(crate) struct WriterLog {
    storage: Storage,
    len: usize,
    version: u64,
    /// The result of [`run_bytes`].
    bytes: usize,
    /// The number of members in the contexts of its writes.
    mentions: usize,
    /// The result of [`writes_hash`].
    hash: u64,
    fingerprint: OnceLock<u64>,
    /// This log after one more write, if a node of this process holds that.
    /// The next node with the same write then copies nothing.
    next: Mutex<Weak<Self>>,
}

#[derive(Debug)]
enum Storage {
    /// The writes in one piece, and the journal of later versions.
    Base { entries: Box<[Entry]>, journal: OnceLock<Arc<Journal>> },
    /// A base after the first `writes` of its journal. `joined` has them in one piece, once somebody has needed that.
    Appended { base: Arc<WriterLog>, journal: Arc<Journal>, writes: usize, joined: OnceLock<Box<[Entry]>> },
}

impl WriterLog {
    pub(crate) fn new(entries: Vec<Entry>) -> Self {
        let bytes = run_bytes(&entries);
        let mentions = mentions(&entries);
        Self {
            bytes,
            mentions,
            hash: writes_hash(&entries),
            version: entries.last().map_or(0, |entry| entry.dot.counter),
            len: entries.len(),
            storage: Storage::Base { entries: entries.into(), journal: OnceLock::new() },
            fingerprint: OnceLock::new(),
            next: Mutex::default(),
        }
    }

    /// This log after a later write that is no sweep. `None` if the write needs a copy of the log.
    pub(crate) fn appended(self: &Arc<Self>, write: &Entry) -> Option<Self> {
        let (base, journal, writes) = match &self.storage {
            Storage::Base { entries, journal } => {
                (self, journal.get_or_init(|| Arc::new(Journal::new(entries))), 0)
            }
            Storage::Appended { base, journal, writes, .. } => (base, journal, *writes),
        };
        // All nodes make a new base at the same counters. So a node that has skipped a write shares its log again.
        if write.dot.counter.is_multiple_of(Journal::capacity(base) as u64)
            || !journal.append(base, writes, write)
        {
            return None;
        }
        let added = std::slice::from_ref(write);
        let removed = LogView::with_journal(base, journal, writes + 1)
            .last_replaced()
            .map_or(&[][..], std::slice::from_ref);
        let len = self.len + 1 - removed.len();
        let count_bytes = varint_len(len as u64) - varint_len(self.len as u64);
        Some(Self {
            storage: Storage::Appended {
                base: Arc::clone(base),
                journal: Arc::clone(journal),
                writes: writes + 1,
                joined: OnceLock::new(),
            },
            len,
            version: write.dot.counter,
            bytes: self.bytes + count_bytes + entry_bytes(write) - removed.first().map_or(0, entry_bytes),
            mentions: self.mentions + mentions(added) - mentions(removed),
            hash: self.hash.wrapping_add(writes_hash(added)).wrapping_sub(writes_hash(removed)),
            fingerprint: OnceLock::new(),
            next: Mutex::default(),
        })
    }

    /// Whether this log is `earlier` with the next write of their common journal.
    pub(crate) fn follows(&self, earlier: Option<&Arc<Self>>) -> bool {
        let Some(Storage::Appended { journal: theirs, writes: before, .. }) = earlier.map(|log| &log.storage)
        else {
            return false;
        };
        let Storage::Appended { journal, writes, .. } = &self.storage else { return false };
        Arc::ptr_eq(journal, theirs) && *writes == before + 1
    }

    pub(crate) fn view(&self) -> LogView<'_> {
        match &self.storage {
            Storage::Base { entries, .. } => LogView::new(entries),
            Storage::Appended { base, journal, writes, .. } => LogView::with_journal(base, journal, *writes),
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn last(&self) -> Option<&Entry> {
        self.view().iter().next_back()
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
        if self.mentions == 0 { 0 } else { mentioned_bytes(names, self) }
    }

    /// The share of this log in the hash of a state.
    pub(crate) const fn state_hash(&self) -> u64 {
        self.hash
    }

    /// The counter of the last write.
    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    /// A hash of all writes.
    pub(crate) fn fingerprint(&self) -> u64 {
        *self.fingerprint.get_or_init(|| fingerprint(self))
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
    pub(crate) fn new(log: LogView<'_>, new_writes: usize) -> Self {
        let mut entries = Vec::with_capacity(log.end() + new_writes);
        entries.extend(log.iter().cloned().map(Some));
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

    /// Drops the write of a key. Returns whether there was one.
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

    pub(crate) fn push(&mut self, entry: Entry) {
        if let Some(index_by_key) = &mut self.index_by_key {
            index_by_key.insert(entry.key.clone(), self.entries.len());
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

/// The first use copies a log with a journal. The path of a single write uses [`WriterLog::view`] instead.
impl Deref for WriterLog {
    type Target = [Entry];

    fn deref(&self) -> &[Entry] {
        match &self.storage {
            Storage::Base { entries, .. } => entries,
            Storage::Appended { joined, .. } => joined.get_or_init(|| self.view().iter().cloned().collect()),
        }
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
