//! The overall outcome of a comparison.

use rumormill_results::{Metric, MetricGroup, Status, ThresholdResult, Undecided, Unit, text::list};
use serde::Serialize;

use crate::Failures;

/// The overall outcome of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Conclusion {
    /// None of the evaluated metrics regressed.
    NoRegression,
    /// A metric regressed, a metric or a row vanished, or a threshold failed.
    Regression,
    /// Two settings were compared without thresholds, so any trade-off is left to the user.
    NotEvaluated,
    /// The results differ in the cluster, the network or the workload.
    NotComparable,
    /// The results differ, but there are too few runs to tell a change from noise.
    TooFewRuns,
    /// Nothing regressed, but a threshold or `--only` refers to a value that is marked with `!`.
    Marked,
    /// Nothing failed, but a lower bound could hide a regression in the bandwidth or in a metric that the user named.
    Bounded,
    /// Nothing failed, but a threshold or `--only` names a metric that the old result lacks.
    NotInBaseline,
}

impl Conclusion {
    /// A definite failure outweighs any check that can't be judged.
    pub(crate) fn from_thresholds(results: &[ThresholdResult]) -> Self {
        let open: Vec<_> =
            results.iter().flat_map(|result| &result.checks).filter(|check| !check.passed).collect();
        let is_undecided = |reason| open.iter().any(|check| check.undecided == Some(reason));
        if open.is_empty() {
            Self::NoRegression
        } else if open.iter().any(|check| check.has_failed() && !check.is_invalid) {
            Self::Regression
        } else if is_undecided(Undecided::NotInBaseline) {
            Self::NotInBaseline
        } else if is_undecided(Undecided::LowerBound) {
            Self::Bounded
        } else {
            Self::Marked
        }
    }

    pub(crate) const fn status(self, has_thresholds: bool) -> Status {
        match self {
            Self::NoRegression if has_thresholds => Status::Pass,
            Self::NoRegression | Self::NotEvaluated => Status::Ok,
            Self::Regression => Status::Fail,
            Self::NotComparable | Self::TooFewRuns | Self::Marked | Self::Bounded | Self::NotInBaseline => {
                Status::Invalid
            }
        }
    }

    /// The result in one line. `worse` names the metrics that the table marks as worse.
    pub(crate) fn describe(self, failures: &Failures, worse: &[String]) -> String {
        let text = match self {
            Self::NoRegression if worse.is_empty() => "No regression",
            Self::NoRegression => &format!("{} got worse, but all thresholds passed", list(worse)),
            Self::Regression => &failures.to_string(),
            Self::NotEvaluated => "Not evaluated",
            Self::NotInBaseline => "Undecided: the baseline lacks a metric that a threshold names",
            Self::TooFewRuns => "Undecided: too few runs to tell a change from noise",
            Self::Bounded => "Undecided: only a lower bound is known",
            Self::Marked => "Undecided: values marked with ! depend on the machine",
            Self::NotComparable => "Not comparable: the backend, cluster, network, workload or sweep differs",
        };
        text.to_owned()
    }

    /// How to get a verdict on the checks that have none. Empty for the other conclusions.
    pub(crate) fn remedy(self, failures: &Failures) -> String {
        let metrics: Vec<_> = failures.undecided(Undecided::LowerBound).collect();
        let needs_every_write =
            |metric: &Metric| metric.group == MetricGroup::Convergence && metric.base() != *metric;

        let text = match self {
            Self::NotInBaseline => "Use a baseline that has the metric, or remove the check.",
            Self::Bounded if metrics.iter().all(|metric| metric.unit == Unit::Rate) => {
                "Lengthen `--duration` on both sides, so that the last writes spread while bytes are counted."
            }
            Self::Bounded if metrics.iter().any(needs_every_write) => {
                "Lengthen `phases.cool_down` on both sides. If a few writes never arrive, check convergence-p50 instead."
            }
            Self::Bounded => "Lengthen `phases.cool_down` on both sides, so that the runs can finish.",
            _ => "",
        };
        text.to_owned()
    }
}
