//! Extracts a metric's samples from both sides and tests their difference.
//!
//! The two sides are the old and the new result.

use rumormill_metrics::{Metric, VariantResult};
use rumormill_protocol::Unit;
use rumormill_report::summary::Value;

use crate::{
    ComparedPoint, Sides,
    statistics::{SampleMean, paired_t_test, welch_t_test},
};

/// The minimum number of runs per side for a t-test.
pub(crate) const RUNS_MIN: usize = 3;

/// The runs of one variant on one side, each with its seed.
pub(crate) type SeededRuns<'a> = Vec<(u64, &'a VariantResult)>;

/// Statistics for one metric.
pub(crate) struct Samples {
    /// The mean and the standard deviation across runs.
    pub(crate) means: Sides<Value>,
    /// `None` with too few runs.
    pub(crate) p_value: Option<f64>,
    /// Whether the metric counts failures, which happen in every run of one side and in none of the other.
    pub(crate) fails_on_one_side_only: bool,
    /// Whether only the side with the smaller mean consists of lower bounds, so that it may really be the
    /// larger one.
    pub(crate) is_order_unknown: bool,
}

/// Returns a variant's runs, ordered by seed.
pub(crate) fn seeded_runs<'a>(point: &'a ComparedPoint, name: &str) -> SeededRuns<'a> {
    let runs = point
        .runs
        .iter()
        .filter_map(|run| Some((run.seed, run.variants.iter().find(|variant| variant.name == name)?)));
    let mut runs: SeededRuns<'_> = runs.collect();
    runs.sort_by_key(|(seed, _)| *seed);
    runs
}

/// The runs to test. If the sides share enough seeds for a paired test, the remaining runs are dropped.
pub(crate) fn paired_runs<'a>(all: &Sides<SeededRuns<'a>>) -> Sides<SeededRuns<'a>> {
    let is_common =
        |seed: u64| all.iter().all(|side| side.binary_search_by_key(&seed, |(other, _)| *other).is_ok());
    let common = all
        .as_ref()
        .map(|side| side.iter().copied().filter(|(seed, _)| is_common(*seed)).collect::<Vec<_>>());
    if common.old.len() >= RUNS_MIN { common } else { all.clone() }
}

impl Samples {
    /// Reads a metric from the runs that have it. `None` if a side has no such run.
    pub(crate) fn from_cluster_runs(metric: &Metric, runs: &Sides<SeededRuns<'_>>) -> Option<Self> {
        let measured = runs.as_ref().map(|side| {
            side.iter()
                .filter_map(|(seed, run)| Some((*seed, metric.compared(run)?)))
                .unzip::<_, _, Vec<_>, Vec<_>>()
        });
        let Sides { old: (old_seeds, old), new: (new_seeds, new) } = measured;
        let count = old.len().min(new.len());
        if count == 0 {
            return None;
        }

        let means = Sides { old: mean(metric, &old, &runs.old), new: mean(metric, &new, &runs.new) };
        if count < RUNS_MIN {
            return Some(Self {
                means,
                p_value: None,
                fails_on_one_side_only: false,
                is_order_unknown: false,
            });
        }

        let numbers = Sides { old, new };
        let logs = logarithms(metric, &numbers);
        let p_value = if old_seeds == new_seeds {
            paired_t_test(&logs.old, &logs.new)
        } else {
            welch_t_test(SampleMean::new(&logs.old), SampleMean::new(&logs.new))
        };

        let fails_on_one_side_only = metric.is_error_count()
            && numbers.iter().any(|side| side.iter().all(|failures| *failures == 0.0))
            && numbers.iter().any(|side| side.iter().all(|failures| *failures > 0.0));

        let bounded = runs.as_ref().map(|side| side.iter().all(|(_, run)| is_lower_bound(metric, run)));
        let is_smaller_bounded = if means.old.number < means.new.number { bounded.old } else { bounded.new };
        let is_order_unknown = is_smaller_bounded && bounded.old != bounded.new;
        Some(Self { means, p_value: Some(p_value), fails_on_one_side_only, is_order_unknown })
    }
}

fn mean(metric: &Metric, numbers: &[f64], runs: &SeededRuns<'_>) -> Value {
    let is_lower_bound = runs.iter().any(|(_, run)| is_lower_bound(metric, run));
    let is_invalid = runs.iter().any(|(_, run)| !run.trusts(metric));
    Value { is_lower_bound, is_invalid, ..Value::mean(numbers) }
}

fn is_lower_bound(metric: &Metric, run: &VariantResult) -> bool {
    metric.get(run).is_some_and(|measured| measured.is_lower_bound)
}

/// Changes and noise are both proportional to the value, so tests compare logarithms. Counts, and other
/// metrics that are sometimes 0, use log(1 + x).
fn logarithms(metric: &Metric, numbers: &Sides<Vec<f64>>) -> Sides<Vec<f64>> {
    let can_be_zero = metric.unit == Unit::Count || numbers.iter().flatten().any(|number| *number <= 0.0);
    let logarithm = if can_be_zero { f64::ln_1p } else { f64::ln };
    numbers.as_ref().map(|side| side.iter().copied().map(logarithm).collect())
}
