use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak},
};

use rumormill_protocol::{Dot, Entry, Time, WarmBoot};

use crate::{
    membership::overlay::{RingIndex, Rings},
    replication::store::{BootState, WriterLog, are_equal},
};

/// The smallest number of logs at which the pool removes those that no node holds.
const CLEANUP_THRESHOLD: usize = 1024;

/// The number of new logs that the pool keeps alive itself. Otherwise a log would be freed as soon as the first nodes
/// have the next write, and each slower node would build it again.
const HELD_LOGS: usize = 2_048;
/// The pool keeps no log with more entries alive.
const HELD_LOG_ENTRIES_MAX: usize = 128;
/// The pool holds no log whose last value is longer, because it would keep that value after its replacement.
const HELD_VALUE_BYTES_MAX: usize = 4_096;

/// Time spans for which the pool keeps ring indexes. The clocks of the nodes differ only a little.
const MAX_SPANS: usize = 4;

/// Data that the nodes of one process share, because each of them would compute the same.
///
/// [`Config::pool`](crate::Config::pool) gives one pool to all nodes with the same configuration and the same
/// [`WarmBoot`]. That saves memory and time, and changes nothing else: each value depends only on the arguments
/// of its function, not on the node or the thread.
#[derive(Default)]
pub struct SharedCache {
    boot: OnceLock<Arc<BootState>>,
    logs: Mutex<Logs>,
    ring_indexes: Mutex<BTreeMap<Time, Arc<RingIndex>>>,
}

/// The logs that some node holds, by their last writes. The entry of a log that no node holds stays until the pool has doubled.
#[derive(Default)]
struct Logs {
    by_last: BTreeMap<Dot, Weak<WriterLog>>,
    clear_at: usize,
    /// The newest logs, the oldest first.
    held: VecDeque<Arc<WriterLog>>,
}

impl SharedCache {
    /// The data that all nodes compute from a warm boot.
    pub(crate) fn boot(&self, warm: &Arc<WarmBoot>) -> Arc<BootState> {
        let boot = self.boot.get_or_init(|| Arc::new(BootState::new(warm)));
        if Arc::ptr_eq(&boot.warm, warm) { Arc::clone(boot) } else { Arc::new(BootState::new(warm)) }
    }

    /// A log with these entries.
    pub(crate) fn log(&self, entries: Vec<Entry>) -> Arc<WriterLog> {
        let Some(last) = entries.last().map(|entry| entry.dot) else {
            return Arc::new(WriterLog::new(entries));
        };
        let mut logs = lock(&self.logs);
        match logs.by_last.get(&last).and_then(Weak::upgrade) {
            Some(known) if known.len() == entries.len() && known.iter().zip(&entries).all(are_equal) => {
                return known;
            }
            // A node that received only a part of the writes has its own log in memory.
            Some(_) => return Arc::new(WriterLog::new(entries)),
            None => {}
        }
        let log = Arc::new(WriterLog::new(entries));
        logs.keep(last, &log);
        log
    }

    /// The ring index of a roster of this length, for the time span that contains `now`.
    pub(crate) fn ring_index(&self, rings: &Rings, roster: usize, now: Time) -> Arc<RingIndex> {
        let begin = rings.span_of(now);
        let mut ring_indexes = lock(&self.ring_indexes);
        match ring_indexes.get(&begin) {
            Some(known) if known.matches(rings, roster) => return Arc::clone(known),
            Some(_) => return Arc::new(RingIndex::new(rings.clone(), roster, begin)),
            None => {}
        }
        let new_index = Arc::new(RingIndex::new(rings.clone(), roster, begin));
        ring_indexes.insert(begin, Arc::clone(&new_index));
        if ring_indexes.len() > MAX_SPANS {
            ring_indexes.pop_first();
        }
        new_index
    }
}

impl Logs {
    fn keep(&mut self, last: Dot, log: &Arc<WriterLog>) {
        if self.by_last.len() >= self.clear_at.max(CLEANUP_THRESHOLD) {
            self.by_last.retain(|_, log| log.strong_count() > 0);
            self.clear_at = 2 * self.by_last.len();
        }
        self.by_last.insert(last, Arc::downgrade(log));
        if log.len() <= HELD_LOG_ENTRIES_MAX
            && log.last().is_some_and(|entry| entry.value.len() <= HELD_VALUE_BYTES_MAX)
        {
            if self.held.len() == HELD_LOGS {
                self.held.pop_front();
            }
            self.held.push_back(Arc::clone(log));
        }
    }
}

/// Locks a table, even if another thread panicked while it held the lock. No statement leaves a table incomplete.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl fmt::Debug for SharedCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").finish_non_exhaustive()
    }
}

/// Two configurations that differ only in their pools behave the same.
impl PartialEq for SharedCache {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
