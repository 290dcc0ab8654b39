//! Aggregates catch-up samples, including those that never finished.

use rumormill_results::{CensoredHistogram, Run, Value, metric};

/// The cost of one catch-up, ordered by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sample {
    pub(super) time_us: u64,
    pub(super) wire_bytes_per_node: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct CatchUps {
    times: CensoredHistogram,
    bytes: CensoredHistogram,
    longest: Option<Sample>,
    longest_abandoned: Option<Sample>,
}

impl CatchUps {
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

    pub(super) fn report(mut self, run: &mut Run) {
        if let Some(sample) = self.longest_abandoned.filter(|&sample| Some(sample) > self.longest) {
            self.record(sample, true);
        }

        for (row, samples) in [(metric::CATCH_UP, self.times), (metric::CATCH_UP_BYTES, self.bytes)] {
            run.set_distribution(row, samples);

            // A node that is still behind must not hide behind the median.
            for metric in row.parts().into_iter().filter(|_| run.details.nodes_still_behind > 0) {
                let bound = run.metrics.get(metric).map(|value| Value { is_lower_bound: true, ..value });
                run.metrics.set_optional(metric, bound);
            }
        }
    }
}
