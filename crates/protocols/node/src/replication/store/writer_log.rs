//! Immutable per-writer logs and their encoded sizes.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    ops::Deref,
    sync::{Arc, Mutex, OnceLock, PoisonError, Weak, atomic::AtomicU8},
};

use rumormill_protocol::{Entry, Key, is_multi_writer, varint_len};

use super::journal::{Journal, LogView, are_equal};
use crate::{
    patch,
    replication::store::write_size::approximate_bytes,
    util::writes_hash,
    wire::{FULL_ID_BYTES, IdEncoding, key_header, member_id_bytes},
};

/// One writer's latest write to each key, in counter order. Immutable, so that nodes can share it.
#[derive(Debug)]
pub(crate) struct WriterLog {
    storage: Storage,
    len: usize,
    version: u64,
    /// The result of [`writes_bytes`].
    bytes: usize,
    /// Total number of dots in the writes' causal contexts.
    mentions: usize,
    /// The result of [`writes_hash`].
    hash: u64,
    content_hash: OnceLock<u64>,
    /// The writes with their patches applied, or `None` if there are no patches.
    decoded: OnceLock<Option<Arc<[Entry]>>>,
    transfer: OnceLock<Transfer>,
    pub(super) successor: Successor,
    /// The log's last known position in a history, or 0.
    pub(super) position_hint: AtomicU8,
}

/// What nodes need to know to send and adopt a whole log, without reading the writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
    /// The sum of the writes' [`approximate_bytes`].
    pub(crate) approximate_bytes: usize,
    /// Whether there are neither patches nor shared keys.
    pub(crate) is_plain: bool,
}

/// What a node needs to know about a log to keep its totals, without reading the writes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LogSummary {
    /// The counter of the last write, or 0 for an empty log.
    pub(super) version: u64,
    pub(super) state_hash: u64,
    /// Maximum encoded size, excluding the writer's ID.
    pub(super) bytes_max: usize,
    /// Whether any write has a causal context. Otherwise, `bytes_max` is exact.
    pub(super) has_contexts: bool,
}

impl LogSummary {
    pub(super) fn of(log: &[Entry]) -> Self {
        Self {
            version: log.last().map_or(0, |entry| entry.dot.counter),
            state_hash: writes_hash(log),
            bytes_max: writes_bytes_max(log),
            has_contexts: mentions(log) > 0,
        }
    }
}

/// The log that another node in this process got by applying one more write, for others to reuse.
#[derive(Debug, Default)]
pub(super) struct Successor(Mutex<Weak<WriterLog>>);

impl Successor {
    /// Returns the log if it is the result of applying `write`.
    pub(super) fn after(&self, write: &Entry) -> Option<Arc<WriterLog>> {
        let next = self.0.lock().unwrap_or_else(PoisonError::into_inner).upgrade()?;
        are_equal((next.last()?, write)).then_some(next)
    }

    pub(super) fn set(&self, next: &Arc<WriterLog>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(next);
    }
}

#[derive(Debug)]
enum Storage {
    /// Contiguous entries, and the journal shared by later versions.
    Base { entries: Arc<[Entry]>, journal: OnceLock<Arc<Journal>> },
    /// `base` plus the first `writes` journal entries. `joined` is a lazily built contiguous copy.
    Appended { base: Arc<WriterLog>, journal: Arc<Journal>, writes: usize, joined: OnceLock<Arc<[Entry]>> },
}

impl WriterLog {
    pub(crate) fn new(entries: Vec<Entry>) -> Self {
        let bytes = writes_bytes(&entries);
        let mentions = mentions(&entries);
        Self {
            bytes,
            mentions,
            hash: writes_hash(&entries),
            version: entries.last().map_or(0, |entry| entry.dot.counter),
            len: entries.len(),
            storage: Storage::Base { entries: entries.into(), journal: OnceLock::new() },
            content_hash: OnceLock::new(),
            decoded: OnceLock::new(),
            transfer: OnceLock::new(),
            successor: Successor::default(),
            position_hint: AtomicU8::new(0),
        }
    }

    /// Appends a newer write via the journal, or returns `None` if the log has to be copied instead. The
    /// write must not be a compaction marker.
    pub(crate) fn appended(self: &Arc<Self>, write: &Entry) -> Option<Self> {
        let (base, journal, writes) = match &self.storage {
            Storage::Base { entries, journal } => {
                (self, journal.get_or_init(|| Arc::new(Journal::new(entries))), 0)
            }
            Storage::Appended { base, journal, writes, .. } => (base, journal, *writes),
        };

        // All nodes rebuild the base at the same counters, so one that skipped a write can resume sharing.
        if write.dot.counter.is_multiple_of(Journal::capacity(base) as u64)
            || !journal.append(base, writes, write)
        {
            return None;
        }

        let added = std::slice::from_ref(write);
        let mut log = Self {
            storage: Storage::Appended {
                base: Arc::clone(base),
                journal: Arc::clone(journal),
                writes: writes + 1,
                joined: OnceLock::new(),
            },
            len: self.len + 1,
            version: write.dot.counter,
            bytes: self.bytes + entry_bytes(write),
            mentions: self.mentions + mentions(added),
            hash: self.hash.wrapping_add(writes_hash(added)),
            content_hash: OnceLock::new(),
            decoded: OnceLock::new(),
            transfer: OnceLock::new(),
            successor: Successor::default(),
            position_hint: AtomicU8::new(0),
        };

        for removed in LogView::with_journal(base, journal, writes + 1).last_replaced() {
            log.len -= 1;
            log.bytes -= entry_bytes(removed);
            log.mentions -= removed.metadata.context().len();
            log.hash = log.hash.wrapping_sub(writes_hash(std::slice::from_ref(removed)));
        }
        log.bytes = log.bytes + varint_len(log.len as u64) - varint_len(self.len as u64);
        Some(log)
    }

