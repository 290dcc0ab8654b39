//! Estimates the compressed size of a full-state transfer in simulations.
//!
//! A page with few changed logs is identical on many nodes, so the simulator compresses it once and caches
//! the exact size. The other pages differ from node to node, so it compresses at most one sample per transfer
//! and extrapolates. The estimated total is unbiased, whatever the values contain.

use rand::RngExt;
use rumormill_protocol::{Dot, seeded_rng};

/// With more changed logs than this, a page has too many variants across the cluster to compress them all.
pub(crate) const FEW_CHANGED_LOGS: usize = 4;

/// The range of writes in a page.
pub(crate) struct PageRange {
    pub(crate) from: Dot,
    /// Exclusive.
    pub(crate) to: Dot,
    /// Maximum encoded size, excluding writer IDs.
    pub(crate) bytes_max: usize,
    pub(crate) needs_estimate: bool,
    /// Combined size of the changed logs and those they replaced, or `None` if this isn't a warm boot page.
    pub(crate) changed_bytes: Option<usize>,
}

impl PageRange {
    pub(crate) const fn is_warm_boot_page(&self) -> bool {
        self.changed_bytes.is_some()
    }
}

/// The source of a page's compression ratio.
pub(crate) enum PageEstimate<Page> {
    /// Use this sample's ratio.
    Sample(Page),
    /// Use the page's ratio at warm boot.
    Boot,
    /// Adjust the page's warm boot ratio by the change seen in `sample`. The change is divided by the
    /// sampling `probability` to account for transfers that have no sample.
    CorrectedBoot { sample: Page, probability: f64 },
}

impl<Page> PageEstimate<Page> {
    /// Picks the estimate for the `ranges` that need one, sampling in proportion to how much has changed.
    pub(crate) fn choose(
        ranges: &[PageRange],
        seed: u64,
        page_of: impl FnOnce(&PageRange) -> Page,
    ) -> Option<Self> {
        let mut estimated = ranges.iter().filter(|range| range.needs_estimate);
        let bytes: usize = estimated.clone().map(|range| range.bytes_max).sum();
        if bytes == 0 {
            return None;
        }

        let changed_bytes: Option<usize> = estimated.clone().map(|range| range.changed_bytes).sum();
        let probability = changed_bytes.map_or(1.0, |changed| changed as f64 / bytes as f64);
        let mut random = seeded_rng(seed);
        if random.random::<f64>() >= probability {
            return Some(Self::Boot);
        }

        // Weight pages by size, since larger ones contribute more to the total.
        let drawn_byte = random.random_range(0..bytes as u64);
        let mut end = 0;
        let drawn = estimated.find(|range| {
            end += range.bytes_max as u64;
            drawn_byte < end
        })?;

        let sample = page_of(drawn);
        Some(if probability < 1.0 {
            Self::CorrectedBoot { sample, probability }
        } else {
            Self::Sample(sample)
        })
    }
}
