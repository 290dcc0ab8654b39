//! Aggregates catch-up samples, including those that never finished.

use super::CatchUpResult;
use crate::{CensoredHistogram, Summary};

/// The cost of one catch-up, ordered by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sample {
    pub(super) time_us: u64,
    pub(super) wire_bytes_per_node: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Samples {
    times: CensoredHistogram,
    bytes: CensoredHistogram,
    longest: Option<Sample>,
    longest_abandoned: Option<Sample>,
}

impl Samples {
    pub(super) fn record(&mut self, sample: Sample, is_lower_bound: bool) {
        self.times.record_value(sample.time_us, is_lower_bound);
        self.bytes.record_value(sample.wire_bytes_per_node, is_lower_bound);
        self.longest = self.longest.max(Some(sample));
    }

    /// Records the wait of a node that went down while it was behind. Short-lived nodes are normal under
    /// churn, so this only counts if it exceeds every other sample.
    pub(super) fn record_abandoned(&mut self, sample: Sample) {
        self.longest_abandoned = self.longest_abandoned.max(Some(sample));
    }

    /// Returns `None` if no node was ever behind.
    pub(super) fn into_result(mut self, nodes_still_behind: u64) -> Option<CatchUpResult> {
        if let Some(sample) = self.longest_abandoned.filter(|&sample| Some(sample) > self.longest) {
            self.record(sample, true);
        }

        self.longest.is_some().then(|| CatchUpResult {
            time_us: summarize(&self.times, nodes_still_behind),
            wire_bytes_per_node: summarize(&self.bytes, nodes_still_behind),
            nodes_still_behind,
        })
    }
}

/// Makes every statistic a lower bound if a node is still behind, so that it can't hide behind the median.
fn summarize(samples: &CensoredHistogram, nodes_still_behind: u64) -> Summary {
    let mut summary = samples.summary();
    if let Some(bounds) = summary.lower_bounds.as_mut().filter(|_| nodes_still_behind > 0) {
        bounds.censored_from = 0;
    }
    summary
}
