//! `histograms.csv`: the pooled samples of every row, with one line per non-empty bucket.
//!
//! `value` is the upper end of the bucket in the metric's unit, which is what a percentile reports. `count` includes
//! the `censored` samples.

use std::fmt::Write;

use itertools::{EitherOrBoth, Itertools};
use rumormill_results::{Histograms, Row, Statistic, Summary};

use super::{
    KeyColumns,
    csv::{self, format_number},
};

/// The table of a summary, which grows by one row at a time because all histograms may not fit in memory at once.
pub(crate) struct BucketTable {
    keys: KeyColumns,
    pub(crate) text: String,
}

impl BucketTable {
    pub(crate) fn new(summary: &Summary) -> Self {
        let keys = KeyColumns::of_rows(summary);
        let text = csv::write([keys.headings().chain(["metric", "value", "count", "censored"])]);
        Self { keys, text }
    }

    pub(crate) fn add(&mut self, row: &Row, histograms: &Histograms) {
        let labels = csv::prefix(self.keys.fields(&row.point, &row.variant));
        for (metric, samples) in histograms.iter() {
            // A bucket can reach beyond the rate of a node's link.
            let highest = row.metrics.number(metric.at(Statistic::Max)).unwrap_or(f64::INFINITY);
            let observed = samples.observed.entries().into_iter();

            for bucket in
                observed.merge_join_by(samples.censored.entries(), |left, right| left.0.cmp(&right.0))
            {
                let (value, count, censored) = match bucket {
                    EitherOrBoth::Left((value, observed)) => (value, observed, 0),
                    EitherOrBoth::Right((value, censored)) => (value, censored, censored),
                    EitherOrBoth::Both((value, observed), (_, censored)) => {
                        (value, observed.saturating_add(censored), censored)
                    }
                };
                let value = format_number((value as f64 / metric.histogram_scale()).min(highest));
                writeln!(self.text, "{labels}{},{value},{count},{censored}", metric.base_name)
                    .expect("writing to memory can't fail");
            }
        }
    }
}
