//! The finished runs of an index by cell and variant, and the means of their metrics.

use std::{cmp::Ordering, collections::BTreeMap};

use rumormill_metrics::{
    LimitResult, Metric, MetricSpec, ReplicationResult, VerdictStatus, convergence, detection,
    statistics::{Interval, median},
};
use rumormill_protocol::Unit;

use crate::{
    Index, IndexEntry, VariantOutline,
    chart::escape,
    metrics::{LOWER_BOUND_MARK, MARK, margin},
};

/// The bandwidths of two single runs can differ by this share, even if each shows less noise.
pub const BANDWIDTH_NOISE_SHARE: f64 = 0.05;
/// The same for times. Their noise is larger than a run shows, because the writes of one run share their exchanges.
pub(crate) const TIME_NOISE_SHARE: f64 = 0.2;

/// The finished runs of one variant in one cell.
#[derive(Debug)]
pub struct VariantRuns<'a> {
    pub(crate) variant: &'a str,
    /// Contains at least one run.
    pub(crate) runs: Vec<(&'a IndexEntry, &'a VariantOutline)>,
}

/// The mean of a metric over the runs of a row, and how much the runs differ.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    /// The number of runs that have the metric.
    pub(crate) runs: usize,
    /// The mean with its 95 % confidence interval.
    pub interval: Interval,
    /// Whether there are several values. The interval of a single one says nothing.
    pub(crate) is_repeated: bool,
    /// The smallest value.
    pub(crate) min: f64,
    /// The largest value.
    pub(crate) max: f64,
    pub(crate) median: f64,
    /// Whether the mean is a lower bound, because a run ended before the events.
    pub is_bound: bool,
}

impl Estimate {
    /// The value of one run. The true value lies between it and `high`.
    pub const fn single(value: f64, high: f64, is_bound: bool) -> Self {
        let interval = Interval { mean: value, low: value, high };
        Self { runs: 1, interval, is_repeated: false, min: value, max: value, median: value, is_bound }
    }

    /// The order of two means. It is `Equal` if their confidence intervals explain the difference.
    /// If a mean comes from a single run, a relative difference of up to `noise_share` is `Equal` too.
    pub(crate) fn order(&self, other: &Self, noise_share: f64) -> Ordering {
        let [one, two] = [self.interval, other.interval];
        let is_within_intervals =
            (one.mean - two.mean).abs() <= (one.high - one.mean).hypot(two.high - two.mean);
        let is_within_noise = self.runs.min(other.runs) == 1 && self.distance(other) <= noise_share;
        if is_within_intervals || is_within_noise { Ordering::Equal } else { one.mean.total_cmp(&two.mean) }
    }

    /// The difference of two means, as a share of the smaller one.
    pub(crate) fn distance(&self, other: &Self) -> f64 {
        let [one, two] = [self.interval.mean, other.interval.mean];
        if one == two { 0.0 } else { (one - two).abs() / one.min(two) }
    }

    /// A multiple of the mean and its interval.
    pub(crate) fn times(&self, factor: f64) -> Self {
        let Interval { mean, low, high } = self.interval;
        Self { interval: Interval { mean: mean * factor, low: low * factor, high: high * factor }, ..*self }
    }

    /// Formats the mean.
    pub fn shown(&self, unit: Unit) -> String {
        format!("{}{}", if self.is_bound { LOWER_BOUND_MARK } else { "" }, unit.show(self.interval.mean))
    }

    /// Formats the ends of the interval. `None` for a single run.
    pub fn ends(&self, unit: Unit) -> Option<String> {
        let Interval { low, high, .. } = self.interval;
        self.is_repeated.then(|| format!("{} to {}", unit.show(low), unit.show(high)))
    }

