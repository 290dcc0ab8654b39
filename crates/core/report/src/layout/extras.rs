//! Rules for which metrics a summary shows in addition to bandwidth, convergence and detection.

use rumormill_metrics::Metric;
use rumormill_protocol::units;

use crate::summary::Row;

/// When a metric is shown.
#[derive(Clone, Copy)]
enum Rule {
    /// Whenever it was measured, which is only in scenarios with zones, joins or the like.
    Measured,
    /// When it exceeds this value in some row.
    Above(f64),
}

const NONZERO: Rule = Rule::Above(0.0);

/// The name of each metric, the two lines of its heading, and its rule.
const EXTRAS: [(&str, [&str; 2], Rule); 23] = [
    ("catch-up", ["catch-up", "time p50"], Rule::Measured),
    ("catch-up-bytes", ["catch-up", "bytes p50"], Rule::Measured),
    ("superseded", ["superseded", "writes"], Rule::Above(0.05)),
    ("undelivered", ["undelivered", "writes"], NONZERO),
    ("undelivered-new", ["undelivered", "to new nodes"], NONZERO),
    ("disappeared", ["disappeared", "writes"], NONZERO),
    ("rejected-writes", ["rejected", "writes"], NONZERO),
    ("lost-keys", ["lost", "keys"], NONZERO),
    ("diverged", ["diverged", "nodes"], NONZERO),
    ("false-positives", ["false", "positives"], NONZERO),
    ("undetected", ["undetected", "crashes"], NONZERO),
    ("dropped-writes", ["dropped", "writes"], NONZERO),
    ("backlog-grows", ["growing", "backlogs"], NONZERO),
    ("bandwidth-cross-zone", ["cross-zone", "traffic total"], Rule::Measured),
    ("cost-cross-zone", ["cross-zone", "cost/month"], Rule::Measured),
    ("join-propagation", ["join known", "to all p50"], Rule::Measured),
    ("join-discovery", ["joiner knows", "all p50"], Rule::Measured),
    ("leave-propagation", ["leave known", "to all p50"], Rule::Measured),
    ("restart-missing", ["restart", "downtime p50"], Rule::Measured),
    ("partition", ["partition", "detected"], Rule::Measured),
    ("recovery", ["membership", "recovery"], Rule::Measured),
    ("election-latency", ["new leader", "p50"], Rule::Measured),
    ("decision", ["agreement", "p50"], Rule::Measured),
];

/// The extra metrics of these rows, with their headings.
pub(super) fn extras(rows: &[Row]) -> Vec<(Metric, [&'static str; 2])> {
    let mut shown = Vec::new();
    for (name, heading, rule) in EXTRAS {
        let metric = named(name);
        let applies = rows.iter().any(|row| match rule {
            Rule::Measured => row.values.get(&metric).is_some(),
            Rule::Above(floor) => row.values.exceeds(name, floor),
        });
        if applies {
            shown.push((metric, heading));
        }
    }

    // A warm boot has a boot time too, but it says nothing about the protocol.
    if rows
        .iter()
        .filter_map(Row::cluster)
        .any(|cluster| cluster.settings.iter().any(|setting| setting == "cluster.boot=join"))
    {
        shown.push((named("boot"), ["all nodes", "joined"]));
    }
    shown
}

pub(super) fn named(name: &str) -> Metric {
    Metric::find(name).expect("layouts name only metrics of the catalog")
}

/// The time in which a row's false positives were counted, or `None` if the result doesn't say.
pub(super) fn node_hours(row: &Row) -> Option<String> {
    let seconds = row.samples.observed_node_seconds;
    (seconds > 0).then(|| units::significant(seconds as f64 / 3_600.0))
}

/// A row's value with its standard deviation.
pub(super) fn cell(row: &Row, metric: &Metric) -> Option<String> {
    Some(row.values.get(metric)?.show_with_stddev(metric.unit))
}
