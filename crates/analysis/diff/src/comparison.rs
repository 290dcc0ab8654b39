//! Decides whether the new result is worse than the old one.

use rumormill_metrics::{Limit, Metric};
use rumormill_scenario::Protocols;
use serde::Serialize;

use crate::{ComparedCell, Diff, Refusal, Sides, comparable, limits, regression};

/// The user's definition of a regression. By default, each compared metric counts.
#[derive(Clone, Debug, Default)]
pub struct Criteria {
    /// The smallest change that counts, relative to the old value. The default is 0 for simulations with the same messages, and 0.05 otherwise.
    pub min_effect: Option<f64>,
    /// The limits of `--require`. With a limit, only the limited metrics and the main ones count.
    pub limits: Vec<Limit>,
    /// The metrics that count instead of the main ones.
    pub only: Vec<Metric>,
}

/// The answer of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Conclusion {
    /// No metric that counts became worse.
    NoRegression,
    /// A metric became worse, or a limit is not kept.
    Regression,
    /// Two settings were compared without limits. They often make one metric better and another one worse, and only the user knows
    /// what that is worth.
    NotJudged,
}

/// Two results of `run` or `compare`, with their differences and the answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Comparison {
    /// The answer.
    pub conclusion: Conclusion,
    /// All metrics of both sides.
    pub diff: Diff,
    /// A sentence for each limit that is not kept. `None` if the user chose neither limits nor metrics.
    pub broken_limits: Option<Vec<String>>,
    /// The keys that differ only because the programs of both sides have other defaults.
    pub different_defaults: Vec<String>,
}

impl Comparison {
    /// Compares two results of the same experiment. `protocols` has the defaults of `[node]`.
    ///
    /// # Errors
    /// If a result is not valid, or if the experiments differ.
    pub fn of_results(
        sides: &Sides<Vec<ComparedCell>>,
        criteria: &Criteria,
        protocols: &Protocols,
    ) -> Result<Self, Refusal> {
        comparable::check_verdicts(&sides.old, &sides.new)?;
        let different_defaults = comparable::check_experiment(&sides.old, &sides.new, protocols)?;
        Ok(Self { different_defaults, ..Self::new(sides, criteria) })
    }

    /// Compares two settings of one experiment, which come from [`split`](crate::split). Only limits and chosen metrics judge them.
    ///
    /// # Errors
    /// If a result is not valid.
    pub fn of_settings(sides: &Sides<Vec<ComparedCell>>, criteria: &Criteria) -> Result<Self, Refusal> {
        comparable::check_verdicts(&sides.old, &sides.new)?;
        let mut comparison = Self::new(sides, criteria);
        if comparison.broken_limits.is_none() {
            comparison.conclusion = Conclusion::NotJudged;
        }
        Ok(comparison)
    }

    fn new(sides: &Sides<Vec<ComparedCell>>, criteria: &Criteria) -> Self {
        let diff = regression::judge(&sides.old, &sides.new, criteria.min_effect);
        let broken_limits = limits::broken(criteria, &diff, sides);
        let is_worse = match &broken_limits {
            Some(broken) => !broken.is_empty(),
            None => diff.regressions().next().is_some(),
        };
        let conclusion = if is_worse { Conclusion::Regression } else { Conclusion::NoRegression };
        Self { conclusion, diff, broken_limits, different_defaults: Vec::new() }
    }
}
