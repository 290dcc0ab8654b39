//! The differences between two results, metric by metric.

use derive_more::Display;
use rumormill_results::{Metric, Unit, Value, significance::TTest};
use serde::Serialize;

use crate::Sides;

/// The differences between two results.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Diff {
    /// The number of repetitions on the old and new side, or the minimum if it varies between points.
    pub repetitions: [usize; 2],
    /// The tolerance: the largest change that is accepted, relative to the old value.
    pub min_effect: f64,
    /// The significance level, applied after correcting for multiple tests.
    pub significance: f64,
    /// The compared metrics, grouped by sweep point and variant.
    pub rows: Vec<ComparedMetric>,
    /// The evaluated metrics that the old side has and the new side lacks.
    pub vanished: Vec<UnmatchedMetric>,
    /// The metrics that would be evaluated, but that the old side lacks.
    pub not_in_baseline: Vec<UnmatchedMetric>,
    /// The metrics whose definition differs between the two method versions. The baseline counts as lacking them.
    pub redefined: Vec<Metric>,
}

/// A metric that only one side reports.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct UnmatchedMetric {
    /// The sweep point's name. Empty outside a sweep.
    pub point: String,
    /// Name of the variant.
    pub variant: String,
    /// The metric.
    pub metric: Metric,
}

/// One metric on both sides.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ComparedMetric {
    /// The sweep point's name. Empty outside a sweep.
    pub point: String,
    /// Name of the variant.
    pub variant: String,
    /// The metric.
    pub metric: Metric,
    /// The mean of the old runs.
    pub old: f64,
    /// The mean of the new runs.
    pub new: f64,
    /// The standard deviation across the old runs, if there are several.
    pub old_stddev: Option<f64>,
    /// The standard deviation across the new runs, if there are several.
    pub new_stddev: Option<f64>,
    /// Whether `old` is only a lower bound, because a run ended before the measured event.
    pub old_is_bound: bool,
    /// Whether `new` is only a lower bound.
    pub new_is_bound: bool,
    /// Whether `old` is marked with `!`, because it depends on the machine.
    pub old_is_marked: bool,
    /// Whether `new` is marked with `!`.
    pub new_is_marked: bool,
    /// The change relative to the old value. `None` if the old value is 0.
    pub change: Option<f64>,
    /// The two-sided p-value after the Benjamini-Hochberg correction, if the metric was tested.
    pub p_value: Option<f64>,
    /// The 95% confidence interval of `change`. It is corrected like the p-value, so it excludes 0 exactly if that
    /// is significant. Counts have none.
    pub interval: Option<[f64; 2]>,
    #[serde(skip)]
    pub(crate) test: Option<TTest>,
    /// Whether it wasn't evaluated because a lower bound leaves open which side is larger.
    #[serde(skip)]
    pub(crate) is_order_unknown: bool,
    /// Whether the metric can fail the comparison, by default or through a threshold.
    pub is_judged: bool,
    /// The result of the test.
    pub finding: Finding,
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
    /// Within the tolerance.
    #[display("small")]
    Small,
    /// Beyond the tolerance, but the runs vary too much to rule out noise.
    #[display("not significant")]
    NotSignificant,
    /// Different, but a test needs more runs.
    #[display("too few runs")]
    TooFewRuns,
    /// Listed for information only, or inconclusive because one side is a lower bound or is marked.
    #[display("not evaluated")]
    NotEvaluated,
}

impl Diff {
    /// Returns the metrics that regressed.
    pub fn regressions(&self) -> impl Iterator<Item = &ComparedMetric> {
        self.rows.iter().filter(|row| row.finding == Finding::Worse)
    }
}

impl ComparedMetric {
    /// Creates a row that has yet to be evaluated.
    pub(crate) fn new(point: &str, variant: &str, metric: Metric, Sides { old, new }: Sides<Value>) -> Self {
        Self {
            point: point.to_owned(),
            variant: variant.to_owned(),
            metric,
            old: old.number,
            new: new.number,
            old_stddev: old.stddev,
            new_stddev: new.stddev,
            old_is_bound: old.is_lower_bound,
            new_is_bound: new.is_lower_bound,
            old_is_marked: old.is_invalid,
            new_is_marked: new.is_invalid,
            change: Some((new.number - old.number) / old.number.abs()).filter(|change| change.is_finite()),
            p_value: None,
            interval: None,
            test: None,
            is_order_unknown: false,
            is_judged: false,
            finding: Finding::NotEvaluated,
        }
    }

    /// Whether this is a judged byte rate whose lower bound leaves open if it has grown.
    pub(crate) fn may_hide_traffic(&self) -> bool {
        let is_open = self.new_is_bound || self.old_is_bound && self.new > self.old;
        is_open && self.is_judged && self.metric.unit == Unit::Rate
    }

    pub(crate) const fn is_marked(&self) -> bool {
        self.old_is_marked || self.new_is_marked
    }

    pub(crate) const fn means(&self) -> Sides<Value> {
        Sides {
            old: Value {
                stddev: self.old_stddev,
                is_lower_bound: self.old_is_bound,
                is_invalid: self.old_is_marked,
                number: self.old,
            },
            new: Value {
                stddev: self.new_stddev,
                is_lower_bound: self.new_is_bound,
                is_invalid: self.new_is_marked,
                number: self.new,
            },
        }
    }
}
