//! The outcome of a threshold in each row that it selects.

use std::{collections::BTreeSet, fmt};

use rumormill_protocol::Error;
use serde::{Deserialize, Serialize};

use crate::{
    GATED_LOSSES, Metric, Metrics, Point, Row, Selector, Status, Threshold, Unit, Value, code,
    units::pluralize,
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
    /// Whether the user's other thresholds [imply](GATED_LOSSES) this one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_implied: bool,
}

impl ThresholdResult {
    /// Combines the checks of a threshold.
    pub fn new(threshold: impl Into<Requirement>, checks: Vec<Check>) -> Self {
        let passed = checks.iter().all(|check| check.passed);
        Self { threshold: threshold.into(), passed, checks, is_implied: false }
    }

    /// The [implied thresholds](GATED_LOSSES) that fail. Each row is given by its name, its metrics and the
    /// thresholds that select it.
    pub fn failed_losses(rows: &[(String, &Metrics, Vec<&Threshold>)]) -> Vec<Self> {
        let mut results = Vec::new();
        for metric in GATED_LOSSES {
            let mut checks = Vec::new();
            for (name, metrics, thresholds) in rows {
                let has_own = thresholds.iter().any(|threshold| threshold.metric() == metric);
                if let Some(value) = metrics.get(metric).filter(|_| !has_own) {
                    checks.push(Check::new(name.clone(), value.number == 0.0, Some(value), metric.unit));
                }
            }

            let threshold =
                Threshold::parse(&format!("{metric} <= 0"), false).expect("the threshold is valid");
            results.push(Self { is_implied: true, ..Self::new(&threshold, checks) });
        }
        results.retain(|result| !result.passed);
        results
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
                format!(
                    " (implied by the other thresholds; to allow a total of N, add '{} <= N')",
                    threshold.metric()
                )
            }
            _ => String::new(),
        }
    }

    /// The user's threshold, unless this is one of `diff`'s own rules.
    pub const fn parsed(&self) -> Option<&Threshold> {
        if let Requirement::Threshold(threshold) = &self.threshold { Some(threshold) } else { None }
    }

    /// Formats the value of one of the checks, with enough digits to show on which side of the limit it is.
    pub fn show(&self, check: &Check) -> String {
        if let Some(reason) = check.undecided {
            return reason.to_string();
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
    /// The metric with this name must not get worse.
    #[display("{_0} must not regress")]
    NoRegression(String),
    /// Any other rule, or one that was read from a file.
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

/// Why `diff` can't judge a threshold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Undecided {
    /// Only the new result has the metric.
    #[display("not in the baseline")]
    NotInBaseline,
    /// The outcome depends on a value that is only a lower bound.
    #[display("only a lower bound is known")]
    LowerBound,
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
            is_stopped: false,
            insufficient_sample_count: None,
            missing_samples: None,
            undecided: None,
        }
    }

    /// Records that there is no verdict on a row.
    pub fn undecided(row: String, reason: Undecided, unit: Unit) -> Self {
        Self { undecided: Some(reason), ..Self::new(row, false, None, unit) }
    }

    /// Checks a relative threshold against the values that the two results have.
    pub fn of_change(row: String, threshold: &Threshold, old: Option<Value>, new: Option<Value>) -> Self {
        let unit = Unit::Fraction;
        let Some(new) = new else { return Self::new(row, false, None, unit) };
        let Some(old) = old else { return Self::undecided(row, Undecided::NotInBaseline, unit) };

        let change = new.change_from(old);
        match threshold.accepts_change(old, new) {
            Some(passes) => Self::new(row, passes && !change.is_invalid, Some(change), unit),
            None => Self::undecided(row, Undecided::LowerBound, unit),
        }
    }

    /// Whether it is known not to pass.
    pub const fn has_failed(&self) -> bool {
        !self.passed && self.undecided.is_none()
    }

    /// Fails this check of `threshold` if the row has [missing samples](Threshold::missing_samples), unless one
    /// of the row's own thresholds says how many may be missing.
    #[must_use]
    pub fn require_all_samples<'a>(
        mut self,
        threshold: &Threshold,
        values: &Metrics,
        mut row_thresholds: impl Iterator<Item = &'a Threshold>,
    ) -> Self {
        let Some(metric) = threshold.missing_samples() else { return self };
        let count = values.count(metric);

        if count > 0 && !row_thresholds.any(|other| other.tolerates(metric)) {
            self.passed = false;
            self.missing_samples = Some(MissingSamples { metric, count });
        }
        self
    }
}

/// Checks the thresholds and those that they imply, and updates the status of the rows.
pub(crate) fn evaluate_all(thresholds: &[Threshold], rows: &mut [Row]) -> Vec<ThresholdResult> {
    let mut results: Vec<_> =
        thresholds.iter().map(|threshold| evaluate(threshold, thresholds, rows)).collect();
    if thresholds.is_empty() {
        return results;
    }

    let selecting = |row: &Row| {
        thresholds
            .iter()
            .filter(|threshold| row.point.is_selected(&row.variant, threshold.selector()))
            .collect()
    };
    let gated: Vec<_> = rows.iter().map(|row| (row.name(), &row.metrics, selecting(row))).collect();
    let losses = ThresholdResult::failed_losses(&gated);

    let checks = losses.iter().flat_map(|result| &result.checks);
    let lossy: BTreeSet<_> = checks.filter(|check| !check.passed).map(|check| &check.row).collect();
    for row in rows.iter_mut().filter(|row| lossy.contains(&row.name())) {
        row.status = row.status.max(Status::Fail);
    }
    results.extend(losses);
    results
}

/// Checks each selected row's aggregate and updates its status. A missing or invalid value fails.
fn evaluate(threshold: &Threshold, all: &[Threshold], rows: &mut [Row]) -> ThresholdResult {
    let metric = threshold.metric();
    let mut checks = Vec::new();
    for row in rows.iter_mut().filter(|row| row.point.is_selected(&row.variant, threshold.selector())) {
        let value = row.metrics.get(metric);
        // A latency that is only marked for scheduling delay is still what the nodes experienced.
        let accepts_marks =
            row.status != Status::Invalid && !row.warnings.iter().any(|code| code == code::CLOCK_UNCERTAINTY);
        // However much was left to send, no node can exceed its link.
        let link_limit = row.cluster().and_then(|cluster| cluster.network.node_bytes_per_second_max());
        let is_capped =
            metric.is_node_bandwidth() && link_limit.is_some_and(|limit| threshold.accepts(limit, false));
        let passed = value.is_some_and(|value| {
            (accepts_marks || !value.is_invalid)
                && threshold.accepts(value.number, value.is_lower_bound && !is_capped)
        });

        let row_thresholds = all.iter().filter(|other| row.point.is_selected(&row.variant, other.selector()));
        let is_stopped = row.status == Status::Stopped;
        let check = Check {
            is_stopped,
            insufficient_sample_count: row.samples.too_few_for(metric),
            ..Check::new(row.name(), passed && !is_stopped, value, metric.unit)
        };
        let check = check.require_all_samples(threshold, &row.metrics, row_thresholds);

        row.status = row.status.max(Status::from_passed(check.passed));
        checks.push(check);
    }
    ThresholdResult::new(threshold, checks)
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
