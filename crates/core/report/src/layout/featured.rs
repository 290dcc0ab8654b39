//! Chooses the metrics that a summary shows, and names them.

use rumormill_results::{Metric, RatioMetric, Row, Statistic, Summary, Threshold, format::distinct, metric};

use super::{Cell, Tone};
use crate::distribution::MAIN_HISTOGRAMS;

pub(crate) const CONVERGENCE_P99: Metric = metric::CONVERGENCE.at(Statistic::P99);

/// Fewer superseded or undelivered writes than this fraction aren't worth mentioning.
pub(super) const NOTICEABLE_FRACTION: f64 = 0.05;

/// Counts of things that went wrong, with their headings. They are shown if they aren't zero.
pub(super) const ERRORS: [(Metric, [&str; 2]); 12] = [
    (metric::UNDELIVERED, ["undelivered", "writes"]),
    (metric::UNDELIVERED_NEW, ["undelivered", "to new nodes"]),
    (metric::DISAPPEARED, ["disappeared", "writes"]),
    (metric::REJECTED_WRITES, ["rejected", "writes"]),
    (metric::LOST_KEYS, ["lost", "keys"]),
    (metric::DIVERGED, ["diverged", "nodes"]),
    (metric::UNDETECTED, ["undetected", "crashes"]),
    (metric::DROPPED_WRITES, ["dropped", "writes"]),
    (metric::BACKLOG_GROWS, ["growing", "backlogs"]),
    (metric::CONFLICTS_MISSED, ["missed", "conflicts"]),
    (metric::CONFLICTS_SPURIOUS, ["spurious", "conflicts"]),
    (metric::FALSE_POSITIVES, ["false", "positives"]),
];

const LOST_WRITES: (Metric, [&str; 2]) = (metric::LOST_WRITES, ["lost", "writes"]);

/// What only some scenarios measure.
const EXTRAS: [(Metric, [&str; 2]); 19] = [
    (metric::UNNOTICED_RESTARTS, ["unnoticed", "restarts"]),
    (metric::CPU_PER_NODE, ["CPU per", "node per s"]),
    (metric::MEMORY_PER_NODE, ["memory", "per node"]),
    (metric::CATCH_UP, ["catch-up", "time p50"]),
    (metric::CATCH_UP_BYTES, ["catch-up", "bytes p50"]),
    (metric::SUPERSEDED, ["superseded", "writes"]),
    (metric::BANDWIDTH_CROSS_ZONE, ["cross-zone", "bandwidth"]),
    (metric::JOIN_PROPAGATION, ["join known", "to all p50"]),
    (metric::JOIN_DISCOVERY, ["joiner knows", "all p50"]),
    (metric::LEAVE_PROPAGATION, ["leave known", "to all p50"]),
    (metric::RESTART_MISSING, ["restart", "downtime p50"]),
    (metric::PARTITION, ["partition", "detected"]),
    (metric::RECOVERY, ["membership", "recovery"]),
    (metric::ELECTION_LATENCY, ["election", "latency p50"]),
    (metric::LEADERLESS, ["time without", "a leader"]),
    (metric::TWO_LEADERS, ["time with", "two leaders"]),
    (metric::DECISION, ["decision", "p50"]),
    (metric::CONFLICTS, ["conflicting", "write pairs"]),
    (metric::BOOT, ["all nodes", "joined"]),
];

/// What the scenario exists to measure.
pub(crate) fn main_metric(summary: &Summary) -> Metric {
    let is_idle = !summary.has(metric::CONVERGENCE);
    let has_partition = summary.conditions().iter().any(|cluster| cluster.faults.contains_key("partition"));
    let candidates = [
        (metric::CATCH_UP_BYTES, summary.ratio_metric == RatioMetric::CatchUpBytes),
        (metric::DETECTION, summary.has_crashes()),
        (metric::CATCH_UP, has_partition),
        (metric::JOIN_PROPAGATION, is_idle),
        (metric::BOOT, is_idle && is_noteworthy(summary, metric::BOOT)),
    ];
    let found = candidates.into_iter().find(|&(metric, applies)| applies && summary.has(metric));
    found.map_or(metric::BANDWIDTH, |(metric, _)| metric)
}

