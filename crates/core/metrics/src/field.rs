//! Accessors that tie a field of [`VariantResult`] to its path in `result.json`.

use crate::{NodeDistribution, Summary, VariantResult};

/// The value of a metric in a variant.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct MetricValue {
    /// The number, in the unit of the metric.
    pub value: f64,
    /// Whether the number is a lower bound because the run ended first.
    pub is_lower_bound: bool,
}

/// A summary statistic of a distribution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Statistic {
    /// The arithmetic mean.
    Mean,
    /// The median.
    P50,
    /// The 90th percentile.
    P90,
    /// The 99th percentile.
    P99,
    /// The 99.9th percentile.
    P999,
    /// The maximum.
    Max,
}

impl Statistic {
    /// Its key in `result.json`.
    pub const fn key(self) -> &'static str {
        match self {
            Self::Mean => "mean",
            Self::P50 => "p50",
            Self::P90 => "p90",
            Self::P99 => "p99",
            Self::P999 => "p999",
            Self::Max => "max",
        }
    }

    /// The corresponding quantile, or `None` for the mean.
    pub const fn quantile(self) -> Option<f64> {
        match self {
            Self::Mean => None,
            Self::P50 => Some(0.5),
            Self::P90 => Some(0.9),
            Self::P99 => Some(0.99),
            Self::P999 => Some(0.999),
            Self::Max => Some(1.0),
        }
    }
}

/// A field of a variant. The macro `field!` creates it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Field {
    /// The path in a variant of `result.json`.
    pub(crate) path: &'static str,
    /// The statistic to read, if the field is a distribution.
    pub(crate) statistic: Option<Statistic>,
    pub(crate) read: fn(&VariantResult, Option<Statistic>) -> Option<MetricValue>,
    /// Reads the whole field, if it is a summary.
    pub(crate) summary: fn(&VariantResult) -> Option<Summary>,
}

impl Field {
    /// Selects one statistic of a field that is a distribution.
    pub(crate) const fn at(self, statistic: Statistic) -> Self {
        Self { statistic: Some(statistic), ..self }
    }

    /// Replaces the function that reads the field.
    pub(crate) const fn read_by(
        self,
        read: fn(&VariantResult, Option<Statistic>) -> Option<MetricValue>,
    ) -> Self {
        Self { read, ..self }
    }
}

/// Creates a [`Field`] from its path, as in `field!(detection.undetected)`. Mark an optional section with
/// `?`.
macro_rules! field {
    ($block:ident? $(.$key:ident)+) => {
        field!(@ [$block $($key)+], |variant| variant.$block.as_ref()?$(.$key)+)
    };
    ($block:ident.$inner:ident? $(.$key:ident)+) => {
        field!(@ [$block $inner $($key)+], |variant| variant.$block.$inner.as_ref()?$(.$key)+)
    };
    ($block:ident $(.$key:ident)*) => {
        field!(@ [$block $($key)*], |variant| variant.$block$(.$key)*)
    };
    (@ [$block:ident $($key:ident)*], |$variant:ident| $place:expr) => {
        $crate::field::Field {
            path: concat!(stringify!($block) $(, ".", stringify!($key))*),
            statistic: None,
            read: |$variant, statistic| $crate::field::Readable::read(&$place, statistic),
            summary: |$variant| $crate::field::Readable::summary(&$place),
        }
    };
}
pub(crate) use field;

/// The type of a field that metrics can read.
pub(crate) trait Readable {
    /// Reads the value, or the given statistic of a distribution.
    fn read(&self, statistic: Option<Statistic>) -> Option<MetricValue>;

    /// The field itself, if it is a summary.
    fn summary(&self) -> Option<Summary> {
        None
    }
}

impl Readable for f64 {
    fn read(&self, _: Option<Statistic>) -> Option<MetricValue> {
        self.is_finite().then_some(MetricValue { value: *self, is_lower_bound: false })
    }
}

impl Readable for u64 {
    fn read(&self, _: Option<Statistic>) -> Option<MetricValue> {
        (*self as f64).read(None)
    }
}

impl Readable for bool {
    fn read(&self, _: Option<Statistic>) -> Option<MetricValue> {
        u64::from(*self).read(None)
    }
}

impl<T: Readable> Readable for Option<T> {
    fn read(&self, statistic: Option<Statistic>) -> Option<MetricValue> {
        self.as_ref()?.read(statistic)
    }

    fn summary(&self) -> Option<Summary> {
        self.as_ref()?.summary()
    }
}

impl Readable for NodeDistribution {
    fn read(&self, statistic: Option<Statistic>) -> Option<MetricValue> {
        match statistic? {
            Statistic::Mean => self.mean.read(None),
            Statistic::P50 => self.p50.read(None),
            Statistic::P99 => self.p99.read(None),
            Statistic::Max => self.max.read(None),
            Statistic::P90 | Statistic::P999 => None,
        }
    }
}

/// Percentiles include events that had not happened when the run ended. The mean does not, so such events
/// make it a lower bound.
impl Readable for Summary {
    fn read(&self, statistic: Option<Statistic>) -> Option<MetricValue> {
        let all = self.including_missing();
        let is_incomplete = self.lower_bounds.is_some();
        let value = match statistic? {
            Statistic::Mean => {
                let mean = MetricValue { value: self.mean as f64, is_lower_bound: is_incomplete };
                return (self.count > 0).then_some(mean);
            }
            Statistic::P50 => all.p50,
            Statistic::P90 => all.p90,
            Statistic::P99 => all.p99,
            Statistic::P999 => all.p999,
            Statistic::Max => all.max,
        };

        let measured = MetricValue { value: value as f64, is_lower_bound: self.is_lower_bound(value) };
        (self.count > 0 || is_incomplete).then_some(measured)
    }

    fn summary(&self) -> Option<Summary> {
        Some(*self)
    }
}
