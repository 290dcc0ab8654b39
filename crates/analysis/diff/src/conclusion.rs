//! The overall outcome of a comparison, and the sentences that state it.

use std::collections::BTreeSet;

use itertools::Itertools;
use rumormill_report::layout::Tone;
use rumormill_results::{
    Metric, MetricGroup, Status, Summary, ThresholdResult, Undecided, Unit, significance::MIN_RUNS,
    text::list, units,
};
use serde::Serialize;

use crate::{ComparedMetric, Comparison, Failures, Finding, method::RENEWAL};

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

/// `reason` is `None` for metrics that were redefined.
fn not_compared(metrics: &[Metric], reason: Option<Undecided>) -> String {
    let names = metrics.iter().map(|metric| metric.name()).unique().collect_vec();
    let [verb, pronoun] = if names.len() == 1 { ["wasn't", "it"] } else { ["weren't", "them"] };
    let cause = match reason {
        None => format!("the baseline has an earlier definition of {pronoun}"),
        Some(Undecided::NotInBaseline) => format!("the baseline lacks {pronoun}"),
        Some(reason @ Undecided::LowerBound) => reason.to_string(),
    };
    format!("{} {verb} compared, because {cause}", list(&names))
}

impl Comparison {
    /// The conclusion, including what wasn't compared, and what to do if it is uncertain.
    pub(crate) fn outcome(&self, summary: &Summary) -> (String, String) {
        if let Some(outcome) = self.settings.outdated_baseline() {
            return outcome;
        }

        let (title, mut hint) = self.main_outcome(summary);
        let mut only_new = self.failures.undecided(Undecided::NotInBaseline).collect_vec();
        only_new.extend(self.diff.not_in_baseline.iter().map(|row| row.metric));
        let mut bounded = self.failures.undecided(Undecided::LowerBound).collect_vec();
        let open = self.diff.rows.iter().filter(|row| row.is_order_unknown || row.may_hide_traffic());
        bounded.extend(open.map(|row| row.metric));

        let (redefined, only_new): (Vec<_>, _) =
            only_new.into_iter().partition(|metric| self.diff.redefined.contains(metric));
        if !redefined.is_empty() && (hint.is_empty() || self.conclusion == Conclusion::NotInBaseline) {
            RENEWAL.clone_into(&mut hint);
        }

        let omitted = [
            (redefined, None),
            (only_new, Some(Undecided::NotInBaseline)),
            (bounded, Some(Undecided::LowerBound)),
        ];
        let omitted = omitted.into_iter().filter(|(metrics, _)| !metrics.is_empty());
        let omitted = omitted.map(|(metrics, reason)| not_compared(&metrics, reason)).join(". ");
        let title = match self.conclusion {
            _ if omitted.is_empty() => title,
            Conclusion::NotEvaluated | Conclusion::NotComparable => title,
            Conclusion::NotInBaseline | Conclusion::Bounded => format!("Undecided: {omitted}"),
            _ => format!("{title}. {omitted}"),
        };
        (title, hint)
    }

    fn main_outcome(&self, summary: &Summary) -> (String, String) {
        let [old, new] = self.diff.repetitions;
        let repetitions = if old.min(new) < MIN_RUNS { MIN_RUNS } else { 2 * old.min(new) };
        let repeat = format!("Measure both sides with `rumormill run --repetitions {repetitions}`");

        let is_worse = |finding| {
            self.diff.rows.iter().any(|row| row.finding == finding && row.direction() == Finding::Worse)
        };

        let worse: BTreeSet<_> = self.diff.regressions().map(|row| row.metric.name()).collect();
        let result = self.conclusion.describe(&self.failures, &Vec::from_iter(worse));

        let (result, hint) = match self.conclusion {
            Conclusion::Regression => return (self.only_regression().unwrap_or(result), String::new()),
            Conclusion::NoRegression if self.diff.regressions().next().is_some() => {
                return (result, String::new());
            }
            Conclusion::NoRegression if is_worse(Finding::TooFewRuns) => {
                ("The thresholds passed, with too few runs to evaluate anything else".to_owned(), repeat)
            }
            Conclusion::NoRegression if is_worse(Finding::NotSignificant) => {
                ("No significant regression, but noise could be hiding one".to_owned(), repeat)
            }
            Conclusion::NoRegression if self.diff.rows.iter().any(ComparedMetric::is_marked) => (
                "No regression, but values marked with ! were not evaluated".to_owned(),
                "To compare latencies, measure both sides with `rumormill run --on sim`".to_owned(),
            ),
            Conclusion::NoRegression => {
                let gain = self.largest_gain(summary);
                return (gain.map_or(result, |gain| format!("No regression: {gain}")), String::new());
            }
            Conclusion::NotEvaluated => (
                self.contrast(summary),
                "To make this comparison pass or fail, add --threshold or --only".to_owned(),
            ),
            Conclusion::TooFewRuns => {
                (result, format!("{repeat}, or set a threshold such as --threshold 'bandwidth <= +10%'"))
            }
            Conclusion::NotComparable if self.settings.has_other_duration => {
                (result, "Measure both sides with the same `rumormill run --duration`".to_owned())
            }
            conclusion => return (result, conclusion.remedy(&self.failures)),
        };
        (result, hint + ".")
    }

    /// The size of the regression, if nothing else failed.
    fn only_regression(&self) -> Option<String> {
        let row = self.diff.regressions().find(|row| self.tone(row) == Some(Tone::Bad))?;
        let failed = self.thresholds.iter().flat_map(|result| &result.checks).filter(|check| !check.passed);
        let change = units::percent(row.change?.abs());
        let is_exact = !row.old_is_bound && !row.new_is_bound;
        (failed.count() == 1 && is_exact).then(|| format!("{} regressed by {change}", row.metric))
    }
}
