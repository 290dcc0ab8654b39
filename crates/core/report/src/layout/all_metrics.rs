//! Everything that was measured, for `--all-metrics` and the end of the HTML report.

use rumormill_metrics::{Environment, Metric, Optimization, VariantResult, all_sections, sections};
use rumormill_protocol::units;

use super::{Block, Fact, Table, with_warning_markers, zones};
use crate::{
    format::{NO_VALUE, distinct},
    summary::{Report, Summary, Value},
};

pub(crate) fn all_metrics(report: &Report) -> Vec<Block> {
    let first_runs = report.first_clusters();
    let mut tables = vec![aggregates(&report.summary), single_events(&first_runs)];
    tables.extend(zones::tables(&first_runs));

    let facts = first_runs.iter().flat_map(details).collect();

    let tables = tables.into_iter().filter(|table| !table.is_empty());
    tables.map(Block::Table).chain([Block::Facts(facts)]).collect()
}

/// Every named metric, with a column per row.
fn aggregates(summary: &Summary) -> Table {
    let rows = &summary.rows;
    let mut table = Table::new(
        "",
        rows.iter().map(|row| with_warning_markers(&row.name(), &[row.name()], &summary.warnings)),
    );

    let nonzero = rows.iter().flat_map(|row| row.values.metrics.iter()).filter(|(_, number)| **number != 0.0);
    let names = distinct(nonzero.map(|(name, _)| name));
    let categories =
        names.into_iter().filter_map(|name| Metric::find(name)).filter(|metric| metric.category().is_some());

    let sections = all_sections().into_iter().map(|section| (section.title, section.metrics));
    for (title, mut metrics) in sections.chain([("Bandwidth by message type", categories.collect())]) {
        metrics.retain(|metric| summary.has(metric));
        if !metrics.is_empty() {
            table.heading(title);
        }
        for metric in metrics {
            table.row(&metric.label, rows.iter().map(|row| show(row.values.get(&metric), &metric)).collect());
        }
    }
    table
}

/// The metrics of individual faults and crashes, which differ from seed to seed and so have no aggregate.
fn single_events(runs: &[VariantResult]) -> Table {
    let mut table = Table::new("faults of the first seed", runs.iter().map(|run| &run.name));
    for metric in
        sections(runs).into_iter().flat_map(|section| section.metrics).filter(|metric| metric.name.is_empty())
    {
        table.row(&metric.label, runs.iter().map(|run| show(Value::read(&metric, run), &metric)).collect());
    }
    table
}

fn show(value: Option<Value>, metric: &Metric) -> String {
    value.map_or_else(|| NO_VALUE.to_owned(), |value| value.show(metric.unit))
}

/// How a run was set up and cross-checked.
fn details(run: &VariantResult) -> Vec<Fact> {
    let mut lines = Vec::new();
    if let Some(replication) = &run.replication {
        lines.push(replication.description.clone());
        lines.extend(replication.interval_us.map(|us| format!("sync interval: {}", units::duration_us(us))));
        lines.push(format!("warm-up: {}", units::duration_us(replication.warm_up_us)));
    }

    let bandwidth = &run.bandwidth;
    if let Some(counted) = bandwidth.kernel_wire_bytes {
        let sent = units::count(bandwidth.submitted_wire_bytes);
        lines.push(format!(
            "kernel check: nodes sent {sent} B, the kernel counted {} B",
            units::count(counted)
        ));
    }
    lines.extend(
        bandwidth
            .kernel_wire_bytes_reason
            .as_ref()
            .map(|reason| format!("kernel check: not checked, because {reason}")),
    );
    lines.extend(run.consistency.not_checked.map(|reason| format!("no consistency check: {reason}")));
    lines.extend(run.congestion_control.as_ref().map(|name| format!("TCP congestion control: {name}")));
    lines.extend(Optimization::sentence(&run.optimizations));

    if let Some(fleet) = &run.fleet {
        lines.push(format!(
            "clock uncertainty between agents: {}",
            units::duration_us(fleet.time_uncertainty_us)
        ));
        lines.push(format!("negative latencies counted as 0: {}", units::count(fleet.negative_latencies)));
    }

    let labels = [run.name.as_str()].into_iter().chain(std::iter::repeat(""));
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
