//! The table of the stages of a run.

use rumormill_metrics::{RunResult, StageResult};
use rumormill_protocol::units;

use crate::{chart::time, metrics::LOWER_BOUND_MARK, table::Table};

/// Explains the columns.
pub(crate) const LEGEND: &str = "Rates are writes per second. p50 and p99 are times until all nodes have a write. \
    Recovery is the time after a spike until writes are fast again.";

/// A row for each stage of each variant. `None` without stages.
pub(crate) fn table(result: &RunResult) -> Option<Table> {
    let mut table = Table::new(
        ["length", "offered", "delivered", "p50", "p99", "bandwidth", "recovery"].map(str::to_owned).into(),
    );
    for variant in &result.variants {
        let name = if result.variants.len() > 1 { format!("{}, ", variant.name) } else { String::new() };
        for (number, stage) in (1..).zip(&variant.stages) {
            table.row(format!("{name}stage {number}"), cells(stage));
        }
    }
    result.variants.iter().any(|variant| !variant.stages.is_empty()).then_some(table)
}

fn cells(stage: &StageResult) -> Vec<String> {
    let times = &stage.convergence_us;
    let show = |us| match (times.count, times.at_least) {
        (0, None) => "–".to_owned(),
        _ => format!("{}{}", if times.is_bound(us) { LOWER_BOUND_MARK } else { "" }, units::duration_us(us)),
    };
    let without_recovery =
        if stage.is_spike && stage.offered_per_second > 0.0 { "not by the end" } else { "" };
    vec![
        time(stage.lasts_us as f64 / 1e6),
        units::significant(stage.offered_per_second),
        units::significant(stage.delivered_per_second),
        show(times.including_missing().p50),
        show(times.including_missing().p99),
        units::bytes_per_second(stage.wire_bytes_per_node_per_second),
        stage.recovery_us.map_or_else(|| without_recovery.to_owned(), units::duration_us),
    ]
}
