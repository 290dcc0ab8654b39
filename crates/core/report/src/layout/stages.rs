//! Throughput and latency in each `[[stage]]` of a scenario.

use rumormill_results::{RatioMetric, Summary, Unit, metric, units::time};

use super::{Priority, Table};

/// `None` without stages. Sweeps have them only in `summary.json`, and in a catch-up they only stop the writes.
pub(crate) fn table(summary: &Summary) -> Option<Table> {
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

    if stages.is_empty() || summary.is_sweep() || summary.ratio_metric == RatioMetric::CatchUpBytes {
        return None;
    }

    let is_repeated = summary.rows.iter().any(|row| row.samples.runs > 1);
    let mut table = Table::with_labels(if is_repeated { "stage, run 1" } else { "stage" }, labels);
    table.column(["", "length"], stages.iter().map(|stage| Some(time(stage.seconds))));
    for (metric, priority) in [
        (metric::OFFERED, Priority::Required),
        (metric::DELIVERED, Priority::High),
        (metric::CONVERGENCE, Priority::Low),
        (metric::CONVERGENCE_P99, Priority::High),
        (metric::BANDWIDTH, Priority::High),
    ] {
        let cells = stages.iter().map(|stage| Some(stage.metrics.get(metric)?.show(metric.unit)));
        table.ranked_column(priority, metric.heading(), cells);
    }

    let recoveries = stages.iter().map(|stage| match stage.metrics.get(metric::BACKLOG_RECOVERY) {
        None if stage.is_spike && stage.metrics.count(metric::WRITES) > 0 => Some("never".to_owned()),
        recovery => recovery.map(|time| time.show(Unit::Seconds)),
    });
    table.column(["spike", "recovery"], recoveries);
    Some(table)
}
