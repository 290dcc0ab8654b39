use std::fmt;

use rumormill_protocol::{ParseNumberError, Unit, units};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::{Family, Metric, MetricValue, VariantResult};

/// A limit for a metric, such as `detection.all_dead_us.p99 <= 15s`. With a second result, a limit can also
/// bound the change, as in `bandwidth <= +10%`.
#[derive(Clone, Debug)]
pub struct Limit {
    metric: Box<Metric>,
    is_upper: bool,
    /// Whether a value that equals the bound breaks the limit.
    is_strict: bool,
    bound: Bound,
    text: String,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bound {
    Value(f64),
    /// A relative change: 0.1 means 10 % more.
    Change(f64),
}

/// Whether a variant keeps one limit of `--require`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LimitResult {
    /// The limit as the user wrote it.
    pub limit: String,
    /// Whether the variant keeps it.
    pub kept: bool,
    /// A sentence with the measured value. Missing if the limit is kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

impl LimitResult {
    /// The result of a limit, which is kept if there is no problem.
    pub fn new(limit: &impl fmt::Display, problem: Option<String>) -> Self {
        Self { limit: limit.to_string(), kept: problem.is_none(), problem }
    }
}

/// A mistake in a limit. The message continues a sentence that begins with the text of the limit.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum LimitError {
    /// The text has no comparison.
    #[error("needs <= or >=, or < or >, as in \"detection-p99 <= 15s\"")]
    NoComparison,
    /// No metric has this name.
    #[error(
        "has an unknown metric \"{0}\". Use a short name such as bandwidth, convergence-p99 or detection, or a path in \
         result.json, as in 'convergence-p99 <= 500ms'. rumormill keys metrics lists them"
    )]
    UnknownMetric(String),
    /// This metric exists, but not with the requested percentile.
    #[error("has a percentile that results lack: use {0}-p90, {0}-p99, {0}-p999 or {0}-max")]
    UnknownPercentile(String),
    /// The limit is relative, but there is only one result.
    #[error("limits a change, so it needs a second result. Use diff")]
    NoSecondResult,
    /// The value does not have the unit of the metric.
    #[error(transparent)]
    Value(#[from] ParseNumberError),
}

impl Limit {
    /// Parses a limit: the short name or path of a metric, `<`, `<=`, `>` or `>=`, and a value. A change such as
    /// `+10%` is allowed only if `compares` is set.
    ///
    /// # Errors
    /// If one of the three parts is missing or wrong.
    pub fn parse(text: &str, compares: bool) -> Result<Self, LimitError> {
        let (name, rest) = text.split_once(['<', '>']).ok_or(LimitError::NoComparison)?;
        let is_upper = text[name.len()..].starts_with('<');
        let is_strict = !rest.starts_with('=');
        let name = name.trim();
        let value = rest.strip_prefix('=').unwrap_or(rest).trim();
        let metric = Metric::find(name).ok_or_else(|| match name.rsplit_once("-p") {
            Some((stem, digits))
                if digits.parse::<f64>().is_ok() && Metric::find(&format!("{stem}-p999")).is_some() =>
            {
                LimitError::UnknownPercentile(stem.to_owned())
            }
            _ => LimitError::UnknownMetric(name.to_owned()),
        })?;
        let bound = if value.starts_with(['+', '-']) && value.ends_with('%') {
            if !compares {
                return Err(LimitError::NoSecondResult);
            }
            Bound::Change(Unit::Share.parse(value)?)
        } else {
            Bound::Value(metric.unit.parse(value)?)
        };
        Ok(Self { metric: Box::new(metric), is_upper, is_strict, bound, text: text.trim().to_owned() })
    }

    /// Explains how a variant breaks the limit. `None` if it keeps the limit. `old` is the value in the
    /// earlier result.
    pub fn broken_by(&self, variant: &VariantResult, old: Option<f64>) -> Option<String> {
        self.broken_by_value(&variant.name, self.value_in(variant), old)
    }

    /// Like [`broken_by`](Self::broken_by), but without the name of the variant and without an earlier result.
    pub fn problem_with(&self, variant: &VariantResult) -> Option<String> {
        self.sentence(self.value_in(variant), None)
    }

    /// Like [`broken_by`](Self::broken_by), for a single value of the metric. `new` also tells whether the
    /// value is a lower bound.
    pub fn broken_by_value(
        &self,
        variant: &str,
        new: Option<(f64, bool)>,
        old: Option<f64>,
    ) -> Option<String> {
        Some(format!("{variant}: {}", self.sentence(new, old)?))
    }

