//! Names what made a comparison fail.

use std::{collections::BTreeSet, fmt};

use rumormill_results::{Check, Metric, Requirement, ThresholdResult, Undecided, Unit, text::list};

/// The metrics, rows and thresholds that failed. `Display` names them in one line.
#[derive(Clone, Debug, Default)]
pub struct Failures {
    regressed: Vec<String>,
    vanished: Vec<String>,
    thresholds: Vec<String>,
    /// The metric and the row of each failed check.
    checks: BTreeSet<(String, String)>,
    /// The metrics that the user asked for, but that can't be judged.
    undecided: Vec<(Metric, Undecided)>,
}

/// The outcomes of the user's thresholds, followed by a failed one for each built-in rule that was broken.
#[derive(Debug, Default)]
pub(crate) struct Outcomes {
    pub(crate) results: Vec<ThresholdResult>,
    pub(crate) failures: Failures,
}

impl Outcomes {
    pub(crate) fn add_threshold(&mut self, metric: Metric, result: ThresholdResult) {
        self.failures.add_checks(&metric.name(), &result.checks);
        self.failures
            .undecided
            .extend(result.checks.iter().filter_map(|check| Some((metric, check.undecided?))));
        if result.has_failed() {
            self.failures.thresholds.push(format!("'{}'", result.threshold));
        }
        self.results.push(result);
    }

    /// Adds the failed checks of a metric, if there are any.
    pub(crate) fn add_regression(&mut self, metric: &str, checks: Vec<Check>) {
        if !checks.is_empty() {
            self.failures.regressed.push(metric.to_owned());
            self.failures.add_checks(metric, &checks);
            self.results.push(ThresholdResult::new(Requirement::NoRegression(metric.to_owned()), checks));
        }
    }

    /// Adds the checks that failed because the new side lacks a metric or a row, if there are any.
    pub(crate) fn add_vanished(&mut self, subject: &str, checks: Vec<Check>) {
        if !checks.is_empty() {
            self.failures.vanished.push(subject.to_owned());
            self.results.push(ThresholdResult::new(
                Requirement::Described(format!("{subject} must be measured")),
                checks,
            ));
        }
    }

    /// Fails the rows that only the old side has.
    pub(crate) fn add_vanished_rows(&mut self, rows: &[String]) {
        for row in rows {
            let check = Check::new(row.clone(), false, None, Unit::Count);
            self.add_vanished(&format!("row {row}"), vec![check]);
        }
    }
}

impl Failures {
    fn add_checks(&mut self, metric: &str, checks: &[Check]) {
        let failed = checks.iter().filter(|check| check.has_failed());
        self.checks.extend(failed.map(|check| (metric.to_owned(), check.row.clone())));
    }

    /// The metrics that can't be judged for this reason.
    pub(crate) fn undecided(&self, reason: Undecided) -> impl Iterator<Item = Metric> {
        self.undecided.iter().filter(move |(_, own)| *own == reason).map(|(metric, _)| *metric)
    }

    pub(crate) fn contains(&self, metric: &str, row: &str) -> bool {
        self.checks.contains(&(metric.to_owned(), row.to_owned()))
    }
}

impl fmt::Display for Failures {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        for (names, verb) in
            [(&self.regressed, "regressed"), (&self.vanished, "vanished"), (&self.thresholds, "failed")]
        {
            if !names.is_empty() {
                parts.push(format!("{} {verb}", list(names)));
            }
        }
        out.write_str(&parts.join("; "))
    }
}