/// The metrics that get a card or a column, starting with the most important. A single row leaves its errors
/// to the line of checks.
pub(crate) fn featured(summary: &Summary) -> Vec<Metric> {
    let mut metrics = vec![main_metric(summary)];
    metrics.extend(MAIN_HISTOGRAMS);
    metrics.extend(with_threshold(summary));

    let errors = if summary.rows.len() > 1 { [&ERRORS[..], &[LOST_WRITES]].concat() } else { Vec::new() };
    let others = errors.iter().chain(&EXTRAS).map(|(metric, _)| *metric);
    metrics.extend(others.filter(|&metric| is_noteworthy(summary, metric)));
    distinct(metrics.into_iter().filter(|&metric| summary.has(metric)))
}

/// The featured metrics without those that a sentence covers well enough.
pub(crate) fn pictured(summary: &Summary) -> Vec<Metric> {
    let mut metrics = featured(summary);
    metrics.retain(|metric| *metric != metric::SUPERSEDED || with_threshold(summary).contains(metric));
    metrics
}

pub(crate) fn with_threshold(summary: &Summary) -> Vec<Metric> {
    summary.parsed_thresholds().iter().map(Threshold::metric).collect()
}

pub(super) fn is_noteworthy(summary: &Summary, metric: Metric) -> bool {
    let mut rows = summary.rows.iter().map(|row| &row.metrics);
    match metric {
        // Only nodes with their own processes have comparable costs.
        metric::CPU_PER_NODE | metric::MEMORY_PER_NODE => rows.all(|row| row.has(metric::MEMORY_PER_NODE)),
        metric::BOOT => summary.conditions().iter().any(|cluster| cluster.boots_by_joining()),
        metric::SUPERSEDED => rows.any(|row| row.or_zero(metric) > NOTICEABLE_FRACTION),
        _ => rows.any(|row| row.or_zero(metric) > 0.0),
    }
}

/// The two lines above a metric's column.
pub(super) fn heading(metric: Metric) -> [&'static str; 2] {
    match (metric, ERRORS.iter().chain(&[LOST_WRITES]).chain(&EXTRAS).find(|(known, _)| *known == metric)) {
        (_, Some((_, heading))) => *heading,
        (metric::BANDWIDTH, _) => ["bandwidth", "sent per node"],
        (metric::OFFERED | metric::DELIVERED, _) => [metric.base_name, "writes/s"],
        (metric::UPLINK | metric::DOWNLINK, _) => ["busiest", metric.base_name],
        _ => metric.suffix().map_or(["", metric.base_name], |suffix| [metric.base_name, suffix]),
    }
}

/// The title of a metric's card, and the line below it.
pub(crate) fn card_heading(metric: Metric) -> [String; 2] {
    let [title, meaning] = match metric.base() {
        metric::BANDWIDTH => ["Bandwidth", "sent per node"],
        metric::CONVERGENCE => ["Convergence", "until all have a write"],
        metric::DETECTION => ["Failure detection", "until all know of a crash"],
        _ => return [metric.description.to_owned(), metric.name()],
    };
    [title.to_owned(), format!("{meaning}, {}", statistic_name(metric))]
}

pub(crate) fn statistic_name(metric: Metric) -> &'static str {
    if metric.statistic == Some(Statistic::P50) { "median" } else { metric.suffix().unwrap_or_default() }
}

/// A row's value, which is marked if it failed a threshold.
pub(crate) fn cell(summary: &Summary, row: &Row, metric: Metric) -> Option<Cell> {
    let tone = summary.has_failed(row, metric).then_some(Tone::Bad);
    Some(Cell { tone, ..Cell::measured(row.metrics.get(metric)?, metric.unit) })
}
