//! `rumormill keys metrics`.

use rumormill_metrics::{Metric, all_sections, metrics};
use serde_json::{Value, json};

use crate::terminal::output::paragraph;

/// The metrics that are listed without `--all`.
const MOST_USEFUL: [&str; 25] = [
    "bandwidth",
    "bandwidth-node-max",
    "bandwidth-cluster",
    "zstd-saved",
    "packets",
    "messages",
    "duplicates",
    "delivery",
    "reliability",
    "convergence",
    "undelivered",
    "offered",
    "delivered",
    "superseded",
    "detection",
    "undetected",
    "false-positives",
    "recovery",
    "catch-up",
    "catch-up-bytes",
    "join-propagation",
    "diverged",
    "lost-keys",
    "state",
    "boot",
];

const HEAD: &str = "Use these names in thresholds, as in --threshold 'convergence-p99 <= 1s'. Convergence \
    latency is the time for a write to reach every node, and detection latency is the time for every node to \
    declare a crashed node dead.";

const TAIL: &str = "Metrics marked with * are distributions, which also accept -p50, -p90, -p99, -p999 and \
    -max. Delivery, convergence and detection accept -mean too. bandwidth-for-TYPE is the bandwidth of one \
    message type, such as bandwidth-for-delta.";

/// Lists each metric's name and label, grouped by section. A distribution has a single line.
pub(super) fn list(shows_all: bool) -> String {
    let is_listed = |metric: &&Metric| is_shown(metric, shows_all) && base_name(metric) == metric.name;
    let width = metrics().iter().filter(is_listed).map(|metric| metric.name.len()).max().unwrap_or(0);

    let mut text = paragraph("", HEAD);
    for section in all_sections() {
        let mut lines = String::new();
        for Metric { name, label, .. } in section.metrics.iter().filter(is_listed) {
            let marker = if Metric::find(&format!("{name}-p99")).is_some() { " *" } else { "" };
            lines += &paragraph(&format!("  {name:width$}  "), &format!("{label}{marker}"));
        }
        if !lines.is_empty() {
            text += &format!("\n{}\n{lines}", section.title);
        }
    }

    let more = if shows_all { "" } else { " Add --all for the remaining metrics." };
    text + "\n" + &paragraph("", &format!("{TAIL}{more}"))
}

/// Every accepted name of the listed metrics, including each statistic of a distribution.
pub(super) fn json(shows_all: bool) -> String {
    let shown = metrics().iter().filter(|metric| is_shown(metric, shows_all));
    let rows =
        shown.map(|metric| json!({ "name": metric.name, "path": metric.path, "description": metric.label }));
    format!("{:#}\n", rows.collect::<Value>())
}

fn is_shown(metric: &Metric, shows_all: bool) -> bool {
    shows_all || MOST_USEFUL.contains(&base_name(metric))
}

/// The name of the distribution that a statistic belongs to, or else the metric's own name.
fn base_name(metric: &Metric) -> &str {
    let base =
        metric.statistic.and_then(|statistic| metric.name.strip_suffix(statistic.key())?.strip_suffix('-'));
    base.filter(|base| Metric::find(base).is_some()).unwrap_or(&metric.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_are_25_main_metrics_and_at_most_80_in_all() {
        let count = |shows_all| {
            list(shows_all).lines().filter(|line| line.starts_with("  ") && !line.starts_with("   ")).count()
        };
        assert_eq!(count(false), MOST_USEFUL.len());
        // One more is `bandwidth-for-TYPE`.
        assert!(count(true) < 80, "{}", list(true));
    }
}
