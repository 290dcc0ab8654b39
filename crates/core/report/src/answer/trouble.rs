//! Finds what went wrong in each row, which a title must not leave out.

use rumormill_results::{Metric, Row, Status, Summary, Threshold, metric};

use super::Finding;

/// Any asynchronous protocol loses a few writes in a crash.
const NOTABLE_LOSS_FRACTION: f64 = 0.05;

/// What matters besides overload and [lost data](metric::DATA_LOSSES), starting with the worst.
const OTHER_ERRORS: [Metric; 7] = [
    metric::UNDETECTED,
    metric::CONFLICTING_DECISIONS,
    metric::TWO_LEADERS,
    metric::LOST_WRITES,
    metric::FALSE_POSITIVES,
    metric::UNNOTICED_RESTARTS,
    metric::BACKLOG_GROWS,
];

/// The rows whose worst problem is the same.
#[derive(Debug)]
pub(super) struct Trouble<'a> {
    /// The metric that shows it, which is [`metric::DELIVERED`] for an overload.
    pub(super) metric: Metric,
    pub(super) rows: Vec<&'a Row>,
}

/// The troubles that the finding doesn't already cover, starting with the worst.
pub(super) fn find<'a>(summary: &'a Summary, finding: &Finding<'_>) -> Vec<Trouble<'a>> {
    let mut rows = summary.checked_rows();
    rows.retain(|row| !is_inconclusive(row));
    let mut covered = Vec::new();
    match finding {
        Finding::Incomplete => rows.clear(),
        // A regression has its own sentence about the errors.
        Finding::Conclusion(_) if summary.status > Status::Pass => rows.clear(),
        // A search expects some settings to fail its thresholds.
        Finding::BestSetting { .. } | Finding::NoSetting => {
            covered.extend(summary.parsed_thresholds().iter().map(Threshold::metric));
        }
        Finding::FailedThreshold(result, _) => covered.extend(result.parsed().map(Threshold::metric)),
        _ => {}
    }

    let mut troubles = Vec::new();
    for metric in [metric::DELIVERED].into_iter().chain(metric::DATA_LOSSES).chain(OTHER_ERRORS) {
        let affected: Vec<_> = rows.extract_if(.., |row| shows_trouble(row, metric)).collect();
        let is_covered =
            covered.contains(&metric) && affected.iter().all(|row| summary.has_failed(row, metric));
        if !affected.is_empty() && !is_covered {
            troubles.push(Trouble { metric, rows: affected });
        }
    }
    troubles
}

/// Whether a row is invalid, and doesn't even show that its nodes can't keep up. In real time, that could be the
/// machine's fault.
pub(super) fn is_inconclusive(row: &Row) -> bool {
    let is_overloaded = row.is_overloaded() && row.cluster().is_some_and(|cluster| !cluster.is_real_time());
    row.status == Status::Invalid && !is_overloaded
}

fn shows_trouble(row: &Row, metric: Metric) -> bool {
    match metric {
        // A load test has its own criteria for a step.
        metric::DELIVERED | metric::BACKLOG_GROWS if row.step.is_some() => false,
        metric::DELIVERED => row.is_overloaded(),
        metric::LOST_WRITES => {
            row.metrics.or_zero(metric) > NOTABLE_LOSS_FRACTION * row.samples.writes as f64
        }
        _ => row.metrics.or_zero(metric) > 0.0,
    }
}
