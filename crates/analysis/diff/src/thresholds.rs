//! Applies `--threshold` and `--only` to a comparison.

use rumormill_metrics::{MetricSpec, Statistic::P50, Threshold, bandwidth, churn, convergence, detection};
use rumormill_protocol::Unit;
use rumormill_report::summary::{Check, Summary, ThresholdResult, Value};

use crate::{ComparedCell, ComparedMetric, Criteria, Diff, Sides, report::find_row, sides::row_name};

/// The metrics whose regressions count next to the thresholds, unless the user chooses others.
const MAIN_METRICS: [MetricSpec; 8] = [
    bandwidth::WIRE,
    convergence::T100.at(P50),
    detection::ALL_DEAD.at(P50),
    detection::NO_FALSE_POSITIVE,
    churn::KNOWN.at(P50),
    convergence::UNDELIVERED,
    detection::UNDETECTED,
    detection::FALSE_POSITIVES,
];

/// The user's thresholds, followed by a failed one for each metric that regressed and counts.
pub(crate) fn judge(
    criteria: &Criteria,
    diff: &Diff,
    sides: &Sides<Vec<ComparedCell>>,
    summary: &Summary,
) -> Vec<ThresholdResult> {
    let mut results: Vec<_> =
        criteria.thresholds.iter().map(|threshold| check(threshold, diff, sides, summary)).collect();

    let mut regressions: Vec<_> = diff.regressions().filter(|row| counts(row, criteria, &results)).collect();
    regressions.sort_by_key(|row| &row.metric.name);
    for rows in regressions.chunk_by(|left, right| left.metric == right.metric) {
        let metric = &rows[0].metric;
        let checks = rows.iter().map(|row| {
            let new = Value { is_lower_bound: row.new_is_bound, ..Value::exact(row.new) };
            Check::new(row_name(&row.cell, &row.variant), false, Some(new), metric.unit)
        });
        results.push(ThresholdResult::new(&format!("{} must not regress", metric.name), checks.collect()));
    }
    results
}

/// Whether a regression fails the comparison. In the rows that a threshold selects, it decides instead.
fn counts(row: &ComparedMetric, criteria: &Criteria, results: &[ThresholdResult]) -> bool {
    let name = row_name(&row.cell, &row.variant);
    let mut judged = criteria.thresholds.iter().zip(results);
    if judged.any(|(threshold, result)| {
        *threshold.metric() == row.metric && result.checks.iter().any(|check| check.row == name)
    }) {
        return false;
    }

    if criteria.only.is_empty() {
        criteria.thresholds.is_empty() || MAIN_METRICS.iter().any(|main| row.metric.is(*main))
    } else {
        criteria.only.contains(&row.metric)
    }
}

/// An absolute bound judges the same aggregate as in `run`, and a relative one the change that the table shows.
fn check(
    threshold: &Threshold,
    diff: &Diff,
    sides: &Sides<Vec<ComparedCell>>,
    summary: &Summary,
) -> ThresholdResult {
    let metric = threshold.metric();
    let mut checks = Vec::new();
    for cell in &sides.new {
        let before = sides.old.iter().find(|old| old.name == cell.name);
        for variant in cell.variant_names().filter(|name| cell.point.is_selected(name, threshold.selector()))
        {
            let row = diff
                .rows
                .iter()
                .find(|row| row.cell == cell.name && row.variant == variant && row.metric == *metric);
            let aggregate =
                |side, cell| summary.rows[find_row(summary, side, cell, variant)?].values.get(metric);

            let value = match row {
                _ if !threshold.is_change() => aggregate("new", cell),
                Some(row) => Some(change(
                    Value::exact(row.old),
                    Value { is_lower_bound: row.new_is_bound, ..Value::exact(row.new) },
                )),
                None => before.and_then(|old| Some(change(aggregate("old", old)?, aggregate("new", cell)?))),
            };
            let unit = if threshold.is_change() { Unit::Share } else { metric.unit };
            let passed = value.is_some_and(|value| threshold.accepts(value.number, value.is_lower_bound));
            checks.push(Check::new(row_name(&cell.name, variant), passed, value, unit));
        }
    }
    ThresholdResult::new(threshold, checks)
}

/// The relative change. Equal values haven't changed, even if they are 0 or lower bounds.
fn change(old: Value, new: Value) -> Value {
    if old.number == new.number {
        Value::exact(0.0)
    } else {
        Value { number: new.number / old.number - 1.0, ..new }
    }
}
