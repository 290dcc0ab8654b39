//! Collects the metrics of both sides, and selects how each is judged.

use std::collections::BTreeSet;

use rumormill_metrics::{
    EpidemicResult, FEW_FAILURES, Family, Metric, RunResult, Statistic, VariantResult,
    bandwidth::{CAUSES_OF_WRITES, WIRE},
    statistics::{BATCHES, error_of_sum, median, total_without},
};
use rumormill_protocol::Unit;
use rumormill_scenario::BackendKind;

use crate::Sides;

/// The smallest relative error of a time. Times are multiples of the gossip interval, so a smaller error
/// would not be credible.
const TIME_ERROR_MIN: f64 = 0.01;

/// The smallest number of repetitions on each side that shows how much runs differ by chance.
const REPETITIONS_MIN: usize = 3;

/// The smallest number of pairs for a paired test.
const PAIRS_MIN: usize = 5;

/// The share of all cases that count as evidence for a 99th percentile.
const P99_CASE_SHARE: f64 = 0.02;

/// The degrees of freedom of a run's own error estimate.
pub(super) const RUN_DEGREES_OF_FREEDOM: f64 = (BATCHES - 1) as f64;

/// One metric of a variant in all runs of both sides.
pub(super) struct Samples {
    pub(super) metric: Metric,
    /// The values of the metric, by side (old and new) and run.
    pub(super) values: Sides<Vec<SampleValue>>,
    pub(super) kind: Kind,
    /// The variance of one run and its degrees of freedom, if the parts of the measured phase are known.
    pub(super) parts_variance: Option<(f64, f64)>,
    /// Whether each run has a counterpart on the other side with the same writes and faults.
    pub(super) in_pairs: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct SampleValue {
    /// The value in the result.
    pub(super) measured: f64,
    /// The value corrected to the mean number of writes of all runs.
    pub(super) adjusted: f64,
    /// The standard error, if the run could estimate it.
    pub(super) error: Option<f64>,
    /// Whether the value is a lower bound, because the run ended first.
    pub(super) is_bound: bool,
}

/// The test for a metric.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Kind {
    /// Compares sizes.
    Size,
    /// Compares shares. Each run of both sides has a number of hits and a number of cases.
    Count(Sides<Vec<(u64, u64)>>),
    /// No statistical test, because there are too few independent events. The text is the reason.
    Few(String),
    /// No comparison, because the runs ended before the events. The text is the reason.
    Unreached(String),
    /// No comparison, because the metric is a cost of the machine. The text is the reason.
    Machine(String),
}

/// The runs of one side, each with the variant that is compared.
pub(super) type Side<'a> = [(&'a RunResult, &'a VariantResult)];

impl Samples {
    /// The means of two epidemics, or `None` unless both have the metric.
    pub(super) fn of_epidemics(metric: &Metric, sides: Sides<&EpidemicResult>) -> Option<Self> {
        let estimates = sides.map(|epidemic| epidemic.estimate(metric)).transpose()?;
        let values = estimates.map(|estimate| {
            vec![SampleValue {
                measured: estimate.mean,
                adjusted: estimate.mean,
                error: estimate.standard_error,
                is_bound: false,
            }]
        });
        Some(Self { metric: metric.clone(), values, kind: Kind::Size, parts_variance: None, in_pairs: false })
    }

    /// Collects a metric from the runs of both sides. `None` if a run lacks it.
    pub(super) fn new(metric: Metric, runs: Sides<&Side<'_>>) -> Option<Self> {
        let sides = runs.map(|side| side.iter().map(|(_, variant)| *variant).collect::<Vec<_>>());
        let sides = sides.as_ref().map(Vec::as_slice);
        let all = [sides.old, sides.new].concat();
        let mean_writes =
            all.iter().map(|variant| writes_per_node(variant)).sum::<f64>() / all.len().max(1) as f64;
        let mut values = sides.map(|side| values(&metric, side, mean_writes)).transpose()?;
        let kind = match machine_obstacle(runs) {
            Some(why) if metric.is_machine_cost() => Kind::Machine(why.to_owned()),
            _ => kind(&metric, sides, &mut values),
        };
        let parts_variance = if metric.is(WIRE) { variance_of_parts(sides) } else { None };
        Some(Self { metric, values, kind, parts_variance, in_pairs: are_pairs(runs) })
    }
}

