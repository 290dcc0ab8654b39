//! Tests the difference between rows of one summary, as `diff --across` would.

use super::{
    COST_TOLERANCE, Correction, Evidence, MIN_RUNS, MetricTest, TOLERANCE, judged_metrics, paired_runs,
};
use crate::{Conditions, Metric, Row, RunEntry, Summary, metric};

/// What the runs show about one metric of two rows. It doesn't depend on which row comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The confidence interval excludes no change, and the change exceeds the [`TOLERANCE`].
    Differs,
    /// The whole interval is within the tolerance.
    Equal,
    /// Anything else, such as too few runs, a lower bound or rows that [aren't comparable](Row::is_comparable_with).
    Unknown,
}

/// The tests of some pairs of rows, which share one correction.
pub struct RowTests<'a> {
    pairs: Vec<([&'a Row; 2], [Vec<&'a RunEntry>; 2])>,
    /// The significance level of a single test.
    level: f64,
}

impl<'a> RowTests<'a> {
    /// Corrects for all the metrics that `diff` judges, so that no outcome is more confident than its table.
    ///
    /// `choices` counts the sets of pairs among which the caller may pick the most striking one. Each gets an equal
    /// share of the significance level (Bonferroni).
    pub fn new(summary: &'a Summary, pairs: &[[&'a Row; 2]], choices: usize) -> Self {
        let mut p_values = Vec::new();
        let mut paired = Vec::new();
        for &rows in pairs {
            let [old, new] = rows.map(|row| summary.runs_of(row));
            let has_joined = rows.iter().all(|row| row.cluster().is_some_and(Conditions::boots_by_joining));
            let runs = paired_runs([&old, &new]);
            for metric in judged_metrics(&[old, new].concat(), has_joined) {
                if let Some(test) = MetricTest::new(metric, &runs)
                    && let Evidence::Tested(t_test) = test.evidence
                    && (!metric::NODE_COSTS.contains(&metric) || test.relative_change() > COST_TOLERANCE)
                {
                    p_values.push(t_test.p_value());
                }
            }
            paired.push((rows, runs));
        }
        Self { pairs: paired, level: Correction::new(&p_values).level / choices.max(1) as f64 }
    }

    /// The outcome of a metric for each pair.
    pub fn outcomes(&self, metric: Metric) -> impl Iterator<Item = ([&'a Row; 2], Outcome)> {
        self.pairs.iter().map(move |(rows, runs)| (*rows, self.outcome(*rows, runs, metric)))
    }

    fn outcome(&self, rows: [&Row; 2], runs: &[Vec<&RunEntry>; 2], metric: Metric) -> Outcome {
        if !rows[0].is_comparable_with(rows[1], metric) {
            return Outcome::Unknown;
        }
        let [Some(from), Some(to)] = rows.map(|row| row.metrics.exact(metric)) else {
            return Outcome::Unknown;
        };
        let Some(test) = MetricTest::new(metric, runs) else { return Outcome::Unknown };
        let [low, high] = match test.evidence {
            Evidence::Tested(t_test) => t_test.interval(self.level),
            Evidence::Same if runs.iter().all(|side| side.len() >= MIN_RUNS) => [0.0; 2],
            _ => return Outcome::Unknown,
        };

        // A row may show its pooled samples or its worst run instead of the mean that was tested. An
        // outcome must hold for both.
        let [old, new] = test.means.map(|mean| mean.number);
        let changes =
            [[old, new], [from, to]].map(|[from, to]| if from == to { 0.0 } else { (to / from).ln() });
        // The same change is a smaller fraction of the higher value than of the lower one.
        let least_difference = -(-TOLERANCE).ln_1p();

        let has_risen = low > 0.0 && changes.iter().all(|&change| change > least_difference);
        let has_fallen = high < 0.0 && changes.iter().all(|&change| change < -least_difference);
        if has_risen || has_fallen {
            Outcome::Differs
        } else if [[low, high], changes].as_flattened().iter().all(|change| change.abs() <= TOLERANCE.ln_1p())
        {
            Outcome::Equal
        } else {
            Outcome::Unknown
        }
    }
}
