//! The table of a comparison or a sweep, with one line per row.

use std::collections::BTreeSet;

use rumormill_protocol::units;
use rumormill_results::{
    Conditions, Metric, NotChecked, Parameter, Point, Row, Statistic, Status, Summary, Warning,
    format::distinct, metric,
};

use super::{
    Table,
    extras::{cell, extras, node_hours},
    with_warning_markers,
};

const MAIN_COLUMNS: [(Metric, [&str; 2]); 4] = [
    (metric::BANDWIDTH, ["bandwidth", "sent per node"]),
    (metric::CONVERGENCE, ["convergence", "p50"]),
    (metric::CONVERGENCE.at(Statistic::P99), ["convergence", "p99"]),
    (metric::DETECTION, ["detection", "p50"]),
];

/// The columns that come first if the scenario crashes nodes.
const CRASH_COLUMNS: [(Metric, [&str; 2]); 2] =
    [(metric::DETECTION, ["detection", "p50"]), (metric::FALSE_POSITIVES, ["false", "positives"])];

impl Table {
    /// Starts a table whose rows are variants at sweep points, with their warning markers and parameter
    /// values.
    pub(super) fn with_variants(rows: &[(&Point, &str)], warnings: &[Warning]) -> Self {
        let labels = rows
            .iter()
            .map(|(point, variant)| with_warning_markers(variant, &[point.row_name(variant)], warnings));
        let mut table = Self::with_labels("variant", labels);

        for parameter in Parameter::varied_by(rows.iter().map(|(point, _)| *point)) {
            let key = rows[0].0.short_key(&parameter.key);

            let values = rows.iter().map(|(point, _)| {
                Some(parameter.label(&point.value(&parameter.key))).filter(|label| !label.is_empty())
            });
            table.column(["", if parameter.is_write_rate() { "writes/s" } else { key }], values);
        }
        table.end_key_columns();
        table
    }

    /// Appends each row's simulation fidelity, unless all rows agree or a sweep parameter already shows it.
    pub(super) fn fidelity_column<'a>(&mut self, rows: impl Iterator<Item = Option<&'a Conditions>>) {
        let cells: Vec<_> = rows.map(|cluster| cluster?.fidelity.clone()).collect();
        if distinct(cells.iter().flatten()).len() > 1 && self.headings().all(|heading| heading != "fidelity")
        {
            self.column(["", "fidelity"], cells);
        }
    }

    /// Marks the rows that may look cheap because they did less work: those without the state that other rows
    /// carry, and libraries whose deliveries weren't checked.
    pub(super) fn caveat_columns<'a>(
        &mut self,
        rows: impl Iterator<Item = (Option<&'a Conditions>, Option<NotChecked>)>,
    ) {
        let mut states = Vec::new();
        let mut checks = Vec::new();
        for (cluster, not_checked) in rows {
            states.push(cluster.map(|cluster| cluster.workload.state_bytes_per_node));
            let has_writes = cluster.is_some_and(|cluster| cluster.workload.writes_per_second > 0.0);
            let is_unchecked = has_writes && not_checked == Some(NotChecked::NoChecksums);
            checks.push(is_unchecked.then(|| "not checked".to_owned()));
        }

        if states.iter().flatten().any(Option::is_some) && states.iter().flatten().any(Option::is_none) {
            let cells = states.into_iter().map(|state| Some(state?.map_or("none".to_owned(), units::bytes)));
            self.column(["state", "per node"], cells);
        }
        self.column(["received", "values"], checks);
    }
}

pub(super) fn table(summary: &Summary) -> Table {
    let rows = &summary.rows;
    let variants: Vec<_> = rows.iter().map(|row| (&row.point, row.variant.as_str())).collect();
    let mut table = Table::with_variants(&variants, &summary.warnings);
    let backends = rows.iter().map(|row| Some(row.cluster()?.backend.to_string()));
    if summary.is_simulated_by_default && distinct(backends.clone().flatten()).len() > 1 {
        table.column(["", "backend"], backends);
    }
    table.fidelity_column(rows.iter().map(Row::cluster));

    let with_threshold: Vec<_> = summary
        .parsed_thresholds()
        .iter()
        .map(|threshold| (threshold.metric(), threshold.metric().name()))
        .collect();
    let mut columns: Vec<(Metric, [&str; 2])> = Vec::new();
    if summary.has_crashes() {
        columns.extend(CRASH_COLUMNS);
    }
    columns.extend(MAIN_COLUMNS);
    columns.extend(extras(&Vec::from_iter(rows)));
    columns.extend(with_threshold.iter().map(|(metric, name)| (*metric, ["", name])));

    let mut shown = BTreeSet::new();
    for (metric, heading) in columns.into_iter().filter(|(metric, _)| shown.insert(metric.name())) {
        table.column(heading, rows.iter().map(|row| cell(row, metric)));
        if metric == summary.ratio_metric.metric() {
            table.column(["", "relative"], rows.iter().map(|row| row.relative.map(ratio)));
        }
        if metric == metric::FALSE_POSITIVES && summary.has(metric) {
            table.column(["observed", "node-hours"], rows.iter().map(node_hours));
        }
    }
    table.caveat_columns(rows.iter().map(|row| (row.cluster(), row.not_checked)));
    if rows.iter().any(|row| row.status >= Status::Fail) {
        table.column(["", "status"], rows.iter().map(|row| Some(row.status.to_string())));
    }
    table
}

/// Three significant digits, however small the ratio is.
fn ratio(ratio: f64) -> String {
    if ratio > 0.0 && ratio < 0.1 {
        format!("{ratio:.*}×", (2.0 - ratio.log10().floor()).min(9.0) as usize)
    } else {
        units::significant(ratio) + "×"
    }
}
