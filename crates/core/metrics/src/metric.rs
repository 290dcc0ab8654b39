//! A metric is a number that people compare. `metric_spec` has the rows from which metrics are made.

use std::sync::Arc;

use derive_more::Debug;
use rumormill_protocol::Unit;

use crate::{Basis, Family, Gap, MetricValue, Percentiles, Statistic, VariantResult};

/// A number that the variants of a result may have.
#[derive(Clone, Debug)]
#[debug("{path}")]
pub struct Metric {
    /// Its place in a variant of `result.json`: keys and positions with dots between them.
    pub path: String,
    /// A short name for command lines and column heads. Metrics of single nodes and faults have none.
    pub name: String,
    /// Its name in tables.
    pub label: String,
    /// The unit of the number in `result.json`.
    pub unit: Unit,
    /// The direction of an improvement.
    pub better: Better,
    /// The tables that show it.
    pub level: Level,
    /// The kind of measurement behind it.
    pub basis: Basis,
    /// Its family.
    pub family: Family,
    /// The statistic that it is, if it describes many samples.
    pub statistic: Option<Statistic>,
    /// The item that it is about, if results have one such metric for each item.
    pub item: Option<Item>,
    /// The path without the statistic and the item.
    pub field: &'static str,
    /// Its row, if it is the median of a distribution that is stored beside a result.
    pub(crate) histogram: Option<Percentiles>,
    pub(crate) read: Arc<Read>,
}

type Read = dyn Fn(&VariantResult) -> Option<MetricValue> + Send + Sync;

/// One of several things in a result that have their own metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    /// The cause of bytes with this name.
    Cause(String),
    /// A dead node.
    Failure,
    /// A fault of the scenario.
    Fault,
}

/// The direction in which a metric improves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Better {
    /// Less is better.
    Lower,
    /// More is better.
    Higher,
    /// The metric describes the run. Comparisons leave it out.
    Neither,
}

/// The tables that show a metric: those of its level and of all lower levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// `metrics.prom`.
    Exported,
    /// The table of `--all-metrics`.
    Full,
    /// The verdict, which checks times against the machine's delay and clock error.
    Judged,
    /// `summary.csv` and `runs.csv`.
    Listed,
    /// The charts of a matrix, and comparisons of results and of backends.
    Compared,
    /// The charts of every sweep, and the columns of an epidemic's summary.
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

    /// Appends the metrics of a row.
    pub(crate) fn with(mut self, row: impl Into<Vec<Metric>>) -> Self {
        self.metrics.append(&mut row.into());
        self
    }
}

/// Metrics are equal if they have the same place in a result.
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
            Gap::Family(family) => *family == self.family,
            Gap::Field(field) => field == self.field,
        })
    }

    /// The name of the cause, if the metric counts the bytes of one.
    pub fn cause(&self) -> Option<&str> {
        match &self.item {
            Some(Item::Cause(cause)) => Some(cause),
            _ => None,
        }
    }

    /// The value for comparisons. A cause without bytes has the value 0.
    pub fn compared(&self, variant: &VariantResult) -> Option<f64> {
        self.value(variant).or_else(|| self.cause().map(|_| 0.0))
    }

    /// Whether comparisons judge it.
    pub fn is_compared(&self) -> bool {
        self.level >= Level::Compared && self.better != Better::Neither
    }

    /// Whether the metric counts something that went wrong, such as lost writes. Such counts add up over runs.
    pub fn is_error_count(&self) -> bool {
        self.unit == Unit::Count && self.better == Better::Lower && self.family != Family::Queues
    }

    /// Whether the metric is a cost of the machine, such as CPU time, and not of the protocol.
    pub fn is_machine_cost(&self) -> bool {
        self.family == Family::Machine
    }
}
