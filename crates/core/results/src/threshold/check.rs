//! The outcome of a threshold in each row that it selects.

use std::fmt;

use rumormill_protocol::Error;
use serde::{Deserialize, Serialize};

use crate::{
    Metric, Point, Selector, Threshold, Unit, Value,
    units::{FROM_ZERO, pluralize},
};

/// A threshold's outcome across all rows that it applies to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ThresholdResult {
    /// What was checked, which files hold as the user wrote it.
    pub threshold: Requirement,
    /// Whether every check passed.
    pub passed: bool,
    /// One check per selected row.
    pub checks: Vec<Check>,
    /// Whether this is an [implied check](crate::GATED_LOSSES) on lost data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_implied: bool,
}

impl ThresholdResult {
    /// Combines the checks of a threshold.
    pub fn new(threshold: impl Into<Requirement>, checks: Vec<Check>) -> Self {
        let passed = checks.iter().all(|check| check.passed);
        Self { threshold: threshold.into(), passed, checks, is_implied: false }
    }

    /// Whether some check has failed, rather than being [undecided](Check::undecided).
    pub fn has_failed(&self) -> bool {
        self.checks.iter().any(Check::has_failed)
    }

    /// The failed check that is furthest on the wrong side, among the selected ones. Those without a value come last.
    pub fn worst_failure(&self, is_selected: impl Fn(&Check) -> bool) -> Option<&Check> {
        let sign = if self.parsed().is_none_or(|threshold| threshold.is_upper) { -1.0 } else { 1.0 };
        let margin = |check: &Check| check.value.map_or(f64::INFINITY, |value| sign * value);
        let failed = self.checks.iter().filter(|check| !check.passed && is_selected(check));
        failed.min_by(|left, right| margin(left).total_cmp(&margin(right)))
    }

    /// Why this is checked although the user didn't ask for it, and how to relax it. Otherwise empty.
    pub fn explanation(&self) -> String {
        match self.parsed() {
            Some(threshold) if self.is_implied => {
                format!(" (implied check; to allow a total of N, add '{} <= N')", threshold.metric())
            }
            _ => String::new(),
        }
    }

    /// The user's threshold, unless this is one of `diff`'s own rules.
    pub const fn parsed(&self) -> Option<&Threshold> {
        if let Requirement::Threshold(threshold) = &self.threshold { Some(threshold) } else { None }
    }

    /// The metric that was checked. The rules of `diff` lose theirs when they are saved.
    pub fn metric(&self) -> Option<Metric> {
        match &self.threshold {
            Requirement::Threshold(threshold) => Some(threshold.metric()),
            Requirement::NoRegression(metric) | Requirement::Measured(metric) => Some(*metric),
            Requirement::EveryRow | Requirement::NoDefect(_) | Requirement::Described(_) => None,
        }
    }

    /// Formats the value of one of the checks, with enough digits to show on which side of the limit it is.
    pub fn show(&self, check: &Check) -> String {
        if let Some(reason) = check.undecided {
            return reason.to_string();
        }
        if check.is_from_zero {
            return FROM_ZERO.to_owned();
        }
        let Some(number) = check.value else { return "not measured".to_owned() };
        let mut text = match self.parsed() {
            Some(threshold) => check.unit.show_against(number, threshold.limit()),
            None => check.unit.show(number),
        };
        if check.is_lower_bound {
            text.insert_str(0, "> ");
        }
        if check.is_invalid {
            text += " !";
        }

        if let Some(samples) = check.insufficient_sample_count {
            text += &format!(" from only {}", pluralize(samples, "sample", "samples"));
        }
        if let Some(MissingSamples { metric, count }) = &check.missing_samples {
            text += &format!(", but {}", metric.counted(*count));
        }
        if check.is_stopped {
            text += " when stopped";
        }
        text
    }
}

/// A threshold, or one of `diff`'s own rules.
#[derive(Clone, Debug, PartialEq, derive_more::Display, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Requirement {
    /// A bound that the user has set.
    Threshold(Box<Threshold>),
    /// The metric must not get worse. Its checks hold the relative change.
    #[display("{_0} must not regress")]
    NoRegression(Metric),
    /// The new result must have the metric.
    #[display("{_0} must be measured")]
    Measured(Metric),
    /// The new result must have all rows of the baseline.
    #[display("every row must be measured")]
    EveryRow,
    /// The new nodes must not invalidate a run with this [code](crate::code::NODE_DEFECTS).
    #[display("{_0} must not occur")]
    NoDefect(String),
    /// One of these rules, as it was read from a file.
    Described(String),
}

