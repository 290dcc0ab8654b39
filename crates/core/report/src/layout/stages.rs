//! Throughput and latency in each `[[stage]]` of a scenario.

use rumormill_metrics::StageResult;
use rumormill_protocol::{Unit, units};

use super::Table;
use crate::{
    format::time,
    summary::{Summary, Value},
};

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
    let mut add = |heading, cell: fn(&StageResult) -> Option<String>| {
        table.column(heading, stages.iter().copied().map(cell));
    };

    add(["", "length"], |stage| Some(time(stage.duration_us as f64 / 1e6)));
    add(["offered", "writes/s"], |stage| Some(units::significant(stage.offered_per_second)));
    add(["delivered", "writes/s"], |stage| Some(units::significant(stage.delivered_per_second)));
    add(["", "writes"], |stage| Some(units::count(stage.convergence_us.samples())));
    add(["convergence", "p50"], |stage| latency(stage, stage.convergence_us.including_missing().p50));
    add(["convergence", "p99"], |stage| latency(stage, stage.convergence_us.including_missing().p99));
    add(["bandwidth", "sent per node"], |stage| {
        Some(units::bytes_per_second(stage.wire_bytes_per_node_per_second))
    });
    add(["spike", "recovery"], |stage| match stage.recovery_us {
        None if stage.is_spike && stage.offered_per_second > 0.0 => Some("never".to_owned()),
        recovery_us => recovery_us.map(units::duration_us),
    });
    Some(table)
}

fn latency(stage: &StageResult, us: u64) -> Option<String> {
    let value = Value { is_lower_bound: stage.convergence_us.is_lower_bound(us), ..Value::exact(us as f64) };
    (stage.convergence_us.samples() > 0).then(|| value.show(Unit::Micros))
}
