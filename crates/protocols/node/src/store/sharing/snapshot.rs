//! Copy-on-write snapshots of the store.

use std::{
    borrow::Cow,
    ops::Range,
    sync::{Arc, OnceLock},
};

use rumormill_protocol::{Dot, Entry, NodeId, StoredState};

use super::{
    LogView, WarmBootState, WriterLog, are_equal, changed_logs::ChangedLogs, history::History,
    writer_table::overlay,
};
use crate::{
    store::sizes::{DigestTotals, LogChange, LogSummary, PageTotals},
    util::limits::ALL_WRITERS,
};

/// A node's state at one instant: the warm boot's logs, overlaid with those changed since. Cloning is O(1).
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshot {
    boot: Option<Arc<WarmBootState>>,
    changes: Arc<Changes>,
}

#[derive(Clone, Debug, Default)]
struct Changes {
    /// An empty log masks a warm boot log that has expired.
    logs: ChangedLogs,
    /// What the changes have added to the warm boot's state hash.
    state_hash: u64,
    /// These totals are only kept up to date once a node has needed them.
    digest: OnceLock<DigestTotals>,
    pages: OnceLock<PageTotals>,
}

impl Changes {
    #[inline]
    fn record(&mut self, boot: Option<&WarmBootState>, change: LogChange) {
        self.state_hash =
            self.state_hash.wrapping_sub(change.old.state_hash).wrapping_add(change.new.state_hash);
        if let Some(digest) = self.digest.get_mut() {
            digest.record(change);
        }
        if let Some(pages) = self.pages.get_mut() {
            record_in_pages(pages, boot, change);
        }
    }
}

fn record_in_pages(totals: &mut PageTotals, boot: Option<&WarmBootState>, change: LogChange) {
    let at_boot = boot.and_then(|boot| boot.logs.get(change.writer.index())).copied().unwrap_or_default();
    totals.record(boot.map_or(0, |boot| boot.page_of(change.writer)), at_boot, change);
}

impl Snapshot {
    /// All snapshots with the same `history` must have the same `boot`, or none.
    pub(crate) fn new(boot: Option<Arc<WarmBootState>>, history: Option<Arc<History>>) -> Self {
        Self { boot, changes: Arc::new(Changes { logs: ChangedLogs::new(history), ..Changes::default() }) }
    }

    pub(crate) fn boot(&self) -> Option<&Arc<WarmBootState>> {
        self.boot.as_ref()
    }

    /// Whether both began with the same warm boot.
    pub(crate) fn shares_warm_boot_with(&self, other: &Self) -> bool {
        match (&self.boot, &other.boot) {
            (Some(first), Some(second)) => Arc::ptr_eq(&first.warm, &second.warm),
            _ => false,
        }
    }

    /// Returns a writer's current writes in counter order. See [`WriterLog::make_contiguous`] for the cost.
    pub(crate) fn contiguous_log(&self, writer: NodeId) -> &[Entry] {
        self.changed_log(writer).map_or_else(|| self.warm_boot_log(writer), |log| log.make_contiguous())
    }

    /// The log that a writer had in the warm boot.
    pub(crate) fn warm_boot_log(&self, writer: NodeId) -> &[Entry] {
        self.boot.as_ref().map_or(&[], |boot| boot.warm.log(writer))
    }

    /// The log of a writer, if it has changed since the warm boot.
    #[inline]
    pub(crate) fn changed_log(&self, writer: NodeId) -> Option<&Arc<WriterLog>> {
        self.changes.logs.get(writer)
    }

    /// Returns a write, unless it has been superseded.
    pub(crate) fn entry(&self, dot: Dot) -> Option<&Entry> {
        self.view(dot.writer).get(dot.counter)
    }

    /// Returns a writer's whole value or tombstone for a key.
    pub(crate) fn latest(&self, writer: NodeId, key: &str) -> Option<&Entry> {
        match self.changed_log(writer) {
            Some(log) => log.get(key),
            None => self.warm_boot_log(writer).iter().find(|entry| *entry.key == *key),
        }
    }

