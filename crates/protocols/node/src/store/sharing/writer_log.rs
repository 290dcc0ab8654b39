//! The form in which nodes share a writer's log.

use std::sync::{Arc, OnceLock, atomic::AtomicU8};

use rumormill_protocol::{Entry, is_multi_writer, varint_len};

use super::{LogView, journal::Journal, successor::Successor};
use crate::{
    id_encoding::{FULL_ID_BYTES, IdEncoding},
    patch,
    store::sizes::{
        LogSummary, approximate_bytes, content_hash, context_id_bytes, entry_bytes, mentions, writes_bytes,
    },
    util::writes_hash,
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
    pub(super) successor: Successor<Self>,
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

        let entries = base.make_contiguous();

        // All nodes rebuild the base at the same counters, so one that skipped a write can resume sharing.
        if write.dot.counter.is_multiple_of(Journal::capacity(entries) as u64)
            || !journal.append(entries, writes, write)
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

        for removed in LogView::with_journal(entries, journal, writes + 1).last_replaced() {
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
            Storage::Appended { base, journal, writes, .. } => {
                LogView::with_journal(base.make_contiguous(), journal, *writes)
            }
        }
    }

    #[inline]
    pub(crate) fn transfer(&self) -> Transfer {
        *self.transfer.get_or_init(|| Transfer {
            approximate_bytes: self.view().iter().map(approximate_bytes).sum(),
            is_plain: !self
                .view()
                .iter()
                .any(|entry| patch::is_patch(&entry.key) || is_multi_writer(&entry.key)),
        })
    }

    /// Whether [`make_contiguous`](Self::make_contiguous) never copies the log.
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
        if self.mentions == 0 { 0 } else { context_id_bytes(id_encoding, self.make_contiguous()) }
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
        let entries = self.make_contiguous();
        let decode =
            || entries.iter().any(|entry| patch::is_patch(&entry.key)).then(|| patch::apply_all(entries));
        self.decoded.get_or_init(decode).as_ref().unwrap_or(entries)
    }

    /// Whether [`decoded`](Self::decoded) has yet to go through enough writes to take about a millisecond.
    pub(super) fn is_slow_to_decode(&self) -> bool {
        self.len >= 1_024 && self.decoded.get().is_none()
    }

    /// Returns the writes as a slice. The first call for a journaled log copies all of them, and keeps the copy as
    /// long as the log lives. Prefer [`view`](Self::view), which never copies.
    pub(crate) fn make_contiguous(&self) -> &Arc<[Entry]> {
        match &self.storage {
            Storage::Base { entries, .. } => entries,
            Storage::Appended { joined, .. } => joined.get_or_init(|| self.view().iter().cloned().collect()),
        }
    }

    /// A hash of all writes.
    pub(crate) fn content_hash(&self) -> u64 {
        *self.content_hash.get_or_init(|| content_hash(self.make_contiguous()))
    }
}
