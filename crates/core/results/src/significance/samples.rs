//! Extracts a metric's samples from an old and a new set of runs, and tests their difference.

use super::{
    MIN_RUNS,
    t_test::{SampleMean, TTest},
};
use crate::{
    Metric, MetricGroup, RunEntry, Unit, Value,
    metric::{self, RegressionRule},
};

/// The metrics that are tested by default. `has_joined` says whether the clusters of all `runs` boot by joining.
pub fn judged_metrics(runs: &[&RunEntry], has_joined: bool) -> Vec<Metric> {
    // Costs can only be judged if the code under test has its own processes on both sides.
    let has_costs = runs.iter().all(|run| run.metrics.has(metric::MEMORY_PER_NODE));
    let is_judged = |metric: &Metric| match metric.regression_rule() {
        None => false,
        Some(RegressionRule::Cost) => has_costs,
        Some(_) => metric.group != MetricGroup::Boot || has_joined,
    };
    Metric::all().filter(is_judged).collect()
}

/// The runs to test, given two sides that are ordered by seed. If they share enough seeds for a paired test, the
/// remaining runs are dropped.
pub fn paired_runs<'a>(all: [&[&'a RunEntry]; 2]) -> [Vec<&'a RunEntry>; 2] {
    let is_common = |seed| all.iter().all(|side| side.binary_search_by_key(&seed, |run| run.seed).is_ok());
    let common = all.map(|side| Vec::from_iter(side.iter().copied().filter(|run| is_common(run.seed))));
    if common[0].len() >= MIN_RUNS { common } else { all.map(<[_]>::to_vec) }
}

/// Statistics for one metric.
pub struct MetricTest {
    /// The mean and the standard deviation across the old runs, and across the new ones.
    pub means: [Value; 2],
    /// What the runs can show.
    pub evidence: Evidence,
    /// Whether every value of one side is above every value of the other.
    pub are_disjoint: bool,
}

/// A test, or the first reason why there is none.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Evidence {
    /// A value depends on the machine.
    Marked,
    /// The means are identical.
    Same,
    /// A side has fewer than [`MIN_RUNS`] values.
    TooFewRuns,
    /// Only the side with the smaller mean consists of lower bounds, so it may really be the larger one.
    OrderUnknown,
    /// The metric counts failures, which happen in every run of one side and in none of the other. Counts vary so
    /// much that a t-test could miss that.
    FailsOnOneSide,
    /// The test of the logarithms.
    Tested(TTest),
}

impl MetricTest {
    /// Reads a metric from those of the [`paired_runs`] that have it. `None` if a side has no such run.
    pub fn new(metric: Metric, runs: &[Vec<&RunEntry>; 2]) -> Option<Self> {
        let [(old_seeds, old), (new_seeds, new)]: [(Vec<u64>, Vec<Value>); 2] = runs
            .each_ref()
            .map(|side| side.iter().filter_map(|run| Some((run.seed, run.metrics.get(metric)?))).unzip());
        let count = old.len().min(new.len());
        if count == 0 {
            return None;
        }

        let values = [old, new];
        let numbers = values.each_ref().map(|side| Vec::from_iter(side.iter().map(|value| value.number)));
        let means @ [old, new] = [0, 1].map(|side| Value {
            is_lower_bound: values[side].iter().any(|value| value.is_lower_bound),
            is_invalid: values[side].iter().any(|value| value.is_invalid),
            ..Value::mean(&numbers[side])
        });

        let [smaller, larger] = if old.number < new.number { [0, 1] } else { [1, 0] };
        let is_bounded = |side: usize| {
            values[side].iter().filter(|value| value.is_lower_bound).count() == runs[side].len()
        };
        let fails_on_one_side = metric.is_error_count()
            && numbers[smaller].iter().all(|&failures| failures == 0.0)
            && numbers[larger].iter().all(|&failures| failures > 0.0);

        let evidence = if old.is_invalid || new.is_invalid {
            Evidence::Marked
        } else if old.number == new.number {
            Evidence::Same
        } else if count < MIN_RUNS {
            Evidence::TooFewRuns
        } else if is_bounded(smaller) && !is_bounded(larger) {
            Evidence::OrderUnknown
        } else if fails_on_one_side {
            Evidence::FailsOnOneSide
        } else {
            let [old, new] = logarithms(metric, &numbers);
            Evidence::Tested(if old_seeds == new_seeds {
                TTest::paired(&old, &new)
            } else {
                TTest::welch(SampleMean::new(&old), SampleMean::new(&new))
            })
        };

        let highest = numbers[smaller].iter().copied().fold(f64::NEG_INFINITY, f64::max);
        let are_disjoint = numbers[larger].iter().all(|&number| number > highest);
        Some(Self { means, evidence, are_disjoint })
    }

    /// The size of the change, relative to the old mean. It is infinite if that is 0.
    pub fn relative_change(&self) -> f64 {
        let [old, new] = self.means.map(|mean| mean.number);
        if old == 0.0 { f64::INFINITY } else { ((new - old) / old).abs() }
    }
}

/// Changes and noise are both proportional to the value, so tests compare logarithms. Counts, and other
/// metrics that are sometimes 0, use log(1 + x), with times in microseconds.
fn logarithms(metric: Metric, numbers: &[Vec<f64>; 2]) -> [Vec<f64>; 2] {
    let can_be_zero = metric.unit == Unit::Count || numbers.iter().flatten().any(|number| *number <= 0.0);
    let logarithm = if can_be_zero { f64::ln_1p } else { f64::ln };
    numbers
        .each_ref()
        .map(|side| side.iter().map(|number| logarithm(number * metric.histogram_scale())).collect())
}
