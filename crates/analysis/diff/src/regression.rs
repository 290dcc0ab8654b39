//! Decides which metrics have regressed.
//!
//! A metric regresses if its mean is worse by more than the tolerance and a t-test, paired by seed where the
//! seeds match, gives p ≤ 0.05 after the Benjamini-Hochberg correction. A count of failures also regresses if
//! it is zero in every old run and positive in every new one. The metric table gives some
//! metrics a stricter [`RegressionRule`].

use itertools::Itertools;
use rumormill_results::{
    Better, GATED_LOSSES, Metric, MetricGroup, Run, Threshold, Unit, Value, main_message_types,
    metric::{self, RegressionRule},
    significance::{
        COST_TOLERANCE, Correction, Evidence, MetricTest, SIGNIFICANCE, TOLERANCE, judged_metrics,
        paired_runs,
    },
};

use crate::{ComparedMetric, ComparedPoint, Criteria, Diff, Finding, Sides, UnmatchedMetric};

/// The least change that counts without a t-test, which has little power with three runs. Three healthy runs
/// are all worse than three others one time in 20, but rarely by this much.
const SHIFT_TOLERANCE: f64 = 0.25;

/// Compares the sweep points and variants with matching names.
pub(crate) fn evaluate(sides: &Sides<Vec<ComparedPoint>>, criteria: &Criteria) -> Diff {
    let mut diff = Diff {
        repetitions: [usize::MAX; 2],
        min_effect: criteria.min_effect.unwrap_or(TOLERANCE),
        significance: SIGNIFICANCE,
        rows: Vec::new(),
        vanished: Vec::new(),
        not_in_baseline: Vec::new(),
        redefined: Vec::new(),
    };

    for old in &sides.old {
        if let Some(new) = sides.new.iter().find(|new| new.name == old.name) {
            diff.add_point(Sides { old, new }, criteria);
        }
    }

    for row in &mut diff.rows {
        row.is_judged |= criteria.thresholds.iter().any(|threshold| threshold.metric() == row.metric);
    }

    let tested: Vec<_> = diff.rows.iter_mut().filter_map(|row| Some((row.test?, row))).collect();
    let Correction { p_values, level } =
        Correction::new(&Vec::from_iter(tested.iter().map(|(test, _)| test.p_value())));

    for ((test, row), corrected) in tested.into_iter().zip(p_values) {
        row.p_value = Some(corrected);
        if row.metric.unit != Unit::Count && row.change.is_some() {
            row.interval = Some(test.interval(level).map(f64::exp_m1));
        }
        if row.finding == Finding::NotSignificant && corrected <= SIGNIFICANCE {
            row.finding = row.direction();
        }
    }

    // If the new value may be larger than it seems, it can show a regression, but can't rule one out.
    for row in diff.rows.iter_mut().filter(|row| row.new_is_bound) {
        if matches!(row.finding, Finding::Same | Finding::Small | Finding::NotSignificant | Finding::Better) {
            row.finding = Finding::NotEvaluated;
            row.is_order_unknown = true;
        }
    }
    diff
}

fn evaluated_metrics(criteria: &Criteria, runs: &[&Run]) -> Vec<Metric> {
    if !criteria.only.is_empty() {
        return criteria.only.clone();
    }

    judged_metrics(runs, runs.iter().all(|run| run.conditions.boots_by_joining()))
}

/// The evaluated metrics, followed by those with thresholds and by others that help to explain a change.
fn listed_metrics(evaluated: &[Metric], criteria: &Criteria, runs: &[&Run]) -> Vec<Metric> {
    let compared = Metric::all().filter(|metric| metric.is_compared()).chain(main_message_types(runs));
    let mut others: Vec<_> = criteria.thresholds.iter().map(Threshold::metric).chain(compared).collect();

    // Tails come from the pooled samples rather than from a mean.
    others.retain(|metric| metric.tail_quantile().is_none());
    evaluated.iter().copied().chain(others).unique().collect_vec()
}

impl Diff {
    pub(crate) const fn cost_tolerance(&self) -> f64 {
        self.min_effect.max(COST_TOLERANCE)
    }

    pub(crate) const fn shift_tolerance(&self) -> f64 {
        self.min_effect.max(SHIFT_TOLERANCE)
    }

    fn add_point(&mut self, points: Sides<&ComparedPoint>, criteria: &Criteria) {
        for name in points.old.variant_names() {
            let all_runs = points.map(|point| point.runs_of(name));
            let evaluated = &evaluated_metrics(criteria, &[&all_runs.old[..], &all_runs.new].concat());
            let runs = paired_runs([&all_runs.old, &all_runs.new]);
            self.count_runs(runs.each_ref().map(Vec::len).into());

            let unmatched =
                |metric| UnmatchedMetric { point: points.old.name.clone(), variant: name.to_owned(), metric };
            let vanished = evaluated.iter().copied().filter(|&metric| has_vanished(metric, &all_runs));
            self.vanished.extend(vanished.map(unmatched));

            let named = criteria.thresholds_of(points.new, name).map(Threshold::metric);
            let wanted = evaluated_metrics(criteria, &all_runs.new).into_iter().chain(named).unique();
            self.not_in_baseline.extend(wanted.filter(|&metric| is_new(metric, &all_runs)).map(unmatched));

            // `--only` can't hide lost data.
            let evaluated = &evaluated.iter().copied().chain(GATED_LOSSES).unique().collect_vec();
            for metric in listed_metrics(evaluated, criteria, &runs.concat()) {
                if evaluated.contains(&metric)
                    && let Some(means) = new_violation(metric, &all_runs)
                {
                    let row = ComparedMetric::new(&points.old.name, name, metric, means);
                    self.rows.push(ComparedMetric { finding: Finding::Worse, is_judged: true, ..row });
                } else if let Some(samples) = MetricTest::new(metric, &runs) {
                    let row = ComparedMetric::new(&points.old.name, name, metric, samples.means.into());
                    self.add_row(row, &samples, evaluated);
                }
            }
        }
    }

