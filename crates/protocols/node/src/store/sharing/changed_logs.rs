//! A node's logs that have changed since the warm boot.

use std::{ops::Range, sync::Arc};

use rumormill_protocol::{NodeId, NodeMap};

use super::{
    history::{History, Position, Step},
    writer_log::WriterLog,
    writer_table::{differing_positions, differing_writers, overlay},
};
use crate::{store::sizes::LogSummary, util::limits::ALL_WRITERS};

/// A history is worth replacing once more than one in this many logs don't fit in it.
const MAX_OVERFLOW_ONE_IN: usize = 16;

/// Moving to a new history takes time for each writer, so a history has to last for this many changes per writer,
/// and for a few more to pay for itself.
const MIN_CHANGES_PER_WRITER: usize = 4;
const MIN_CHANGES: usize = 4_096;

/// Larger logs stay out of a new history, which would keep all their values alive after they are overwritten.
const MAX_MOVED_LOG_BYTES: usize = 32 * 1024;

/// The logs, mostly as positions in the process's [`History`].
#[derive(Clone, Debug, Default)]
pub(super) struct ChangedLogs {
    /// `None` for a node that shares nothing.
    history: Option<Arc<History>>,
    positions: NodeMap<Position>,
    /// The logs that aren't in the history, such as those of very busy writers.
    overflow: NodeMap<Arc<WriterLog>>,
    /// The number of changes since we moved to this history.
    changes: usize,
}

impl ChangedLogs {
    pub(super) fn new(history: Option<Arc<History>>) -> Self {
        Self { history, ..Self::default() }
    }

    #[inline]
    pub(super) fn get(&self, writer: NodeId) -> Option<&Arc<WriterLog>> {
        self.step(writer).map(|step| &step.log).or_else(|| self.overflow.get(writer))
    }

    #[inline]
    pub(super) fn summary(&self, writer: NodeId) -> Option<LogSummary> {
        self.step(writer).map(|step| step.summary).or_else(|| Some(self.overflow.get(writer)?.summary()))
    }

    #[inline]
    pub(super) fn step(&self, writer: NodeId) -> Option<&Step> {
        self.history.as_ref()?.step(writer, *self.positions.get(writer)?)
    }

    /// Returns a writer's position, or `None` if its log is neither in the history nor the warm boot's.
    #[inline]
    pub(super) fn place(&self, writer: NodeId, has_boot: bool) -> Option<Option<Position>> {
        match self.positions.get(writer) {
            Some(position) => Some(Some(*position)),
            None => (has_boot && self.overflow.get(writer).is_none()).then_some(None),
        }
    }

    #[inline]
    pub(super) fn next_step(&self, writer: NodeId, from: Option<Position>) -> Option<(Position, &Step)> {
        self.history.as_ref()?.next(writer, from)
    }

    /// Takes the [`next_step`](Self::next_step).
    #[inline]
    pub(super) fn advance(&mut self, writer: NodeId, position: Position) {
        self.positions.insert(writer, position);
        self.changes += 1;
    }

    pub(super) fn insert(&mut self, writer: NodeId, log: Arc<WriterLog>) {
        self.changes += 1;
        // A writer that has run out of room won't get any more.
        if self.overflow.get(writer).is_some() {
            self.overflow.insert(writer, log);
        } else {
            self.intern(writer, log);
        }
    }

    pub(super) fn remove(&mut self, writer: NodeId) {
        self.positions.remove(writer);
        self.overflow.remove(writer);
    }

    fn intern(&mut self, writer: NodeId, log: Arc<WriterLog>) {
        if let Some(position) = self.history.as_ref().and_then(|history| history.intern(writer, &log)) {
            self.positions.insert(writer, position);
        } else {
            self.positions.remove(writer);
            self.overflow.insert(writer, log);
        }
    }

    /// Whether to [`renew`](Self::renew) the history, because it is full or other nodes have left it.
    #[inline]
    pub(super) fn needs_new_history(&self) -> bool {
        let writers = self.positions.len() + self.overflow.len();
        let is_full = self.overflow.len() * MAX_OVERFLOW_ONE_IN > writers;
        let has_lasted = self.changes >= MIN_CHANGES.max(MIN_CHANGES_PER_WRITER * writers);
        self.history.as_ref().is_some_and(|history| is_full && has_lasted || history.is_replaced())
    }

