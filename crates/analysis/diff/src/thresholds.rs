//! Applies `--threshold` to a comparison, and turns its findings into failed checks.

use rumormill_results::{
    Check, Metric, Metrics, Requirement, Statistic, Summary, Threshold, ThresholdResult, Undecided, Value,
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
        outcomes.add_threshold(threshold.metric(), check(threshold, criteria, diff, sides, summary));
    }
    // An absolute threshold means what it means to `run`. A relative one only sets a tolerance.
    if criteria.thresholds.iter().any(|threshold| !threshold.is_change()) {
        for result in failed_losses(criteria, &sides.new, summary) {
            let metric = result.parsed().expect("an implied threshold has a metric").metric();
            outcomes.add_threshold(metric, result);
        }
    }

    // A metric that the user asked for can't pass without having been evaluated.
    let mut failed: Vec<_> = diff
        .regressions()
        .filter(|row| !has_threshold(row, &outcomes.results))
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
        let checks = unevaluated(metric, diff, &sides.new, &outcomes.results);
        if !checks.is_empty() {
            let requirement = Requirement::Described(format!("--only {metric}"));
            outcomes.add_threshold(metric, ThresholdResult::new(requirement, checks));
        }
    }
    outcomes
}

fn failed_losses(criteria: &Criteria, new: &[ComparedPoint], summary: &Summary) -> Vec<ThresholdResult> {
    let mut rows = Vec::new();
    for point in new {
        for variant in point.variant_names() {
            if let Some(metrics) = aggregates(summary, "new", point, variant) {
                let thresholds = criteria.thresholds_of(point, variant).collect();
                rows.push((row_name(&point.name, variant), metrics, thresholds));
            }
        }
    }
    ThresholdResult::failed_losses(&rows)
}

/// A check for each row in which a metric of `--only` has no verdict.
fn unevaluated(
    metric: Metric,
    diff: &Diff,
    new: &[ComparedPoint],
    results: &[ThresholdResult],
) -> Vec<Check> {
    let undecided = |point, variant, reason| Check::undecided(row_name(point, variant), reason, metric.unit);
    let mut checks = Vec::new();
    for row in diff.not_in_baseline.iter().filter(|row| row.metric == metric) {
        checks.push(undecided(&row.point, &row.variant, Undecided::NotInBaseline));
    }
    for row in diff.rows.iter().filter(|row| row.metric == metric) {
        if row.is_order_unknown && !has_threshold(row, results) {
            checks.push(undecided(&row.point, &row.variant, Undecided::LowerBound));
        }
    }

    let mut found = diff.rows.iter().map(|row| row.metric).chain(diff.vanished.iter().map(|row| row.metric));
    if checks.is_empty() && !found.any(|other| other == metric) {
        for point in new {
            checks.extend(point.variant_names().map(|variant| not_measured(&point.name, variant, metric)));
        }
    }
    checks
}

/// The metrics of one side of a row, combined as `run` does it.
fn aggregates<'a>(
    summary: &'a Summary,
    side: &str,
    point: &ComparedPoint,
    variant: &str,
) -> Option<&'a Metrics> {
    Some(&summary.rows[find_row(summary, side, point, variant)?].metrics)
}

fn not_measured(point: &str, variant: &str, metric: Metric) -> Check {
    Check::new(row_name(point, variant), false, None, metric.unit)
}

/// Whether a threshold covers this row. One on a latency's median or mean, such as `convergence <= +20%`, covers both.
pub(crate) fn has_threshold(row: &ComparedMetric, results: &[ThresholdResult]) -> bool {
    let name = row_name(&row.point, &row.variant);
    let is_average = |metric: Metric| {
        metric.is_latency() && matches!(metric.statistic, Some(Statistic::Mean | Statistic::P50))
    };

    results.iter().any(|result| {
        let Some(threshold) = result.parsed() else { return false };
        let metric = threshold.metric();
        let is_covered = metric == row.metric
            || metric.base() == row.metric.base() && is_average(metric) && is_average(row.metric);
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
            let name = row_name(&point.name, variant);
            let values = aggregates(summary, "new", point, variant);
            let new = values.and_then(|values| values.get(metric));
            let old = before.and_then(|old| aggregates(summary, "old", old, variant)?.get(metric));
            let row = diff
                .rows
                .iter()
                .find(|row| row.point == point.name && row.variant == variant && row.metric == metric);

            if threshold.is_change() {
                let means = row.filter(|_| metric.tail_quantile().is_none()).map(ComparedMetric::means);
                let Sides { old, new } = means.map_or(Sides { old, new }, |means| means.map(Some));
                checks.push(Check::of_change(name, threshold, old, new));
                continue;
            }

            let passed = new.is_some_and(|value| {
                !value.is_invalid && threshold.accepts(value.number, value.is_lower_bound)
            });
            let mut check = Check::new(name.clone(), passed, new, metric.unit);
            if let Some(values) = values {
                check = check.require_all_samples(threshold, values, criteria.thresholds_of(point, variant));
            }
            if check.passed && old.is_none() && row.is_none() && !diff.redefined.contains(&metric) {
                check = Check::undecided(name, Undecided::NotInBaseline, metric.unit);
            }
            checks.push(check);
        }
    }
    ThresholdResult::new(threshold, checks)
}
