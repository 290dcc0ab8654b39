//! Builders for entries in the metric catalog.
//!
//! Each metric group (bandwidth, detection and so on) declares its entries from shared [`MetricDefaults`] and
//! exports those that other code refers to.

use std::sync::Arc;

use rumormill_protocol::Unit;

use crate::{
    Better, Item, Level, MeasurementKind, Metric, MetricGroup, MetricValue, Statistic, Summary,
    UnsupportedMetric, VariantResult, field::Field,
};

/// Properties common to several metrics in a group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MetricDefaults {
    pub(crate) group: MetricGroup,
    pub(crate) basis: MeasurementKind,
    /// Whether the variant has the metrics. Otherwise their fields only have defaults.
    pub(crate) is_measured: fn(&VariantResult) -> bool,
}

impl MetricDefaults {
    pub(crate) const fn new(group: MetricGroup, basis: MeasurementKind) -> Self {
        Self { group, basis, is_measured: |_| true }
    }

    /// Starts an entry. `name` is used on command lines and `label` in tables.
    pub(crate) const fn named(self, name: &'static str, label: &'static str) -> SpecBuilder {
        SpecBuilder { defaults: self, name, label }
    }
}

/// An incomplete entry. Finish it with [`one`](Self::one) or [`times`](Self::times).
#[derive(Clone, Copy, Debug)]
pub(crate) struct SpecBuilder {
    defaults: MetricDefaults,
    name: &'static str,
    label: &'static str,
}

impl SpecBuilder {
    /// Declares a single metric.
    pub(crate) const fn one(self, field: Field, unit: Unit, better: Better, level: Level) -> MetricSpec {
        let Self { defaults, name, label } = self;
        MetricSpec {
            defaults,
            field,
            name,
            label,
            suffix: Suffix::None,
            unit,
            better,
            level,
            is_worst_case: false,
        }
    }

    /// Declares a latency distribution with separate levels for p50 and p99. The bare name refers to the
    /// median.
    pub(crate) const fn times(self, field: Field, p50: Level, p99: Level) -> DistributionSpec {
        let mut median = self.one(field.at(Statistic::P50), Unit::Micros, Better::Lower, p50);
        median.suffix = Suffix::Label;
        DistributionSpec { median, p99, max: Level::Full, has_histogram: false }
    }
}

/// The catalog entry for one metric, such as [`bandwidth::WIRE`](crate::bandwidth::WIRE).
#[derive(Clone, Copy, Debug)]
pub struct MetricSpec {
    defaults: MetricDefaults,
    field: Field,
    name: &'static str,
    label: &'static str,
    suffix: Suffix,
    unit: Unit,
    better: Better,
    level: Level,
    is_worst_case: bool,
}

/// Where to append the statistic's key, such as `p99`.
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

    /// Builds the metric.
    pub fn metric(self) -> Metric {
        let Self { defaults, field, name, label, suffix, unit, better, level, is_worst_case } = self;
        let key = field.statistic.map_or("", Statistic::key);
        Metric {
            path: self.path(),
            name: if suffix == Suffix::NameAndLabel { format!("{name}-{key}") } else { name.to_owned() },
            label: if suffix == Suffix::None { label.to_owned() } else { format!("{label}, {key}") },
            unit,
            better,
            is_worst_case,
            level,
            basis: defaults.basis,
            group: defaults.group,
            statistic: field.statistic,
            item: None,
            field: field.path,
            histogram: None,
            read: Arc::new(move |variant| {
                if (defaults.is_measured)(variant) { (field.read)(variant, field.statistic) } else { None }
            }),
        }
    }

    /// The [`UnsupportedMetric`] that marks this metric as unreported.
    pub fn as_unsupported(self) -> UnsupportedMetric {
        UnsupportedMetric::Field(self.field.path.to_owned())
    }

    /// Declares that a run's value is a [worst case](Metric::is_worst_case).
    pub(crate) const fn worst_case(self) -> Self {
        Self { is_worst_case: true, ..self }
    }

    /// Replaces the basis of the group.
    pub(crate) const fn basis(mut self, basis: MeasurementKind) -> Self {
        self.defaults.basis = basis;
        self
    }
}

