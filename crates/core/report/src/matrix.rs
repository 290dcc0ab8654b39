//! The table of many runs in the terminal.

use rumormill_metrics::{Level, Metric, Strategy, throughput::SKIPPED};
use rumormill_protocol::text::paragraph;

use crate::{
    Index, IndexEntry,
    answers::summarise_index,
    estimates::{Estimate, VariantRuns, cells},
    metrics::LOWER_BOUND_MARK,
    table::Table,
};

/// A metric differs widely if its largest value is this many times the smallest one.
const WIDE_RATIO: f64 = 2.0;

/// The metrics of the table: the main ones and those with a limit, if a row has them. Without writes, there is no column for missing writes.
pub(crate) fn columns(index: &Index, cells: &[Vec<VariantRuns<'_>>]) -> Vec<Metric> {
    let mut metrics: Vec<Metric> = index.metrics(Level::Matrix).cloned().collect();
    if cells.iter().flatten().any(|row| row.variant.parse::<Strategy>().is_ok()) {
        // Skipped writes lower the bytes, so they stand beside them.
        metrics.insert(1, SKIPPED.metric());
    }
    for path in &index.limited {
        if metrics.iter().all(|metric| metric.path != *path) {
            metrics.extend(Metric::find(path));
        }
    }
    metrics.retain(|metric| cells.iter().flatten().any(|row| row.has_value(metric)));
    metrics
}

/// The meaning of the columns.
pub(crate) fn column_legend(columns: &[Metric]) -> String {
    let terms: Vec<_> = columns.iter().map(|metric| format!("{}: {}.", metric.name, metric.label)).collect();
    terms.join(" ")
}

/// A table with the main metrics of all runs, as means over the valid repetitions. A matrix has a row for each cell. Without a matrix, each
/// metric has its own row.
pub fn matrix(index: &Index) -> String {
    let cells = cells(index);
    let metrics = columns(index, &cells);
    let (table, terms) = match &cells[..] {
        [rows] if keys(index).next().is_none() => (repetitions(rows, &metrics), String::new()),
        _ => (table(index, &cells, &metrics), column_legend(&metrics)),
    };
    let mut text = paragraph("", &summarise_index(index)) + "\n" + &table.render();
    text += &paragraph("", &format!("{}{RULE} {terms}", ranges(index, &cells)));
    text.extend(index.omissions().into_iter().map(|sentence| paragraph("", sentence)));
    text + &unfinished(&cells).map_or_else(String::new, |sentence| paragraph("", &sentence))
}

/// The table of a matrix.
fn table(index: &Index, cells: &[Vec<VariantRuns<'_>>], metrics: &[Metric]) -> Table {
    let all_valid = cells.iter().flatten().all(|row| row.valid_runs() == row.runs.len());
    let mut columns: Vec<String> = keys(index).map(str::to_owned).collect();
    let keys = columns.len();
    columns.push("runs".to_owned());
    columns.extend(metrics.iter().map(|metric| metric.name.clone()));
    if !all_valid {
        columns.push("verdict".to_owned());
    }
    let mut table = Table::keyed(columns, keys);
    for row in cells.iter().flatten() {
        let mut line: Vec<String> = row.cell_settings().map(|(_, value)| value.to_owned()).collect();
        line.push(row.runs.len().to_string());
        line.extend(metrics.iter().map(|metric| row.format_metric(metric)));
        if !all_valid {
            line.push(row.verdict());
        }
        table.row(row.variant.to_owned(), line);
    }
    table
}

/// The table of the repetitions of one scenario. It has a row for each metric, and a column for each variant.
fn repetitions(rows: &[VariantRuns<'_>], metrics: &[Metric]) -> Table {
    let mut table = Table::new(rows.iter().map(|row| row.variant.to_owned()).collect());
    let width = metrics.iter().map(|metric| metric.name.len()).max().unwrap_or(0);
    for metric in metrics {
        let label = format!("{:width$}  {}", metric.name, metric.label);
        table.row(label, rows.iter().map(|row| row.format_metric(metric)).collect());
    }
    if rows.iter().any(|row| row.valid_runs() < row.runs.len()) {
        table.row("verdict".to_owned(), rows.iter().map(VariantRuns::verdict).collect());
    }
    table
}

/// The ranges of all metrics that differ widely between repetitions. Their means say little about a single run. Empty for a matrix,
/// which has too many.
pub(crate) fn ranges(index: &Index, cells: &[Vec<VariantRuns<'_>>]) -> String {
    let [rows] = cells else { return String::new() };
    let mut ranges = String::new();
    for row in rows {
        for metric in index.metrics(Level::Matrix).filter(|metric| metric.is_compared()) {
            let Some(Estimate { min, max, median, is_bound, .. }) = row.estimate(&metric.path) else {
                continue;
            };
            if max > WIDE_RATIO * min {
                let low = metric.unit.show(min);
                let high = metric.unit.show(max);
                let median = metric.unit.show(median);
                let bound = if is_bound { LOWER_BOUND_MARK } else { "" };
                let name = &metric.name;
                let variant = row.variant;
                ranges += &format!("{name} of {variant}: {low} to {bound}{high}, median {median}. ");
            }
        }
    }
    ranges
}

/// The keys of the matrix.
pub(crate) fn keys_in_full(index: &Index) -> impl Iterator<Item = &str> {
    index.runs.iter().take(1).flat_map(IndexEntry::cell_settings).map(|(key, _)| key)
}

/// The last part of each key of the matrix, for column headings.
pub(crate) fn keys(index: &Index) -> impl Iterator<Item = &str> {
    keys_in_full(index).map(last)
}

/// The last part of a key, for column headings.
pub fn last(key: &str) -> &str {
    key.rsplit('.').next().unwrap_or(key)
}

/// Reports how many cells have no finished run. `None` if all have one.
pub(crate) fn unfinished(cells: &[Vec<VariantRuns<'_>>]) -> Option<String> {
    let missing = cells.iter().filter(|rows| rows.is_empty()).count();
    (missing > 0).then(|| format!("{missing} of {} cells have no finished run.", cells.len()))
}

/// Explains how repetitions are combined.
pub(crate) const RULE: &str =
    "Means of the valid runs with 95 % confidence intervals. A ! marks metrics without a valid run.";
