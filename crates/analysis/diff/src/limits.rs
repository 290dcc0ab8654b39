//! Applies the limits of `--require` and the metrics of `--only` to a comparison.

use rumormill_metrics::{
    Limit, Metric, MetricSpec, MetricValue,
    Statistic::P50,
    VariantResult, bandwidth, churn, convergence, detection,
    statistics::{Interval, median},
};
use rumormill_protocol::Unit;

use crate::{ComparedCell, Criteria, Diff, Sides};

/// The metrics that count beside the limits, unless the user chooses others.
const MAIN_METRICS: [MetricSpec; 8] = [
    bandwidth::WIRE,
    convergence::T100.at(P50),
    detection::ALL_DEAD.at(P50),
    detection::NO_FALSE_DEATH,
    churn::KNOWN.at(P50),
    convergence::UNCONVERGED,
    detection::UNDETECTED,
    detection::FALSE_DEATHS,
];

/// Explains each broken limit, and each regression of a metric that counts without a limit. `None` if the user chose
/// neither limits nor metrics.
pub(crate) fn broken(
    criteria: &Criteria,
    diff: &Diff,
    sides: &Sides<Vec<ComparedCell>>,
) -> Option<Vec<String>> {
    let Criteria { limits, only, .. } = criteria;
    if limits.is_empty() && only.is_empty() {
        return None;
    }
    let mut broken: Vec<_> =
        limits.iter().flat_map(|limit| explain_broken_limit(limit, diff, sides)).collect();
    let mut unlimited =
        if only.is_empty() { MAIN_METRICS.map(MetricSpec::metric).to_vec() } else { only.clone() };
    unlimited.retain(|metric| limits.iter().all(|limit| limit.metric() != metric));
    for metric in unlimited {
        for row in diff.regressions().filter(|row| row.metric == metric) {
            let old = metric.unit.show(row.old);
            let new = metric.unit.show(row.new);
            broken.push(format!("{}: {} became worse, from {old} to {new}.", row.variant, metric.label));
        }
    }
    Some(broken)
}

/// Explains for each variant of each cell how it breaks a limit.
fn explain_broken_limit(limit: &Limit, diff: &Diff, sides: &Sides<Vec<ComparedCell>>) -> Vec<String> {
    let metric = limit.metric();
    let mut broken = Vec::new();
    for cell in &sides.new {
        let before = sides.old.iter().find(|old| old.name == cell.name);
        for VariantResult { name, .. } in cell.runs.iter().take(1).flat_map(|run| &run.variants) {
            let place = if cell.name.is_empty() { name.clone() } else { format!("{}, {name}", cell.name) };
            let mut rows = diff.rows.iter().filter(|row| row.cell == cell.name && row.variant == *name);
            let (new, old) = if let Some(row) = rows.find(|row| row.metric == *metric) {
                // A limit on a change uses the value corrected for the number of writes. Other limits use the measured value.
                let new = if limit.is_change() { row.new } else { row.new_measured };
                (Some((new, row.new_is_bound)), Some(row.old))
            } else {
                // Only the main metrics have rows. A limit applies to all metrics, as it does in `run`.
                let old = before.and_then(|old| typical_value(old, name, metric)).map(|(value, _)| value);
                (typical_value(cell, name, metric), old)
            };
            broken.extend(limit.broken_by_value(&place, new, old));
        }
    }
    broken
}

/// The median of a metric over the repetitions of a cell, or the mean for counts. Also returns whether it is a
/// lower bound. `None` if a repetition lacks the metric.
fn typical_value(cell: &ComparedCell, variant: &str, metric: &Metric) -> Option<(f64, bool)> {
    let variants = cell.variants(variant);
    let values: Vec<MetricValue> =
        variants.iter().map(|variant| metric.get(variant)).collect::<Option<_>>()?;
    let all: Vec<f64> = values.iter().map(|measured| measured.value).collect();
    let middle = if metric.unit == Unit::Count { Interval::from_values(&all)?.mean } else { median(&all)? };
    Some((middle, values.iter().any(|measured| measured.is_bound && measured.value <= middle)))
}
