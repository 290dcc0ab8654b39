//! Chooses the metric that times what happens in a scenario.

use rumormill_results::{Metric, RatioMetric, Row, Summary, metric};
use rumormill_scenario::FaultKind;

/// `None` for a calm cluster.
pub(super) fn metric(summary: &Summary) -> Option<Metric> {
    let clusters = summary.conditions();
    let has = |kind: FaultKind| clusters.iter().any(|cluster| cluster.faults.contains_key(kind.name()));
    let has_events = clusters.iter().any(|cluster| !cluster.faults.is_empty());
    let nodes_return = has(FaultKind::Partition) || has(FaultKind::Restart);
    // Programs have no other way to boot.
    let asks_for_joins = clusters.iter().any(|cluster| cluster.boots_by_joining())
        && clusters.iter().all(|cluster| cluster.program.is_none());

    let candidates = [
        (metric::ELECTION_LATENCY, has_events),
        (metric::DETECTION, summary.has_crashes()),
        (metric::CATCH_UP, nodes_return || summary.ratio_metric == RatioMetric::CatchUpBytes),
        (summary.recovery_metric(), nodes_return),
        (metric::JOIN_PROPAGATION, has_events),
        (metric::LEAVE_PROPAGATION, has_events),
        // Other faults delay only a few writes, which the median would hide.
        (metric::CONVERGENCE_P99, has_events || summary.rows.iter().any(Row::has_spike)),
        (summary.recovery_metric(), has_events),
        (metric::DECISION, true),
        (metric::BOOT, asks_for_joins && !summary.has(metric::CONVERGENCE)),
    ];
    let is_measured = |metric| summary.rows.iter().any(|row| row.metrics.or_zero(metric) > 0.0);
    candidates.into_iter().find(|&(metric, applies)| applies && is_measured(metric)).map(|(metric, _)| metric)
}
