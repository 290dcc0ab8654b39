//! Splits the full state into message-sized pages.
//!
//! The warm boot state is paginated once, at writer boundaries. Changed logs stay in their original page,
//! which is subdivided if it grows too large.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use rumormill_protocol::{Dot, Entry, MessageSizes, NodeId, WarmBoot};

use super::{
    Snapshot, WriterLog,
    page_estimate::{FEW_CHANGED_LOGS, PageEstimate, PageRange},
    totals::PageChanges,
    writer_log::{content_hash, context_id_bytes, writes_bytes, writes_bytes_max},
};
use crate::{
    util::{limits::CHUNK_BYTES, mix2},
    wire::{FULL_ID_BYTES, IdEncoding, member_id_bytes},
};

/// Size above which a page is subdivided. Well below the message size limit.
const MAX_PAGE_BYTES: usize = 2 * CHUNK_BYTES;

/// A state with fewer pages is cheap enough to simulate page by page.
const MIN_BUNDLED_PAGES: usize = 8;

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
        estimate: Option<Arc<PageEstimate>>,
    },
    Read(Vec<Entry>),
}

impl Snapshot {
    /// Paginates the state, in time proportional to the number of pages.
    ///
    /// `estimate_seed` selects the [`PageEstimate`] and should vary between transfers. It doesn't affect the
    /// pages' contents.
    pub(crate) fn pages(&self, estimate_seed: u64) -> Vec<StatePage> {
        self.pages_of(&self.page_ranges(), estimate_seed)
    }

    /// Like [`pages`](Self::pages), but joins consecutive pages into bundles, each of which is simulated as one message
    /// with their combined size. Otherwise, the cost of simulating a round would be quadratic in the cluster size.
    ///
    /// The sender [splits](StatePage::split_bundle) them as its window grows.
    pub(crate) fn bundles(&self, estimate_seed: u64) -> Vec<StatePage> {
        let mut ranges = self.page_ranges();
        if ranges.iter().filter(|range| range.is_warm_boot_page()).count() < MIN_BUNDLED_PAGES {
            return self.pages_of(&ranges, estimate_seed);
        }

        for range in &mut ranges {
            range.needs_estimate |= range.is_warm_boot_page();
        }
        let estimate = PageEstimate::choose(self, &ranges, estimate_seed).map(Arc::new);

        let runs = ranges.chunk_by(|page, next| page.is_warm_boot_page() && next.is_warm_boot_page());
        let bundles = runs.map(|pages| {
            let bytes_max = pages.iter().map(|page| page.bytes_max).sum();
            let range = PageRange { to: pages[pages.len() - 1].to, bytes_max, ..pages[0] };
            StatePage::new(self, &range, estimate.clone().filter(|_| range.needs_estimate))
        });
        bundles.collect()
    }

    fn pages_of(&self, ranges: &[PageRange], estimate_seed: u64) -> Vec<StatePage> {
        let estimate = PageEstimate::choose(self, ranges, estimate_seed).map(Arc::new);
        let pages = ranges.iter().map(|range| {
            let estimate = if range.needs_estimate { estimate.clone() } else { None };
            StatePage::new(self, range, estimate)
        });
        pages.collect()
    }

    fn page_ranges(&self) -> Vec<PageRange> {
        let alone = [WarmBootPage::without_boot()];
        let boot = self.boot().map_or(&alone[..], |boot| boot.pages());

        let mut ranges = Vec::with_capacity(boot.len());
        for (page, changes) in boot.iter().zip(&self.page_totals().pages) {
            let bytes_max = page.bytes_max_after(changes);
            let from = start_of(page.first);
            let to = start_of(page.end);

            match bytes_max {
                0 => {}
                1..=MAX_PAGE_BYTES => ranges.push(PageRange {
                    from,
                    to,
                    bytes_max,
                    needs_estimate: changes.changed_logs as usize > FEW_CHANGED_LOGS,
                    changed_bytes: Some(changes.added_bytes + changes.removed_bytes),
                }),
                _ => self.divide(from, to, &mut ranges),
            }
        }
        ranges
    }

    fn divide(&self, mut from: Dot, to: Dot, ranges: &mut Vec<PageRange>) {
        let mut bytes = 0;
        for entry in self.logs(from.writer, to.writer).flat_map(|(_, log)| log) {
            if bytes >= CHUNK_BYTES {
                ranges.push(self.divided_range(from, entry.dot, bytes));
                from = entry.dot;
                bytes = 0;
            }
            bytes += writes_bytes_max(std::slice::from_ref(entry));
        }
        ranges.push(self.divided_range(from, to, bytes));
    }

    fn divided_range(&self, from: Dot, to: Dot, bytes_max: usize) -> PageRange {
        let changed_logs = self.changed_logs(from.writer, end_of(to)).count();
        PageRange {
            from,
            to,
            bytes_max,
            needs_estimate: changed_logs > FEW_CHANGED_LOGS,
            changed_bytes: None,
        }
    }
}