    /// Returns a writer's current writes in counter order.
    #[inline]
    pub(crate) fn view(&self, writer: NodeId) -> LogView<'_> {
        self.changed_log(writer).map_or_else(|| LogView::new(self.warm_boot_log(writer)), |log| log.view())
    }

    /// Returns a writer's writes from this counter on.
    #[inline]
    pub(crate) fn writes_from(&self, first: Dot) -> impl Iterator<Item = &Entry> {
        // Nodes mostly send a writer's last write, which the history has at hand.
        let step = self.changes.logs.step(first.writer).filter(|step| step.summary.version == first.counter);
        let view =
            step.map_or_else(|| self.view(first.writer), |step| LogView::new(step.last_write.as_slice()));
        let [_, later] = view.split_at(first.counter);
        later
    }

    /// The counter of a writer's last write.
    #[inline]
    pub(crate) fn version(&self, writer: NodeId) -> u64 {
        self.summary(writer).version
    }

    /// Order-independent hash of all writes.
    pub(crate) fn state_hash(&self) -> u64 {
        self.boot.as_ref().map_or(0, |boot| boot.state_hash).wrapping_add(self.changes.state_hash)
    }

    #[inline]
    fn summary(&self, writer: NodeId) -> LogSummary {
        self.changes.logs.summary(writer).unwrap_or_else(|| self.boot_summary(writer))
    }

    #[inline]
    pub(super) fn boot_summary(&self, writer: NodeId) -> LogSummary {
        self.boot.as_ref().and_then(|boot| boot.logs.get(writer.index())).copied().unwrap_or_default()
    }

    pub(super) fn digest_totals(&self) -> &DigestTotals {
        self.changes.digest.get_or_init(|| {
            let mut totals =
                self.boot.as_ref().map_or_else(|| DigestTotals::new(&[]), |boot| boot.digest().clone());
            self.changes_since_boot().for_each(|change| totals.record(change));
            totals
        })
    }

    pub(super) fn page_totals(&self) -> &PageTotals {
        self.changes.pages.get_or_init(|| {
            let mut totals = PageTotals::new(self.boot.as_ref().map_or(1, |boot| boot.pages().len()));
            self.changes_since_boot()
                .for_each(|change| record_in_pages(&mut totals, self.boot.as_deref(), change));
            totals
        })
    }

    fn changes_since_boot(&self) -> impl Iterator<Item = LogChange> {
        self.changed_logs(ALL_WRITERS).map(|(writer, log)| LogChange {
            writer,
            old: self.boot_summary(writer),
            new: log.summary(),
            was_changed: false,
            is_changed: true,
        })
    }

    /// Describes the change from a writer's current log to `new`.
    #[inline]
    fn change_to(&self, writer: NodeId, new: LogSummary) -> LogChange {
        let changed = self.changes.logs.summary(writer);
        let old = changed.unwrap_or_else(|| self.boot_summary(writer));
        let is_changed = new.version > 0 || self.boot_summary(writer).version > 0;
        LogChange { writer, old, new, was_changed: changed.is_some(), is_changed }
    }

    /// Returns the versions of writers in `first..end`, sorted by writer.
    pub(crate) fn version_vector(&self, first: NodeId, end: NodeId) -> Vec<(NodeId, u64)> {
        let boot =
            self.boot.as_ref().and_then(|boot| boot.versions().get(first.index()..)).unwrap_or_default();
        let mut versions = boot[..boot.len().min(end.index().saturating_sub(first.index()))].to_vec();
        self.changes.logs.for_each_version(first..end, |writer, version| {
            match writer.index() - first.index() {
                index if index < boot.len() => versions[index].1 = version,
                _ => versions.push((writer, version)),
            }
        });

        // The new writers form two sorted runs, which the stable sort only merges.
        if let Some(added) = versions.get_mut(boot.len()..) {
            added.sort();
        }
        versions.retain(|(_, version)| *version > 0);
        versions
    }

    /// Replaces a writer's log without affecting existing clones.
    pub(crate) fn replace(&mut self, writer: NodeId, log: Arc<WriterLog>) {
        self.renew_history();
        self.replace_in_history(writer, log);
    }

    /// Like [`replace`](Self::replace), for a log that results from applying only its last write. Other nodes can
    /// then [`follow`](Self::follow).
    pub(super) fn lead(&mut self, writer: NodeId, log: Arc<WriterLog>) {
        self.renew_history();
        let from = self.changes.logs.place(writer, self.boot.is_some());
        self.replace_in_history(writer, log);
        if let Some(from) = from
            && let Some(step) = self.changes.logs.step(writer)
        {
            step.link_from(from);
        }
    }

    /// Applies a write if another node has [led](Self::lead) the way from the same log, and returns whether one has.
    #[inline]
    pub(super) fn follow(&mut self, write: &Entry) -> bool {
        let writer = write.dot.writer;
        let logs = &self.changes.logs;
        let next = logs.place(writer, self.boot.is_some()).and_then(|from| logs.next_step(writer, from));
        let Some((position, step)) = next else { return false };
        if !step.last_write.as_ref().is_some_and(|last| are_equal((last, write))) {
            return false;
        }

        let change = self.change_to(writer, step.summary);
        let changes = Arc::make_mut(&mut self.changes);
        changes.logs.advance(writer, position);
        changes.record(self.boot.as_deref(), change);
        true
    }

    #[inline]
    fn renew_history(&mut self) {
        if self.changes.logs.needs_new_history() {
            Arc::make_mut(&mut self.changes).logs.renew();
        }
    }

    fn replace_in_history(&mut self, writer: NodeId, log: Arc<WriterLog>) {
        let change = self.change_to(writer, log.summary());
        let changes = Arc::make_mut(&mut self.changes);
        changes.record(self.boot.as_deref(), change);
        if change.is_changed {
            changes.logs.insert(writer, log);
        } else {
            changes.logs.remove(writer);
        }
    }

    /// Returns those logs of `writers` that have changed since the warm boot.
    pub(crate) fn changed_logs(
        &self,
        writers: Range<NodeId>,
    ) -> impl Iterator<Item = (NodeId, &Arc<WriterLog>)> {
        self.changes.logs.range(writers)
    }

    /// Returns the writers of the [changed logs](Self::changed_logs) from `first` on, in no particular order.
    pub(crate) fn changed_writers_from(&self, first: NodeId) -> impl Iterator<Item = NodeId> {
        self.changes.logs.writers(first..ALL_WRITERS.end)
    }

    /// Returns `(writer, our version, their version)` wherever they differ, in writer order. Both must have the same
    /// warm boot.
    pub(crate) fn compare_versions(&self, other: &Self, writers: Range<NodeId>) -> Vec<(NodeId, u64, u64)> {
        let writers = self.changes.logs.differences(&other.changes.logs, writers).into_iter();
        let versions = writers.map(|writer| (writer, self.version(writer), other.version(writer)));
        versions.filter(|(_, ours, theirs)| ours != theirs).collect()
    }

    /// Returns the changed logs of `writers` that may be news to `receiver`, each with the writes that may be. Both
    /// must have the same warm boot.
    pub(super) fn unshared_logs(
        &self,
        receiver: &Self,
        writers: Range<NodeId>,
    ) -> impl Iterator<Item = (&Arc<WriterLog>, &[Entry])> {
        let ours = &self.changes.logs;
        let theirs = &receiver.changes.logs;
        let shares_history = ours.shares_history_with(theirs);

        ours.differences(theirs, writers).into_iter().filter_map(move |writer| {
            // Most logs are one write apart.
            let is_next = |earlier: &ChangedLogs, later: &ChangedLogs| {
                let steps = earlier.place(writer, true).zip(later.step(writer));
                shares_history && steps.is_some_and(|(from, step)| step.follows(from))
            };
            if is_next(theirs, ours) {
                return ours.step(writer).map(|step| (&step.log, step.last_write.as_slice()));
            }

            let log = ours.get(writer).filter(|_| !is_next(ours, theirs))?;
            theirs
                .get(writer)
                .is_none_or(|other| !Arc::ptr_eq(log, other))
                .then(|| (log, &log.make_contiguous()[..]))
        })
    }

    /// Returns the nonempty logs of writers in `first..end`, in order.
    pub(crate) fn logs(&self, first: NodeId, end: NodeId) -> impl Iterator<Item = (NodeId, &[Entry])> + '_ {
        let changed = self.changed_logs(first..end).map(|(writer, log)| (writer, &log.make_contiguous()[..]));
        let boot = self.boot.as_ref().map_or(&[][..], |boot| boot.warm.logs(first, end));
        let boot_logs = boot.chunk_by(|previous, next| previous.dot.writer == next.dot.writer);
        overlay(boot_logs.map(|log| (log[0].dot.writer, log)), changed).filter(|(_, log)| !log.is_empty())
    }

    /// Exposes all logs to a reader, such as the coordinator when it compares replicas.
    pub(crate) fn stored_state(&self) -> StoredState<'_> {
        let logs = self
            .changed_logs(ALL_WRITERS)
            .map(|(writer, log)| (writer, Cow::Borrowed(log.decoded())))
            .collect();
        StoredState { boot: self.boot.as_ref().map(|boot| &boot.warm), logs }
    }

    /// Decodes one long log for [`stored_state`](Self::stored_state), and returns whether there was one left.
    pub(crate) fn decode_next_long_log(&self) -> bool {
        let mut logs = self.changed_logs(ALL_WRITERS).map(|(_, log)| log);
        logs.find(|log| log.is_slow_to_decode()).map(|log| log.decoded()).is_some()
    }
}
