//! Extracts a metric's samples from both sides and tests their difference.

use rumormill_results::{Metric, Run, Unit, Value};

use crate::{
    Sides,
    statistics::{SampleMean, TTest},
};

/// The minimum number of runs per side for a t-test.
pub(crate) const MIN_RUNS: usize = 3;

/// Statistics for one metric.
pub(crate) struct MetricTest {
    /// The mean and the standard deviation across runs.
    pub(crate) means: Sides<Value>,
    /// The test of the logarithms, or `None` with too few runs.
    pub(crate) test: Option<TTest>,
    /// Whether the metric counts failures, which happen in every run of one side and in none of the other.
    pub(crate) fails_on_one_side_only: bool,
    /// Whether every value of one side is above every value of the other.
    pub(crate) are_disjoint: bool,
    /// Whether only the side with the smaller mean consists of lower bounds, so that it may really be the
    /// larger one.
    pub(crate) is_order_unknown: bool,
}

/// The runs to test. If the sides share enough seeds for a paired test, the remaining runs are dropped.
pub(crate) fn paired_runs<'a>(all: &Sides<Vec<&'a Run>>) -> Sides<Vec<&'a Run>> {
    let is_common =
        |seed: u64| all.iter().all(|side| side.binary_search_by_key(&seed, |run| run.seed).is_ok());
    let common =
        all.as_ref().map(|side| side.iter().copied().filter(|run| is_common(run.seed)).collect::<Vec<_>>());
    if common.old.len() >= MIN_RUNS { common } else { all.clone() }
}

impl MetricTest {
    /// Reads a metric from the runs that have it. `None` if a side has no such run.
    pub(crate) fn new(metric: Metric, runs: &Sides<Vec<&Run>>) -> Option<Self> {
        let measured = runs.as_ref().map(|side| {
            side.iter()
                .filter_map(|run| Some((run.seed, run.metrics.number(metric)?)))
                .unzip::<_, _, Vec<_>, Vec<_>>()
        });
        let Sides { old: (old_seeds, old), new: (new_seeds, new) } = measured;
        let count = old.len().min(new.len());
        if count == 0 {
            return None;
        }

        let means = Sides { old: mean(metric, &old, &runs.old), new: mean(metric, &new, &runs.new) };
        if count < MIN_RUNS {
            return Some(Self {
                means,
                test: None,
                fails_on_one_side_only: false,
                are_disjoint: false,
                is_order_unknown: false,
            });
        }

        let numbers = Sides { old, new };
        let logs = logarithms(metric, &numbers);
        let test = if old_seeds == new_seeds {
            TTest::paired(&logs.old, &logs.new)
        } else {
            TTest::welch(SampleMean::new(&logs.old), SampleMean::new(&logs.new))
        };

        let fails_on_one_side_only = metric.is_error_count()
            && numbers.iter().any(|side| side.iter().all(|failures| *failures == 0.0))
            && numbers.iter().any(|side| side.iter().all(|failures| *failures > 0.0));
        let are_disjoint =
            are_all_below(&numbers.old, &numbers.new) || are_all_below(&numbers.new, &numbers.old);

        let bounded = runs.as_ref().map(|side| side.iter().all(|run| is_lower_bound(metric, run)));
        let is_smaller_bounded = if means.old.number < means.new.number { bounded.old } else { bounded.new };
        let is_order_unknown = is_smaller_bounded && bounded.old != bounded.new;
        Some(Self { means, test: Some(test), fails_on_one_side_only, are_disjoint, is_order_unknown })
    }
}

fn are_all_below(lower: &[f64], higher: &[f64]) -> bool {
    let highest = lower.iter().copied().fold(f64::NEG_INFINITY, f64::max);
    higher.iter().all(|number| *number > highest)
}

fn mean(metric: Metric, numbers: &[f64], runs: &[&Run]) -> Value {
    let is_lower_bound = runs.iter().any(|run| is_lower_bound(metric, run));
    let is_invalid = runs.iter().any(|run| run.metrics.get(metric).is_some_and(|value| value.is_invalid));
    Value { is_lower_bound, is_invalid, ..Value::mean(numbers) }
}

fn is_lower_bound(metric: Metric, run: &Run) -> bool {
    run.metrics.get(metric).is_some_and(|measured| measured.is_lower_bound)
}

/// Changes and noise are both proportional to the value, so tests compare logarithms. Counts, and other
/// metrics that are sometimes 0, use log(1 + x), with times in microseconds.
fn logarithms(metric: Metric, numbers: &Sides<Vec<f64>>) -> Sides<Vec<f64>> {
    let can_be_zero = metric.unit == Unit::Count || numbers.iter().flatten().any(|number| *number <= 0.0);
    let logarithm = if can_be_zero { f64::ln_1p } else { f64::ln };
    numbers
        .as_ref()
        .map(|side| side.iter().map(|number| logarithm(number * metric.histogram_scale())).collect())
}