impl From<&Threshold> for Requirement {
    fn from(threshold: &Threshold) -> Self {
        Self::Threshold(threshold.clone().into())
    }
}

impl From<String> for Requirement {
    fn from(saved: String) -> Self {
        Threshold::parse(&saved, true)
            .map_or(Self::Described(saved), |threshold| Self::Threshold(threshold.into()))
    }
}

impl From<Requirement> for String {
    fn from(requirement: Requirement) -> Self {
        requirement.to_string()
    }
}

/// One threshold in one row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Check {
    /// The name of the row.
    pub row: String,
    /// Whether the value meets the threshold.
    pub passed: bool,
    /// The observed value, or `None` if the metric wasn't measured.
    pub value: Option<f64>,
    /// The unit of the value.
    pub unit: Unit,
    /// Whether the true value may be larger.
    pub is_lower_bound: bool,
    /// Whether the value comes from an incomplete run or an overloaded machine.
    pub is_invalid: bool,
    /// Whether the value is a change from 0. That is infinite, so files have `null` instead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_from_zero: bool,
    /// Whether the row was stopped early, so that it can't pass whatever the value.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stopped: bool,
    /// The sample count, if the value is a percentile that has too few samples to be reliable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub insufficient_sample_count: Option<u64>,
    /// Set if a latency threshold failed because some events never arrived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_samples: Option<MissingSamples>,
    /// Set if `diff` can't tell whether the threshold is met. The check then hasn't passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undecided: Option<Undecided>,
}

/// Why `diff` can't judge a metric, starting with the gravest reason.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display, Serialize, Deserialize,
)]
#[serde(rename_all = "snake_case")]
pub enum Undecided {
    /// Only the new result has the metric.
    #[display("not in the baseline")]
    NotInBaseline,
    /// The two results have different method versions, which define the metric differently.
    #[display("redefined")]
    Redefined,
    /// The outcome depends on a value that is only a lower bound.
    #[display("only a lower bound is known")]
    LowerBound,
    /// A value is marked with `!`.
    #[display("depends on the machine")]
    Marked,
    /// The runs can't tell the change from noise.
    #[display("too few runs")]
    TooFewRuns,
}

/// Writes that were never delivered, or crashes that were never detected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingSamples {
    /// The metric that counts them.
    pub metric: Metric,
    /// Their number, summed over the runs.
    pub count: u64,
}

impl Check {
    /// Records that `value`, which is in `unit`, has passed or failed.
    pub fn new(row: String, passed: bool, value: Option<Value>, unit: Unit) -> Self {
        Self {
            row,
            passed,
            value: value.map(|value| value.number),
            unit,
            is_lower_bound: value.is_some_and(|value| value.is_lower_bound),
            is_invalid: value.is_some_and(|value| value.is_invalid),
            is_from_zero: false,
            is_stopped: false,
            insufficient_sample_count: None,
            missing_samples: None,
            undecided: None,
        }
    }

    /// Records that a relative change has passed or failed.
    pub fn of_change(row: String, passed: bool, change: Value) -> Self {
        Self {
            is_from_zero: change.number.is_infinite(),
            ..Self::new(row, passed, Some(change), Unit::Fraction)
        }
    }

    /// Records that there is no verdict on the change in a row.
    pub fn undecided(row: String, reason: Undecided) -> Self {
        Self { undecided: Some(reason), ..Self::new(row, false, None, Unit::Fraction) }
    }

    /// Whether it is known not to pass.
    pub const fn has_failed(&self) -> bool {
        !self.passed && self.undecided.is_none()
    }
}

/// Checks that a threshold's selector matches at least one of these rows, given by their points and variants.
///
/// # Errors
/// If it matches none.
pub fn check_selector<'a>(
    threshold: &impl fmt::Display,
    selector: &Selector,
    rows: impl IntoIterator<Item = (&'a Point, &'a str)>,
) -> Result<(), Error> {
    let mut choices = Vec::new();
    let mut has_row = false;
    let mut unknown: Vec<_> = selector.0.iter().filter(|(key, _)| key != "variant").collect();
    for (point, variant) in rows {
        has_row |= point.is_selected(variant, selector);
        unknown.retain(|(key, value)| point.find(key, value).is_none());
        if has_row && unknown.is_empty() {
            return Ok(());
        }

        choices.push(format!("variant={variant}"));
        choices.extend(point.pairs().map(|(key, value)| format!("{}={value}", point.short_key(key))));
    }

    choices.sort();
    choices.dedup();
    Err(Error::input(format!("threshold `{threshold}` matches no rows"))
        .hint(format!("available selectors: {}", choices.join(", "))))
}
