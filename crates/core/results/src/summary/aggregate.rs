//! How the runs of a row combine into one value per metric.
//!
//! A row's distribution is the union of its runs' samples, censored ones included, and all its statistics come from
//! that. The only exception is the mean bandwidth, which is the runs' bytes divided by their uptime.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;

use crate::{
    CensoredHistogram, Histogram, Histograms, Metric, MetricGroup, Metrics, Run, Statistic, Value,
    metric::{self, AcrossSeeds},
};

/// The samples of all runs of a row. They are stored as sparse counts, because a sweep can have thousands of rows.
#[derive(Clone, Debug, Default)]
pub(super) struct Pool {
    /// By the name of the distribution.
    distributions: BTreeMap<&'static str, PooledSamples>,
    /// The statistics that are lower bounds whatever the samples say.
    understated: BTreeSet<String>,
}

#[derive(Clone, Debug, Default)]
struct PooledSamples {
    /// The value and the count of each bucket, in ascending order.
    observed: Vec<(u64, u64)>,
    censored: Vec<(u64, u64)>,
    /// Whether the histogram of some run is missing, which leaves the row without statistics.
    is_incomplete: bool,
}

/// What a row needs of a run besides its samples.
pub(super) struct RunMetrics {
    pub(super) metrics: Metrics,
    /// Its weight in a rate per node.
    node_seconds: f64,
}

impl RunMetrics {
    pub(super) fn new(run: &Run) -> Self {
        // The weights mustn't add up to zero, even if no node was ever up.
        Self {
            metrics: run.metrics.clone(),
            node_seconds: run.details.sending_node_seconds.max(f64::EPSILON),
        }
    }
}

impl Pool {
    pub(super) fn add(&mut self, run: &Run) {
        for distribution in Histograms::metrics().filter(|&metric| run.metrics.has(metric)) {
            let pooled = self.distributions.entry(distribution.base_name).or_default();
            let Some(samples) = run.recording.histograms.samples(distribution) else {
                pooled.is_incomplete = true;
                continue;
            };
            pooled.is_incomplete |= samples.counts() != run.samples(distribution);
            merge(&mut pooled.observed, &samples.observed);
            merge(&mut pooled.censored, &samples.censored);

            // The pool decides anew what censored samples leave open. But it can't know of bytes that were left to
            // send, and a node that is still behind must not hide behind a median.
            let is_behind = distribution.group == MetricGroup::CatchUp && run.details.nodes_still_behind > 0;
            if samples.censored.count() == 0 || is_behind {
                let is_bound =
                    |part: &Metric| run.metrics.get(*part).is_some_and(|value| value.is_lower_bound);
                self.understated
                    .extend(distribution.parts().into_iter().filter(is_bound).map(|part| part.to_string()));
            }
        }
    }

    pub(super) fn histograms(&self) -> Histograms {
        let mut histograms = Histograms::default();
        for distribution in Histograms::metrics() {
            if let Some(pooled) = self.distributions.get(distribution.base_name) {
                histograms.set(distribution, pooled.expand());
            }
        }
        histograms
    }

    fn statistics(&self) -> Metrics {
        let mut statistics = Metrics::default();
        for (distribution, samples) in self.histograms().iter() {
            if !self.distributions[distribution.base_name].is_incomplete {
                statistics.set_distribution(distribution, samples);
            }
        }
        statistics
    }
}

impl PooledSamples {
    fn expand(&self) -> CensoredHistogram {
        let mut samples = CensoredHistogram::default();
        samples.observed.add_entries(self.observed.iter().copied());
        samples.censored.add_entries(self.censored.iter().copied());
        samples
    }
}

fn merge(buckets: &mut Vec<(u64, u64)>, histogram: &Histogram) {
    let all = buckets.iter().copied().merge(histogram.entries());
    let summed = all.coalesce(|left, right| {
        if left.0 == right.0 { Ok((left.0, left.1.saturating_add(right.1))) } else { Err((left, right)) }
    });
    *buckets = summed.collect();
}

/// Combines the runs of a row, as the [`AcrossSeeds`] of each metric says.
///
/// Invalid values count too, and mark the result. Otherwise a row would describe only its luckiest runs.
pub(super) fn aggregate(runs: &[&RunMetrics], pool: &Pool) -> Metrics {
    if let [only] = runs {
        return only.metrics.clone();
    }

    let pooled = pool.statistics();
    let mut metrics = Metrics::default();
    for metric in Metric::all() {
        let values: Vec<Value> = runs.iter().filter_map(|run| run.metrics.get(metric)).collect();
        if values.is_empty() {
            continue;
        }

        let value = if metric.across_seeds == AcrossSeeds::Merged && metric != metric::BANDWIDTH {
            let Some(value) = pooled.get(metric) else { continue };
            let is_lower_bound = value.is_lower_bound || pool.understated.contains(&metric.to_string());
            Value { is_lower_bound, ..pooled_statistic(metric, value.number, runs, &values) }
        } else {
            combine(metric, runs, &values)
        };
        metrics.set(metric, Value { is_invalid: values.iter().any(|value| value.is_invalid), ..value });
    }
    metrics
}

/// A statistic of the pool, with the spread of the runs' own `values` unless it is a tail.
fn pooled_statistic(metric: Metric, number: f64, runs: &[&RunMetrics], values: &[Value]) -> Value {
    // A histogram rounds up, whereas a run's bandwidth stops at the rate of its link.
    let maximums = runs.iter().filter_map(|run| run.metrics.number(metric.at(Statistic::Max)));
    let number = number.min(maximums.fold(0.0, f64::max));

    let numbers: Vec<_> = values.iter().map(|value| value.number).collect();
    let stddev = Value::mean(&numbers).stddev.filter(|_| metric.tail_quantile().is_none());
    Value { stddev, ..Value::exact(number) }
}

/// Combines the `values` of those runs that have one.
fn combine(metric: Metric, runs: &[&RunMetrics], values: &[Value]) -> Value {
    let numbers: Vec<_> = values.iter().map(|value| value.number).collect();
    let combined = match metric.across_seeds {
        AcrossSeeds::Sum => Value::exact(numbers.iter().sum()),
        AcrossSeeds::Max => Value::exact(numbers.iter().copied().fold(0.0, f64::max)),
        AcrossSeeds::Mean if metric.is_latency() => mean_latency(&numbers),
        AcrossSeeds::Mean => Value::mean(&numbers),
        AcrossSeeds::Weighted | AcrossSeeds::Merged => {
            let total: f64 = runs.iter().map(|run| run.metrics.or_zero(metric) * run.node_seconds).sum();
            let node_seconds: f64 = runs.iter().map(|run| run.node_seconds).sum();
            Value { number: total / node_seconds, ..Value::mean(&numbers) }
        }
    };

    // A run that wasn't checked may hide any amount of divergence, and one that never recovered any delay.
    let may_be_hidden = metric.group == MetricGroup::Consistency
        || metric.across_seeds == AcrossSeeds::Max && metric.is_latency();
    let is_partly_checked = may_be_hidden && values.len() < runs.len();
    Value { is_lower_bound: is_partly_checked || values.iter().any(|value| value.is_lower_bound), ..combined }
}

/// Averages whole microseconds, because the rounding error of a sum could tip a threshold at its bound.
fn mean_latency(seconds: &[f64]) -> Value {
    let micros: Vec<_> = seconds.iter().map(|seconds| (seconds * 1e6).round()).collect();
    Value { number: metric::mean(&micros).0 / 1e6, ..Value::mean(seconds) }
}