    /// Moves the current logs to the latest history.
    pub(super) fn renew(&mut self) {
        let mut renewed = Self::new(self.history.as_deref().map(History::replacement));
        for (writer, log) in self.range(ALL_WRITERS) {
            if log.bytes() <= MAX_MOVED_LOG_BYTES {
                renewed.intern(writer, Arc::clone(log));
            } else {
                renewed.overflow.insert(writer, Arc::clone(log));
            }
        }
        *self = renewed;
    }

    /// Iterates over the logs of `writers`, in order.
    pub(super) fn range(&self, writers: Range<NodeId>) -> impl Iterator<Item = (NodeId, &Arc<WriterLog>)> {
        let steps = self.steps(writers.clone()).map(|(writer, step)| (writer, &step.log));
        overlay(steps, self.overflow.range(writers))
    }

    /// Visits the versions of `writers` in no particular order, which is faster than reading their logs.
    pub(super) fn for_each_version(&self, writers: Range<NodeId>, mut visit: impl FnMut(NodeId, u64)) {
        if let Some(history) = &self.history {
            let positions = self.positions.range(writers.clone());
            let versions = positions.filter_map(|(writer, at)| Some((writer, history.version(writer, *at)?)));
            versions.for_each(|(writer, version)| visit(writer, version));
        }
        self.overflow.range(writers).for_each(|(writer, log)| visit(writer, log.version()));
    }

    /// Iterates over those of `writers` that have a log, in no particular order.
    pub(super) fn writers(&self, writers: Range<NodeId>) -> impl Iterator<Item = NodeId> {
        let with_positions = self.positions.range(writers.clone()).map(|(writer, _)| writer);
        with_positions.chain(self.overflow.range(writers).map(|(writer, _)| writer))
    }

    fn steps(&self, writers: Range<NodeId>) -> impl Iterator<Item = (NodeId, &Step)> {
        let positions = self.positions.range(writers);
        positions.filter_map(|(writer, at)| Some((writer, self.history.as_ref()?.step(writer, *at)?)))
    }

    /// Whether positions mean the same in both.
    pub(super) fn shares_history_with(&self, other: &Self) -> bool {
        self.history.as_ref().map(Arc::as_ptr) == other.history.as_ref().map(Arc::as_ptr)
    }

    /// Returns those of `writers` whose logs may differ from `other`'s, in order.
    pub(super) fn differences(&self, other: &Self, writers: Range<NodeId>) -> Vec<NodeId> {
        if !self.shares_history_with(other) {
            let [ours, theirs] = [self, other].map(|logs| logs.range(writers.clone()));
            return differing_writers(ours, theirs, Arc::ptr_eq).collect();
        }

        let mut found = differing_positions([&self.positions, &other.positions], writers.clone());
        let [ours, theirs] = [self, other].map(|logs| logs.overflow.range(writers.clone()));
        let sorted = found.len();
        found.extend(differing_writers(ours, theirs, Arc::ptr_eq));
        if found.len() > sorted {
            // Both parts are sorted, and the stable sort only merges them.
            found.sort();
            found.dedup();
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::{Dot, Entry, WriteMetadata};

    use super::*;
    use crate::store::sharing::history::Histories;

    /// Otherwise a long run would end up as slow as one without a history, or never free a value.
    #[test]
    fn most_logs_stay_in_a_history_and_old_ones_are_freed() {
        const WRITERS: u32 = 2_000;
        let histories = Histories::default();
        let mut nodes = [(); 2].map(|()| ChangedLogs::new(Some(histories.latest())));
        let mut first_log = None;

        for (counter, writer) in
            (1..=40).flat_map(|counter| (0..WRITERS).map(move |id| (counter, NodeId(id))))
        {
            let dot = Dot { writer, counter };
            let write = Entry { dot, key: "a".into(), value: [].into(), metadata: WriteMetadata::default() };
            let log = Arc::new(WriterLog::new(vec![write]));
            first_log.get_or_insert_with(|| Arc::downgrade(&log));

            for node in &mut nodes {
                if node.needs_new_history() {
                    node.renew();
                }
                node.insert(writer, Arc::clone(&log));
                assert!(node.overflow.len() <= WRITERS as usize / MAX_OVERFLOW_ONE_IN + 1, "at {dot:?}");
            }
        }

        assert!(nodes[0].shares_history_with(&nodes[1]));
        assert_eq!(nodes[0].differences(&nodes[1], ALL_WRITERS), []);
        assert!(first_log.is_some_and(|log| log.upgrade().is_none()));
    }
}
