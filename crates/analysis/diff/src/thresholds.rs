//! Applies `--threshold` to a comparison.

use rumormill_metrics::{Metric, Statistic, Threshold};
use rumormill_protocol::Unit;
use rumormill_report::summary::{Check, Summary, ThresholdResult, Value};

use crate::{
    ComparedMetric, ComparedPoint, Criteria, Diff, Sides, regression::is_tail_percentile, report::find_row,
    sides::row_name,
};

/// Evaluates the user's thresholds, and appends a failed entry for each regression that they don't cover.
pub(crate) fn evaluate(
    criteria: &Criteria,
    diff: &Diff,
    sides: &Sides<Vec<ComparedPoint>>,
    summary: &Summary,
) -> Vec<ThresholdResult> {
    let mut results: Vec<_> =
        criteria.thresholds.iter().map(|threshold| check(threshold, diff, sides, summary)).collect();

    let mut regressions: Vec<_> =
        diff.regressions().filter(|row| !has_threshold(row, criteria, &results)).collect();
    regressions.sort_by_key(|row| &row.metric.name);
    for rows in regressions.chunk_by(|left, right| left.metric == right.metric) {
        let metric = &rows[0].metric;
        let checks = rows.iter().map(|row| {
            Check::new(row_name(&row.point, &row.variant), false, Some(row.means().new), metric.unit)
        });
        results.push(ThresholdResult::new(&format!("{} must not regress", metric.name), checks.collect()));
    }

    results.extend(criteria.only.iter().filter_map(|metric| unmeasured(metric, diff, sides, summary)));
    results
}

/// Returns a failure if a metric selected with `--only` is marked, has disappeared from a row, or can't be
/// compared in any.
fn unmeasured(
    metric: &Metric,
    diff: &Diff,
    sides: &Sides<Vec<ComparedPoint>>,
    summary: &Summary,
) -> Option<ThresholdResult> {
    let compared: Vec<_> = diff.rows.iter().filter(|row| row.metric == *metric).collect();

    let mut checks = Vec::new();
    for row in compared.iter().filter(|row| row.is_marked()) {
        let value = Value { is_invalid: true, ..row.means().new };
        checks.push(Check::new(row_name(&row.point, &row.variant), false, Some(value), metric.unit));
    }

    for point in &sides.old {
        for variant in point.variant_names() {
            let was_measured = find_row(summary, "old", point, variant)
                .is_some_and(|index| summary.rows[index].values.get(metric).is_some());
            let is_compared = compared.iter().any(|row| row.point == point.name && row.variant == variant);
            if !is_compared && (was_measured || compared.is_empty()) {
                checks.push(Check::new(row_name(&point.name, variant), false, None, metric.unit));
            }
        }
    }
    (!checks.is_empty()).then(|| ThresholdResult::new(&format!("{} must not regress", metric.name), checks))
}

/// Whether a threshold covers this row. A threshold on a median latency, such as `convergence <= +20%`, also
/// covers the mean.
fn has_threshold(row: &ComparedMetric, criteria: &Criteria, results: &[ThresholdResult]) -> bool {
    let name = row_name(&row.point, &row.variant);
    criteria.thresholds.iter().zip(results).any(|(threshold, result)| {
        let metric = threshold.metric();
        let is_median = metric.field == row.metric.field
            && metric.unit == Unit::Micros
            && metric.statistic == Some(Statistic::P50);
        let is_covered = *metric == row.metric || is_median && row.metric.statistic == Some(Statistic::Mean);
        is_covered && result.checks.iter().any(|check| check.row == name)
    })
}

/// Checks an absolute bound against the same aggregate as `run` does, and a relative bound against the change
/// shown in the table.
fn check(
    threshold: &Threshold,
    diff: &Diff,
    sides: &Sides<Vec<ComparedPoint>>,
    summary: &Summary,
) -> ThresholdResult {
    let metric = threshold.metric();
    let mut checks = Vec::new();
    for point in &sides.new {
        let before = sides.old.iter().find(|old| old.name == point.name);
        for variant in
            point.variant_names().filter(|name| point.point.is_selected(name, threshold.selector()))
        {
            let row = diff
                .rows
                .iter()
                .find(|row| row.point == point.name && row.variant == variant && row.metric == *metric);
            let aggregate =
                |side, point| summary.rows[find_row(summary, side, point, variant)?].values.get(metric);

            let value = match row {
                _ if !threshold.is_change() => aggregate("new", point),
                Some(row) if !is_tail_percentile(metric) => Some(change(row.means().old, row.means().new)),
                _ => before.and_then(|old| Some(change(aggregate("old", old)?, aggregate("new", point)?))),
            };
            let unit = if threshold.is_change() { Unit::Fraction } else { metric.unit };
            let passed = value.is_some_and(|value| {
                !value.is_invalid && threshold.accepts(value.number, value.is_lower_bound)
            });
            checks.push(Check::new(row_name(&point.name, variant), passed, value, unit));
        }
    }
    ThresholdResult::new(threshold, checks)
}

/// The relative change. Equal values haven't changed, even if they are 0 or lower bounds.
fn change(old: Value, new: Value) -> Value {
    let is_invalid = old.is_invalid || new.is_invalid;
    if old.number == new.number {
        Value { is_invalid, ..Value::exact(0.0) }
    } else {
        Value { number: new.number / old.number - 1.0, stddev: None, is_invalid, ..new }
    }
}
