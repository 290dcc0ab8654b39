//! Decides which metrics have regressed.
//!
//! A metric regresses if its mean is worse by more than the tolerance and a t-test, paired by seed where the
//! seeds match, gives p ≤ 0.05 after the Benjamini-Hochberg correction. A count of failures also regresses if
//! it is zero in every old run and positive in every new one.

use rumormill_metrics::{
    Better, EpidemicRun, Metric, MetricGroup, MetricSpec, Statistic, bandwidth, catch_up, consistency,
    convergence, detection, metrics, sections,
};

use crate::{
    ComparedMetric, ComparedPoint, Criteria, Diff, Finding, Sides,
    samples::{Samples, seeded_runs},
    statistics::benjamini_hochberg,
};

/// The cluster metrics evaluated by default. Convergence and detection are means, because their medians jump
/// in whole hops.
const EVALUATED: [MetricSpec; 11] = [
    bandwidth::WIRE,
    convergence::TIME_TO_ALL_MEAN,
    detection::ALL_DEAD_MEAN,
    detection::NO_FALSE_POSITIVE,
    catch_up::TIME.at(Statistic::P50),
    catch_up::BYTES.at(Statistic::P50),
    convergence::UNDELIVERED,
    detection::UNDETECTED,
    detection::FALSE_POSITIVES,
    consistency::DIVERGED,
    consistency::LOST_KEYS,
];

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
    };

    let evaluated = evaluated_metrics(criteria);
    for old in &sides.old {
        if let Some(new) = sides.new.iter().find(|new| new.name == old.name) {
            diff.add_point(Sides { old, new }, &evaluated, criteria);
        }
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
    let epidemic_metrics =
        metrics().iter().filter(|metric| metric.group == MetricGroup::Epidemic && metric.is_compared());
    EVALUATED.map(MetricSpec::metric).into_iter().chain(epidemic_metrics.cloned()).collect()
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
        if let Some(epidemics) =
            points.map(|point| point.epidemic.as_ref().map(|run| &run.epidemic)).transpose()
        {
            self.count_runs(epidemics.map(|epidemic| epidemic.repetitions as usize));
            for metric in listed_metrics(evaluated, criteria, metrics().iter().cloned()) {
                let Some(samples) = Samples::from_epidemics(&metric, epidemics) else { continue };
                self.add_row(
                    ComparedMetric::new(&points.old.name, EpidemicRun::VARIANT, metric, samples.means),
                    &samples,
                    evaluated,
                );
            }
            return;
        }

        for name in points.old.variant_names() {
            let runs = seeded_runs(points, name);
            self.count_runs(runs.as_ref().map(Vec::len));

            let all: Vec<_> = runs.iter().flatten().map(|(_, run)| (*run).clone()).collect();
            let measured = sections(&all).into_iter().flat_map(|section| section.metrics);
            for metric in listed_metrics(evaluated, criteria, measured) {
                let Some(samples) = Samples::from_cluster_runs(&metric, &runs) else { continue };
                self.add_row(
                    ComparedMetric::new(&points.old.name, name, metric, samples.means),
                    &samples,
                    evaluated,
                );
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
