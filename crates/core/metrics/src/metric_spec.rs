//! The rows of the catalogue. Each family makes its rows from a [`MetricGroup`], and names those that other code needs.

use std::sync::Arc;

use rumormill_protocol::Unit;

use crate::{
    Basis, Better, Family, Gap, Item, Level, Metric, MetricValue, Statistic, Summary, VariantResult,
    field::Field,
};

/// The properties that several rows of a family share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MetricGroup {
    pub(crate) family: Family,
    pub(crate) basis: Basis,
    /// Whether the variant has the metrics. Otherwise their fields only have defaults.
    pub(crate) is_measured: fn(&VariantResult) -> bool,
}

impl MetricGroup {
    pub(crate) const fn new(family: Family, basis: Basis) -> Self {
        Self { family, basis, is_measured: |_| true }
    }

    /// Begins a row. `name` is for command lines, and `label` is for tables.
    pub(crate) const fn named(self, name: &'static str, label: &'static str) -> NamedRow {
        NamedRow { group: self, name, label }
    }
}

/// A row that has only its texts. [`one`](Self::one) or [`times`](Self::times) completes it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NamedRow {
    group: MetricGroup,
    name: &'static str,
    label: &'static str,
}

impl NamedRow {
    /// A row with one metric.
    pub(crate) const fn one(self, field: Field, unit: Unit, better: Better, level: Level) -> MetricSpec {
        let Self { group, name, label } = self;
        MetricSpec { group, field, name, label, suffix: Suffix::None, unit, better, level }
    }

    /// A row with the percentiles of times, and the levels of the median and of the 99th percentile.
    /// The short name alone means the median.
    pub(crate) const fn times(self, field: Field, p50: Level, p99: Level) -> Percentiles {
        let mut median = self.one(field.at(Statistic::P50), Unit::Micros, Better::Lower, p50);
        median.suffix = Suffix::Label;
        Percentiles { median, p99, max: Level::Full, has_histogram: false }
    }
}

/// The row of one metric, such as [`bandwidth::WIRE`](crate::bandwidth::WIRE).
#[derive(Clone, Copy, Debug)]
pub struct MetricSpec {
    group: MetricGroup,
    field: Field,
    name: &'static str,
    label: &'static str,
    suffix: Suffix,
    unit: Unit,
    better: Better,
    level: Level,
}

/// The texts of a metric that end with the key of its statistic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Suffix {
    None,
    Label,
    NameAndLabel,
}

impl MetricSpec {
    /// The path in a variant of `result.json`.
    pub fn path(self) -> String {
        match self.field.statistic {
            Some(statistic) => format!("{}.{}", self.field.path, statistic.key()),
            None => self.field.path.to_owned(),
        }
    }

    /// The metric.
    pub fn metric(self) -> Metric {
        let Self { group, field, name, label, suffix, unit, better, level } = self;
        let key = field.statistic.map_or("", Statistic::key);
        Metric {
            path: self.path(),
            name: if suffix == Suffix::NameAndLabel { format!("{name}-{key}") } else { name.to_owned() },
            label: if suffix == Suffix::None { label.to_owned() } else { format!("{label}, {key}") },
            unit,
            better,
            level,
            basis: group.basis,
            family: group.family,
            statistic: field.statistic,
            item: None,
            field: field.path,
            histogram: None,
            read: Arc::new(move |variant| {
                if (group.is_measured)(variant) { (field.read)(variant, field.statistic) } else { None }
            }),
        }
    }

    /// The gap of nodes that do not report the metric.
    pub fn gap(self) -> Gap {
        Gap::Field(self.field.path.to_owned())
    }

    /// Replaces the basis of the group.
    pub(crate) const fn basis(mut self, basis: Basis) -> Self {
        self.group.basis = basis;
        self
    }
}

impl Metric {
    /// Whether this is the metric of a row.
    pub fn is(&self, row: MetricSpec) -> bool {
        self.field == row.field.path && self.statistic == row.field.statistic
    }
}

