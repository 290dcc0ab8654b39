//! `rumormill keys metrics`.

use rumormill_results::{Level, Metric, MetricGroup, metric};
use serde_json::Value;

use crate::terminal::output::paragraph;

const HEAD: &str = "Use these names in thresholds, as in --threshold 'convergence-p99 <= 1s'. Convergence \
    latency is the time for a write to reach every node, and detection latency is the time for every node to \
    declare a crashed node dead.";

const TAIL: &str = "Metrics marked with * are distributions, which take -mean, -p50, -p90, -p95, -p99, \
    -p999 or -max. Files always name the statistic. In thresholds and options, the bare name is the mean for \
    bandwidth, and otherwise the median. bandwidth-for-TYPE is the bandwidth of one message type, such as \
    bandwidth-for-delta. `load` adds sustained, highest-passing and convergence-limit.";

/// Lists each metric's name and label, grouped by section. A distribution has a single line.
pub(super) fn list(shows_all: bool) -> String {
    let rows = shown_rows(shows_all);
    let width = rows.iter().map(|row| row.base_name.len()).max().unwrap_or(0);

    let mut text = paragraph("", HEAD);
    for group in rows.chunk_by(|left, right| left.group == right.group) {
        text += &format!("\n{}\n", group[0].group);
        for row in group {
            let marker = if row.statistic.is_some() { " *" } else { "" };
            text +=
                &paragraph(&format!("  {:width$}  ", row.base_name), &format!("{}{marker}", row.description));
        }
    }

    let more = if shows_all { "" } else { " Add --all for the remaining metrics." };
    text + "\n" + &paragraph("", &format!("{TAIL}{more}"))
}

/// Describes one metric in the style of a key.
pub(super) fn definition(metric: Metric) -> String {
    let mut text = format!("{} (metric)\n", metric.base_name);
    text += &paragraph("    ", metric.description);
    if metric.suffix().is_some() {
        let names: Vec<_> = metric.parts().iter().map(ToString::to_string).collect();
        text += &paragraph("    ", &format!("Names: {}.", names.join(", ")));
    }
    text
}

/// Every accepted name of the listed metrics, including each statistic of a distribution.
pub(super) fn json(shows_all: bool) -> String {
    let rows = shown_rows(shows_all).into_iter().flat_map(Metric::parts).map(|metric| {
        serde_json::json!({
            "name": metric,
            "unit": metric.unit,
            "kind": metric.kind,
            "better": metric.better,
            "across_seeds": metric.across_seeds,
            "description": metric.label(),
        })
    });
    format!("{:#}\n", rows.collect::<Value>())
}

fn shown_rows(shows_all: bool) -> Vec<Metric> {
    let rows = metric::TABLE.iter().copied().filter(|row| shows_all || row.level == Level::Main);
    rows.filter(|row| !matches!(row.group, MetricGroup::MessageTypes | MetricGroup::Load)).collect()
}