/// Whether there are enough runs with different seeds, and each has a counterpart with the same seed. Both then have
/// the same writes and faults.
fn are_pairs(Sides { old: olds, new: news }: Sides<&Side<'_>>) -> bool {
    let seeds = |side: &Side<'_>| side.iter().map(|(run, _)| run.seed).collect::<Vec<_>>();
    let olds = seeds(olds);
    olds.len() >= PAIRS_MIN && olds.iter().collect::<BTreeSet<_>>().len() == olds.len() && olds == seeds(news)
}

/// The applied writes per node. Unlike the total, this number does not grow with the size of the cluster.
fn writes_per_node(variant: &VariantResult) -> f64 {
    variant.bandwidth.writes_applied as f64 / variant.nodes.max(1) as f64
}

/// The values of a metric in all runs of one side. `None` if a run lacks it.
fn values(metric: &Metric, side: &[&VariantResult], mean_writes: f64) -> Option<Vec<SampleValue>> {
    side.iter().map(|variant| value(metric, variant, mean_writes)).collect()
}

fn value(metric: &Metric, variant: &VariantResult, mean_writes: f64) -> Option<SampleValue> {
    let measured = metric.compared(variant)?;
    let mut write_bytes = 0.0;
    for cause in CAUSES_OF_WRITES {
        if metric.is(WIRE) || metric.cause() == Some(cause) {
            write_bytes += variant.bandwidth.by_cause_bytes_per_node_per_second.get(cause).unwrap_or(&0.0);
        }
    }
    // Bytes that are never sent have the error 0. A run that is too short has no errors at all.
    let is_never_sent =
        measured == 0.0 && metric.family == Family::Bandwidth && !variant.standard_errors.is_empty();
    Some(SampleValue {
        measured,
        adjusted: total_without(measured, write_bytes, writes_per_node(variant), mean_writes),
        error: metric.standard_error(variant).or(is_never_sent.then_some(0.0)),
        is_bound: metric.get(variant).is_some_and(|measured| measured.is_bound),
    })
}

/// Estimates the variance of one run from the differences between the sides in each part of the measured
/// phase. Bursts that happen in the same part of every run, such as handshakes, cancel out.
fn variance_of_parts(Sides { old: olds, new: news }: Sides<&[&VariantResult]>) -> Option<(f64, f64)> {
    let count = olds.first()?.wire_parts.len();
    if count < 2 || olds.iter().chain(news).any(|run| run.wire_parts.len() != count) {
        return None;
    }
    let old = mean_parts(olds, count);
    let new = mean_parts(news, count);
    // A change can add the same amount to all parts, or scale all parts. The better fit of the two counts.
    let growth = new.iter().sum::<f64>() / old.iter().sum::<f64>();
    let variance = error_of_growth(&old, &new, 1.0)?.min(error_of_growth(&old, &new, growth)?).powi(2);
    let runs = 1.0 / olds.len() as f64 + 1.0 / news.len() as f64;
    Some((variance / runs, (count - 1) as f64))
}

/// The mean of each part over these runs.
fn mean_parts(side: &[&VariantResult], count: usize) -> Vec<f64> {
    let runs = side.len() as f64;
    (0..count).map(|index| side.iter().map(|run| run.wire_parts[index]).sum::<f64>() / runs).collect()
}

/// The standard error of the sum of what remains if the old parts, scaled by `growth`, are subtracted from the new ones.
fn error_of_growth(old: &[f64], new: &[f64], growth: f64) -> Option<f64> {
    error_of_sum(&old.iter().zip(new).map(|(old, new)| new - growth * old).collect::<Vec<_>>())
}

