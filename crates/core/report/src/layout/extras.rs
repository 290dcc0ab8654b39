//! Rules for which metrics a summary shows in addition to bandwidth, convergence and detection.

use rumormill_protocol::units;
use rumormill_results::{Conditions, Metric, Row, metric};

/// When a metric is shown.
#[derive(Clone, Copy)]
enum Rule {
    /// Whenever it was measured, which is only in scenarios with zones, joins or the like.
    Measured,
    /// When it exceeds this value in some row.
    Above(f64),
}

const NONZERO: Rule = Rule::Above(0.0);

/// Each metric, the two lines of its heading, and its rule.
const EXTRAS: [(Metric, [&str; 2], Rule); 27] = [
    (metric::CATCH_UP, ["catch-up", "time p50"], Rule::Measured),
    (metric::CATCH_UP_BYTES, ["catch-up", "bytes p50"], Rule::Measured),
    (metric::SUPERSEDED, ["superseded", "writes"], Rule::Above(0.05)),
    (metric::UNDELIVERED, ["undelivered", "writes"], NONZERO),
    (metric::UNDELIVERED_NEW, ["undelivered", "to new nodes"], NONZERO),
    (metric::DISAPPEARED, ["disappeared", "writes"], NONZERO),
    (metric::REJECTED_WRITES, ["rejected", "writes"], NONZERO),
    (metric::LOST_KEYS, ["lost", "keys"], NONZERO),
    (metric::DIVERGED, ["diverged", "nodes"], NONZERO),
    (metric::FALSE_POSITIVES, ["false", "positives"], NONZERO),
    (metric::UNDETECTED, ["undetected", "crashes"], NONZERO),
    (metric::DROPPED_WRITES, ["dropped", "writes"], NONZERO),
    (metric::BACKLOG_GROWS, ["growing", "backlogs"], NONZERO),
    (metric::BANDWIDTH_CROSS_ZONE, ["cross-zone", "bandwidth"], Rule::Measured),
    (metric::JOIN_PROPAGATION, ["join known", "to all p50"], Rule::Measured),
    (metric::JOIN_DISCOVERY, ["joiner knows", "all p50"], Rule::Measured),
    (metric::LEAVE_PROPAGATION, ["leave known", "to all p50"], Rule::Measured),
    (metric::RESTART_MISSING, ["restart", "downtime p50"], Rule::Measured),
    (metric::PARTITION, ["partition", "detected"], Rule::Measured),
    (metric::RECOVERY, ["membership", "recovery"], Rule::Measured),
    (metric::ELECTION_LATENCY, ["election", "latency p50"], Rule::Measured),
    (metric::LEADERLESS, ["time without", "a leader"], NONZERO),
    (metric::TWO_LEADERS, ["time with", "two leaders"], NONZERO),
    (metric::DECISION, ["decision", "p50"], Rule::Measured),
    (metric::CONFLICTS, ["conflicting", "write pairs"], NONZERO),
    (metric::CONFLICTS_MISSED, ["missed", "conflicts"], NONZERO),
    (metric::CONFLICTS_SPURIOUS, ["spurious", "conflicts"], NONZERO),
];

/// The extra metrics of these rows, with their headings.
pub(super) fn extras(rows: &[&Row]) -> Vec<(Metric, [&'static str; 2])> {
    let mut shown = Vec::new();
    for (metric, heading, rule) in EXTRAS {
        let applies = rows.iter().any(|row| match rule {
            Rule::Measured => row.metrics.has(metric),
            Rule::Above(floor) => row.metrics.or_zero(metric) > floor,
        });
        if applies {
            shown.push((metric, heading));
        }
    }

    if rows.iter().all(|row| metric::NODE_COSTS.into_iter().all(|cost| row.metrics.has(cost))) {
        shown.extend(metric::NODE_COSTS.into_iter().zip([["CPU per", "node per s"], ["memory", "per node"]]));
    }

    if rows.iter().filter_map(|row| row.cluster()).any(Conditions::boots_by_joining) {
        shown.push((metric::BOOT, ["all nodes", "joined"]));
    }
    shown
}

/// The time in which a row's false positives were counted, or `None` if the result doesn't say.
pub(super) fn node_hours(row: &Row) -> Option<String> {
    let seconds = row.samples.observed_node_seconds;
    (seconds > 0).then(|| units::significant(seconds as f64 / 3_600.0))
}

/// A row's value with its standard deviation.
pub(super) fn cell(row: &Row, metric: Metric) -> Option<String> {
    Some(row.metrics.get(metric)?.show_with_stddev(metric.unit))
}
