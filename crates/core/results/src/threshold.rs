//! Pass/fail criteria such as `convergence-p99 < 2s` or `bandwidth{variant=delta} < 2kB/s`.

mod check;
mod judge;

use rumormill_protocol::Error;
use rumormill_protocol::secret::redact_value;

use crate::{Better, Metric, MetricGroup, Unit, metric};

pub use self::check::*;
pub(crate) use self::judge::evaluate_all;

/// Once there is any threshold, these counts must be zero, unless they have a threshold of their own.
pub const GATED_LOSSES: [Metric; 3] = [metric::UNDELIVERED, metric::DIVERGED, metric::LOST_KEYS];

/// A bound on a metric, or on its change between two results (`bandwidth <= +10%`).
#[derive(Clone, Debug, PartialEq, derive_more::Display)]
#[display("{text}")]
pub struct Threshold {
    metric: Metric,
    selector: Selector,
    /// Whether values above the bound fail, rather than those below it.
    pub is_upper: bool,
    /// Whether a value equal to the bound fails.
    is_strict: bool,
    bound: Bound,
    /// Whether the bound was given in bits per second.
    pub is_in_bits: bool,
    /// Whether the metric was given without its statistic, as in `convergence`.
    pub omits_statistic: bool,
    text: String,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bound {
    Value(f64),
    /// A relative change: 0.1 means 10% more.
    Change(f64),
}

/// The `key=value` pairs that restrict a threshold to some rows. An empty selector matches every row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selector(pub Vec<(String, String)>);

impl Selector {
    /// Splits `name{key=value,...}` into the name and its selector, or returns `None` if it is malformed.
    fn split(subject: &str) -> Option<(&str, Self)> {
        let Some((name, rest)) = subject.split_once('{') else {
            return Some((subject.trim(), Self::default()));
        };

        let mut pairs = Vec::new();
        for pair in rest.trim_end().strip_suffix('}')?.split(',') {
            let (key, value) = pair.split_once('=')?;
            pairs.push((key.trim().to_owned(), value.trim().trim_matches('"').to_owned()));
        }
        Some((name.trim(), Self(pairs)))
    }
}

impl Threshold {
    /// Parses a metric's name, an optional selector, a comparison operator and a value.
    ///
    /// # Errors
    /// If a part is missing or malformed, or the value is a change such as `+10%` and `allows_change` is
    /// false.
    pub fn parse(text: &str, allows_change: bool) -> Result<Self, Error> {
        let threshold = Self::parse_parts(text, allows_change)
            .map_err(|error| error.context(format!("invalid threshold `{text}`")))?;
        let is_secret =
            |(key, value): &(String, String)| !value.starts_with('#') && redact_value(key, value) != *value;
        if threshold.selector.0.iter().any(is_secret) {
            return Err(Error::input("a threshold can't select rows by a credential")
                .hint("use the position of the value in its list, as in `{url=#1}`"));
        }
        Ok(threshold)
    }

    fn parse_parts(text: &str, allows_change: bool) -> Result<Self, Error> {
        let (subject, rest) = text.split_once(['<', '>']).ok_or_else(|| {
            Error::input("missing or unsupported operator")
                .hint("use <, <=, > or >=, as in `detection-p99 <= 15s`")
        })?;
        let is_upper = text[subject.len()..].starts_with('<');
        let is_strict = !rest.starts_with('=');

        let (name, selector) = Selector::split(subject).ok_or_else(|| {
            Error::input("malformed selector")
                .hint("use `key=value` pairs, as in `bandwidth{variant=delta} < 2kB/s`")
        })?;
        let metric = Metric::find(name).ok_or_else(|| match name.rsplit_once("-p") {
            Some((stem, digits))
                if digits.parse::<f64>().is_ok() && Metric::find(&format!("{stem}-p999")).is_some() =>
            {
                Error::input("unsupported percentile").hint(format!(
                    "use `{stem}-p90`, `{stem}-p95`, `{stem}-p99`, `{stem}-p999` or `{stem}-max`"
                ))
            }
            _ => Error::input(format!("unknown metric `{name}`")).hint(
                "try `convergence-p99 < 500ms` or `bandwidth < 20kB/s`; `rumormill keys metrics` lists the \
                 metrics",
            ),
        })?;

        let value = rest.strip_prefix('=').unwrap_or(rest).trim();
        let bound = if value.starts_with(['+', '-']) && value.ends_with('%') {
            if !allows_change {
                return Err(Error::input("a relative threshold needs a baseline")
                    .hint("use it with `rumormill diff`"));
            }
            Bound::Change(Unit::Fraction.parse(value)?)
        } else {
            // A write rate may have its unit, as in `200 writes/s`.
            let number = value.trim_end_matches("/s").trim_end_matches("writes").trim_end();
            Bound::Value(metric.unit.parse(if metric.group == MetricGroup::Load { number } else { value })?)
        };

        Ok(Self {
            metric,
            selector,
            is_upper,
            is_strict,
            bound,
            is_in_bits: value.to_lowercase().contains("bit"),
            omits_statistic: name != metric.name(),
            text: text.trim().to_owned(),
        })
    }

