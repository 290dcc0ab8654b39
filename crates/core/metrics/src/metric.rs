//! A metric's name, unit and accessor. Metrics are declared with the builders in `metric_spec`.

use std::sync::Arc;

use derive_more::Debug;
use rumormill_protocol::Unit;

use crate::{
    DistributionSpec, MeasurementKind, MetricGroup, MetricValue, Statistic, UnsupportedMetric, VariantResult,
};

/// A named value that can be read from a [`VariantResult`].
#[derive(Clone, Debug)]
#[debug("{path}")]
pub struct Metric {
    /// Its dotted path within a variant in `result.json`.
    pub path: String,
    /// A short name for command lines and column headers. Empty for per-fault metrics.
    pub name: String,
    /// A human-readable name for tables and charts.
    pub label: String,
    /// The unit of the number in `result.json`.
    pub unit: Unit,
    /// Whether lower or higher is better.
    pub better: Better,
    /// Whether a run's value is a worst case, such as its slowest recovery. The worst run then stands for all.
    pub is_worst_case: bool,
    /// Determines which tables and exports include the metric.
    pub level: Level,
    /// The kind of measurement behind it.
    pub basis: MeasurementKind,
    /// The group of related metrics that it belongs to.
    pub group: MetricGroup,
    /// The statistic, if the underlying field is a distribution.
    pub statistic: Option<Statistic>,
    /// The category or fault that the metric refers to, if any.
    pub item: Option<Item>,
    /// The path without the statistic and the item.
    pub field: &'static str,
    /// Set on the median of a distribution that is saved alongside the result.
    pub(crate) histogram: Option<DistributionSpec>,
    pub(crate) read: Arc<Read>,
}

type Read = dyn Fn(&VariantResult) -> Option<MetricValue> + Send + Sync;

/// Something that gets its own metrics in a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    /// A traffic category, by name.
    Category(String),
    /// A scenario fault.
    Fault,
}

/// The direction in which a metric improves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Better {
    /// Less is better.
    Lower,
    /// More is better.
    Higher,
    /// The metric describes the run, so it can't regress.
    Neither,
}

/// How prominent a metric is. It appears in the outputs of its own level and all lower ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// `metrics.prom`.
    Exported,
    /// The table of `--all-metrics`.
    Full,
    /// The verdict, which checks times against the machine's delay and clock error.
    Validated,
    /// `summary.csv` and `runs.csv`.
    Listed,
    /// Sweep charts, and comparisons between results or backends.
    Compared,
    /// The charts of every sweep.
    Matrix,
}

/// Metrics under one heading.
#[derive(Clone, Debug)]
pub struct Section {
    /// The heading.
    pub title: &'static str,
    /// Its metrics in the order of the tables.
    pub metrics: Vec<Metric>,
}

impl Section {
    pub(crate) const fn new(title: &'static str) -> Self {
        Self { title, metrics: Vec::new() }
    }

    /// Appends the metrics defined by `spec`.
    pub(crate) fn with(mut self, spec: impl Into<Vec<Metric>>) -> Self {
        self.metrics.append(&mut spec.into());
        self
    }
}

/// Metrics are identified by their path.
impl PartialEq for Metric {
    fn eq(&self, other: &Self) -> bool {
        self.path == other.path
    }
}

impl Metric {
    /// Reads the metric. `None` if the variant does not have it.
    pub fn get(&self, variant: &VariantResult) -> Option<MetricValue> {
        if self.is_unreported(variant) { None } else { (self.read)(variant) }
    }

    /// The number, if the variant has the metric.
    pub fn value(&self, variant: &VariantResult) -> Option<f64> {
        self.get(variant).map(|measured| measured.value)
    }

    /// Whether the nodes of the variant do not report the metric.
    pub fn is_unreported(&self, variant: &VariantResult) -> bool {
        variant.unsupported.iter().any(|gap| match gap {
            UnsupportedMetric::Group(group) => *group == self.group,
            UnsupportedMetric::Field(field) => field == self.field,
        })
    }

    /// The name of the category, if the metric counts the bytes of one.
    pub fn category(&self) -> Option<&str> {
        match &self.item {
            Some(Item::Category(category)) => Some(category),
            _ => None,
        }
    }

    /// The value to use in comparisons, where a traffic category that sent nothing counts as 0 rather than
    /// missing.
    pub fn compared(&self, variant: &VariantResult) -> Option<f64> {
        self.value(variant).or_else(|| self.category().map(|_| 0.0))
    }

    /// Whether comparisons include this metric.
    pub fn is_compared(&self) -> bool {
        self.level >= Level::Compared && self.better != Better::Neither
    }

    /// Whether the metric counts something that went wrong, such as lost writes. Such counts add up over
    /// runs.
    pub fn is_error_count(&self) -> bool {
        self.unit == Unit::Count && self.better == Better::Lower
    }

    /// Whether the metric is a cost of the machine, such as CPU time, and not of the protocol.
    pub fn is_machine_cost(&self) -> bool {
        self.group == MetricGroup::Machine
    }
}
