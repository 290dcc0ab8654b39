//! A page of the full state, which refers to the sender's snapshot.

mod pagination;

use std::{fmt, sync::Arc};

use rumormill_protocol::{Dot, Entry, MessageSizes, NodeId};

use super::{snapshot::Snapshot, writer_log::WriterLog};
use crate::{
    id_encoding::{IdEncoding, member_id_bytes},
    store::sizes::{
        PageChanges, PageEstimate, PageRange, WarmBootPage, context_id_bytes, writes_bytes, writes_bytes_max,
    },
    util::{limits::CHUNK_BYTES, mix2},
};

/// One message's worth of a node's full state.
///
/// On the sending side, a page refers to a range of a state snapshot without copying it. A decoded page owns
/// its writes.
#[derive(Clone)]
pub struct StatePage(Source);

#[derive(Clone)]
enum Source {
    Shared {
        state: Snapshot,
        /// Inclusive.
        from: Dot,
        /// Exclusive.
        to: Dot,
        /// Approximate maximum encoded size, excluding writer IDs.
        bytes_max: usize,
        estimate: Option<Arc<PageEstimate<StatePage>>>,
    },
    Read(Vec<Entry>),
}

impl StatePage {
    pub(super) fn new(
        state: &Snapshot,
        range: &PageRange,
        estimate: Option<Arc<PageEstimate<Self>>>,
    ) -> Self {
        Self(Source::Shared {
            state: state.clone(),
            from: range.from,
            to: range.to,
            bytes_max: range.bytes_max,
            estimate,
        })
    }

    /// Approximate maximum encoded size.
    pub(crate) fn bytes_max(&self) -> usize {
        match &self.0 {
            Source::Shared { bytes_max, .. } => *bytes_max,
            Source::Read(entries) => writes_bytes_max(entries),
        }
    }

    /// The number of pages in a bundle, or 1 for a page.
    pub(crate) fn page_count(&self) -> usize {
        self.boot_pages().map_or(1, |(pages, _)| pages.len())
    }

    /// Removes and returns the first pages of a bundle, about `first_bytes` of them, unless that would leave nothing.
    pub(crate) fn split_bundle(&mut self, first_bytes: usize) -> Option<Self> {
        let (pages, changes) = self.boot_pages()?;
        let count = first_bytes.div_ceil(CHUNK_BYTES);
        let cut = start_of(pages.get(count)?.first);
        let bytes =
            pages[..count].iter().zip(changes).map(|(page, changes)| page.bytes_max_after(changes)).sum();

        let Source::Shared { state, from, bytes_max, estimate, .. } = &mut self.0 else { return None };
        *bytes_max -= bytes;
        let from = std::mem::replace(from, cut);
        Some(Self(Source::Shared {
            state: state.clone(),
            from,
            to: cut,
            bytes_max: bytes,
            estimate: estimate.clone(),
        }))
    }

    /// Splits off the first `first_bytes`, if the page is at least twice that size and isn't a bundle. The
    /// simulator sizes both parts exactly.
    pub(crate) fn split(self, first_bytes: usize) -> (Self, Option<Self>) {
        let Source::Shared { ref state, from, to, bytes_max, .. } = self.0 else { return (self, None) };
        let part = |from, to, bytes_max| {
            Self(Source::Shared { state: state.clone(), from, to, bytes_max, estimate: None })
        };

        if bytes_max >= 2 * first_bytes && self.page_count() == 1 {
            let mut bytes = 0;
            for entry in self.entries() {
                if bytes >= first_bytes {
                    return (
                        part(from, entry.dot, bytes),
                        Some(part(entry.dot, to, bytes_max.saturating_sub(bytes))),
                    );
                }
                bytes += writes_bytes_max(std::slice::from_ref(entry));
            }
        }

        (self, None)
    }

