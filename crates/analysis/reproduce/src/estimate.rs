//! The mean of a metric over the seeds of some sweep points, as publications report it.

use rumormill_metrics::Metric;
use rumormill_protocol::Unit;
use rumormill_report::{
    Status,
    summary::{Run, Value},
};

use crate::interval::Interval;

/// A mean with its 95% confidence interval.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Estimate {
    pub(crate) interval: Interval,
    /// Whether there were repetitions. Without them the interval has no width.
    is_repeated: bool,
    pub(crate) is_bound: bool,
}

impl Estimate {
    /// The mean over the valid runs of one point, or `None` if none has the metric.
    pub(crate) fn new<'a>(runs: impl Iterator<Item = &'a Run> + Clone, metric: &Metric) -> Option<Self> {
        let mut runs = runs.filter(|run| run.status() == Status::Ok);
        let values: Vec<Value> = runs.clone().filter_map(|run| run.values.get(metric)).collect();
        let numbers: Vec<f64> = values.iter().map(|value| value.number).collect();

        // An epidemic has its repetitions inside one run.
        let error = runs.find_map(|run| run.standard_errors.get(&metric.name));
        let interval = match (&numbers[..], error) {
            (&[mean], Some(&error)) => Interval::with_error(mean, error),
            _ => Interval::from_values(&numbers)?,
        };
        Some(Self {
            interval,
            is_repeated: numbers.len() > 1 || error.is_some(),
            is_bound: values.iter().any(|value| value.is_lower_bound),
        })
    }

    /// The mean of independent estimates.
    pub(crate) fn mean(estimates: &[Self]) -> Option<Self> {
        let count = estimates.len() as f64;
        let mean =
            estimates.iter().map(|estimate| estimate.interval.mean).reduce(|sum, mean| sum + mean)? / count;
        let variance: f64 = estimates.iter().map(|estimate| estimate.interval.error().powi(2)).sum();
        Some(Self {
            interval: Interval::with_error(mean, variance.sqrt() / count),
            is_repeated: estimates.iter().all(|estimate| estimate.is_repeated),
            is_bound: estimates.iter().any(|estimate| estimate.is_bound),
        })
    }

    /// This estimate as a multiple of an independent one.
    pub(crate) fn relative_to(&self, base: &Self) -> Option<Self> {
        Some(Self {
            interval: self.interval.relative_to(&base.interval)?,
            is_repeated: self.is_repeated && base.is_repeated,
            is_bound: self.is_bound || base.is_bound,
        })
    }

    pub(crate) fn format_mean(&self, unit: Unit) -> String {
        Value { is_lower_bound: self.is_bound, ..Value::exact(self.interval.mean) }.show(unit)
    }

    /// Formats the confidence interval, or returns `None` for a single run.
    pub(crate) fn format_interval(&self, unit: Unit) -> Option<String> {
        self.is_repeated
            .then(|| format!("{} to {}", unit.show(self.interval.low), unit.show(self.interval.high)))
    }
}
