//! Decides whether the new result is worse than the old one.

use itertools::Itertools;
use rumormill_results::{Metric, Report, Status, Threshold, ThresholdResult};
use rumormill_scenario::Protocols;
use serde::Serialize;

use crate::{
    ComparedMetric, ComparedPoint, Diff, Failures, Finding, InvalidResults, SettingDifferences, Sides,
    comparable, failures::Outcomes, regression, report, thresholds,
};

/// The user's definition of a regression.
#[derive(Clone, Debug, Default)]
pub struct Criteria {
    /// The tolerance, relative to the old value. The default is 0.05.
    pub min_effect: Option<f64>,
    /// Thresholds, each of which replaces the default regression rule for its metric.
    pub thresholds: Vec<Threshold>,
    /// The metrics to evaluate. If empty, the default set is used.
    pub only: Vec<Metric>,
}

impl Criteria {
    const fn is_explicit(&self) -> bool {
        !self.thresholds.is_empty() || !self.only.is_empty()
    }
}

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
    /// Nothing failed, but a bandwidth is only a lower bound, and could hide a regression.
    Bounded,
}

impl Conclusion {
    pub(crate) fn from_thresholds(results: &[ThresholdResult]) -> Self {
        if results.iter().all(|result| result.passed) { Self::NoRegression } else { Self::Regression }
    }

    pub(crate) const fn status(self, has_thresholds: bool) -> Status {
        match self {
            Self::NoRegression if has_thresholds => Status::Pass,
            Self::NoRegression | Self::NotEvaluated => Status::Ok,
            Self::Regression => Status::Fail,
            Self::NotComparable | Self::TooFewRuns | Self::Marked | Self::Bounded => Status::Invalid,
        }
    }
}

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
        sides: &Sides<Vec<ComparedPoint>>,
        criteria: &Criteria,
        protocols: &Protocols,
    ) -> Result<Self, InvalidResults> {
        let mut comparison = Self::new(sides.clone(), criteria, protocols)?;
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
        sides: &Sides<Vec<ComparedPoint>>,
        criteria: &Criteria,
        protocols: &Protocols,
    ) -> Result<Self, InvalidResults> {
        let mut comparison = Self::new(sides.clone(), criteria, protocols)?;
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
    ) -> Result<Self, InvalidResults> {
        comparable::check_verdicts(&sides.old, &sides.new)?;
        let mut settings = comparable::pair(&mut sides, protocols);

        let variants = sides.as_ref().map(|points| node_kinds(points));
        if settings.node_settings.is_empty() {
            settings.node_settings.extend(variants.difference("the variant"));
        }

        let diff = regression::evaluate(&sides, criteria);
        let both_sides = report::collect(&sides);
        let mut outcomes = thresholds::evaluate(criteria, &diff, &sides, &both_sides.summary);
        outcomes.add_vanished_rows(&settings.vanished_rows);
        let Outcomes { results: thresholds, failures } = outcomes;

        // Thresholds let a comparison of few runs go ahead, but can't vouch for another metric in `--only`.
        let needs_test = |row: &ComparedMetric| {
            thresholds.is_empty()
                || criteria.only.contains(&row.metric)
                    && !thresholds::has_threshold(row, criteria, &thresholds)
        };
        let is_undecided = thresholds.iter().all(|result| result.passed)
            && diff.rows.iter().any(|row| row.finding == Finding::TooFewRuns && needs_test(row));
        let mut failed =
            thresholds.iter().flat_map(|result| &result.checks).filter(|check| !check.passed).peekable();
        let conclusion = if is_undecided {
            Conclusion::TooFewRuns
        } else if failed.peek().is_none() && diff.rows.iter().any(ComparedMetric::may_hide_traffic) {
            Conclusion::Bounded
        } else if failed.peek().is_some() && failed.all(|check| check.is_invalid) {
            Conclusion::Marked
        } else {
            Conclusion::from_thresholds(&thresholds)
        };
        let status = conclusion.status(criteria.is_explicit());
        Ok(Self { conclusion, diff, thresholds, failures, status, settings, sides, both_sides })
    }
}

/// Lists the distinct sync strategies, using the protocol name for variants that have none.
fn node_kinds(points: &[ComparedPoint]) -> String {
    let runs = points.iter().flat_map(|point| &point.runs);
    let kinds = runs.map(|run| {
        run.details.strategy.as_ref().map_or(run.labels.protocol.as_str(), |strategy| &strategy.name)
    });
    kinds.sorted().dedup().join(", ")
}