    fn count_runs(&mut self, runs: Sides<usize>) {
        let [old, new] = self.repetitions;
        self.repetitions = [old.min(runs.old), new.min(runs.new)];
    }

    /// Adds a row with a provisional finding. Significance is decided later, once all p-values are known.
    fn add_row(&mut self, mut row: ComparedMetric, samples: &MetricTest, evaluated: &[Metric]) {
        let rule = row.metric.regression_rule();
        let change = samples.relative_change();
        let is_tolerated_cost = rule == Some(RegressionRule::Cost) && change <= self.cost_tolerance();
        let has_shifted =
            rule == Some(RegressionRule::Shift) && samples.are_disjoint && change > self.shift_tolerance();

        row.is_judged = evaluated.contains(&row.metric);
        row.finding = match samples.evidence {
            _ if !row.is_judged => Finding::NotEvaluated,
            Evidence::Marked => Finding::NotEvaluated,
            Evidence::Same => Finding::Same,
            _ if is_tolerated_cost => Finding::Small,
            Evidence::TooFewRuns => Finding::TooFewRuns,
            Evidence::OrderUnknown => {
                row.is_order_unknown = true;
                Finding::NotEvaluated
            }
            Evidence::FailsOnOneSide => row.direction(),
            Evidence::Tested(test) => {
                // Every tested row takes part in the correction, even if its change is small. Selecting rows by
                // their outcome would understate the number of tests.
                row.test = Some(test);
                if has_shifted {
                    row.direction()
                } else if change <= self.min_effect {
                    Finding::Small
                } else {
                    // `evaluate` replaces this if the corrected p-value is low enough.
                    Finding::NotSignificant
                }
            }
        };
        self.rows.push(row);
    }
}

/// The means of a safety metric, if some new run violated it and no old run is known to have.
fn new_violation(metric: Metric, runs: &Sides<Vec<&Run>>) -> Option<Sides<Value>> {
    if metric.regression_rule() != Some(RegressionRule::Safety) {
        return None;
    }

    let means = runs.as_ref().map(|side| {
        let counts: Vec<_> = side.iter().map(|run| run.metrics.or_zero(metric)).collect();
        let is_lower_bound = side.iter().any(|run| !run.metrics.has(metric));
        Value { is_lower_bound, ..Value::mean(&counts) }
    });
    (means.old.number == 0.0 && means.new.number > 0.0).then_some(means)
}

/// Whether only the new runs have a metric. A safety violation needs no baseline.
fn is_new(metric: Metric, runs: &Sides<Vec<&Run>>) -> bool {
    let is_measured = runs.as_ref().map(|side| side.iter().any(|run| run.metrics.has(metric)));
    is_measured.new && !is_measured.old && new_violation(metric, runs).is_none()
}

/// Whether an old value means that the new side must have the metric too. A library only reports `lost-keys` if
/// it lost some, so a fix makes that metric disappear.
pub(crate) fn must_be_reported_again(metric: Metric, old: Option<f64>) -> bool {
    old.is_some_and(|old| metric != metric::LOST_KEYS || old == 0.0)
}

/// Whether the old runs have a metric that the new ones lack.
fn has_vanished(metric: Metric, runs: &Sides<Vec<&Run>>) -> bool {
    if !runs.old.iter().any(|run| must_be_reported_again(metric, run.metrics.number(metric))) {
        return false;
    }

    let is_measured = |run: &&Run| run.metrics.has(metric);
    let in_all = runs.as_ref().map(|side| side.iter().all(is_measured));
    let in_any = runs.as_ref().map(|side| side.iter().any(is_measured));

    match metric.group {
        // A single unchecked run can hide any amount of divergence.
        MetricGroup::Consistency if in_all.old => !in_all.new,
        // Whether a short outage leaves a node behind depends on the seed and on the protocol. Catch-up has
        // only vanished if a run doesn't track versions, or has no writes to show that it does.
        MetricGroup::CatchUp => {
            in_all.old
                && !in_any.new
                && runs
                    .new
                    .iter()
                    .any(|run| run.details.is_catch_up_unreported || run.metrics.count(metric::WRITES) == 0)
        }
        // `--across` may compare a cluster with zones to one without.
        _ if metric == metric::BANDWIDTH_CROSS_ZONE => {
            !in_any.new && runs.new.iter().any(|run| run.conditions.network.zones > 1)
        }
        _ => !in_any.new,
    }
}

impl ComparedMetric {
    /// Whether the change is for the better or for the worse.
    pub(crate) fn direction(&self) -> Finding {
        if (self.new > self.old) == (self.metric.better == Better::Higher) {
            Finding::Better
        } else {
            Finding::Worse
        }
    }
}

#[cfg(test)]
mod tests;
