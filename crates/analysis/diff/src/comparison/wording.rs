//! The sentences that state the outcome of a comparison.

use std::collections::BTreeSet;

use itertools::Itertools;
use rumormill_report::layout::Tone;
use rumormill_results::{Metric, Summary, Undecided, significance::MIN_RUNS, text::list, units};

use crate::{ComparedMetric, Comparison, Finding, conclusion::Conclusion, method::RENEWAL};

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
