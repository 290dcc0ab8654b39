//! The whole state in pages, one for each message.
//!
//! The state of a warm boot is divided once, between writers. Changed logs stay in the page of their writer.
//! A page that became too long is divided again.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use rumormill_protocol::{Dot, Entry, NodeId, Sizes, WarmBoot};

use super::{
    Snapshot, WriterLog,
    page_estimate::{FEW_CHANGED_LOGS, PageEstimate, PageRange},
    writer_log::{fingerprint, mentioned_bytes, run_bytes, run_bytes_max},
};
use crate::{
    util::{limits::CHUNK_BYTES, mix2},
    wire::{FULL_NAME_BYTES, Names, name_bytes},
};

/// The greatest length of a page before it is divided again. It is far below the longest message.
const PAGE_BYTES_MAX: usize = 2 * CHUNK_BYTES;

/// A state with fewer pages is cheap enough to simulate page by page.
const BUNDLED_PAGES_MIN: usize = 8;

/// A part of the whole state.
///
/// The sender's page is a range of its state at that time, which it shares instead of copying it.
/// A page that was read from bytes contains its writes.
#[derive(Clone)]
pub struct StatePage(Source);

#[derive(Clone)]
enum Source {
    Shared {
        state: Snapshot,
        /// The first write of the range.
        from: Dot,
        /// The write after the last one.
        to: Dot,
        /// About the greatest length on the wire, without the names of the writers.
        bytes_max: usize,
        estimate: Option<Arc<PageEstimate>>,
    },
    Read(Vec<Entry>),
}

impl Snapshot {
    /// The whole state in pages. The cost depends on the number of pages and changed logs, not on the number of writes.
    ///
    /// `estimate_seed` chooses the [`PageEstimate`], and should differ between transfers. It does not change the bytes of a page.
    pub(crate) fn pages(&self, estimate_seed: u64) -> Vec<StatePage> {
        self.pages_of(&self.page_ranges(), estimate_seed)
    }

    /// Like [`pages`](Self::pages), but each message stands for about `bundle_bytes` of them, and has the sum of
    /// their lengths. With one message per page, the cost of a simulated round would grow with the square of the cluster size.
    pub(crate) fn bundles(&self, estimate_seed: u64, bundle_bytes: usize) -> Vec<StatePage> {
        let mut ranges = self.page_ranges();
        let count = bundle_bytes.div_ceil(CHUNK_BYTES);
        if count < 2 || ranges.len() < BUNDLED_PAGES_MIN || !ranges.iter().all(PageRange::is_boot_page) {
            return self.pages_of(&ranges, estimate_seed);
        }

        for range in &mut ranges {
            range.needs_estimate = true;
        }
        let estimate = PageEstimate::draw(self, &ranges, estimate_seed).map(Arc::new);
        let bundles = ranges.chunks(count).map(|pages| {
            let bytes_max = pages.iter().map(|page| page.bytes_max).sum();
            StatePage::new(
                self,
                &PageRange { to: pages[pages.len() - 1].to, bytes_max, ..pages[0] },
                estimate.clone(),
            )
        });
        bundles.collect()
    }

    fn pages_of(&self, ranges: &[PageRange], estimate_seed: u64) -> Vec<StatePage> {
        let estimate = PageEstimate::draw(self, ranges, estimate_seed).map(Arc::new);
        let pages = ranges.iter().map(|range| {
            let estimate = if range.needs_estimate { estimate.clone() } else { None };
            StatePage::new(self, range, estimate)
        });
        pages.collect()
    }

