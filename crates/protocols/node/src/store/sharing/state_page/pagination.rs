//! Splits the full state into message-sized pages.
//!
//! The warm boot state is paginated once, at writer boundaries. Changed logs stay in their original page,
//! which is subdivided if it grows too large.

use std::sync::Arc;

use rumormill_protocol::Dot;

use super::{StatePage, end_of, start_of};
use crate::{
    store::{
        sharing::snapshot::Snapshot,
        sizes::{FEW_CHANGED_LOGS, PageEstimate, PageRange, WarmBootPage, writes_bytes_max},
    },
    util::limits::CHUNK_BYTES,
};

/// Size above which a page is subdivided. Well below the message size limit.
const MAX_PAGE_BYTES: usize = 2 * CHUNK_BYTES;

/// A state with fewer pages is cheap enough to simulate page by page.
const MIN_BUNDLED_PAGES: usize = 8;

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
        let estimate = self.estimate(&ranges, estimate_seed);

        let runs = ranges.chunk_by(|page, next| page.is_warm_boot_page() && next.is_warm_boot_page());
        let bundles = runs.map(|pages| {
            let bytes_max = pages.iter().map(|page| page.bytes_max).sum();
            let range = PageRange { to: pages[pages.len() - 1].to, bytes_max, ..pages[0] };
            StatePage::new(self, &range, estimate.clone().filter(|_| range.needs_estimate))
        });
        bundles.collect()
    }

    fn pages_of(&self, ranges: &[PageRange], estimate_seed: u64) -> Vec<StatePage> {
        let estimate = self.estimate(ranges, estimate_seed);
        let pages = ranges.iter().map(|range| {
            let estimate = if range.needs_estimate { estimate.clone() } else { None };
            StatePage::new(self, range, estimate)
        });
        pages.collect()
    }

    fn estimate(&self, ranges: &[PageRange], seed: u64) -> Option<Arc<PageEstimate<StatePage>>> {
        PageEstimate::choose(ranges, seed, |range| StatePage::new(self, range, None)).map(Arc::new)
    }

    fn page_ranges(&self) -> Vec<PageRange> {
        let alone = [WarmBootPage::default()];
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
        let changed_logs = self.changed_logs(from.writer..end_of(to)).count();
        PageRange {
            from,
            to,
            bytes_max,
            needs_estimate: changed_logs > FEW_CHANGED_LOGS,
            changed_bytes: None,
        }
    }
}
