//! Throughput and latency in each `[[stage]]` of a scenario.

use rumormill_protocol::Unit;
use rumormill_results::{Metric, Statistic, Summary, format::time, metric};

use super::Table;

/// What a table shows of one write rate.
pub(super) const RATE_COLUMNS: [(Metric, [&str; 2]); 5] = [
    (metric::DELIVERED, ["delivered", "writes/s"]),
    (metric::WRITES, ["", "writes"]),
    (metric::CONVERGENCE, ["convergence", "p50"]),
    (metric::CONVERGENCE.at(Statistic::P99), ["convergence", "p99"]),
    (metric::BANDWIDTH, ["bandwidth", "sent per node"]),
];

/// `None` without stages. Sweeps have them only in `summary.json`.
pub(super) fn table(summary: &Summary) -> Option<Table> {
    let mut labels = Vec::new();
    let mut stages = Vec::new();
    for row in &summary.rows {
        for (number, stage) in (1..).zip(&row.stages) {
            labels.push(if summary.rows.len() > 1 {
                format!("{} {number}", row.variant)
            } else {
                number.to_string()
            });
            stages.push(stage);
        }
    }

    if stages.is_empty() || summary.is_sweep() {
        return None;
    }

    let is_repeated = summary.rows.iter().any(|row| row.samples.runs > 1);
    let mut table = Table::with_labels(if is_repeated { "stage, first seed" } else { "stage" }, labels);
    table.column(["", "length"], stages.iter().map(|stage| Some(time(stage.seconds))));
    for (metric, heading) in [(metric::OFFERED, ["offered", "writes/s"])].into_iter().chain(RATE_COLUMNS) {
        table.column(heading, stages.iter().map(|stage| Some(stage.metrics.get(metric)?.show(metric.unit))));
    }

    let recoveries = stages.iter().map(|stage| match stage.metrics.get(metric::BACKLOG_RECOVERY) {
        None if stage.is_spike && stage.metrics.count(metric::WRITES) > 0 => Some("never".to_owned()),
        recovery => recovery.map(|time| time.show(Unit::Seconds)),
    });
    table.column(["spike", "recovery"], recoveries);
    Some(table)
}
