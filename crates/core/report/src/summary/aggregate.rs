//! How the runs of a row combine into one value per metric.

use std::collections::BTreeSet;

use rumormill_metrics::{
    Better, DistributionSpec, Histogram, Histograms, Metric, MetricGroup, Statistic, VariantResult, metrics,
};
use rumormill_protocol::Unit;

use super::{Value, Values};

/// The merged histograms of a row. They are stored as sparse counts, because a sweep can have thousands of
/// rows.
#[derive(Clone, Debug, Default)]
pub(super) struct MergedHistograms {
    counts: Vec<(DistributionSpec, Vec<(u64, u64)>)>,
    /// Distributions that are missing samples, so their merged percentiles would be misleading.
    incomplete: BTreeSet<&'static str>,
}

impl MergedHistograms {
    /// Adds the distributions that are valid in this run.
    pub(super) fn add(&mut self, run: &VariantResult, histograms: &Histograms) {
        for distribution in Histograms::rows() {
            let is_valid =
                run.verdict.status.is_valid() || run.trusts(&distribution.at(Statistic::P50).metric());
            let histogram = if is_valid { histograms.get(distribution) } else { None };

            let summary = distribution.summary(run);
            if summary.lower_bounds.is_some() || summary.count != histogram.map_or(0, Histogram::count) {
                self.incomplete.insert(distribution.path());
            }

            let Some(histogram) = histogram else { continue };
            match self.counts.iter_mut().find(|(known, _)| *known == distribution) {
                Some((_, counts)) => {
                    let mut sum = histogram.clone();
                    sum.add_entries(counts.iter().copied());
                    *counts = sum.entries();
                }
                None => self.counts.push((distribution, histogram.entries())),
            }
        }
    }

    pub(super) fn expand(&self) -> Histograms {
        let mut histograms = Histograms::default();
        for (distribution, counts) in &self.counts {
            let mut histogram = Histogram::default();
            histogram.add_entries(counts.iter().copied());
            histograms.insert_and_summarize(*distribution, histogram);
        }
        histograms
    }
}

/// Combines the runs of a row.
///
/// - Counts of lost or wrong data are summed, so that a single bad run can't be averaged away.
/// - Tail percentiles come from the merged histogram, or from the worst run if it is incomplete.
/// - A worst case within a run, such as the slowest recovery, comes from the worst run.
/// - Everything else is the mean, with the standard deviation across runs.
///
/// Except in sums, invalid values count only if no run has a valid one. If all runs are valid, their marked
/// values count too, or the row would silently describe only its fastest runs.
pub(super) fn aggregate(runs: &[&Values], merged: &MergedHistograms, are_all_valid: bool) -> Values {
    if let [only] = runs {
        return (*only).clone();
    }

    let mut names: BTreeSet<&String> = runs.iter().flat_map(|run| run.metrics.keys()).collect();
    let mut measured: Vec<Metric> =
        metrics().iter().filter(|metric| names.remove(&metric.name)).cloned().collect();
    // The rest are the bytes by category, which the catalog doesn't list.
    measured.extend(names.into_iter().filter_map(|name| Metric::find(name)));

    let histograms = merged.expand();
    let complete: Vec<_> = histograms
        .iter()
        .filter(|(distribution, _)| !merged.incomplete.contains(distribution.path()))
        .collect();

    let mut row = Values::default();
    for metric in &measured {
        let histogram = complete.iter().find(|(distribution, _)| distribution.path() == metric.field);
        row.set(
            metric,
            Some(combine(metric, runs, histogram.map(|(_, histogram)| *histogram), are_all_valid)),
        );
    }
    row
}

fn combine(metric: &Metric, runs: &[&Values], histogram: Option<&Histogram>, are_all_valid: bool) -> Value {
    let mut values: Vec<Value> = runs.iter().filter_map(|run| run.get(metric)).collect();
    // A run that wasn't checked may hide any amount of divergence, and one that never recovered any delay.
    let may_be_hidden =
        metric.group == MetricGroup::Consistency || metric.is_worst_case && metric.unit == Unit::Micros;
    let is_partly_checked = may_be_hidden && values.len() < runs.len();
    if !are_all_valid && !metric.is_error_count() && values.iter().any(|value| !value.is_invalid) {
        values.retain(|value| !value.is_invalid);
    }

    let numbers: Vec<f64> = values.iter().map(|value| value.number).collect();
    let tail = metric.statistic.and_then(Statistic::quantile).filter(|quantile| *quantile > 0.5);
    let combined = match (tail, histogram) {
        _ if metric.is_error_count() => Value::exact(numbers.iter().sum()),
        _ if metric.is_worst_case && metric.better == Better::Higher => {
            Value::exact(numbers.iter().copied().fold(f64::INFINITY, f64::min))
        }
        (Some(quantile), Some(histogram)) => Value::exact(histogram.quantile(quantile) as f64),
        (None, _) if !metric.is_worst_case => Value::mean(&numbers),
        _ => Value::exact(numbers.iter().copied().fold(0.0, f64::max)),
    };

    Value {
        is_lower_bound: is_partly_checked || values.iter().any(|value| value.is_lower_bound),
        is_invalid: values.iter().any(|value| value.is_invalid),
        ..combined
    }
}
