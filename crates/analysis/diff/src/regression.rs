//! Decides which metrics have regressed.
//!
//! A metric regresses if its mean is worse by more than the tolerance and a t-test, paired by seed where the
//! seeds match, gives p ≤ 0.05 after the Benjamini-Hochberg correction. A count of failures also regresses if
//! it is zero in every old run and positive in every new one. For lost data, a single new run is enough.

use rumormill_metrics::{
    Better, Metric, MetricGroup, MetricSpec, Statistic, VariantResult, bandwidth, catch_up, consistency,
    convergence, detection, sections,
};
use rumormill_report::summary::Value;

use crate::{
    ComparedMetric, ComparedPoint, Criteria, Diff, Finding, Sides, VanishedMetric,
    samples::{Samples, SeededRuns, paired_runs, seeded_runs},
    statistics::benjamini_hochberg,
};

/// The cluster metrics evaluated by default. Latencies are judged by their means, because the medians jump in
/// whole hops, and convergence also by its p99, because a slow tail barely moves the mean.
const EVALUATED: [MetricSpec; 13] = [
    bandwidth::WIRE,
    convergence::TIME_TO_ALL_MEAN,
    convergence::TIME_TO_ALL.at(Statistic::P99),
    detection::ALL_DEAD_MEAN,
    detection::NO_FALSE_POSITIVE,
    catch_up::TIME.at(Statistic::P50),
    catch_up::BYTES.at(Statistic::P50),
    convergence::UNDELIVERED,
    convergence::REJECTED,
    detection::UNDETECTED,
    detection::FALSE_POSITIVES,
    consistency::DIVERGED,
    consistency::LOST_KEYS,
];

/// The counts that stay zero in a healthy cluster whatever the seed, so they need no statistical test.
const DATA_LOSSES: [MetricSpec; 3] =
    [convergence::UNDELIVERED, consistency::DIVERGED, consistency::LOST_KEYS];

/// The default tolerance, relative to the old value.
const TOLERANCE: f64 = 0.05;

/// The significance level, applied after correcting for multiple tests.
const SIGNIFICANCE: f64 = 0.05;

/// Compares the sweep points and variants with matching names.
pub(crate) fn evaluate(sides: &Sides<Vec<ComparedPoint>>, criteria: &Criteria) -> Diff {
    let mut diff = Diff {
        repetitions: [usize::MAX; 2],
        min_effect: criteria.min_effect.unwrap_or(TOLERANCE),
        significance: SIGNIFICANCE,
        rows: Vec::new(),
        vanished: Vec::new(),
    };

    let evaluated = evaluated_metrics(criteria);
    for old in &sides.old {
        if let Some(new) = sides.new.iter().find(|new| new.name == old.name) {
            diff.add_point(Sides { old, new }, &evaluated, criteria);
        }
    }

    for row in &mut diff.rows {
        let has_threshold = criteria.thresholds.iter().any(|threshold| *threshold.metric() == row.metric);
        row.is_judged = has_threshold || evaluated.contains(&row.metric);
    }

    let tested: Vec<_> = diff.rows.iter_mut().filter(|row| row.p_value.is_some()).collect();
    let p_values: Vec<f64> = tested.iter().filter_map(|row| row.p_value).collect();
    for (row, corrected) in tested.into_iter().zip(benjamini_hochberg(&p_values)) {
        row.p_value = Some(corrected);
        if row.finding == Finding::NotSignificant && corrected <= SIGNIFICANCE {
            row.finding = row.direction();
        }
    }
    diff
}

fn evaluated_metrics(criteria: &Criteria) -> Vec<Metric> {
    if !criteria.only.is_empty() {
        return criteria.only.clone();
    }
    EVALUATED.map(MetricSpec::metric).into()
}