    /// The mean of the estimates of several cells. `None` without any.
    pub fn mean(estimates: &[Self]) -> Option<Self> {
        let (first, others) = estimates.split_first()?;
        let mut sum = *first;
        let mut squares = (first.interval.high - first.interval.mean).powi(2);
        for other in others {
            sum.interval.mean += other.interval.mean;
            squares += (other.interval.high - other.interval.mean).powi(2);
            sum.is_repeated &= other.is_repeated;
            sum.is_bound |= other.is_bound;
        }
        if !others.is_empty() {
            let count = estimates.len() as f64;
            let mean = sum.interval.mean / count;
            let error = squares.sqrt() / count;
            sum.interval = Interval { mean, low: (mean - error).max(0.0), high: mean + error };
        }
        Some(sum)
    }

    /// This estimate as a multiple of another. The relative errors of both are independent.
    pub fn relative_to(&self, base: &Self) -> Option<Self> {
        let interval = self.interval.relative_to(&base.interval)?;
        let mean = interval.mean;
        Some(Self {
            runs: self.runs.min(base.runs),
            interval,
            is_repeated: self.is_repeated && base.is_repeated,
            min: mean,
            max: mean,
            median: mean,
            is_bound: self.is_bound || base.is_bound,
        })
    }

    /// The distance from the mean to the upper end of the interval, as a share of the mean. `None` if all values are equal.
    pub fn margin(&self) -> Option<f64> {
        let share = self.interval.margin();
        if share > 0.0 { Some(share) } else { None }
    }
}

/// The rows of each cell. A cell without a finished run has no rows.
pub fn cells(index: &Index) -> Vec<Vec<VariantRuns<'_>>> {
    let mut places = BTreeMap::new();
    let mut cells = Vec::<Vec<VariantRuns<'_>>>::new();
    for run in &index.runs {
        let index = *places.entry(run.cell.as_str()).or_insert(cells.len());
        if index == cells.len() {
            cells.push(Vec::new());
        }
        for outline in &run.variants {
            match cells[index].iter_mut().find(|row| row.variant == outline.name) {
                Some(row) => row.runs.push((run, outline)),
                None => cells[index].push(VariantRuns { variant: &outline.name, runs: vec![(run, outline)] }),
            }
        }
    }
    cells
}