impl From<MetricSpec> for Vec<Metric> {
    fn from(row: MetricSpec) -> Self {
        vec![row.metric()]
    }
}

/// The row of the percentiles of a [`Summary`], such as [`detection::ALL_DEAD`](crate::detection::ALL_DEAD).
#[derive(Clone, Copy, Debug)]
pub struct Percentiles {
    median: MetricSpec,
    p99: Level,
    max: Level,
    has_histogram: bool,
}

impl PartialEq for Percentiles {
    fn eq(&self, other: &Self) -> bool {
        self.path() == other.path()
    }
}

impl Percentiles {
    /// The path of the summary in a variant of `result.json`.
    pub const fn path(self) -> &'static str {
        self.median.field.path
    }

    /// The summary in a variant. It is empty if the variant lacks the block.
    pub fn summary(self, variant: &VariantResult) -> Summary {
        (self.median.field.summary)(variant).unwrap_or_default()
    }

    /// The unit of the samples.
    pub const fn unit(self) -> Unit {
        self.median.unit
    }

    /// The row of one percentile.
    pub const fn at(self, statistic: Statistic) -> MetricSpec {
        let level = match statistic {
            Statistic::P50 => return self.median,
            Statistic::P99 => self.p99,
            Statistic::Max => self.max,
            Statistic::Mean | Statistic::P90 | Statistic::P999 => Level::Exported,
        };
        let field = self.median.field.at(statistic);
        MetricSpec { field, suffix: Suffix::NameAndLabel, level, ..self.median }
    }

    /// The gap of nodes that do not report these times.
    pub fn gap(self) -> Gap {
        self.median.gap()
    }

    /// Makes the samples rates in bytes per second. The short name of the median then ends in `-p50`.
    pub(crate) const fn measuring_rates(mut self) -> Self {
        self.median.unit = Unit::Rate;
        self.median.suffix = Suffix::NameAndLabel;
        self
    }

    /// Stores the complete distribution beside a result.
    /// The collector passes it to [`Histograms::keep`](crate::Histograms::keep).
    pub(crate) const fn with_histogram(self) -> Self {
        Self { has_histogram: true, ..self }
    }

    /// Marks times without service. The table of several runs also shows the longest one.
    pub(crate) const fn measuring_outages(self) -> Self {
        Self { max: Level::Listed, ..self }
    }

    /// Removes the direction of improvement. Comparisons then leave the times out.
    pub(crate) const fn not_compared(mut self) -> Self {
        self.median.better = Better::Neither;
        self
    }
}

impl From<Percentiles> for Vec<Metric> {
    fn from(row: Percentiles) -> Self {
        let all = [Statistic::P50, Statistic::P90, Statistic::P99, Statistic::P999, Statistic::Max];
        let mut metrics = Self::from(all.map(|statistic| row.at(statistic).metric()));
        metrics[0].histogram = row.has_histogram.then_some(row);
        metrics
    }
}

/// The row of a metric that results have once for each item, such as each cause of bytes.
pub(crate) struct ItemSpec {
    pub(crate) item: Item,
    /// The path of the list or map of all items.
    pub(crate) field: &'static str,
    /// The rest of the path.
    pub(crate) key: String,
    pub(crate) name: String,
    pub(crate) label: String,
    pub(crate) unit: Unit,
    pub(crate) better: Better,
    pub(crate) level: Level,
}

impl ItemSpec {
    /// The metric, which `read` finds in a variant.
    pub(crate) fn metric(
        self,
        group: MetricGroup,
        read: impl Fn(&VariantResult) -> Option<MetricValue> + Send + Sync + 'static,
    ) -> Metric {
        let Self { item, field, key, name, label, unit, better, level } = self;
        Metric {
            path: format!("{field}.{key}"),
            name,
            label,
            unit,
            better,
            level,
            basis: group.basis,
            family: group.family,
            statistic: None,
            item: Some(item),
            field,
            histogram: None,
            read: Arc::new(read),
        }
    }
}
