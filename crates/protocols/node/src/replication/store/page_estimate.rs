//! Chooses how the simulator finds the compressed lengths of the pages of one transfer of full state.
//!
//! A page with few changed logs is equal at many nodes. The simulator compresses it once, and needs no estimate.
//! The other pages differ from node to node, so the simulator compresses at most one of them in each
//! transfer: the sample. The expected sum of the estimates is the sum of the true lengths, whatever the values are.

use rand::RngExt;
use rumormill_protocol::{Dot, generator};

use super::{Snapshot, StatePage};

/// A page with more changed logs has too many variants in a cluster to compress each of them.
pub(super) const FEW_CHANGED_LOGS: usize = 4;

/// The writes of a page.
pub(super) struct PageRange {
    pub(super) from: Dot,
    /// The write after the last one.
    pub(super) to: Dot,
    /// The greatest length on the wire without the names of the writers.
    pub(super) bytes_max: usize,
    pub(super) needs_estimate: bool,
    /// The length of the changed logs plus that of the logs they replaced. `None` if the warm boot has no page with this range.
    pub(super) changed_bytes: Option<usize>,
}

impl PageRange {
    pub(super) const fn is_boot_page(&self) -> bool {
        self.changed_bytes.is_some()
    }
}

/// The source of a page's compression ratio.
pub(crate) enum PageEstimate {
    /// The page has the ratio of this sample.
    Sample(StatePage),
    /// The page has the ratio that it had in the warm boot.
    Boot,
    /// The page's ratio has changed since the warm boot as that of `sample` has. The change is divided by
    /// the `probability` that a transfer has a sample, so it also counts for the transfers without one.
    CorrectedBoot { sample: StatePage, probability: f64 },
}

impl PageEstimate {
    /// Draws the estimate for all `ranges` that need one. The less of them has changed, the fewer transfers have a sample.
    pub(super) fn draw(state: &Snapshot, ranges: &[PageRange], seed: u64) -> Option<Self> {
        let mut estimated = ranges.iter().filter(|range| range.needs_estimate);
        let bytes: usize = estimated.clone().map(|range| range.bytes_max).sum();
        if bytes == 0 {
            return None;
        }
        let changed_bytes: Option<usize> = estimated.clone().map(|range| range.changed_bytes).sum();
        let probability = changed_bytes.map_or(1.0, |changed| changed as f64 / bytes as f64);
        let mut random = generator(seed);
        if random.random::<f64>() >= probability {
            return Some(Self::Boot);
        }
        // A longer page is drawn more often, because it adds more to the sum.
        let drawn_byte = random.random_range(0..bytes as u64);
        let mut end = 0;
        let drawn = estimated.find(|range| {
            end += range.bytes_max as u64;
            drawn_byte < end
        })?;
        let sample = StatePage::new(state, drawn, None);
        Some(if probability < 1.0 {
            Self::CorrectedBoot { sample, probability }
        } else {
            Self::Sample(sample)
        })
    }
}
