//! The thresholds of a load test: those that define a passing step, and those on the sustained rate.

use std::fmt;

use rumormill_harness::Error;
use rumormill_metrics::{MetricGroup, Selector, Threshold};
use rumormill_protocol::{Unit, parse_fraction, parse_number};
use rumormill_report::summary::{Point, check_selector};

/// Applies to every row that has no threshold on convergence latency.
const DEFAULT_THRESHOLD: &str = "convergence-p99 <= 1s";
const SUSTAINED: &str = "sustained";

/// The thresholds of a load test.
#[derive(Clone, Debug, Default)]
pub struct LoadThresholds {
    /// Thresholds that a step must meet to pass.
    pub step: Vec<Threshold>,
    /// Thresholds on the sustained rate.
    pub sustained: Vec<RateThreshold>,
}

impl LoadThresholds {
    /// Parses the thresholds of a scenario.
    ///
    /// # Errors
    /// If one is malformed or relative.
    pub fn parse(texts: &[String]) -> Result<Self, Error> {
        let mut thresholds = Self::default();
        for text in texts {
            if text.trim_start().starts_with(SUSTAINED) {
                thresholds.sustained.push(RateThreshold::parse(text, false)?);
            } else {
                thresholds.step.push(Threshold::parse(text, false).map_err(Error::bad_input)?);
            }
        }
        Ok(thresholds)
    }

    /// Checks that every threshold selects at least one of these rows.
    ///
    /// # Errors
    /// If one doesn't.
    pub fn check_selectors(&self, rows: &[(&Point, &str)]) -> Result<(), Error> {
        for threshold in &self.step {
            check_selector(threshold, threshold.selector(), rows.iter().copied())
                .map_err(Error::bad_input)?;
        }
        for threshold in &self.sustained {
            check_selector(threshold, &threshold.selector, rows.iter().copied()).map_err(Error::bad_input)?;
        }
        Ok(())
    }

    /// The thresholds of one row, including the default.
    pub(crate) fn select(&self, point: &Point, variant: &str) -> Self {
        let mut selected = self.clone();
        selected.step.retain(|threshold| point.is_selected(variant, threshold.selector()));
        selected.sustained.retain(|threshold| point.is_selected(variant, &threshold.selector));

        if !selected
            .step
            .iter()
            .map(Threshold::metric)
            .any(|metric| metric.group == MetricGroup::Convergence && metric.unit == Unit::Micros)
        {
            selected.step.push(Threshold::parse(DEFAULT_THRESHOLD, false).expect("the default is valid"));
        }
        selected
    }
}

/// A minimum for the sustained rate, such as `sustained >= 200` or `sustained >= -10%`.
#[derive(Clone, Debug)]
pub struct RateThreshold {
    /// The rows to which the threshold applies.
    pub selector: Selector,
    bound: RateBound,
    /// Whether a rate equal to the bound fails.
    is_strict: bool,
    text: String,
}

#[derive(Clone, Copy, Debug)]
enum RateBound {
    WritesPerSecond(f64),
    /// The change from an earlier result: -0.1 means 10% less.
    Change(f64),
}

impl RateThreshold {
    /// Parses a threshold. A change such as `-10%` needs `allows_change`.
    ///
    /// # Errors
    /// If `text` is not a lower bound on `sustained`.
    pub fn parse(text: &str, allows_change: bool) -> Result<Self, Error> {
        Self::read(text.trim(), allows_change).ok_or_else(|| {
            let or_change = if allows_change { " or 'sustained >= -10%'" } else { "" };
            Error::BadInput(format!(
                "invalid threshold `{text}`\n\
                 hint: expected a minimum rate, such as 'sustained >= 200'{or_change}"
            ))
        })
    }

    fn read(text: &str, allows_change: bool) -> Option<Self> {
        let (subject, rest) = text.split_once('>')?;
        let (_, selector) = Selector::split(subject).filter(|(name, _)| *name == SUSTAINED)?;

        let value = rest.trim_start_matches('=').trim();
        let bound = if allows_change && value.starts_with(['+', '-']) {
            RateBound::Change(parse_fraction(value).ok()?)
        } else {
            let number = value.trim_end_matches("/s").trim_end_matches("writes").trim_end();
            RateBound::WritesPerSecond(parse_number(number).ok().filter(|rate| *rate >= 0.0)?)
        };
        Some(Self { selector, bound, is_strict: !rest.starts_with('='), text: text.to_owned() })
    }

    /// Whether a rate passes. Only a relative threshold uses `old_rate`.
    pub fn accepts(&self, rate: f64, old_rate: f64) -> bool {
        let minimum = match self.bound {
            RateBound::WritesPerSecond(minimum) => minimum,
            RateBound::Change(change) => old_rate + old_rate * change,
        };
        if self.is_strict { rate > minimum } else { rate >= minimum }
    }
}

/// The threshold as the user wrote it.
impl fmt::Display for RateThreshold {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rows_without_a_latency_threshold_get_the_default() {
        let texts = ["sustained >= 1,200 writes/s", "convergence{variant=delta} < 9s"].map(str::to_owned);
        let thresholds = LoadThresholds::parse(&texts).expect("valid thresholds");

        for (variant, expected) in [("delta", texts[1].as_str()), ("delta-tree", DEFAULT_THRESHOLD)] {
            let selected = thresholds.select(&Point::default(), variant);
            assert_eq!(selected.step.iter().map(Threshold::to_string).collect::<Vec<_>>(), [expected]);
            assert_eq!(
                [1_100.0, 1_200.0].map(|rate| selected.sustained[0].accepts(rate, 0.0)),
                [false, true]
            );
        }
    }

    #[test]
    fn relative_thresholds_require_a_comparison() {
        let threshold = RateThreshold::parse("sustained >= -10%", true).expect("a valid threshold");
        assert_eq!([89.0, 90.0].map(|rate| threshold.accepts(rate, 100.0)), [false, true]);
        assert!(RateThreshold::parse("sustained >= -10%", false).is_err());
        assert!(RateThreshold::parse("sustained <= 200", false).is_err());
    }
}
