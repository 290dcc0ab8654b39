//! The metrics of a run or a row.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use super::mean;
use crate::{CensoredHistogram, Metric, Unit};

/// One metric of a run or a row, in the unit of the [`Metric`].
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Value {
    /// The measured value, or its aggregate over several runs.
    pub number: f64,
    /// The sample standard deviation across runs, if the number is a mean of several.
    pub stddev: Option<f64>,
    /// Whether the true value may be larger, because a run ended first.
    pub is_lower_bound: bool,
    /// Whether the number comes from an incomplete run or an overloaded machine.
    pub is_invalid: bool,
}

impl Value {
    /// An exact, valid number.
    pub fn exact(number: f64) -> Self {
        Self { number, ..Self::default() }
    }

    /// The mean of one number per run, with the sample standard deviation if there are several.
    pub fn mean(numbers: &[f64]) -> Self {
        let (number, standard_error) = mean(numbers);
        let stddev = (numbers.len() > 1).then(|| standard_error * (numbers.len() as f64).sqrt());
        Self { stddev, ..Self::exact(number) }
    }

    /// The relative change from `old`. Equal numbers haven't changed, even if they are 0.
    pub(crate) fn change_from(self, old: Self) -> Self {
        let number = if old.number == self.number { 0.0 } else { self.number / old.number - 1.0 };
        Self { number, stddev: None, ..self }
    }

    /// One standard deviation below and above the number. No metric with a range is negative.
    pub fn range(&self) -> [f64; 2] {
        let stddev = self.stddev.unwrap_or(0.0);
        [(self.number - stddev).max(0.0), self.number + stddev]
    }

    /// Formats the number, with `>` before a lower bound and `!` after an invalid value.
    pub fn show(&self, unit: Unit) -> String {
        let bound = if self.is_lower_bound { "> " } else { "" };
        let mark = if self.is_invalid { " !" } else { "" };
        format!("{bound}{}{mark}", unit.show(self.number))
    }

    /// Like [`show`](Self::show), followed by the standard deviation as a percentage of the number.
    pub fn show_with_stddev(&self, unit: Unit) -> String {
        format!("{} {}", self.show(unit), self.show_stddev(unit)).trim_end().to_owned()
    }

    /// Formats the standard deviation as a percentage of the number, as in `±2%`. Empty if there is none.
    pub fn show_stddev(&self, unit: Unit) -> String {
        // A relative deviation after a percentage would read as percentage points.
        match self.stddev {
            Some(stddev) if self.number > 0.0 && !self.is_lower_bound && unit != Unit::Fraction => {
                let percent = 100.0 * stddev / self.number;
                format!("±{percent:.*}%", usize::from((0.05..0.95).contains(&percent)))
            }
            _ => String::new(),
        }
    }
}

impl From<f64> for Value {
    fn from(number: f64) -> Self {
        Self::exact(number)
    }
}

impl From<u64> for Value {
    fn from(count: u64) -> Self {
        Self::exact(count as f64)
    }
}

/// Times are measured in whole microseconds.
impl From<Duration> for Value {
    fn from(time: Duration) -> Self {
        Self::exact(time.as_micros() as f64 / 1e6)
    }
}

/// The values of the metrics that were measured.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Metrics {
    /// The values by name, in bytes, seconds and fractions from 0 to 1. See `rumormill keys metrics`.
    metrics: BTreeMap<String, f64>,
    /// The sample standard deviation of those that are a mean of several runs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    stddev: BTreeMap<String, f64>,
    /// The metrics whose true value may be larger, because a run ended first.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    lower_bounds: BTreeSet<String>,
    /// The metrics that an incomplete run or an overloaded machine has distorted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    invalid: BTreeSet<String>,
}

impl Metrics {
    /// Sets a metric. A number that isn't finite, such as a rate over no time, counts as not measured.
    pub fn set(&mut self, metric: Metric, value: impl Into<Value>) {
        self.replace(metric, Some(value.into()));
    }

    /// Sets a metric if it was measured, and otherwise removes it.
    pub fn set_optional(&mut self, metric: Metric, value: Option<impl Into<Value>>) {
        self.replace(metric, value.map(Into::into));
    }

    /// Sets all statistics of a distribution.
    pub fn set_distribution(&mut self, metric: Metric, samples: &CensoredHistogram) {
        for (statistic, value) in samples.statistics() {
            self.set(
                metric.at(statistic),
                Value { number: value.number / metric.histogram_scale(), ..value },
            );
        }
    }

    pub(crate) fn replace(&mut self, metric: Metric, value: Option<Value>) {
        let name = metric.name();
        self.metrics.remove(&name);
        self.stddev.remove(&name);
        self.lower_bounds.remove(&name);
        self.invalid.remove(&name);

        let Some(value) = value.filter(|value| value.number.is_finite()) else { return };
        self.stddev.extend(value.stddev.map(|stddev| (name.clone(), stddev)));
        self.lower_bounds.extend(value.is_lower_bound.then(|| name.clone()));
        self.invalid.extend(value.is_invalid.then(|| name.clone()));
        self.metrics.insert(name, value.number);
    }

    /// The value of a metric, or `None` if it wasn't measured.
    pub fn get(&self, metric: Metric) -> Option<Value> {
        let name = &metric.name();
        Some(Value {
            number: *self.metrics.get(name)?,
            stddev: self.stddev.get(name).copied(),
            is_lower_bound: self.lower_bounds.contains(name),
            is_invalid: self.invalid.contains(name),
        })
    }

    /// The measured metrics, in the order of the table.
    pub fn iter(&self) -> impl Iterator<Item = (Metric, Value)> {
        Metric::all().filter_map(|metric| Some((metric, self.get(metric)?)))
    }

    /// Whether a metric was measured.
    pub fn has(&self, metric: Metric) -> bool {
        self.get(metric).is_some()
    }

    /// Like [`get`](Self::get), but also `None` for an invalid value.
    pub fn valid(&self, metric: Metric) -> Option<Value> {
        self.get(metric).filter(|value| !value.is_invalid)
    }

    /// The number, unless it is invalid or a lower bound.
    pub fn exact(&self, metric: Metric) -> Option<f64> {
        self.valid(metric).filter(|value| !value.is_lower_bound).map(|value| value.number)
    }

    /// The number, whatever its marks.
    pub fn number(&self, metric: Metric) -> Option<f64> {
        self.get(metric).map(|value| value.number)
    }

    /// The number, or 0 if it wasn't measured.
    pub fn or_zero(&self, metric: Metric) -> f64 {
        self.number(metric).unwrap_or(0.0)
    }

    /// A count, or 0 if it wasn't measured.
    pub fn count(&self, metric: Metric) -> u64 {
        self.or_zero(metric) as u64
    }

    /// A time in microseconds, or 0 if it wasn't measured.
    pub fn micros(&self, metric: Metric) -> u64 {
        (self.or_zero(metric) * 1e6).round() as u64
    }

    /// Whether writes or keys were lost, which can save any amount of bandwidth.
    pub fn has_lost_data(&self) -> bool {
        super::DATA_LOSSES.into_iter().any(|metric| self.count(metric) > 0)
    }
}

impl FromIterator<(Metric, Value)> for Metrics {
    fn from_iter<I: IntoIterator<Item = (Metric, Value)>>(values: I) -> Self {
        let mut metrics = Self::default();
        for (metric, value) in values {
            metrics.set(metric, value);
        }
        metrics
    }
}