    fn value_in(&self, variant: &VariantResult) -> Option<(f64, bool)> {
        self.metric.get(variant).map(|MetricValue { value, is_bound, .. }| (value, is_bound))
    }

    fn sentence(&self, new: Option<(f64, bool)>, old: Option<f64>) -> Option<String> {
        let found = self.problem(new, old)?;
        Some(format!("{} is not kept: {} {found}.", self.text, self.metric.label))
    }

    fn problem(&self, new: Option<(f64, bool)>, old: Option<f64>) -> Option<String> {
        let unit = self.metric.unit;
        let Some((value, is_bound)) = new else {
            let is_check = self.metric.family == Family::Content;
            return Some(if is_check { "was not checked" } else { "was not measured" }.to_owned());
        };
        let is_same = self.is_change() && old == Some(value);
        // The value is only a lower bound, so the true time may exceed any upper limit.
        if is_bound && self.is_upper && !is_same {
            return Some(format!("is longer than {}", unit.show(value)));
        }
        let (found, bound, text) = match self.bound {
            Bound::Value(bound) => (value, bound, format!("is {}", unit.show(value))),
            Bound::Change(bound) => {
                let Some(old) = old else { return Some("was not measured in the old result".to_owned()) };
                let change = if old == value { 0.0 } else { value / old - 1.0 };
                (change, bound, format!("changed by {}", units::change(change)))
            }
        };
        let exceeds = if self.is_upper { found > bound } else { found < bound };
        (exceeds || self.is_strict && found == bound).then_some(text)
    }

    /// Whether the limit is relative to an old value.
    pub const fn is_change(&self) -> bool {
        matches!(self.bound, Bound::Change(_))
    }

    /// The bound in the unit of the metric. `None` for the limit of a change.
    pub const fn value(&self) -> Option<f64> {
        if let Bound::Value(value) = self.bound { Some(value) } else { None }
    }

    /// The limited metric.
    pub const fn metric(&self) -> &Metric {
        &self.metric
    }
}

/// The limit as the user wrote it.
impl fmt::Display for Limit {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_names_a_metric_and_a_value_in_its_unit() {
        for (text, compares) in [
            ("detection.all_dead_us.p99 <= 15s", false),
            ("bandwidth<=1.5 kB/s", false),
            ("bandwidth <= +10%", true),
        ] {
            assert!(Limit::parse(text, compares).is_ok(), "{text}");
        }
        for (text, part) in [
            ("bandwidth", "needs <= or >="),
            ("wier <= 3 B/s", "unknown metric \"wier\""),
            ("bandwidth <= 3s", "\"3s\" is not a value such as"),
            ("bandwidth <= +10%", "Use diff"),
        ] {
            let sentence = Limit::parse(text, false).expect_err(text).to_string();
            assert!(sentence.contains(part), "{sentence}");
        }
    }

    #[test]
    fn only_a_strict_limit_is_broken_by_its_own_value() {
        for (text, is_broken) in [
            ("detection < 15s", true),
            ("detection > 15.0 s", true),
            ("detection <= 15 s", false),
            ("detection >= 15s", false),
            ("detection < 1 min 5 s", false),
            ("detection > 250 µs", false),
        ] {
            let limit = Limit::parse(text, false).expect("a valid limit");
            assert_eq!(
                limit.broken_by_value("delta", Some((15e6, false)), None).is_some(),
                is_broken,
                "{text}"
            );
        }
    }

    #[test]
    fn a_lower_bound_keeps_no_upper_limit() {
        let broken = |text| {
            let limit = Limit::parse(text, true).expect("a valid limit");
            limit.broken_by_value("delta", Some((10e6, true)), Some(9.9e6))
        };
        for text in ["detection <= 15s", "detection <= +10%"] {
            assert!(broken(text).is_some_and(|why| why.ends_with(" is longer than 10.0 s.")), "{text}");
        }
        assert_eq!(broken("detection >= 5s"), None);
    }

    #[test]
    fn a_limit_for_a_change_needs_an_old_value() {
        let limit = Limit::parse("detection <= +10%", true).expect("a valid limit");
        let broken = limit.broken_by_value("delta", Some((10e6, false)), None);
        assert!(broken.is_some_and(|why| why.ends_with(" was not measured in the old result.")));
    }
}