fn kind(metric: &Metric, sides: Sides<&[&VariantResult]>, values: &mut Sides<Vec<SampleValue>>) -> Kind {
    let cases =
        sides.map(|side| side.iter().map(|variant| metric.cases(variant)).collect::<Option<Vec<f64>>>());
    let Some(cases) = cases.transpose() else { return Kind::Size };
    if metric.unit == Unit::Count {
        return Kind::Count(Sides {
            old: hits_and_cases(&values.old, &cases.old),
            new: hits_and_cases(&values.new, &cases.new),
        });
    }
    // The 99th percentile depends only on the slowest cases. Medians and means depend on all.
    let share = if metric.statistic == Some(Statistic::P99) { P99_CASE_SHARE } else { 1.0 };
    // Writes that wait for the same new nodes have dependent times.
    let waits_for_joins = metric.family == Family::Convergence
        && sides.iter().copied().flatten().any(|variant| variant.churn.joined > 0);
    let has_few_cases =
        waits_for_joins || cases.iter().any(|cases| cases.iter().sum::<f64>() * share < FEW_FAILURES as f64);
    for value in values.old.iter_mut().chain(&mut values.new) {
        let usable_error = if has_few_cases { None } else { value.error };
        value.error = usable_error.map(|error| error.max(TIME_ERROR_MIN * value.measured));
    }
    if lower_bounds_hide_order(values) {
        Kind::Unreached("had not happened when the runs ended. Make phases.cool_down longer".into())
    } else if has_few_cases && sides.iter().any(|side| side.len() < REPETITIONS_MIN) {
        Kind::Few(format!(
            "depends on fewer than {FEW_FAILURES} independent times. Make at least {REPETITIONS_MIN} repetitions"
        ))
    } else {
        Kind::Size
    }
}

/// The number of hits and of cases of each run.
fn hits_and_cases(side: &[SampleValue], cases: &[f64]) -> Vec<(u64, u64)> {
    side.iter().zip(cases).map(|(value, &cases)| (value.measured.min(cases) as u64, cases as u64)).collect()
}

/// The reason why metrics about the machine, such as CPU time, are not compared. Returns `None` if both sides ran
/// real nodes on equal machines, with enough repetitions.
fn machine_obstacle(sides: Sides<&Side<'_>>) -> Option<&'static str> {
    let runs = || sides.old.iter().chain(sides.new);
    let mut machines = runs().map(|(run, _)| machine(run));
    let first = machines.next();
    if runs().any(|(_, variant)| variant.backend.is_some_and(BackendKind::has_virtual_time)) {
        Some("is a cost of the simulator, not of the nodes")
    } else if machines.any(|other| Some(other) != first) {
        Some("comes from different machines or builds")
    } else if sides.iter().any(|side| side.len() < REPETITIONS_MIN) {
        Some("needs at least 3 repetitions on each side")
    } else {
        None
    }
}

fn machine(result: &RunResult) -> (&str, f64, bool) {
    let environment = &result.environment;
    (&environment.cpu_model, environment.usable_cores(), environment.optimised)
}

/// Whether lower bounds hide which side has the longer times. A lower bound only tells that the true time is
/// longer.
fn lower_bounds_hide_order(sides: &Sides<Vec<SampleValue>>) -> bool {
    let Sides { old, new } = sides
        .as_ref()
        .map(|side| median(&side.iter().map(|value| value.adjusted).collect::<Vec<_>>()).unwrap_or(0.0));
    match (is_bound(&sides.old, old), is_bound(&sides.new, new)) {
        (false, false) => false,
        (true, true) => true,
        (true, false) => old < new,
        (false, true) => new < old,
    }
}

/// Whether the middle of these values is a lower bound.
pub(super) fn is_bound(side: &[SampleValue], middle: f64) -> bool {
    side.iter().any(|value| value.is_bound && value.adjusted <= middle)
}
