//! The differences between two results, metric by metric.

use derive_more::Display;
use rumormill_metrics::Metric;
use serde::Serialize;

/// The differences between two results.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Diff {
    /// The method of comparison.
    pub method: Method,
    /// Repetitions on the old and the new side. If cells have different numbers, this is the smallest.
    pub repetitions: [usize; 2],
    /// The smallest change that counts, relative to the old value.
    pub min_effect: f64,
    /// The probability that a comparison of equal programs finds at least one change.
    pub family_level: f64,
    /// All metrics, sorted by cell and variant.
    pub rows: Vec<ComparedMetric>,
}

/// The method of comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Method {
    /// Both sides simulated the same messages with the same effects. Every difference comes from the program.
    Exact,
    /// The runs differ randomly, so metrics are tested statistically.
    Statistical,
}

/// One metric on both sides.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ComparedMetric {
    /// The cell of the matrix. Empty without a matrix.
    pub cell: String,
    /// Name of the variant.
    pub variant: String,
    /// The metric. Files contain its path in a variant of `result.json`.
    pub metric: Metric,
    /// The median of the old repetitions, or the mean for counts. Bytes for writes are corrected to the mean
    /// number of writes of both sides.
    pub old: f64,
    /// Like `old`, for the new repetitions.
    pub new: f64,
    /// The old value without the correction for the number of writes.
    pub old_measured: f64,
    /// The new value without the correction for the number of writes.
    pub new_measured: f64,
    /// Whether `old` is a lower bound, because the runs ended first.
    pub old_is_bound: bool,
    /// Whether `new` is a lower bound, because the runs ended first.
    pub new_is_bound: bool,
    /// The change relative to the old value. `None` if the old value is 0.
    pub change: Option<f64>,
    /// The half-width of the 95 % confidence interval of `change`. Two results of the same program differ by
    /// less in 95 of 100 comparisons.
    pub noise: Option<f64>,
    /// The p-value of the rank test. Needs repetitions.
    pub rank_probability: Option<f64>,
    /// The p-value that decided the finding.
    pub probability: Option<f64>,
    /// The p-value corrected for the number of metrics.
    pub corrected: Option<f64>,
    /// The result of the test.
    pub finding: Finding,
    /// If the finding is [`Finding::CannotTell`]: the number of repetitions on each side that would probably
    /// decide it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repetitions_needed: Option<usize>,
    /// The reason why the metric was not judged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The result of comparing one metric.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Finding {
    /// Equal on both sides.
    #[display("same")]
    Same,
    /// A regression.
    #[display("WORSE")]
    Worse,
    /// An improvement.
    #[display("better")]
    Better,
    /// Not significant.
    #[display("chance")]
    Chance,
    /// Significant for this metric alone, but not after the correction for the number of metrics.
    #[display("cannot tell")]
    CannotTell,
    /// Larger than the noise, but smaller than the smallest change that counts.
    #[display("small")]
    Small,
    /// A single cause of bytes that grew, while the total went down.
    #[display("outweighed")]
    Outweighed,
    /// Not judged, because there is too little data.
    #[display("not judged")]
    NotJudged,
}

impl Diff {
    /// The metrics that became worse.
    pub fn regressions(&self) -> impl Iterator<Item = &ComparedMetric> {
        self.rows.iter().filter(|row| row.finding == Finding::Worse)
    }
}
