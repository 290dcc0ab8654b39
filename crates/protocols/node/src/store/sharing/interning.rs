//! Finds equal warm boots, logs and writes, so that the stores in a process keep one copy of each.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, OnceLock, Weak},
};

use parking_lot::Mutex;
use rumormill_protocol::{Dot, Entry, WarmBoot};
use smart_default::SmartDefault;

use super::{boot::WarmBootState, history::Histories, journal::are_equal, writer_log::WriterLog};
use crate::util::writes_hash;

/// Minimum table size at which unused entries are purged.
const CLEANUP_THRESHOLD: usize = 1024;

/// Number of recent logs that the cache keeps alive. Otherwise a log would be freed as soon as the fastest
/// nodes moved on to the next write, and every slower node would rebuild it.
const HELD_LOGS: usize = 2_048;
/// Logs with more entries than this aren't kept alive.
const MAX_HELD_LOG_ENTRIES: usize = 128;
/// Nor are logs whose last value is larger than this, since that would pin it after it is overwritten.
const MAX_HELD_VALUE_BYTES: usize = 4_096;

/// What the stores in a process share.
#[derive(Default, derive_more::Debug)]
#[debug("StoreCache")]
pub(crate) struct StoreCache {
    boot: OnceLock<Arc<WarmBootState>>,
    /// For the nodes that have that boot, or none.
    pub(crate) histories: Histories,
    logs: Mutex<Logs>,
    writes: Mutex<Interned<Dot, Entry>>,
}

/// A table whose unused entries are purged whenever it doubles in size, or sooner if the new ones are heavy.
#[derive(SmartDefault)]
struct Interned<K, V> {
    entries: BTreeMap<K, V>,
    /// The weight that may be added before the next purge.
    #[default(CLEANUP_THRESHOLD)]
    room: usize,
}

#[derive(Default)]
struct Logs {
    /// Nodes that skipped different superseded writes can have different logs with the same version.
    by_hash: Interned<u64, Weak<WriterLog>>,
    /// Strong references to recent logs, oldest first.
    held: VecDeque<Arc<WriterLog>>,
}

impl StoreCache {
    /// The data that all nodes compute from a warm boot.
    pub(crate) fn boot(&self, warm: &Arc<WarmBoot>) -> Arc<WarmBootState> {
        let boot = self.boot.get_or_init(|| Arc::new(WarmBootState::new(warm)));
        if Arc::ptr_eq(&boot.warm, warm) { Arc::clone(boot) } else { Arc::new(WarmBootState::new(warm)) }
    }

    /// Whether [`boot`](Self::boot) shares this data.
    pub(crate) fn has_boot(&self, boot: &Arc<WarmBootState>) -> bool {
        self.boot.get().is_some_and(|known| Arc::ptr_eq(known, boot))
    }

    /// Interns a log with these entries.
    pub(crate) fn log(&self, entries: Vec<Entry>) -> Arc<WriterLog> {
        let hash = writes_hash(&entries);
        let mut logs = self.logs.lock();
        if let Some(known) = logs.by_hash.entries.get(&hash).and_then(Weak::upgrade)
            && known.len() == entries.len()
            && known.make_contiguous().iter().zip(&entries).all(are_equal)
        {
            return known;
        }

        let log = Arc::new(WriterLog::new(entries));
        logs.keep(&log);
        log
    }

    /// Interns a write, so that nodes share its value even if their logs differ.
    pub(crate) fn write(&self, write: &Entry) -> Entry {
        let is_shared = |write: &Entry| Arc::strong_count(&write.value) > 1;
        if is_shared(write) {
            return write.clone();
        }

        let mut writes = self.writes.lock();
        if let Some(known) = writes.entries.get(&write.dot).filter(|known| *known == write) {
            return known.clone();
        }
        writes.insert(write.dot, write.clone(), 1 + write.value.len() / MAX_HELD_VALUE_BYTES, is_shared);
        write.clone()
    }
}

impl<K: Ord, V> Interned<K, V> {
    fn insert(&mut self, key: K, value: V, weight: usize, is_used: impl Fn(&V) -> bool) {
        if self.room < weight {
            self.entries.retain(|_, value| is_used(value));
            self.room = CLEANUP_THRESHOLD.max(self.entries.len());
        }
        self.room = self.room.saturating_sub(weight);
        self.entries.insert(key, value);
    }
}

impl Logs {
    fn keep(&mut self, log: &Arc<WriterLog>) {
        self.by_hash.insert(log.state_hash(), Arc::downgrade(log), 1, |log| log.strong_count() > 0);

        if log.len() <= MAX_HELD_LOG_ENTRIES
            && log.last().is_some_and(|entry| entry.value.len() <= MAX_HELD_VALUE_BYTES)
        {
            if self.held.len() == HELD_LOGS {
                self.held.pop_front();
            }
            self.held.push_back(Arc::clone(log));
        }
    }
}
