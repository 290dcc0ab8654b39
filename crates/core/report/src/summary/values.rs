//! The metrics of a run or a row.

use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
};

use rumormill_metrics::{Metric, MetricGroup, Statistic, VariantResult, bandwidth, mean, sections};
use rumormill_protocol::Unit;
use serde::{Deserialize, Serialize};

/// A p99 is unreliable with fewer samples than this, because fewer than ten would exceed it.
const P99_SAMPLES_MIN: u64 = 1_000;
/// The same for a p90. It is more lenient because a run has at most a few dozen crashes.
const P90_SAMPLES_MIN: u64 = 20;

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

    /// Reads a metric from a single run.
    pub fn read(metric: &Metric, run: &VariantResult) -> Option<Self> {
        let measured = metric.get(run)?;
        Some(Self {
            number: measured.value,
            stddev: None,
            is_lower_bound: measured.is_lower_bound,
            is_invalid: !run.trusts(metric),
        })
    }

    /// One standard deviation below and above the number. No metric with a range is negative.
    pub(crate) fn range(&self) -> [f64; 2] {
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
        let shown = self.show(unit);
        // A relative deviation after a percentage would read as percentage points.
        match self.stddev {
            Some(stddev) if self.number > 0.0 && !self.is_lower_bound && unit != Unit::Fraction => {
                let percent = 100.0 * stddev / self.number;
                format!("{shown} ±{percent:.*}%", usize::from((0.05..0.95).contains(&percent)))
            }
            _ => shown,
        }
    }
}

/// Metrics by name. Times are in seconds, so that the JSON and CSV files have the same numbers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Values {
    pub(crate) metrics: BTreeMap<String, f64>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    stddev: BTreeMap<String, f64>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    lower_bounds: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    invalid: BTreeSet<String>,
}

impl Values {
    /// All named metrics of a run.
    pub(super) fn read(variant: &VariantResult) -> Self {
        let mut values = Self::default();
        let all = sections(slice::from_ref(variant)).into_iter().flat_map(|section| section.metrics);
        for metric in all.filter(|metric| !metric.name.is_empty()) {
            values.set(&metric, Value::read(&metric, variant));
        }
        values
    }

    pub(super) fn set(&mut self, metric: &Metric, value: Option<Value>) {
        let Some(value) = value else { return };
        let name = &metric.name;

        self.metrics.insert(name.clone(), to_base_unit(metric.unit, value.number));
        self.stddev.extend(value.stddev.map(|stddev| (name.clone(), to_base_unit(metric.unit, stddev))));
        if value.is_lower_bound {
            self.lower_bounds.insert(name.clone());
        }
        if value.is_invalid {
            self.invalid.insert(name.clone());
        }
    }

    /// The value of a metric, or `None` if it wasn't measured.
    pub fn get(&self, metric: &Metric) -> Option<Value> {
        let name = &metric.name;
        Some(Value {
            number: from_base_unit(metric.unit, *self.metrics.get(name)?),
            stddev: self.stddev.get(name).map(|stddev| from_base_unit(metric.unit, *stddev)),
            is_lower_bound: self.lower_bounds.contains(name),
            is_invalid: self.invalid.contains(name),
        })
    }

    /// Like [`get`](Self::get), but also `None` for an invalid value.
    pub fn valid(&self, metric: &Metric) -> Option<Value> {
        self.get(metric).filter(|value| !value.is_invalid)
    }

    /// The number in its base unit, unless it is invalid or a lower bound.
    pub(crate) fn exact(&self, name: &str) -> Option<f64> {
        if self.lower_bounds.contains(name) || self.invalid.contains(name) {
            return None;
        }
        self.metrics.get(name).copied()
    }

    /// Whether the metric with this name was measured and is above `floor`, in its base unit.
    pub(crate) fn exceeds(&self, name: &str, floor: f64) -> bool {
        self.metrics.get(name).is_some_and(|number| *number > floor)
    }
}

pub(super) fn to_base_unit(unit: Unit, number: f64) -> f64 {
    if unit == Unit::Micros { number / 1e6 } else { number }
}

fn from_base_unit(unit: Unit, number: f64) -> f64 {
    // Rounding to nanoseconds undoes the error of the division, which could tip a threshold at its bound.
    if unit == Unit::Micros { (number * 1e9).round() / 1e3 } else { number }
}

/// The numbers of independent samples behind a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Samples {
    /// Runs with a result.
    pub runs: u64,
    /// Bandwidth samples: one per node per second.
    pub node_seconds: u64,
    /// Measured writes.
    pub writes: u64,
    /// Crashed nodes.
    pub crashes: u64,
    /// The time in which false positives were counted, summed over the live nodes.
    pub observed_node_seconds: u64,
    /// The writes that have a convergence latency, or a lower bound for it.
    pub timed_writes: u64,
    /// Writes that arrived at a node, counted once per node.
    pub deliveries: u64,
}

impl Samples {
    /// Adds the samples of a cluster's run.
    pub fn add(&mut self, run: &VariantResult) {
        self.node_seconds = self.node_seconds.saturating_add(run.bandwidth.sent_bytes_per_second.count);
        self.writes = self.writes.saturating_add(run.convergence.writes);
        self.crashes = self.crashes.saturating_add(run.detection.failures);
        self.observed_node_seconds =
            self.observed_node_seconds.saturating_add(run.detection.observed_node_seconds);
        self.timed_writes = self.timed_writes.saturating_add(run.convergence.reach_all_us.samples());
        self.deliveries = self.deliveries.saturating_add(run.convergence.delivery_latency_us.samples());
    }

    /// The sample count behind a percentile, if it is too small for that percentile to be reliable.
    pub fn too_few_for(&self, metric: &Metric) -> Option<u64> {
        let needed = match metric.statistic? {
            Statistic::P90 => P90_SAMPLES_MIN,
            Statistic::P99 => P99_SAMPLES_MIN,
            Statistic::P999 => 10 * P99_SAMPLES_MIN,
            Statistic::Mean | Statistic::P50 | Statistic::Max => return None,
        };
        let count = match metric.group {
            MetricGroup::Convergence => self.writes,
            MetricGroup::Detection => self.crashes,
            MetricGroup::Bandwidth if metric.field == bandwidth::SENT_PER_SECOND.path() => self.node_seconds,
            _ => return None,
        };
        (count < needed).then_some(count)
    }
}