/// The evaluated metrics, followed by those with thresholds and by others that help to explain a change.
fn listed_metrics(
    evaluated: &[Metric],
    criteria: &Criteria,
    measured: impl Iterator<Item = Metric>,
) -> Vec<Metric> {
    let threshold_metrics = criteria.thresholds.iter().map(|threshold| threshold.metric().clone());
    let others =
        threshold_metrics.chain(measured.filter(|metric| metric.is_compared() && !metric.is_machine_cost()));

    let mut listed = Vec::new();
    for metric in evaluated.iter().cloned().chain(others.filter(|metric| !is_tail_percentile(metric))) {
        if !listed.contains(&metric) {
            listed.push(metric);
        }
    }
    listed
}

/// Whether the metric is a percentile above the median, which comes from merged histograms rather than from a
/// mean.
pub(crate) fn is_tail_percentile(metric: &Metric) -> bool {
    metric.statistic.and_then(Statistic::quantile).is_some_and(|quantile| quantile > 0.5)
}

impl Diff {
    fn add_point(&mut self, points: Sides<&ComparedPoint>, evaluated: &[Metric], criteria: &Criteria) {
        for name in points.old.variant_names() {
            let all_runs = points.map(|point| seeded_runs(point, name));
            let runs = paired_runs(&all_runs);
            self.count_runs(runs.as_ref().map(Vec::len));

            for metric in evaluated.iter().filter(|metric| has_vanished(metric, &all_runs)) {
                let point = points.old.name.clone();
                self.vanished.push(VanishedMetric {
                    point,
                    variant: name.to_owned(),
                    metric: metric.clone(),
                });
            }

            let variants: Vec<_> = runs.iter().flatten().map(|(_, run)| (*run).clone()).collect();
            let measured = sections(&variants).into_iter().flat_map(|section| section.metrics);
            for metric in listed_metrics(evaluated, criteria, measured) {
                if evaluated.contains(&metric)
                    && let Some(means) = new_data_loss(&metric, &all_runs)
                {
                    let row = ComparedMetric::new(&points.old.name, name, metric, means);
                    self.rows.push(ComparedMetric { finding: Finding::Worse, ..row });
                } else if let Some(samples) = Samples::from_cluster_runs(&metric, &runs) {
                    let row = ComparedMetric::new(&points.old.name, name, metric, samples.means);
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
    fn add_row(&mut self, mut row: ComparedMetric, samples: &Samples, evaluated: &[Metric]) {
        row.finding = match samples.p_value {
            _ if !evaluated.contains(&row.metric) || row.is_marked() => Finding::NotEvaluated,
            _ if row.old == row.new => Finding::Same,
            None => Finding::TooFewRuns,
            Some(_) if samples.is_order_unknown => Finding::NotEvaluated,
            Some(_) if samples.fails_on_one_side_only => row.direction(),
            Some(p_value) => {
                row.p_value = Some(p_value);
                let is_tolerated = row.change.is_some_and(|change| change.abs() <= self.min_effect);
                if is_tolerated { Finding::Small } else { Finding::NotSignificant }
            }
        };
        self.rows.push(row);
    }
}

/// The means of a count of lost data, if some new run lost data and no old run is known to have.
fn new_data_loss(metric: &Metric, runs: &Sides<SeededRuns<'_>>) -> Option<Sides<Value>> {
    if !DATA_LOSSES.into_iter().any(|spec| metric.is(spec)) {
        return None;
    }

    let means = runs.as_ref().map(|side| {
        let counts: Vec<_> = side.iter().map(|(_, run)| metric.value(run).unwrap_or(0.0)).collect();
        let is_lower_bound = side.iter().any(|(_, run)| metric.value(run).is_none());
        Value { is_lower_bound, ..Value::mean(&counts) }
    });
    (means.old.number == 0.0 && means.new.number > 0.0).then_some(means)
}

/// Whether the old runs have a metric that the new ones lack.
fn has_vanished(metric: &Metric, runs: &Sides<SeededRuns<'_>>) -> bool {
    let is_measured = |(_, run): &(u64, &VariantResult)| metric.compared(run).is_some();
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
                && runs.new.iter().any(|(_, run)| metric.is_unreported(run) || run.convergence.writes == 0)
        }
        _ => in_any.old && !in_any.new,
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
