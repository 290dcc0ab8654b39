//! Finds what went wrong in each row, which a title must not leave out.

use rumormill_results::{Metric, Row, Statistic, Status, Summary, Threshold, code, metric};

use super::Finding;

/// Any asynchronous protocol loses a few writes in a crash.
const NOTABLE_LOSS_FRACTION: f64 = 0.05;

/// Stands for joins that never finished, which the median hides.
pub(super) const UNFINISHED_JOINS: Metric = metric::JOIN_PROPAGATION.at(Statistic::Max);

/// What matters besides overload and [lost data](metric::DATA_LOSSES), starting with the worst.
const OTHER_ERRORS: [Metric; 8] = [
    metric::UNDETECTED,
    metric::CONFLICTING_DECISIONS,
    metric::TWO_LEADERS,
    metric::LOST_WRITES,
    metric::FALSE_POSITIVES,
    metric::UNNOTICED_RESTARTS,
    UNFINISHED_JOINS,
    metric::BACKLOG_GROWS,
];

/// A problem that is the worst of some row, with all the rows that have it.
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
    let mut unnamed = rows.clone();
    for metric in [metric::DELIVERED].into_iter().chain(metric::DATA_LOSSES).chain(OTHER_ERRORS) {
        let worst: Vec<_> = unnamed.extract_if(.., |row| shows_trouble(row, metric)).collect();
        if !worst.iter().all(|row| covered.contains(&metric) && summary.has_failed(row, metric)) {
            troubles.push(Trouble {
                metric,
                rows: rows.iter().copied().filter(|row| shows_trouble(row, metric)).collect(),
            });
        }
    }
    troubles
}

/// Whether a row is invalid, and doesn't even show that a modeled link or CPU is too slow for its writes.
pub(super) fn is_inconclusive(row: &Row) -> bool {
    let is_full = row.has_warning(code::LINK_FULL) || row.has_warning(code::CPU_FULL);
    row.status == Status::Invalid && !(is_full && row.is_overloaded())
}

fn shows_trouble(row: &Row, metric: Metric) -> bool {
    match metric {
        // A load test has its own criteria for a step.
        metric::DELIVERED | metric::BACKLOG_GROWS if row.step.is_some() => false,
        metric::DELIVERED => row.is_overloaded(),
        UNFINISHED_JOINS => [metric, metric::JOIN_DISCOVERY.at(Statistic::Max)]
            .into_iter()
            .any(|slowest| row.metrics.get(slowest).is_some_and(|value| value.is_lower_bound)),
        metric::LOST_WRITES => {
            row.metrics.or_zero(metric) > NOTABLE_LOSS_FRACTION * row.samples.writes as f64
        }
        _ => row.metrics.or_zero(metric) > 0.0,
    }
}
