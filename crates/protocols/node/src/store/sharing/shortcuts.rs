//! The ways in which a store reuses the logs of other nodes instead of building its own.

use std::sync::Arc;

use rumormill_protocol::{Dot, Entry, NodeId, is_multi_writer};

use super::{entry_list::WriterRun, journal::are_equal, writer_log::WriterLog};
use crate::{
    patch,
    store::{
        NodeStore,
        log::{MAX_KEYS, generation_of, is_extended_by},
    },
    util::limits::MAX_MEMBERS,
};

/// With a shared cache, batches up to this size are applied one write at a time, because other nodes are
/// likely to pass through the same intermediate logs.
const MAX_SHARED_STEPS: usize = 8;

/// Logs at least this long append to a journal. Shorter ones are cached, so only one node has to copy them.
pub(crate) const JOURNAL_FROM: usize = 128;

impl NodeStore {
    /// Whether a batch of this many writes had better go through [`apply_shared`](Self::apply_shared) one by one.
    pub(crate) fn shares_steps(&self, writer: NodeId, writes: usize) -> bool {
        self.shared_cache.is_some() && writes <= MAX_SHARED_STEPS || self.key_count(writer) >= JOURNAL_FROM
    }

    /// Adopts the sender's log if the run covers all of it, it is plain, and we have nothing from its writer. Returns
    /// whether it did, in which case all writes are new.
    #[inline]
    pub(crate) fn adopt(&mut self, run: WriterRun<'_>) -> bool {
        let Some(log) = run.whole_log().filter(|log| log.transfer().is_plain) else { return false };
        let writer = run.entries[0].dot.writer;
        let is_new = self.version(writer) == 0;
        if is_new {
            self.note_unindexed(writer);
            self.state.replace(writer, Arc::clone(log));
        }
        is_new
    }

    /// Returns the log that holds a writer's writes from `first` on, if a message had better refer to it than copy
    /// them.
    #[inline]
    pub(crate) fn log_to_share(&self, first: Dot) -> Option<&Arc<WriterLog>> {
        if self.version(first.writer) <= first.counter {
            return None;
        }
        let in_boot =
            || Some(self.state.boot()?.shared_log(first.writer, |entries| self.intern_log(entries)));
        self.state.changed_log(first.writer).or_else(in_boot).filter(|log| log.is_contiguous())
    }

    /// Applies one write. The first node in the process builds the new log, and the others reuse it.
    pub(crate) fn apply_shared(&mut self, write: &Entry) -> bool {
        let writer = write.dot.writer;
        self.note_unindexed(writer);
        if self.state.follow(write) {
            return true;
        }

        let old = self.state.changed_log(writer);
        let successor = old.and_then(|old| old.successor.get());
        let known = successor.filter(|next| next.last().is_some_and(|last| are_equal((last, write))));
        let Some(next) = known.or_else(|| self.log_after(write)) else { return false };

        // Followers wouldn't check for lost contexts.
        if generation_of(write.dot) > 0 && is_multi_writer(&write.key) {
            self.replace(writer, next);
        } else {
            self.state.lead(writer, next);
        }
        true
    }

    /// Builds the log that results from one write, unless the write isn't new or doesn't fit.
    fn log_after(&self, write: &Entry) -> Option<Arc<WriterLog>> {
        let writer = write.dot.writer;
        if write.dot.counter <= self.version(writer) {
            return None;
        }

        let old = self.state.changed_log(writer);
        let is_full = old.is_some_and(|old| old.len() >= MAX_KEYS);
        if is_full && old?.get(&write.key).is_none() && !patch::is_patch(&write.key) {
            return None;
        }

        // Only a copy can tell whether a patch replaces another one.
        let long = old.filter(|old| old.len() >= JOURNAL_FROM && !(is_full && patch::is_patch(&write.key)));
        let appended = long.and_then(|old| old.appended(&self.intern_write(write))).map(Arc::new);
        let next = appended.or_else(|| self.copy_with(writer, std::slice::from_ref(write), &mut [false]))?;
        if let Some(old) = old {
            old.successor.set(&next);
        }
        Some(next)
    }

    /// Merges `writer_entries`, a slice of `log` from a node with the same warm boot, and returns the new
    /// writes.
    pub(crate) fn merge(&mut self, log: &Arc<WriterLog>, writer_entries: &[Entry]) -> Vec<Dot> {
        let Some(last) = writer_entries.last() else { return Vec::new() };
        let before = self.version(last.dot.writer);
        if last.dot.counter <= before || last.dot.writer.index() >= MAX_MEMBERS {
            return Vec::new();
        }

        // Adopt the sender's log if applying its writes would produce an identical one.
        if writer_entries.len() == log.len()
            && is_extended_by(self.contiguous_log(last.dot.writer), log.make_contiguous())
        {
            self.replace(last.dot.writer, Arc::clone(log));
            return writer_entries.iter().map(|entry| entry.dot).filter(|dot| dot.counter > before).collect();
        }

        let applied = self.apply(writer_entries);
        writer_entries.iter().zip(applied).filter(|(_, new)| *new).map(|(entry, _)| entry.dot).collect()
    }

    pub(crate) fn intern_write(&self, write: &Entry) -> Entry {
        self.shared_cache.as_ref().map_or_else(|| write.clone(), |shared_cache| shared_cache.write(write))
    }

    pub(crate) fn intern_log(&self, entries: Vec<Entry>) -> Arc<WriterLog> {
        match &self.shared_cache {
            Some(shared_cache) => shared_cache.log(entries),
            None => Arc::new(WriterLog::new(entries)),
        }
    }
}
