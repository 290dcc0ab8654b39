//! Everything that was measured, for `--all-metrics` and the end of the HTML report.

use console::measure_text_width as width;
use rumormill_results::{
    Environment, FaultReport, Metric, Optimization, Report, Row, Run, Summary, Unit, metric,
    units::{self, NO_VALUE, pluralize},
};

use super::{Block, Fact, Table, with_warning_markers, zones};

/// Only this many faults are listed.
const MAX_FAULTS: usize = 40;

/// The space for values next to the labels in a terminal, and what one value needs.
const TERMINAL_COLUMNS: usize = 48;
const VALUE_COLUMNS: usize = 10;

/// A terminal gets one table for every few rows, because each row is a column here.
pub(super) fn for_terminal(report: &Report) -> Vec<Block> {
    let summary = &report.summary;
    let widest =
        summary.rows.iter().map(|row| width(&marked_name(summary, row))).fold(VALUE_COLUMNS, usize::max);
    let mut blocks = blocks(report, (TERMINAL_COLUMNS / (widest + 2)).max(1));
    blocks.push(Block::Facts(vec![Fact::new("machine", machine(&summary.invocation.machine))]));
    blocks
}

pub(crate) fn blocks(report: &Report, rows_per_table: usize) -> Vec<Block> {
    let Report { summary, first_runs, .. } = report;
    let mut tables: Vec<_> =
        summary.rows.chunks(rows_per_table).map(|rows| aggregates(summary, rows)).collect();
    tables.extend(first_runs.chunks(rows_per_table).map(faults));
    tables.extend(first_runs.iter().flat_map(zones::tables));

    let facts = first_runs.iter().flat_map(details).collect();
    let tables = tables.into_iter().filter(|table| !table.is_empty() && !table.columns.is_empty());
    tables.map(Block::Table).chain([Block::Facts(facts)]).collect()
}

fn marked_name(summary: &Summary, row: &Row) -> String {
    with_warning_markers(&row.name(), &[row.name()], &summary.warnings)
}

/// Every named metric, with a column per row.
fn aggregates(summary: &Summary, rows: &[Row]) -> Table {
    let mut table = Table::new("", rows.iter().map(|row| marked_name(summary, row)));
    let is_used = |metric: Metric| rows.iter().any(|row| row.metrics.or_zero(metric) != 0.0);
    let shown: Vec<_> = Metric::all()
        .filter(|&metric| summary.has(metric) && (metric.message_type.is_none() || is_used(metric)))
        .collect();
    for group in shown.chunk_by(|left, right| left.group == right.group) {
        table.heading(&group[0].group.to_string());
        for &metric in group {
            let values = rows.iter().map(|row| summary.shown_value(row, metric));
            let cells =
                values.map(|value| value.map_or(NO_VALUE.to_owned(), |value| value.show(metric.unit)));
            table.row(&metric.label(), None, cells);
        }
    }
    table
}

/// The recovery from each fault, which differs from seed to seed and so has no aggregate.
fn faults(runs: &[Run]) -> Table {
    let offset = |us: i64| if us < 0 { "−" } else { "" }.to_owned() + &units::duration_us(us.unsigned_abs());
    let longest = runs.iter().map(|run| &run.details.faults).max_by_key(|all| all.len());

    let mut table = Table::new("faults of the first seed", runs.iter().map(|run| &run.labels.variant));
    for (index, fault) in longest.into_iter().flatten().take(MAX_FAULTS).enumerate() {
        let FaultReport { kind, nodes, at_us, until_us, .. } = *fault;
        let nodes = pluralize(nodes, "node", "nodes");
        let until = until_us.map_or_else(String::new, |until| format!(" to {}", offset(until)));
        let label =
            format!("{}: back to normal after {kind} of {nodes}, {}{until}", index + 1, offset(at_us));

        let cells = runs.iter().map(|run| {
            let mark = if run.verdict.status.is_distorted() { " !" } else { "" };
            let normal_us = run.details.faults.get(index).and_then(FaultReport::back_to_normal_us);
            normal_us.map_or(NO_VALUE.to_owned(), |us| units::duration_us(us) + mark)
        });
        table.row(&label, None, cells);
    }
    table
}

/// How a run was set up and cross-checked.
fn details(run: &Run) -> Vec<Fact> {
    let mut lines = Vec::new();
    let details = &run.details;
    if let Some(strategy) = &details.strategy {
        lines.push(strategy.description.clone());
        lines.push(format!("warm-up: {}", Unit::Seconds.show(details.warm_up_seconds)));
    }

    if let Some(counted) = run.metrics.number(metric::KERNEL_TOTAL) {
        let sent = units::count(details.transport.submitted_wire_bytes);
        lines.push(format!(
            "kernel check: nodes sent {sent} B, the kernel counted {} B",
            Unit::Count.show(counted)
        ));
    }
    lines.extend(
        details
            .kernel_not_checked
            .as_ref()
            .map(|reason| format!("kernel check: not checked, because {reason}")),
    );
    lines.extend(details.not_checked.map(|reason| format!("no consistency check: {reason}")));
    lines.extend(details.congestion_control.as_ref().map(|name| format!("TCP congestion control: {name}")));
    lines.extend(Optimization::sentence(&details.optimizations));

    if let Some(fleet) = &details.fleet {
        lines.push(format!(
            "clock uncertainty between agents: {}",
            units::duration_us(fleet.time_uncertainty_us)
        ));
        lines.push(format!("negative latencies counted as 0: {}", units::count(fleet.negative_latencies)));
    }

    let labels = [run.labels.variant.as_str()].into_iter().chain(std::iter::repeat(""));
    labels.zip(lines).map(|(label, line)| Fact::new(label, line)).collect()
}

pub(crate) fn machine(machine: &Environment) -> String {
    let Environment { cpu_model, os, kernel, version, commit, rustc, .. } = machine;
    let cores = machine.usable_cores();
    let memory = machine.memory_bytes.map_or_else(String::new, |bytes| units::bytes(bytes as f64) + ", ");
    let build = if machine.optimized { "" } else { ", unoptimized" };
    format!(
        "{cpu_model}, {cores} cores, {memory}{os} {kernel}; rumormill {version} ({commit}), {rustc}{build}"
    )
}
