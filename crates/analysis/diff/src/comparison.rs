//! Decides whether the new result is worse than the old one.

mod wording;

use itertools::Itertools;
use rumormill_results::{Invocation, Report, Status, ThresholdResult, metric::RegressionRule};
use rumormill_scenario::Protocols;

use crate::{
    ComparedMetric, ComparedPoint, Conclusion, Diff, Failures, Finding, InvalidResults, ReadRecording,
    SettingDifferences, Sides, comparable,
    criteria::Criteria,
    failures::Outcomes,
    method, regression,
    report::{self, find_row},
    sides::row_name,
    thresholds,
};

/// A comparison of two `run` or `compare` results.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// The overall outcome.
    pub conclusion: Conclusion,
    /// The per-metric changes.
    pub diff: Diff,
    /// The user's thresholds, followed by a failed entry for each regression that they don't cover.
    pub thresholds: Vec<ThresholdResult>,
    /// The names of those that failed.
    pub failures: Failures,
    /// The conclusion as a status.
    pub status: Status,
    /// The differences between the scenarios.
    pub settings: SettingDifferences,
    /// The runs, paired by sweep point and variant.
    pub sides: Sides<Vec<ComparedPoint>>,
    pub(crate) both_sides: Report,
}

impl Comparison {
    /// Compares two results. `protocols` supplies the `[node]` defaults.
    ///
    /// # Errors
    /// If a result is not valid.
    pub fn of_results(
        sides: Sides<Vec<ComparedPoint>>,
        criteria: &Criteria,
        protocols: &Protocols,
        read_recording: ReadRecording<'_>,
    ) -> Result<Self, InvalidResults> {
        let mut comparison = Self::new(sides, criteria, protocols, read_recording)?;
        if !comparison.settings.experiment_settings.is_empty() {
            comparison.skip_evaluation(Conclusion::NotComparable);
        }
        Ok(comparison)
    }

    /// Compares two settings of one experiment, as returned by [`crate::split_by_setting`]. The comparison
    /// passes or fails only if `criteria` has thresholds or selects metrics.
    ///
    /// # Errors
    /// If a result is not valid.
    pub fn of_settings(
        sides: Sides<Vec<ComparedPoint>>,
        criteria: &Criteria,
        protocols: &Protocols,
        read_recording: ReadRecording<'_>,
    ) -> Result<Self, InvalidResults> {
        let mut comparison = Self::new(sides, criteria, protocols, read_recording)?;
        if !criteria.is_explicit() {
            comparison.skip_evaluation(Conclusion::NotEvaluated);
        }
        Ok(comparison)
    }

    fn skip_evaluation(&mut self, conclusion: Conclusion) {
        self.conclusion = conclusion;
        self.status = conclusion.status(false);
        self.thresholds.clear();
        self.failures = Failures::default();
    }

    fn new(
        mut sides: Sides<Vec<ComparedPoint>>,
        criteria: &Criteria,
        protocols: &Protocols,
        read_recording: ReadRecording<'_>,
    ) -> Result<Self, InvalidResults> {
        comparable::check_verdicts(&sides.old, &sides.new)?;
        let mut settings = comparable::pair(&mut sides, protocols);

        let variants = sides.as_ref().map(|points| node_kinds(points));
        if settings.node_settings.is_empty() {
            settings.node_settings.extend(variants.difference("the variant"));
        }

        let redefined = method::redefined(&sides);
        let both_sides = report::collect(&sides, &redefined, read_recording);
        for saved in sides.old.iter_mut().flat_map(|point| &mut point.saved) {
            method::remove(&redefined, &mut saved.run);
        }

        let diff = Diff { redefined, ..regression::evaluate(&sides, criteria) };
        let mut outcomes = thresholds::evaluate(criteria, &diff, &sides, &both_sides.summary);
        outcomes.add_vanished_rows(&settings.vanished_rows);
        let Outcomes { results: thresholds, failures } = outcomes;

        // Thresholds let a comparison of few runs go ahead, but can't vouch for another metric in `--only`, or for
        // a safety violation that has grown.
        let needs_test = |row: &ComparedMetric| {
            let is_less_safe =
                row.metric.regression_rule() == Some(RegressionRule::Safety) && row.new > row.old;
            thresholds.is_empty()
                || (is_less_safe || criteria.only.contains(&row.metric))
                    && !thresholds::has_threshold(row, &thresholds)
        };
        let conclusion = match Conclusion::from_thresholds(&thresholds) {
            Conclusion::NoRegression
                if diff.rows.iter().any(|row| row.finding == Finding::TooFewRuns && needs_test(row)) =>
            {
                Conclusion::TooFewRuns
            }
            Conclusion::NoRegression if diff.rows.iter().any(ComparedMetric::may_hide_traffic) => {
                Conclusion::Bounded
            }
            conclusion => conclusion,
        };
        let status = conclusion.status(criteria.is_explicit());
        Ok(Self { conclusion, diff, thresholds, failures, status, settings, sides, both_sides })
    }
}

/// Lists the distinct sync strategies, using the protocol name for variants that have none.
fn node_kinds(points: &[ComparedPoint]) -> String {
    let runs = points.iter().flat_map(ComparedPoint::runs);
    let kinds = runs.map(|run| {
        run.details.strategy.as_ref().map_or(run.labels.protocol.as_str(), |strategy| &strategy.name)
    });
    kinds.sorted().dedup().join(", ")
}

impl Comparison {
    /// The summary of both sides, with the outcome of the comparison.
    pub fn report(&self, invocation: Invocation) -> Report {
        let mut report = self.both_sides.clone();
        let summary = &mut report.summary;
        summary.invocation = invocation;
        summary.status = self.status;
        summary.thresholds.clone_from(&self.thresholds);

        for point in &self.sides.new {
            for variant in point.variant_names() {
                let name = row_name(&point.name, variant);
                let checks = self
                    .thresholds
                    .iter()
                    .flat_map(|result| &result.checks)
                    .filter(|check| check.row == name);
                if let Some(row) = find_row(summary, "new", point, variant) {
                    summary.rows[row].status = checks
                        .filter(|check| check.undecided.is_none())
                        .map(|check| Status::from_passed(check.passed))
                        .max()
                        .unwrap_or_default();
                }
            }
        }

        summary.conclusion = Some(self.outcome(summary).0);
        report
    }
}