impl StatePage {
    pub(super) fn new(state: &Snapshot, range: &PageRange, estimate: Option<Arc<PageEstimate>>) -> Self {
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

            for (writer, new) in state.changed_logs(page.first, page.end) {
                let old = state.warm_boot_log(writer);
                bytes += writer_bytes(id_encoding, new) + new.context_id_bytes(id_encoding) + new.bytes();
                bytes -=
                    writer_bytes(id_encoding, old) + context_id_bytes(id_encoding, old) + writes_bytes(old);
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
    pub(crate) fn estimate(&self) -> Option<&PageEstimate> {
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
        let changed = state.changed_logs(from.writer, end_of(*to));
        let changed = changed
            .map(|(writer, log)| mix2(u64::from(writer.0), log.content_hash()))
            .fold(0, u64::wrapping_add);

        let parts = [u64::from(from.writer.0), from.counter, u64::from(to.writer.0), to.counter, changed];
        Some(parts.into_iter().fold(boot, mix2))
    }
}

/// A page of the warm boot state, with its encoded sizes.
#[derive(Debug)]
pub(crate) struct WarmBootPage {
    first: NodeId,
    pub(super) end: NodeId,
    /// Size excluding all member IDs.
    bytes: usize,
    /// Maximum size, including the IDs in causal contexts but not writer IDs.
    bytes_max: usize,
    /// Total size of the member IDs under [`IdEncoding::FullId`].
    full_id_bytes: usize,
    /// Total size of the member IDs under [`IdEncoding::Indexed`].
    indexed_id_bytes: usize,
    initial_count: u32,
    /// Whether the page mentions a member outside the initial member list.
    has_outsiders: bool,
    content_hash: OnceLock<u64>,
    /// Cached message sizes under [`IdEncoding::Indexed`].
    sizes: OnceLock<MessageSizes>,
}

impl WarmBootPage {
    /// Paginates a warm boot at writer boundaries. The last page extends to all higher writer IDs.
    pub(crate) fn all(warm: &WarmBoot) -> Vec<Self> {
        let initial_count = u32::try_from(warm.members.len()).unwrap_or(u32::MAX);
        let mut pages = vec![Self { initial_count, ..Self::without_boot() }];
        for log in warm.entries.chunk_by(|previous, next| previous.dot.writer == next.dot.writer) {
            let writer = log[0].dot.writer;
            let last = pages.last_mut().expect("the list begins with one page");
            if last.bytes_max >= CHUNK_BYTES {
                last.end = writer;
                pages.push(Self { first: writer, initial_count, ..Self::without_boot() });
            }

            let last = pages.last_mut().expect("the list begins with one page");
            last.bytes += writes_bytes(log);
            last.bytes_max += writes_bytes_max(log);
            last.full_id_bytes += FULL_ID_BYTES + context_id_bytes(IdEncoding::FullId, log);
            let short = IdEncoding::Indexed(initial_count);
            last.indexed_id_bytes += member_id_bytes(short, writer) + context_id_bytes(short, log);
            let mut mentioned = log.iter().flat_map(|entry| entry.metadata.context());
            last.has_outsiders |=
                writer.0 >= initial_count || mentioned.any(|dot| dot.writer.0 >= initial_count);
        }

        pages
    }

    /// The only page of a state without a warm boot.
    fn without_boot() -> Self {
        Self {
            first: NodeId(0),
            end: NodeId(u32::MAX),
            bytes: 0,
            bytes_max: 0,
            full_id_bytes: 0,
            indexed_id_bytes: 0,
            initial_count: 0,
            has_outsiders: false,
            content_hash: OnceLock::new(),
            sizes: OnceLock::new(),
        }
    }

    /// The maximum size after these changes.
    const fn bytes_max_after(&self, changes: &PageChanges) -> usize {
        self.bytes_max + changes.added_bytes - changes.removed_bytes
    }

    fn content_hash(&self, warm: &WarmBoot) -> u64 {
        *self.content_hash.get_or_init(|| content_hash(warm.logs(self.first, self.end)))
    }

    /// Total size of the member IDs, if precomputed for this encoding.
    fn member_id_bytes(&self, id_encoding: IdEncoding) -> Option<usize> {
        match id_encoding {
            IdEncoding::FullId => Some(self.full_id_bytes),
            IdEncoding::Indexed(_) => self.has_indexed_ids(id_encoding).then_some(self.indexed_id_bytes),
        }
    }

    /// Whether `id_encoding` encodes every member in this page the same way as the initial member list does.
    fn has_indexed_ids(&self, id_encoding: IdEncoding) -> bool {
        matches!(
            id_encoding,
            IdEncoding::Indexed(length)
                if length == self.initial_count || length > self.initial_count && !self.has_outsiders
        )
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
fn writer_bytes(id_encoding: IdEncoding, log: &[Entry]) -> usize {
    log.first().map_or(0, |entry| member_id_bytes(id_encoding, entry.dot.writer))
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