impl VariantRuns<'_> {
    /// The settings that identify the cell, as keys and values.
    pub fn cell_settings(&self) -> impl Iterator<Item = (&str, &str)> {
        self.runs[0].0.cell_settings()
    }

    /// The sync strategy, if the protocol offers a choice.
    pub(crate) fn replication(&self) -> Option<&ReplicationResult> {
        self.runs[0].1.replication.as_ref()
    }

    /// The name of the cell.
    pub(crate) fn cell(&self) -> &str {
        &self.runs[0].0.cell
    }

    /// The result of each limit in each run.
    pub(crate) fn limits(&self) -> impl Iterator<Item = &LimitResult> {
        self.runs.iter().flat_map(|(_, outline)| &outline.limits)
    }

    /// Whether the row is valid, and all its runs keep all limits.
    pub(crate) fn keeps_limits(&self) -> bool {
        self.is_valid() && self.limits().all(|limit| limit.kept)
    }

    /// The estimate of a metric, if it describes the protocol.
    pub(crate) fn valid_estimate(&self, metric: &Metric) -> Option<Estimate> {
        if self.trusts(metric) { self.estimate(&metric.path) } else { None }
    }

    /// The mean of a metric.
    pub(crate) fn mean(&self, metric: MetricSpec) -> Option<f64> {
        Some(self.estimate(&metric.path())?.interval.mean)
    }

    /// The number of valid runs.
    pub(crate) fn valid_runs(&self) -> usize {
        self.runs.iter().filter(|(_, outline)| outline.verdict.is_valid()).count()
    }

    /// Whether at least one run is valid.
    pub fn is_valid(&self) -> bool {
        self.valid_runs() > 0
    }

    /// Whether the estimate of a metric comes only from runs in which it is valid.
    pub(crate) fn trusts(&self, metric: &Metric) -> bool {
        let counted = self.runs.iter().map(|(_, outline)| outline);
        counted
            .filter(|outline| outline.verdict.is_valid() || !self.is_valid())
            .all(|outline| outline.trusts(metric))
    }

    /// A metric over the valid runs. If no run is valid, over all runs.
    pub fn estimate(&self, path: &str) -> Option<Estimate> {
        let any_valid = self.is_valid();
        let runs = self.runs.iter().map(|(_, outline)| outline);
        let runs = runs.filter(|outline| outline.verdict.is_valid() || !any_valid);
        let is_bound = runs.clone().any(|outline| outline.bounds.contains(path));
        // A single run estimates its own error.
        let error = runs.clone().find_map(|outline| outline.errors.get(path)?.as_f64());
        let values: Vec<f64> = runs.filter_map(|outline| outline.metric_value(path)).collect();
        let interval = match (&values[..], error) {
            (&[mean], Some(error)) => Interval::with_error(mean, error),
            _ => Interval::from_values(&values)?,
        };
        Some(Estimate {
            runs: values.len(),
            interval,
            is_repeated: values.len() > 1 || error.is_some(),
            min: values.iter().copied().fold(f64::MAX, f64::min),
            max: values.iter().copied().fold(0.0, f64::max),
            median: median(&values)?,
            is_bound,
        })
    }

    /// Whether the row has a meaningful value for a metric.
    /// A count of missed writes or failures means nothing if the runs had no writes or failures.
    pub(crate) fn has_value(&self, metric: &Metric) -> bool {
        let has_value = self.estimate(&metric.path).is_some();
        let cases = if metric.is(convergence::UNCONVERGED) {
            convergence::WRITES
        } else if metric.is(detection::UNDETECTED) {
            detection::FAILURES
        } else {
            return has_value;
        };
        has_value && self.estimate(&cases.path()).is_some_and(|cases| cases.max > 0.0)
    }

    /// The mean of a metric, with a mark if it is not valid.
    pub(crate) fn format_mean(&self, metric: &Metric) -> String {
        let mark = if self.trusts(metric) { "" } else { MARK };
        self.estimate(&metric.path)
            .map_or_else(|| "–".to_owned(), |estimate| estimate.shown(metric.unit) + mark)
    }

    /// The mean of a metric with its confidence interval.
    pub(crate) fn format_metric(&self, metric: &Metric) -> String {
        let varies =
            |estimate: &Estimate| estimate.margin().is_some() && metric.is_compared() && !estimate.is_bound;
        let margin = self
            .valid_estimate(metric)
            .filter(varies)
            .map(|estimate| format!(" {}", margin(&estimate.interval)));
        self.format_mean(metric) + &margin.unwrap_or_default() + &self.worst_shown(metric)
    }

    /// The longest time of several runs as text. Empty for other metrics than times without service.
    pub(crate) fn worst_shown(&self, metric: &Metric) -> String {
        self.worst(metric).map_or_else(String::new, |worst| {
            let bound = if worst.is_bound { LOWER_BOUND_MARK } else { "" };
            format!(", worst {bound}{}", metric.unit.show(worst.max))
        })
    }

    /// The longest times of several runs, beside their median. Only times without service have them in the index.
    pub(crate) fn worst(&self, median: &Metric) -> Option<Estimate> {
        self.estimate(&median.maximum()?.path).filter(|worst| worst.runs > 1)
    }

    /// HTML attributes that name the source of a metric.
    pub(crate) fn data(&self, path: &str, value: f64) -> String {
        let cell = escape(&self.runs[0].0.cell);
        let variant = escape(self.variant);
        let path = escape(path);
        format!(r#"data-cell="{cell}" data-variant="{variant}" data-path="{path}" data-value="{value}""#)
    }

    /// The worst verdict, and the number of runs that are not valid.
    pub(crate) fn verdict(&self) -> String {
        let worst =
            self.runs.iter().map(|(_, outline)| outline.verdict).max().unwrap_or(VerdictStatus::Invalid);
        let total = self.runs.len();
        let not_valid = self.runs.len() - self.valid_runs();
        if not_valid > 0 && total > 1 {
            format!("{worst}, {not_valid} of {total}")
        } else {
            worst.to_string()
        }
    }
}
