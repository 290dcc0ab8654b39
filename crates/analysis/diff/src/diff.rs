//! The differences between two results, metric by metric.

use derive_more::Display;
use rumormill_results::{Better, Metric, Undecided, Value, significance::TTest};
use serde::{Serialize, Serializer, ser::SerializeMap};

use crate::{Sides, pairing::Pair};

/// The differences between two results.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Diff {
    /// The number of repetitions on the old and new side, or the minimum if it varies between points.
    pub repetitions: [usize; 2],
    /// The tolerance: the largest change that is accepted, relative to the old value.
    pub min_effect: f64,
    /// The significance level, applied after correcting for multiple tests.
    pub significance: f64,
    /// The compared metrics, in the order of their pairs of rows.
    pub rows: Vec<ComparedMetric>,
    /// The evaluated metrics that the old side has and the new side lacks.
    pub vanished: Vec<UnmatchedMetric>,
    /// The metrics that would be evaluated, but that the old side lacks.
    pub not_in_baseline: Vec<UnmatchedMetric>,
    /// Those of them that the old side has with another definition.
    pub redefined: Vec<Metric>,
    /// For each row whose bandwidth fails, the message types that grew most. Their means are the rows' figures.
    pub grew_most: Vec<ComparedMetric>,
    /// The outcomes of load tests. Empty for other results.
    pub variants: Vec<RateChange>,
}

/// The pair of rows that a metric belongs to.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Place {
    /// The sweep point's name. Empty outside a sweep.
    point: String,
    variant: String,
    /// The index in [`Pairing::pairs`](crate::Pairing).
    #[serde(skip)]
    pub(crate) pair: usize,
}

impl Place {
    pub(crate) fn new(index: usize, pair: &Pair<'_>) -> Self {
        Self { point: pair.point_label.clone(), variant: pair.variant_label(), pair: index }
    }
}

/// A metric that only one side reports.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct UnmatchedMetric {
    #[serde(flatten)]
    pub(crate) place: Place,
    /// The metric.
    pub metric: Metric,
}

/// The sustained rate of one row in two load tests.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RateChange {
    /// The name of the new row.
    pub name: String,
    /// The old rate in writes per second.
    pub old: f64,
    /// The new rate in writes per second.
    pub new: f64,
    /// Whether the breaking point moved by more than the tolerance.
    pub finding: Finding,
}

/// One metric on both sides.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ComparedMetric {
    #[serde(flatten)]
    pub(crate) place: Place,
    /// The metric.
    pub metric: Metric,
    /// The mean of each side's runs.
    #[serde(flatten, serialize_with = "serialize_means")]
    pub means: Sides<Value>,
    /// The change relative to the old value. `None` if the old value is 0.
    pub change: Option<f64>,
    /// The two-sided p-value after the Benjamini-Hochberg correction, if the metric was tested.
    pub p_value: Option<f64>,
    /// The 95% confidence interval of `change`. It is corrected like the p-value, so it excludes 0 exactly if that
    /// is significant. Counts have none.
    pub interval: Option<[f64; 2]>,
    #[serde(skip)]
    pub(crate) test: Option<TTest>,
    /// Why it has no verdict, although it should have one.
    #[serde(skip)]
    pub(crate) undecided: Option<Undecided>,
    /// Whether the metric can fail the comparison, by default or through a threshold.
    pub is_judged: bool,
    /// The result of the test.
    pub finding: Finding,
}

/// Writes `old`, `old_stddev`, `old_is_bound` and `old_is_marked`, and the same for the new side.
fn serialize_means<S: Serializer>(means: &Sides<Value>, serializer: S) -> Result<S::Ok, S::Error> {
    let mut map = serializer.serialize_map(None)?;
    for (side, mean) in [("old", means.old), ("new", means.new)] {
        map.serialize_entry(side, &mean.number)?;
        map.serialize_entry(&format!("{side}_stddev"), &mean.stddev)?;
        map.serialize_entry(&format!("{side}_is_bound"), &mean.is_lower_bound)?;
        map.serialize_entry(&format!("{side}_is_marked"), &mean.is_invalid)?;
    }
    map.end()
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
    #[display("within tolerance")]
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
    /// The metrics of the pair with this index.
    pub(crate) fn of_pair(&self, index: usize) -> &[ComparedMetric] {
        let [start, end] =
            [index, index + 1].map(|pair| self.rows.partition_point(|row| row.place.pair < pair));
        &self.rows[start..end]
    }

    /// Why a metric of `not_in_baseline` is there.
    pub(crate) fn absence(&self, metric: Metric) -> Undecided {
        if self.redefined.contains(&metric) { Undecided::Redefined } else { Undecided::NotInBaseline }
    }
}

impl ComparedMetric {
    /// Creates a row that has yet to be evaluated.
    pub(crate) fn new(place: &Place, metric: Metric, means: Sides<Value>) -> Self {
        Self {
            place: place.clone(),
            metric,
            means,
            change: Some(means.new.number / means.old.number - 1.0).filter(|change| change.is_finite()),
            p_value: None,
            interval: None,
            test: None,
            undecided: None,
            is_judged: false,
            finding: Finding::NotEvaluated,
        }
    }

    /// The absolute change.
    pub(crate) fn rise(&self) -> f64 {
        self.means.new.number - self.means.old.number
    }

    pub(crate) fn has_risen(&self) -> bool {
        self.rise() > 0.0
    }

    /// Whether the change is for the better or for the worse.
    pub(crate) fn direction(&self) -> Finding {
        if self.has_risen() == (self.metric.better == Better::Higher) {
            Finding::Better
        } else {
            Finding::Worse
        }
    }
}