    /// Iterates over the writes by writer and counter, or in wire order for a decoded page.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.by_writer().flatten()
    }

    /// Iterates over the writes, grouped by writer.
    pub(crate) fn by_writer(&self) -> Box<dyn Iterator<Item = &[Entry]> + '_> {
        match &self.0 {
            Source::Shared { state, from, to, .. } => {
                let logs = state.logs(from.writer, end_of(*to));
                Box::new(
                    logs.map(|(_, log)| clipped(log, *from, *to))
                        .filter(|writer_entries| !writer_entries.is_empty()),
                )
            }
            Source::Read(entries) => {
                Box::new(entries.chunk_by(|previous, next| previous.dot.writer == next.dot.writer))
            }
        }
    }

    /// Whether the page and `state` share a warm boot, in which case only changed logs can have new writes.
    pub(crate) fn shares_warm_boot_with(&self, state: &Snapshot) -> bool {
        matches!(&self.0, Source::Shared { state: theirs, .. } if theirs.shares_warm_boot_with(state))
    }

    /// Returns the changed logs that may be news to `receiver`, each with the writes in this page that may be.
    pub(crate) fn unshared_logs(&self, receiver: &Snapshot) -> Vec<(&Arc<WriterLog>, &[Entry])> {
        let Source::Shared { state, from, to, .. } = &self.0 else { return Vec::new() };
        let logs = state.unshared_logs(receiver, from.writer..end_of(*to));
        logs.map(|(log, entries)| (log, clipped(entries, *from, *to))).collect()
    }

    /// Returns the encoded size, usually without reading any log.
    pub(crate) fn bytes(&self, id_encoding: IdEncoding) -> usize {
        self.bytes_from_totals(id_encoding).unwrap_or_else(|| self.bytes_one_by_one(id_encoding))
    }

    fn bytes_from_totals(&self, id_encoding: IdEncoding) -> Option<usize> {
        let Source::Shared { state, .. } = &self.0 else { return None };
        let (pages, changes) = self.boot_pages()?;

        let mut bytes = 0;
        for (page, changes) in pages.iter().zip(changes) {
            bytes += page.bytes + page.member_id_bytes(id_encoding)?;
            if changes.irregular_logs == 0 {
                bytes = bytes + changes.added_bytes - changes.removed_bytes;
                continue;
            }

            for (writer, new) in state.changed_logs(page.first..page.end) {
                let old = state.warm_boot_log(writer);
                bytes +=
                    writer_bytes(id_encoding, new.last()) + new.context_id_bytes(id_encoding) + new.bytes();
                bytes -= writer_bytes(id_encoding, old.last())
                    + context_id_bytes(id_encoding, old)
                    + writes_bytes(old);
            }
        }
        Some(bytes)
    }

    fn bytes_one_by_one(&self, id_encoding: IdEncoding) -> usize {
        let bytes = self.by_writer().map(|writer_entries| {
            member_id_bytes(id_encoding, writer_entries[0].dot.writer)
                + context_id_bytes(id_encoding, writer_entries)
                + writes_bytes(writer_entries)
        });
        bytes.sum()
    }

    /// Returns the warm boot pages covering the same range (several for a bundle) and their changes, or `None` if
    /// subdivided.
    fn boot_pages(&self) -> Option<(&[WarmBootPage], &[PageChanges])> {
        let Source::Shared { state, from, to, .. } = &self.0 else { return None };
        let boot = state.boot()?;
        let first = boot.page_of(from.writer);
        let last = boot.page_of(NodeId(to.writer.0.checked_sub(1)?));

        let pages = boot.pages().get(first..=last)?;
        let is_whole = start_of(pages.first()?.first) == *from && start_of(pages.last()?.end) == *to;
        is_whole.then(|| (pages, &state.page_totals().pages[first..=last]))
    }

    /// Returns this range's sizes at warm boot, using `measure` to compress each page.
    pub(crate) fn sizes_at_warm_boot(
        &self,
        id_encoding: IdEncoding,
        measure: impl Fn(&Self) -> MessageSizes,
    ) -> MessageSizes {
        let Source::Shared { state, from, to, .. } = &self.0 else { return measure(self) };
        let at_boot = |from, to| {
            let state = Snapshot::new(state.boot().cloned(), None);
            measure(&Self(Source::Shared { state, from, to, bytes_max: 0, estimate: None }))
        };
        let Some((pages, _)) = self.boot_pages() else { return at_boot(*from, *to) };

        let mut sum = MessageSizes { payload: 0, compressed: 0 };
        for page in pages {
            let compress = || at_boot(start_of(page.first), start_of(page.end));
            let sizes = if id_encoding == IdEncoding::Indexed(page.initial_count) {
                *page.sizes.get_or_init(compress)
            } else {
                compress()
            };
            sum.payload += sizes.payload;
            sum.compressed += sizes.compressed;
        }
        sum
    }

    /// Returns how to estimate the compressed size, or `None` if it should be computed exactly.
    pub(crate) fn estimate(&self) -> Option<&PageEstimate<Self>> {
        match &self.0 {
            Source::Shared { estimate, .. } => estimate.as_deref(),
            Source::Read(_) => None,
        }
    }

    /// Hashes the contents in time proportional to the number of changed logs. `None` for a decoded page.
    pub(crate) fn content_hash(&self) -> Option<u64> {
        let Source::Shared { state, from, to, .. } = &self.0 else { return None };
        let boot = state.boot().map_or(0, |boot| {
            let pages = boot.pages();
            pages[pages.partition_point(|page| page.first <= from.writer) - 1].content_hash(&boot.warm)
        });
        let changed = state.changed_logs(from.writer..end_of(*to));
        let changed = changed
            .map(|(writer, log)| mix2(u64::from(writer.0), log.content_hash()))
            .fold(0, u64::wrapping_add);

        let parts = [u64::from(from.writer.0), from.counter, u64::from(to.writer.0), to.counter, changed];
        Some(parts.into_iter().fold(boot, mix2))
    }
}

impl From<Vec<Entry>> for StatePage {
    fn from(entries: Vec<Entry>) -> Self {
        Self(Source::Read(entries))
    }
}

/// Pages with the same writes are equal.
impl PartialEq for StatePage {
    fn eq(&self, other: &Self) -> bool {
        self.entries().eq(other.entries())
    }
}

impl fmt::Debug for StatePage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.entries()).finish()
    }
}

/// Size of the writer ID that precedes a log, which is omitted for an empty one.
fn writer_bytes(id_encoding: IdEncoding, last_write: Option<&Entry>) -> usize {
    last_write.map_or(0, |entry| member_id_bytes(id_encoding, entry.dot.writer))
}

const fn start_of(writer: NodeId) -> Dot {
    Dot { writer, counter: 0 }
}

/// Converts an exclusive bound on dots to an exclusive bound on writers.
const fn end_of(to: Dot) -> NodeId {
    NodeId(to.writer.0 + (to.counter > 0) as u32)
}

/// Returns the part of `log` within `from..to`, which must overlap its writer.
fn clipped(log: &[Entry], from: Dot, to: Dot) -> &[Entry] {
    // Most pages start and end at writer boundaries.
    if from.counter == 0 && to.counter == 0 {
        return log;
    }
    let start = log.partition_point(|entry| entry.dot < from);
    &log[start..start + log[start..].partition_point(|entry| entry.dot < to)]
}
