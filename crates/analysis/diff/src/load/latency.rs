//! Compares the latencies in the steps of two load tests.
//!
//! A search ends on a few steps near its limit, and that limit comes from a single step. Where latency rises slowly
//! with the rate, their noise moves the outcome a lot, so a difference has to show in the other steps too.

use std::ops::RangeInclusive;

use rumormill_results::{
    LoadResult, LoadStep, Metric, MetricGroup, Row, Statistic, Summary, Threshold, mean, metric,
    significance::SIGNIFICANCE,
};

use super::LIMIT_TOLERANCE;
use crate::Sides;

/// A curve is fitted to the steps from this multiple of the highest passing rate to that of the lowest failing one.
const FITTED_RATES: RangeInclusive<f64> = 0.6..=1.5;

/// A flatter curve says too little about where it reaches the limit.
const MIN_SLOPE: f64 = 0.1;

/// The distance from the median to the p90 of a normal distribution, in standard deviations.
const P90_STDDEVS: f64 = 1.28;

/// A difference of this many standard errors is unlikely to be noise.
const MIN_ERRORS: f64 = 2.0;

/// With fewer writes, a p99 is simply the maximum.
const MIN_P99_WRITES: u64 = 100;

/// One load test, and the summary that has its steps.
#[derive(Clone, Copy)]
pub(super) struct Test<'a> {
    pub(super) summary: &'a Summary,
    pub(super) result: &'a LoadResult,
    index: usize,
}

impl<'a> Test<'a> {
    pub(super) fn new(summary: &'a Summary, index: usize) -> Self {
        Self { summary, result: &summary.load_tests()[index], index }
    }

    fn steps(self) -> impl Iterator<Item = (&'a LoadStep, &'a Row)> {
        let steps = self.summary.rows.iter().filter_map(|row| Some((row.step.as_ref()?, row)));
        steps.filter(move |(step, _)| step.belongs_to_search(self.index))
    }

    /// The convergence latency that a step must keep, and its limit in seconds.
    fn latency_limit(self) -> Option<(Metric, f64)> {
        if let Some(limit) = self.result.convergence_limit {
            return Some((metric::CONVERGENCE_P99, limit));
        }
        let mut thresholds =
            self.result.step_thresholds.iter().flat_map(|text| Threshold::parse(text, false));
        let threshold = thresholds.find(|threshold| {
            let metric = threshold.metric();
            threshold.is_upper && metric.is_latency() && metric.group == MetricGroup::Convergence
        })?;
        Some((threshold.metric(), threshold.limit()))
    }

    /// Whether every step up to this rate passed, or missed only the limit on latency. Faults rule that out, because
    /// only some steps have them.
    fn fails_only_by_latency(self, rate: f64) -> bool {
        let Some((metric, limit)) = self.latency_limit() else { return false };
        self.steps().filter(|(step, _)| step.rate <= rate).all(|(step, row)| {
            let is_slow = row.metrics.exact(metric).is_some_and(|latency| latency > limit);
            let is_calm = row.cluster().is_some_and(|cluster| cluster.faults.is_empty());
            is_calm && step.problems.len() == usize::from(is_slow)
        })
    }

    /// The rate at which a latency reaches `limit`, from a least-squares line through the logarithms of both.
    fn rate_at(self, metric: Metric, limit: f64) -> Option<f64> {
        let lowest = FITTED_RATES.start() * self.result.highest_passing;
        let highest = FITTED_RATES.end() * self.result.lowest_failing?;
        let near = self.steps().filter(|(step, _)| (lowest..=highest).contains(&step.rate));
        let (rates, latencies): (Vec<_>, Vec<_>) =
            near.filter_map(|(step, row)| Some((step.rate.ln(), row.metrics.number(metric)?.ln()))).unzip();

        let (mean_rate, _) = mean(&rates);
        let (mean_latency, _) = mean(&latencies);
        let mut covariance = 0.0;
        let mut variance = 0.0;
        for (rate, latency) in rates.iter().zip(&latencies) {
            covariance += (rate - mean_rate) * (latency - mean_latency);
            variance += (rate - mean_rate).powi(2);
        }

        let slope = covariance / variance;
        (slope.is_finite() && slope > MIN_SLOPE)
            .then(|| (mean_rate + (limit.ln() - mean_latency) / slope).exp())
    }
}