    /// Returns the whole value or tombstone of a key. A long log has an index for its latest version.
    pub(crate) fn get(&self, key: &str) -> Option<&Entry> {
        if let Storage::Appended { journal, .. } = &self.storage
            && let Some(entry) = self.view().current(journal.position_of(key)?)
        {
            return Some(entry);
        }
        self.view().iter().rfind(|entry| *entry.key == *key)
    }

    /// Whether this log extends `earlier` by exactly one entry of the same journal.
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

    #[inline]
    pub(crate) fn transfer(&self) -> Transfer {
        *self.transfer.get_or_init(|| Transfer {
            approximate_bytes: self.iter().map(approximate_bytes).sum(),
            is_plain: !self.iter().any(|entry| patch::is_patch(&entry.key) || is_multi_writer(&entry.key)),
        })
    }

    /// Whether reading the log as a slice doesn't copy it.
    pub(super) const fn is_contiguous(&self) -> bool {
        matches!(self.storage, Storage::Base { .. })
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn last(&self) -> Option<&Entry> {
        self.view().iter().next_back()
    }

    /// Encoded size, excluding member IDs.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    #[inline]
    pub(super) const fn summary(&self) -> LogSummary {
        LogSummary {
            version: self.version,
            state_hash: self.hash,
            bytes_max: self.bytes + self.mentions * FULL_ID_BYTES,
            has_contexts: self.mentions > 0,
        }
    }

    /// Encoded size of the member IDs in causal contexts.
    pub(crate) fn context_id_bytes(&self, id_encoding: IdEncoding) -> usize {
        if self.mentions == 0 { 0 } else { context_id_bytes(id_encoding, self) }
    }

    /// This log's contribution to the state hash.
    pub(crate) const fn state_hash(&self) -> u64 {
        self.hash
    }

    /// The counter of the last write.
    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    /// The writes as a reader sees them.
    pub(crate) fn decoded(&self) -> &Arc<[Entry]> {
        let decode = || self.iter().any(|entry| patch::is_patch(&entry.key)).then(|| patch::apply_all(self));
        self.decoded.get_or_init(decode).as_ref().unwrap_or_else(|| self.entries())
    }

    /// Whether [`decoded`](Self::decoded) has yet to go through enough writes to take about a millisecond.
    pub(super) fn is_slow_to_decode(&self) -> bool {
        self.len >= 1_024 && self.decoded.get().is_none()
    }

    fn entries(&self) -> &Arc<[Entry]> {
        match &self.storage {
            Storage::Base { entries, .. } => entries,
            Storage::Appended { joined, .. } => joined.get_or_init(|| self.view().iter().cloned().collect()),
        }
    }

    /// A hash of all writes.
    pub(crate) fn content_hash(&self) -> u64 {
        *self.content_hash.get_or_init(|| content_hash(self))
    }
}

/// A mutable log, used to apply a batch of writes.
pub(crate) struct LogBuilder {
    /// Superseded writes leave a `None`.
    entries: Vec<Option<Entry>>,
    gaps: usize,
    /// Only built for batches of at least [`INDEXED_FROM`] writes.
    index_by_key: Option<BTreeMap<Key, usize>>,
}

/// Batch size from which indexing by key pays off.
const INDEXED_FROM: usize = 32;

impl LogBuilder {
    #[inline]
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

/// The first dereference of a journaled log copies it, so hot paths should use [`WriterLog::view`].
impl Deref for WriterLog {
    type Target = [Entry];

    fn deref(&self) -> &[Entry] {
        self.entries()
    }
}

/// Hashes writes including their keys and values. Not stable across builds, so only use it as a cache key.
pub(crate) fn content_hash(entries: &[Entry]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for Entry { dot, key, value, metadata } in entries {
        (dot, key, value, metadata.deletes(), metadata.context()).hash(&mut hasher);
    }
    hasher.finish()
}

fn mentions(writer_entries: &[Entry]) -> usize {
    writer_entries.iter().map(|entry| entry.metadata.context().len()).sum()
}

/// Encoded size of the member IDs in the writes' causal contexts.
pub(crate) fn context_id_bytes(id_encoding: IdEncoding, writer_entries: &[Entry]) -> usize {
    writer_entries
        .iter()
        .flat_map(|entry| entry.metadata.context())
        .map(|dot| member_id_bytes(id_encoding, dot.writer))
        .sum()
}

/// Maximum encoded size of one writer's writes, excluding the writer's ID.
pub(crate) fn writes_bytes_max(writer_entries: &[Entry]) -> usize {
    writes_bytes(writer_entries) + mentions(writer_entries) * FULL_ID_BYTES
}

/// Encoded size of a sequence of writes by one writer, excluding member IDs.
pub(crate) fn writes_bytes(writer_entries: &[Entry]) -> usize {
    match writer_entries.len() {
        0 => 0,
        length => varint_len(length as u64) + writer_entries.iter().map(entry_bytes).sum::<usize>(),
    }
}

#[inline(always)]
fn entry_bytes(entry: &Entry) -> usize {
    let key = entry.key.len();
    let value = entry.value.len();
    let context = entry.metadata.context();

    let mut bytes = varint_len(entry.dot.counter) + varint_len(key_header(entry)) + key;
    if !entry.metadata.deletes() {
        bytes += varint_len(value as u64) + value;
    }
    if !context.is_empty() {
        bytes += varint_len(context.len() as u64);
        bytes += context.iter().map(|dot| varint_len(dot.counter)).sum::<usize>();
    }
    bytes
}
