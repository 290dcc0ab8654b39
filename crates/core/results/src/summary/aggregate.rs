//! How the runs of a row combine into one value per metric.

use crate::{
    Histogram, Histograms, Metric, MetricGroup, Metrics, Run, Statistic, Value,
    metric::{AcrossSeeds, mean},
};

/// The merged histograms of a row. They are stored as sparse counts, because a sweep can have thousands of
/// rows.
#[derive(Clone, Debug, Default)]
pub(super) struct MergedHistograms {
    counts: Vec<(Metric, Vec<(u64, u64)>)>,
    /// Distributions that are missing samples, so their merged percentiles would be misleading.
    incomplete: Vec<Metric>,
}

impl MergedHistograms {
    /// Adds the distributions that are valid in this run.
    pub(super) fn add(&mut self, run: &Run) {
        for distribution in Histograms::metrics() {
            let is_valid = !run.verdict.status.is_distorted() || run.metrics.valid(distribution).is_some();
            let histogram = if is_valid { run.recording.histograms.get(distribution) } else { None };

            if run.samples(distribution).total() != histogram.map_or(0, Histogram::count) {
                self.incomplete.push(distribution);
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
            histograms.set(*distribution, histogram);
        }
        histograms
    }
}

/// Combines the runs of a row, as the [`AcrossSeeds`] of each metric says.
///
/// Except in sums, invalid values count only if no run has a valid one. If all runs are valid, their marked
/// values count too, or the row would silently describe only its fastest runs.
pub(super) fn aggregate(runs: &[&Metrics], merged: &MergedHistograms, are_all_valid: bool) -> Metrics {
    if let [only] = runs {
        return (*only).clone();
    }

    let histograms = merged.expand();
    let measured = Metric::all().filter(|metric| runs.iter().any(|run| run.has(*metric)));
    let combined = measured.map(|metric| {
        let histogram = histograms.get(metric).filter(|_| !merged.incomplete.contains(&metric.base()));
        (metric, combine(metric, runs, histogram, are_all_valid))
    });
    combined.collect()
}

fn combine(metric: Metric, runs: &[&Metrics], histogram: Option<&Histogram>, are_all_valid: bool) -> Value {
    let mut values: Vec<Value> = runs.iter().filter_map(|run| run.get(metric)).collect();
    // A run that wasn't checked may hide any amount of divergence, and one that never recovered any delay.
    let may_be_hidden = metric.group == MetricGroup::Consistency
        || metric.across_seeds == AcrossSeeds::Max && metric.is_latency();
    let is_partly_checked = may_be_hidden && values.len() < runs.len();
    if !are_all_valid
        && metric.across_seeds != AcrossSeeds::Sum
        && values.iter().any(|value| !value.is_invalid)
    {
        values.retain(|value| !value.is_invalid);
    }

    let numbers: Vec<f64> = values.iter().map(|value| value.number).collect();
    let combined = match (metric.across_seeds, metric.tail_quantile(), histogram) {
        (AcrossSeeds::Sum, ..) => Value::exact(numbers.iter().sum()),
        (_, Some(quantile), Some(histogram)) => {
            // A histogram rounds up, whereas a run's bandwidth stops at the rate of its link.
            let highest =
                runs.iter().filter_map(|run| run.number(metric.at(Statistic::Max))).reduce(f64::max);
            let merged = histogram.quantile(quantile) as f64 / metric.histogram_scale();
            Value::exact(merged.min(highest.unwrap_or(merged)))
        }
        (AcrossSeeds::Max, ..) | (_, Some(_), None) => {
            Value::exact(numbers.iter().copied().fold(0.0, f64::max))
        }
        _ if metric.is_latency() => mean_latency(&numbers),
        _ => Value::mean(&numbers),
    };

    Value {
        is_lower_bound: is_partly_checked || values.iter().any(|value| value.is_lower_bound),
        is_invalid: values.iter().any(|value| value.is_invalid),
        ..combined
    }
}

/// Averages whole microseconds, because the rounding error of a sum could tip a threshold at its bound.
fn mean_latency(seconds: &[f64]) -> Value {
    let micros: Vec<_> = seconds.iter().map(|seconds| (seconds * 1e6).round()).collect();
    Value { number: mean(&micros).0 / 1e6, ..Value::mean(seconds) }
}
