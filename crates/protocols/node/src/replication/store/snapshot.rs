//! Copy-on-write snapshots of the store.

use std::{borrow::Cow, sync::Arc};

use rumormill_protocol::{Dot, Entry, NodeId, StoredState};

use super::{
    WarmBootState, WriterLog, boot::LogSummary, journal::LogView, writer_log::Successor,
    writer_table::WriterTable,
};

/// A node's state at one instant: the warm boot's logs, overlaid with those changed since. Cloning is O(1).
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshot {
    boot: Option<Arc<WarmBootState>>,
    /// An empty log masks a warm boot log that has expired.
    changed: Arc<WriterTable<Arc<WriterLog>>>,
}

impl Snapshot {
    pub(crate) fn from_boot(boot: Arc<WarmBootState>) -> Self {
        Self { boot: Some(boot), changed: Arc::default() }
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

    /// Returns a writer's current writes in counter order.
    pub(crate) fn log(&self, writer: NodeId) -> &[Entry] {
        self.changed_log(writer).map_or_else(|| self.warm_boot_log(writer), |log| &log[..])
    }

    /// The log that a writer had in the warm boot.
    pub(super) fn warm_boot_log(&self, writer: NodeId) -> &[Entry] {
        self.boot.as_ref().map_or(&[], |boot| boot.warm.log(writer))
    }

    /// The log of a writer, if it has changed since the warm boot.
    #[inline]
    pub(crate) fn changed_log(&self, writer: NodeId) -> Option<&Arc<WriterLog>> {
        self.changed.get(writer)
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

    /// Like [`log`](Self::log), but never copies.
    #[inline]
    pub(crate) fn view(&self, writer: NodeId) -> LogView<'_> {
        self.changed_log(writer).map_or_else(|| LogView::new(self.warm_boot_log(writer)), |log| log.view())
    }

    /// The counter of a writer's last write.
    #[inline]
    pub(crate) fn version(&self, writer: NodeId) -> u64 {
        match self.changed_log(writer) {
            Some(log) => log.version(),
            None => self.boot_summary(writer).map_or(0, |log| log.version),
        }
    }

    /// A writer's contribution to the state hash.
    pub(super) fn state_hash(&self, writer: NodeId) -> u64 {
        match self.changed_log(writer) {
            Some(log) => log.state_hash(),
            None => self.boot_summary(writer).map_or(0, |log| log.state_hash),
        }
    }

    /// The successor of a writer's current log, unless the writer is unknown.
    pub(super) fn successor(&self, writer: NodeId) -> Option<&Successor> {
        match self.changed_log(writer) {
            Some(log) => Some(&log.successor),
            None => self.boot_summary(writer).map(|log| &log.successor),
        }
    }

    #[inline]
    pub(super) fn boot_summary(&self, writer: NodeId) -> Option<&LogSummary> {
        self.boot.as_ref()?.logs.get(writer.index())
    }

    /// Returns the versions of writers in `first..end`, sorted by writer.
    pub(crate) fn version_vector(&self, first: NodeId, end: NodeId) -> Vec<(NodeId, u64)> {
        let boot =
            self.boot.as_ref().and_then(|boot| boot.versions().get(first.index()..)).unwrap_or_default();
        let mut versions = boot[..boot.len().min(end.index().saturating_sub(first.index()))].to_vec();
        for (writer, log) in self.changed_logs(first, end) {
            match writer.index() - first.index() {
                index if index < boot.len() => versions[index].1 = log.version(),
                _ => versions.push((writer, log.version())),
            }
        }

        versions.retain(|(_, version)| *version > 0);
        versions
    }

    /// Replaces a writer's log without affecting existing clones.
    #[inline]
    pub(crate) fn replace(&mut self, writer: NodeId, log: Arc<WriterLog>) {
        let is_gone = log.is_empty() && self.warm_boot_log(writer).is_empty();
        let changed = Arc::make_mut(&mut self.changed);
        if is_gone {
            changed.remove(writer);
        } else {
            changed.insert(writer, log);
        }
    }

    /// Returns the logs of writers in `first..end` that have changed since the warm boot.
    pub(crate) fn changed_logs(
        &self,
        first: NodeId,
        end: NodeId,
    ) -> impl Iterator<Item = (NodeId, &Arc<WriterLog>)> {
        self.changed.range(first..end)
    }

    pub(crate) fn all_changed_logs(&self) -> impl Iterator<Item = (NodeId, &Arc<WriterLog>)> {
        self.changed_logs(NodeId(0), NodeId(u32::MAX))
    }

    /// Returns the [changed logs](Self::changed_logs) that don't share an allocation with `other`'s. Nodes in
    /// the same process share most of theirs.
    pub(crate) fn unshared_logs<'a>(
        &'a self,
        other: &Self,
        first: NodeId,
        end: NodeId,
    ) -> impl Iterator<Item = (NodeId, &'a Arc<WriterLog>)> {
        let mut others = other.changed_logs(first, end);
        let mut next = others.next();
        self.changed_logs(first, end).filter(move |&(writer, log)| {
            while let Some((other_writer, other_log)) = next
                && other_writer <= writer
            {
                next = others.next();
                if other_writer == writer {
                    return !Arc::ptr_eq(log, other_log);
                }
            }
            true
        })
    }

    /// Returns the nonempty logs of writers in `first..end`, in order.
    pub(crate) fn logs(&self, first: NodeId, end: NodeId) -> impl Iterator<Item = (NodeId, &[Entry])> + '_ {
        let changed = self.changed_logs(first, end).map(|(writer, log)| (writer, &log[..]));
        let boot = self.boot.as_ref().map_or(&[][..], |boot| boot.warm.logs(first, end));
        let boot_logs = boot.chunk_by(|previous, next| previous.dot.writer == next.dot.writer);
        overlay(boot_logs.map(|log| (log[0].dot.writer, log)), changed).filter(|(_, log)| !log.is_empty())
    }

    /// Exposes all logs to a reader, such as the coordinator when it compares replicas.
    pub(crate) fn stored_state(&self) -> StoredState<'_> {
        let logs =
            self.all_changed_logs().map(|(writer, log)| (writer, Cow::Borrowed(log.decoded()))).collect();
        StoredState { boot: self.boot.as_ref().map(|boot| &boot.warm), logs }
    }
}

/// Merges two sequences sorted by writer, preferring `changed` where both have an entry.
fn overlay<T>(
    boot: impl Iterator<Item = (NodeId, T)>,
    changed: impl Iterator<Item = (NodeId, T)>,
) -> impl Iterator<Item = (NodeId, T)> {
    let mut boot = boot.peekable();
    let mut changed = changed.peekable();
    std::iter::from_fn(move || {
        let Some(&(next_changed, _)) = changed.peek() else { return boot.next() };
        boot.next_if(|(writer, _)| *writer < next_changed).or_else(|| {
            boot.next_if(|(writer, _)| *writer == next_changed);
            changed.next()
        })
    })
}