    fn page_ranges(&self) -> Vec<PageRange> {
        let alone = [BootPage::without_boot()];
        let boot = self.boot().map_or(&alone[..], |boot| boot.pages());
        let mut ranges = Vec::with_capacity(boot.len());
        let mut later = self.changed_logs(NodeId(0), NodeId(u32::MAX));
        for page in boot {
            let (changed, rest) =
                later.split_at(later.iter().take_while(|(writer, _)| *writer < page.end).count());
            later = rest;

            let (grown, shrunk) = changed.iter().fold((0, 0), |(grown, shrunk), (writer, log)| {
                (grown + log.bytes_max(), shrunk + self.boot().map_or(0, |boot| boot.log_bytes_max(*writer)))
            });
            let bytes_max = page.bytes_max + grown - shrunk;
            let from = start_of(page.first);
            let to = start_of(page.end);
            match bytes_max {
                0 => {}
                1..=PAGE_BYTES_MAX => ranges.push(PageRange {
                    from,
                    to,
                    bytes_max,
                    needs_estimate: changed.len() > FEW_CHANGED_LOGS,
                    changed_bytes: Some(grown + shrunk),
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
            bytes += run_bytes_max(std::slice::from_ref(entry));
        }
        ranges.push(self.divided_range(from, to, bytes));
    }

    fn divided_range(&self, from: Dot, to: Dot, bytes_max: usize) -> PageRange {
        let changed_logs = self.changed_logs(from.writer, end_of(to)).len();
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

    /// About the greatest length on the wire.
    pub(crate) fn bytes_max(&self) -> usize {
        match &self.0 {
            Source::Shared { bytes_max, .. } => *bytes_max,
            Source::Read(entries) => run_bytes_max(entries),
        }
    }

    /// Cuts a page after `first_bytes`, if it is twice as long and no bundle. Both parts have exact lengths in a simulation.
    pub(crate) fn split(self, first_bytes: usize) -> (Self, Option<Self>) {
        let Source::Shared { ref state, from, to, bytes_max, .. } = self.0 else { return (self, None) };
        let part = |from, to, bytes_max| {
            Self(Source::Shared { state: state.clone(), from, to, bytes_max, estimate: None })
        };
        if bytes_max >= 2 * first_bytes && self.boot_pages().is_none_or(|pages| pages.len() == 1) {
            let mut bytes = 0;
            for entry in self.entries() {
                if bytes >= first_bytes {
                    return (
                        part(from, entry.dot, bytes),
                        Some(part(entry.dot, to, bytes_max.saturating_sub(bytes))),
                    );
                }
                bytes += run_bytes_max(std::slice::from_ref(entry));
            }
        }
        (self, None)
    }

    /// All writes, ascending by writer and counter. A page from the network has the order that its sender chose.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.runs().flatten()
    }

    /// All writes, in one run for each writer.
    pub(crate) fn runs(&self) -> Box<dyn Iterator<Item = &[Entry]> + '_> {
        match &self.0 {
            Source::Shared { state, from, to, .. } => {
                let logs = state.logs(from.writer, end_of(*to));
                Box::new(logs.map(|(_, log)| clipped(log, *from, *to)).filter(|run| !run.is_empty()))
            }
            Source::Read(entries) => {
                Box::new(entries.chunk_by(|previous, next| previous.dot.writer == next.dot.writer))
            }
        }
    }

    /// Whether the page and a state began with the same warm boot. Then all new writes are in the changed logs.
    pub(crate) fn began_as(&self, state: &Snapshot) -> bool {
        matches!(&self.0, Source::Shared { state: theirs, .. } if theirs.has_boot_of(state))
    }

    /// The logs that changed since the warm boot and that the `receiver` doesn't hold, each with its entries in this message.
    pub(crate) fn unshared_logs(&self, receiver: &Snapshot) -> Vec<(&Arc<WriterLog>, &[Entry])> {
        let Source::Shared { state, from, to, .. } = &self.0 else { return Vec::new() };
        let logs = state.unshared_logs(receiver, from.writer, end_of(*to));
        logs.map(|(_, log)| (log, clipped(log, *from, *to))).collect()
    }

    /// The length on the wire. The cost depends on the number of changed logs.
    pub(crate) fn bytes(&self, names: Names) -> usize {
        self.bytes_from_changes(names).unwrap_or_else(|| self.bytes_one_by_one(names))
    }

    fn bytes_from_changes(&self, names: Names) -> Option<usize> {
        let Source::Shared { state, from, to, .. } = &self.0 else { return None };
        let boot = state.boot()?;
        let pages = self.boot_pages()?;
        let has_contexts = pages.iter().any(|page| page.bytes != page.bytes_max);

        let mut bytes =
            pages.iter().map(|page| Some(page.bytes + page.name_bytes(names)?)).sum::<Option<usize>>()?;
        for (writer, new) in state.changed_logs(from.writer, to.writer) {
            bytes += new.mentioned_bytes(names) + new.bytes();

            // Usually both logs name only their writer, and the old one needn't be read.
            let old_bytes = boot.log_bytes_max(*writer);
            if has_contexts || old_bytes == 0 || new.is_empty() {
                let old = state.boot_log(*writer);
                bytes += writer_bytes(names, new);
                bytes -= writer_bytes(names, old) + mentioned_bytes(names, old) + run_bytes(old);
            } else {
                bytes -= old_bytes;
            }
        }
        Some(bytes)
    }

    fn bytes_one_by_one(&self, names: Names) -> usize {
        let bytes = self
            .runs()
            .map(|run| name_bytes(names, run[0].dot.writer) + mentioned_bytes(names, run) + run_bytes(run));
        bytes.sum()
    }

    /// The pages of the warm boot that have the same range: several for a bundle, and `None` if a page was divided again.
    fn boot_pages(&self) -> Option<&[BootPage]> {
        let Source::Shared { state, from, to, .. } = &self.0 else { return None };
        let all = state.boot()?.pages();
        let pages = &all[all.binary_search_by_key(from, |page| start_of(page.first)).ok()?..];
        let last = pages.iter().position(|page| page.end >= to.writer)?;
        (start_of(pages[last].end) == *to).then(|| &pages[..=last])
    }

    /// The lengths of the same range in the warm boot. `measure` compresses one page.
    pub(crate) fn sizes_at_boot(&self, names: Names, measure: impl Fn(&Self) -> Sizes) -> Sizes {
        let Source::Shared { state, from, to, .. } = &self.0 else { return measure(self) };
        let at_boot = |from, to| {
            let state = state.boot().cloned().map(Snapshot::from_boot).unwrap_or_default();
            measure(&Self(Source::Shared { state, from, to, bytes_max: 0, estimate: None }))
        };
        let Some(pages) = self.boot_pages() else { return at_boot(*from, *to) };

        let mut sum = Sizes { payload: 0, compressed: 0 };
        for page in pages {
            let compress = || at_boot(start_of(page.first), start_of(page.end));
            let sizes = if names == Names::Roster(page.roster) {
                *page.sizes.get_or_init(compress)
            } else {
                compress()
            };
            sum.payload += sizes.payload;
            sum.compressed += sizes.compressed;
        }
        sum
    }

    /// The estimate for the compressed length. Returns `None` if the page needs none.
    pub(crate) fn estimate(&self) -> Option<&PageEstimate> {
        match &self.0 {
            Source::Shared { estimate, .. } => estimate.as_deref(),
            Source::Read(_) => None,
        }
    }

    /// A hash that determines all writes of the page. The cost depends on the number of changed logs.
    /// Returns `None` for a page from the network.
    pub(crate) fn fingerprint(&self) -> Option<u64> {
        let Source::Shared { state, from, to, .. } = &self.0 else { return None };
        let boot = state.boot().map_or(0, |boot| {
            let pages = boot.pages();
            pages[pages.partition_point(|page| page.first <= from.writer) - 1].fingerprint(&boot.warm)
        });
        let changed = state.changed_logs(from.writer, end_of(*to)).iter();
        let changed = changed
            .map(|(writer, log)| mix2(u64::from(writer.0), log.fingerprint()))
            .fold(0, u64::wrapping_add);
        let parts = [u64::from(from.writer.0), from.counter, u64::from(to.writer.0), to.counter, changed];
        Some(parts.into_iter().fold(boot, mix2))
    }
}

/// A page of a warm boot, with its lengths on the wire.
#[derive(Debug)]
pub(crate) struct BootPage {
    first: NodeId,
    end: NodeId,
    /// The length without any names of members.
    bytes: usize,
    /// The greatest possible length, with the names in causal contexts but without those of the writers.
    bytes_max: usize,
    /// The length of all names in full.
    full_names: usize,
    /// The length of all names if members of the roster have short ones.
    short_names: usize,
    roster: u32,
    /// Whether the page names a member outside the roster.
    has_outsiders: bool,
    fingerprint: OnceLock<u64>,
    /// The lengths with the names of the roster.
    sizes: OnceLock<Sizes>,
}

impl BootPage {
    /// Divides a warm boot between writers. The range of the last page includes all further writers.
    pub(crate) fn all(warm: &WarmBoot) -> Vec<Self> {
        let roster = u32::try_from(warm.roster.len()).unwrap_or(u32::MAX);
        let mut pages = vec![Self { roster, ..Self::without_boot() }];
        for log in warm.entries.chunk_by(|previous, next| previous.dot.writer == next.dot.writer) {
            let writer = log[0].dot.writer;
            let last = pages.last_mut().expect("the list begins with one page");
            if last.bytes_max >= CHUNK_BYTES {
                last.end = writer;
                pages.push(Self { first: writer, roster, ..Self::without_boot() });
            }
            let last = pages.last_mut().expect("the list begins with one page");
            last.bytes += run_bytes(log);
            last.bytes_max += run_bytes_max(log);
            last.full_names += FULL_NAME_BYTES + mentioned_bytes(Names::Full, log);
            let short = Names::Roster(roster);
            last.short_names += name_bytes(short, writer) + mentioned_bytes(short, log);
            let mut mentioned = log.iter().flat_map(|entry| entry.tag.context());
            last.has_outsiders |= writer.0 >= roster || mentioned.any(|dot| dot.writer.0 >= roster);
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
            full_names: 0,
            short_names: 0,
            roster: 0,
            has_outsiders: false,
            fingerprint: OnceLock::new(),
            sizes: OnceLock::new(),
        }
    }

    fn fingerprint(&self, warm: &WarmBoot) -> u64 {
        *self.fingerprint.get_or_init(|| fingerprint(warm.logs(self.first, self.end)))
    }

    /// The length of all names, if it is known.
    fn name_bytes(&self, names: Names) -> Option<usize> {
        match names {
            Names::Full => Some(self.full_names),
            Names::Roster(_) => self.has_short_names(names).then_some(self.short_names),
        }
    }

    /// Whether these names are those of the roster for all members in the page.
    fn has_short_names(&self, names: Names) -> bool {
        matches!(names, Names::Roster(length) if length == self.roster || length > self.roster && !self.has_outsiders)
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

/// The length of the writer's name before a log. An empty log needs none.
fn writer_bytes(names: Names, log: &[Entry]) -> usize {
    log.first().map_or(0, |entry| name_bytes(names, entry.dot.writer))
}

const fn start_of(writer: NodeId) -> Dot {
    Dot { writer, counter: 0 }
}

/// The writer after the last that has writes before `to`.
const fn end_of(to: Dot) -> NodeId {
    NodeId(to.writer.0 + (to.counter > 0) as u32)
}

/// The part of a log in a range that covers its writer.
fn clipped(log: &[Entry], from: Dot, to: Dot) -> &[Entry] {
    // Most pages begin and end between writers.
    if from.counter == 0 && to.counter == 0 {
        return log;
    }
    let start = log.partition_point(|entry| entry.dot < from);
    &log[start..start + log[start..].partition_point(|entry| entry.dot < to)]
}