impl Metric {
    /// Whether this metric was built from `spec`.
    pub fn is(&self, spec: MetricSpec) -> bool {
        self.field == spec.field.path && self.statistic == spec.field.statistic
    }
}

impl From<MetricSpec> for Vec<Metric> {
    fn from(spec: MetricSpec) -> Self {
        vec![spec.metric()]
    }
}

/// The catalog entry for a distribution, such as [`detection::ALL_DEAD`](crate::detection::ALL_DEAD).
#[derive(Clone, Copy, Debug)]
pub struct DistributionSpec {
    median: MetricSpec,
    p99: Level,
    max: Level,
    has_histogram: bool,
}

impl PartialEq for DistributionSpec {
    fn eq(&self, other: &Self) -> bool {
        self.path() == other.path()
    }
}

impl DistributionSpec {
    /// The path of the summary in a variant of `result.json`.
    pub const fn path(self) -> &'static str {
        self.median.field.path
    }

    /// Reads the summary from `variant`, or returns an empty one if it is absent.
    pub fn summary(self, variant: &VariantResult) -> Summary {
        (self.median.field.summary)(variant).unwrap_or_default()
    }

    /// The unit of the samples.
    pub const fn unit(self) -> Unit {
        self.median.unit
    }

    /// The entry for one percentile.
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

    /// The [`UnsupportedMetric`] that marks this distribution as unreported.
    pub fn as_unsupported(self) -> UnsupportedMetric {
        self.median.as_unsupported()
    }

    /// Makes the samples rates in bytes per second. The short name of the median then ends in `-p50`.
    pub(crate) const fn measuring_rates(mut self) -> Self {
        self.median.unit = Unit::Rate;
        self.median.suffix = Suffix::NameAndLabel;
        self
    }

    /// Makes the samples byte counts.
    pub(crate) const fn measuring_bytes(mut self) -> Self {
        self.median.unit = Unit::Bytes;
        self
    }

    /// Stores the complete distribution alongside a result. The collector passes it to
    /// [`Histograms::insert_and_summarize`](crate::Histograms::insert_and_summarize).
    pub(crate) const fn with_histogram(self) -> Self {
        Self { has_histogram: true, ..self }
    }

    /// Marks the samples as downtime, so that multi-run tables also show the maximum.
    pub(crate) const fn measuring_outages(self) -> Self {
        Self { max: Level::Listed, ..self }
    }

    /// Excludes the distribution from comparisons.
    pub(crate) const fn not_compared(mut self) -> Self {
        self.median.better = Better::Neither;
        self
    }
}

impl From<DistributionSpec> for Vec<Metric> {
    fn from(spec: DistributionSpec) -> Self {
        let all = [Statistic::P50, Statistic::P90, Statistic::P99, Statistic::P999, Statistic::Max];
        let mut metrics = Self::from(all.map(|statistic| spec.at(statistic).metric()));
        metrics[0].histogram = spec.has_histogram.then_some(spec);
        metrics
    }
}

/// The catalog entry for a per-item metric, such as the bandwidth of one category.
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
    /// Builds the metric, with `read` as its accessor.
    pub(crate) fn metric(
        self,
        defaults: MetricDefaults,
        read: impl Fn(&VariantResult) -> Option<MetricValue> + Send + Sync + 'static,
    ) -> Metric {
        let Self { item, field, key, name, label, unit, better, level } = self;
        Metric {
            path: format!("{field}.{key}"),
            name,
            label,
            unit,
            better,
            is_worst_case: false,
            level,
            basis: defaults.basis,
            group: defaults.group,
            statistic: None,
            item: Some(item),
            field,
            histogram: None,
            read: Arc::new(read),
        }
    }
}
