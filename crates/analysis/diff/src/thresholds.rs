//! Applies `--threshold` to a comparison, and turns its findings into failed checks.

use rumormill_results::{
    Check, Metric, Requirement, Statistic, Summary, Threshold, ThresholdResult, Unit, Value,
};

use crate::{
    ComparedMetric, ComparedPoint, Criteria, Diff, Sides, failures::Outcomes, report::find_row,
    sides::row_name,
};

/// Evaluates the user's thresholds, and appends a failed entry for each regression that they don't cover and
/// for each metric that has vanished.
pub(crate) fn evaluate(
    criteria: &Criteria,
    diff: &Diff,
    sides: &Sides<Vec<ComparedPoint>>,
    summary: &Summary,
) -> Outcomes {
    let mut outcomes = Outcomes::default();
    for threshold in &criteria.thresholds {
        outcomes.add_threshold(&threshold.metric().name(), check(threshold, criteria, diff, sides, summary));
    }

    // A metric that the user asked for can't pass without having been evaluated.
    let mut failed: Vec<_> = diff
        .regressions()
        .filter(|row| !has_threshold(row, criteria, &outcomes.results))
        .chain(diff.rows.iter().filter(|row| row.is_marked() && criteria.only.contains(&row.metric)))
        .collect();
    failed.sort_by_key(|row| row.metric.name());
    for rows in failed.chunk_by(|left, right| left.metric == right.metric) {
        let checks = rows.iter().map(|row| {
            let value = Value { is_invalid: row.is_marked(), ..row.means().new };
            Check::new(row_name(&row.point, &row.variant), false, Some(value), row.metric.unit)
        });
        outcomes.add_regression(&rows[0].metric.name(), checks.collect());
    }

    let mut vanished: Vec<_> = diff.vanished.iter().collect();
    vanished.sort_by_key(|row| row.metric.name());
    for rows in vanished.chunk_by(|left, right| left.metric == right.metric) {
        let checks = rows.iter().map(|row| not_measured(&row.point, &row.variant, row.metric));
        outcomes.add_vanished(&rows[0].metric.name(), checks.collect());
    }

    for &metric in &criteria.only {
        let mut found = diff.rows.iter().map(|row| row.metric).chain(vanished.iter().map(|row| row.metric));
        if !found.any(|other| other == metric) {
            let checks = sides.new.iter().flat_map(|point| {
                point.variant_names().map(|variant| not_measured(&point.name, variant, metric))
            });
            outcomes.add_threshold(
                &metric.name(),
                ThresholdResult::new(Requirement::Described(format!("--only {metric}")), checks.collect()),
            );
        }
    }
    outcomes
}

fn not_measured(point: &str, variant: &str, metric: Metric) -> Check {
    Check::new(row_name(point, variant), false, None, metric.unit)
}

/// Whether a threshold covers this row. A threshold on a median latency, such as `convergence <= +20%`, also
/// covers the mean.
pub(crate) fn has_threshold(row: &ComparedMetric, criteria: &Criteria, results: &[ThresholdResult]) -> bool {
    let name = row_name(&row.point, &row.variant);
    criteria.thresholds.iter().zip(results).any(|(threshold, result)| {
        let metric = threshold.metric();
        let is_median = metric == row.metric.base() && metric.is_latency();
        let is_covered = metric == row.metric || is_median && row.metric.statistic == Some(Statistic::Mean);
        is_covered && threshold.tolerates(metric) && result.checks.iter().any(|check| check.row == name)
    })
}

/// Checks an absolute bound against the same aggregate as `run` does, and a relative bound against the change
/// shown in the table.
fn check(
    threshold: &Threshold,
    criteria: &Criteria,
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
                .find(|row| row.point == point.name && row.variant == variant && row.metric == metric);
            let values = |side, point| Some(&summary.rows[find_row(summary, side, point, variant)?].metrics);
            let aggregate = |side, point| values(side, point)?.get(metric);

            let value = match row {
                _ if !threshold.is_change() => aggregate("new", point),
                Some(row) if metric.tail_quantile().is_none() => {
                    Some(change(row.means().old, row.means().new))
                }
                _ => before.and_then(|old| Some(change(aggregate("old", old)?, aggregate("new", point)?))),
            };
            let unit = if threshold.is_change() { Unit::Fraction } else { metric.unit };
            let passed = value.is_some_and(|value| {
                !value.is_invalid && threshold.accepts(value.number, value.is_lower_bound)
            });

            let mut check = Check::new(row_name(&point.name, variant), passed, value, unit);
            if let Some(values) = values("new", point) {
                let row_thresholds = criteria
                    .thresholds
                    .iter()
                    .filter(|other| point.point.is_selected(variant, other.selector()));
                check = check.require_all_samples(threshold, values, row_thresholds);
            }
            checks.push(check);
        }
    }
    ThresholdResult::new(threshold, checks)
}

/// The relative change. Equal values haven't changed, even if they are 0 or lower bounds.
pub(crate) fn change(old: Value, new: Value) -> Value {
    let is_invalid = old.is_invalid || new.is_invalid;
    if old.number == new.number {
        Value { is_invalid, ..Value::exact(0.0) }
    } else {
        Value { number: new.number / old.number - 1.0, stddev: None, is_invalid, ..new }
    }
}