/// Whether only latency kept `lower` from the rate of `higher`, although their curves reach the same limit at rates
/// that differ by no more than `tolerance`.
pub(super) fn have_the_same_curve(lower: Test<'_>, higher: Test<'_>, tolerance: f64) -> bool {
    let Some((metric, limit)) = higher.latency_limit() else { return false };
    // A line says little about latencies far beyond those of its steps.
    if lower.latency_limit().is_none_or(|(_, own)| limit > own * (1.0 + LIMIT_TOLERANCE)) {
        return false;
    }

    let rates = lower.rate_at(metric, limit).zip(higher.rate_at(metric, limit));
    lower.fails_only_by_latency(higher.result.highest_passing)
        && rates.is_some_and(|(lower, higher)| lower >= higher * (1.0 - tolerance))
}

/// The relative rise of the convergence limit, if it is too large. The shared one alone would hide a slowdown of a fast variant.
pub(super) fn raised_limit(tests: Sides<Test<'_>>) -> Option<f64> {
    let shared = tests.map(|test| test.result.convergence_limit);
    let own = tests.map(|test| test.result.own_convergence_limit);
    for limits in [shared, own] {
        if let Some((old, new)) = limits.old.zip(limits.new)
            && new > old * (1.0 + LIMIT_TOLERANCE)
            && is_beyond_noise(tests, Sides { old, new }).unwrap_or(true)
        {
            return Some(new / old - 1.0);
        }
    }
    None
}

/// Whether a rise of the limit holds even if the old one rests on few writes. `None` if no step set a limit.
fn is_beyond_noise(tests: Sides<Test<'_>>, limits: Sides<f64>) -> Option<bool> {
    let old = tests.old.summary.light_load_step(limits.old)?;
    let new = tests.new.summary.light_load_step(limits.new)?;
    let latency = |statistic| new.metrics.number(metric::CONVERGENCE.at(statistic));

    // The p99 of a few writes is just the slowest, which is below the quantile q of n writes with a probability of qⁿ.
    let writes = old.samples.timed_writes as f64;
    let is_covered =
        |statistic: &Statistic| statistic.quantile().is_some_and(|q| q.powf(writes) <= SIGNIFICANCE);
    let statistic = [Statistic::P99, Statistic::P95, Statistic::P90].into_iter().find(is_covered);
    let tail = latency(statistic.unwrap_or(Statistic::P50))?;
    if LoadResult::limit_for(tail) > limits.old * (1.0 + LIMIT_TOLERANCE) {
        return Some(true);
    }

    // The mean of a few writes says more, and the new step shows how much they vary.
    let (old_mean, old_writes) = pooled_mean(tests.old.summary, old)?;
    let new_mean = latency(Statistic::Mean)?;
    let stddev = (latency(Statistic::P90)? - latency(Statistic::P50)?) / P90_STDDEVS;
    let standard_error = stddev * (old_writes.recip() + (new.samples.timed_writes as f64).recip()).sqrt();
    Some(new_mean > old_mean * (1.0 + LIMIT_TOLERANCE) && new_mean - old_mean > MIN_ERRORS * standard_error)
}

/// The mean convergence latency and the number of writes of all steps that a test took at the rate of this one.
fn pooled_mean(summary: &Summary, step: &Row) -> Option<(f64, f64)> {
    let test_and_rate = |row: &Row| row.step.as_ref().map(|step| (step.test, step.rate));
    let mut seconds = 0.0;
    let mut writes = 0.0;
    for row in summary.rows.iter().filter(|row| test_and_rate(row) == test_and_rate(step)) {
        seconds +=
            row.samples.timed_writes as f64 * row.metrics.number(metric::CONVERGENCE.at(Statistic::Mean))?;
        writes += row.samples.timed_writes as f64;
    }
    Some((seconds / writes, writes))
}

/// The writes behind the old limit, if the new one has so many more that measuring the baseline again would help.
pub(super) fn few_writes_in_baseline(tests: Sides<Test<'_>>) -> Option<u64> {
    let writes = tests.map(|test| {
        let step = test.summary.light_load_step(test.result.own_convergence_limit?)?;
        Some(step.samples.timed_writes)
    });
    let (old, new) = writes.old.zip(writes.new)?;
    (old < MIN_P99_WRITES && new >= MIN_P99_WRITES).then_some(old)
}