    /// Whether `value` passes. It is in the metric's unit, or a fraction if the threshold [is a
    /// change](Self::is_change).
    ///
    /// A lower bound never passes an upper threshold because the true value may be arbitrarily large.
    pub fn accepts(&self, value: f64, is_lower_bound: bool) -> bool {
        let bound = self.limit();
        match (self.is_upper, self.is_strict) {
            (true, _) if is_lower_bound => false,
            (true, true) => value < bound,
            (true, false) => value <= bound,
            (false, true) => value > bound,
            (false, false) => value >= bound,
        }
    }

    /// If this is an absolute upper bound on the latency of writes or crashes, the metric that counts those that
    /// never arrived. A percentile can look fine however many of the slowest are missing.
    pub fn missing_samples(&self) -> Option<Metric> {
        if !self.is_upper || self.is_change() || self.metric.statistic.is_none() {
            return None;
        }
        match self.metric.group {
            MetricGroup::Convergence => Some(metric::UNDELIVERED),
            MetricGroup::Detection => Some(metric::UNDETECTED),
            _ => None,
        }
    }

    /// Whether the bound limits how bad `metric` may get, which replaces the built-in rule for that metric.
    pub fn tolerates(&self, metric: Metric) -> bool {
        self.metric == metric && self.is_upper != (metric.better == Better::Higher)
    }

    /// Whether the bound is relative to an earlier result.
    pub const fn is_change(&self) -> bool {
        matches!(self.bound, Bound::Change(_))
    }

    /// The bound in the unit of the values that it [accepts](Self::accepts).
    pub const fn limit(&self) -> f64 {
        let (Bound::Value(bound) | Bound::Change(bound)) = self.bound;
        bound
    }

    /// The bound in the metric's unit, or `None` if it is relative.
    pub const fn value(&self) -> Option<f64> {
        if let Bound::Value(value) = self.bound { Some(value) } else { None }
    }

    /// The metric that the threshold applies to.
    pub const fn metric(&self) -> Metric {
        self.metric
    }

    /// The rows that the threshold applies to.
    pub const fn selector(&self) -> &Selector {
        &self.selector
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Value;

    fn parse(text: &str) -> Threshold {
        Threshold::parse(text, true).expect("a valid threshold")
    }

    #[test]
    fn operators_differ_only_at_the_bound() {
        for (operator, expected) in [
            ("<", [true, false, false]),
            ("<=", [true, true, false]),
            (">", [false, false, true]),
            (">=", [false, true, true]),
        ] {
            let threshold = parse(&format!("detection-p99 {operator} 15s"));
            assert_eq!(
                [14.0, 15.0, 16.0].map(|seconds| threshold.accepts(seconds, false)),
                expected,
                "{operator}"
            );
        }
    }

    #[test]
    fn a_lower_bound_can_only_prove_that_a_value_is_large() {
        assert!(!parse("convergence < 1h").accepts(1.0, true));
        assert!(parse("convergence > 1ms").accepts(1.0, true));
    }

    #[test]
    fn a_change_is_judged_only_if_every_possible_value_agrees() {
        let exact = Value::exact;
        let at_least = |number| Value { is_lower_bound: true, ..exact(number) };
        for (old, new, expected) in [
            (exact(10.0), exact(10.5), Some(true)),
            (exact(0.0), exact(0.0), Some(true)),
            (exact(0.0), exact(1.0), Some(false)),
            (exact(10.0), at_least(9.0), None),
            (exact(10.0), at_least(12.0), Some(false)),
            (at_least(10.0), exact(9.0), Some(true)),
            (at_least(10.0), exact(12.0), None),
            (at_least(10.0), at_least(10.0), None),
        ] {
            let verdict = |text| {
                let check = parse(text).check_change(String::new(), Some(old), Some(new));
                check.undecided.is_none().then_some(check.passed)
            };
            assert_eq!(verdict("recovery <= +10%"), expected, "{old:?} {new:?}");
            assert_eq!(verdict("recovery > +10%"), expected.map(|passes| !passes));
        }
    }

    #[test]
    fn a_signed_percentage_is_a_change() {
        let threshold = parse("bandwidth <= +10%");
        assert_eq!([0.09, 0.11].map(|change| threshold.accepts(change, false)), [true, false]);
        assert!(threshold.is_change());
        assert_eq!(parse("superseded <= 10%").value(), Some(0.1));
    }

    #[test]
    fn a_selector_has_any_number_of_pairs() {
        let threshold = parse("bandwidth{variant=delta, nodes = 1k} < 2kB/s");
        assert_eq!(threshold.value(), Some(2_000.0));
        assert_eq!(
            threshold.selector().0,
            [("variant".into(), "delta".into()), ("nodes".into(), "1k".into())]
        );
    }

    #[test]
    fn invalid_thresholds_have_distinct_errors() {
        for (text, expected) in [
            ("bandwidth = 1kB/s", "unsupported operator"),
            ("bandwidth{delta} < 1kB/s", "malformed selector"),
            ("bandwidth{variant=delta < 1kB/s", "malformed selector"),
            ("speed < 1s", "unknown metric `speed`"),
            ("convergence-p75 < 1s", "use `convergence-p90`"),
            ("bandwidth <= +10%", "needs a baseline"),
        ] {
            let error = Threshold::parse(text, false).expect_err(text).to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert!(Threshold::parse("bandwidth < 2s", false).is_err());
    }
}
