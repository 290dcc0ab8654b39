//! The table of a comparison or a sweep, with one line per row.

use rumormill_results::{
    Conditions, Metric, Parameter, Point, Row, Status, Summary, format::distinct, metric, units,
};

use super::{
    Cell, Priority, Table, Tone,
    featured::{CONVERGENCE_P99, ERRORS, cell, featured, heading, main_metric, with_threshold},
    with_warning_markers,
};

impl Table {
    /// Starts a table of variants at sweep points, with the columns that tell them apart.
    pub(super) fn with_variants(summary: &Summary, rows: &[(&Point, &str, Option<&Conditions>)]) -> Self {
        let has_names = rows.len() == 1 || rows.iter().any(|(_, variant, _)| *variant != rows[0].1);
        let labels = rows.iter().map(|(point, variant, _)| {
            let name = if has_names { variant } else { "" };
            with_warning_markers(name, &[point.row_name(variant)], &summary.warnings)
        });
        let mut table = Self::with_labels("", labels);

        let parameters = Parameter::varied_by(rows.iter().map(|(point, ..)| *point));
        for parameter in &parameters {
            let noun = if parameter.is_write_rate() { "writes/s".to_owned() } else { parameter.noun() };
            let values = rows.iter().map(|(point, ..)| parameter.label(&point.value(&parameter.key)));
            let heading = noun.rsplit_once(' ').unwrap_or(("", &noun));
            table.column(heading.into(), values.map(|value| (!value.is_empty()).then_some(value)));
        }

        // Both of these can follow from another parameter, such as the cluster size.
        let backends = rows.iter().map(|(.., cluster)| Some((*cluster)?.backend.to_string())).collect();
        let fidelities = rows.iter().map(|(.., cluster)| (*cluster)?.fidelity.clone()).collect();
        let implied: [(_, Vec<_>); 2] = [("on", backends), ("fidelity", fidelities)];
        for (key, cells) in implied {
            if distinct(cells.iter().flatten()).len() > 1 && parameters.iter().all(|swept| swept.key != key) {
                table.ranked_column(Priority::High, ["", key], cells);
            }
        }
        table
    }
}

/// The table with all featured metrics.
pub(crate) fn full_table(summary: &Summary) -> Table {
    let mut metrics = featured(summary);
    if let Some(median) = metrics.iter().position(|metric| *metric == metric::CONVERGENCE) {
        metrics.insert(median + 1, CONVERGENCE_P99);
    }
    table(summary, &Vec::from_iter(&summary.rows), &distinct(metrics))
}

pub(crate) fn table(summary: &Summary, rows: &[&Row], metrics: &[Metric]) -> Table {
    let variants: Vec<_> = rows.iter().map(|row| (&row.point, row.variant.as_str(), row.cluster())).collect();
    let mut table = Table::with_variants(summary, &variants);

    let main = main_metric(summary);
    let has_faults = summary.conditions().iter().any(|cluster| !cluster.faults.is_empty());
    let has_errors = ERRORS.iter().any(|(error, _)| metrics.contains(error));
    // Faults delay only a few writes, so the median hides them. Errors need the space even more.
    let needs_tail = has_faults && !has_errors && matches!(main, metric::BANDWIDTH | metric::DETECTION);

    for &metric in metrics {
        let priority = match metric {
            _ if metric == main => Priority::Required,
            _ if with_threshold(summary).contains(&metric) => Priority::Threshold,
            CONVERGENCE_P99 if needs_tail => Priority::High,
            CONVERGENCE_P99 | metric::DETECTION | metric::SUPERSEDED => Priority::Low,
            _ => Priority::High,
        };
        let largest = rows.iter().map(|row| row.metrics.or_zero(metric)).fold(0.0, f64::max);
        let cells = rows.iter().map(|row| {
            let bar = (metric == main).then(|| row.metrics.or_zero(metric) / largest);
            Some(Cell {
                bar,
                is_strong: metric == main && !summary.is_sweep(),
                ..cell(summary, row, metric)?
            })
        });
        table.ranked_column(priority, heading(metric), cells);

        if metric == summary.ratio_metric.metric() && summary.cheapest_passing.is_none() {
            table.ranked_column(
                Priority::High,
                ["", "relative"],
                rows.iter().map(|row| row.relative.map(ratio)),
            );
        }
    }
    table.column(
        ["", "status"],
        rows.iter().map(|row| (!row.status.is_valid()).then(|| row.status.to_string())),
    );

    for (line, row) in table.rows.iter_mut().zip(rows) {
        line.tone = (row.status != Status::Ok).then(|| Tone::from_passed(row.status == Status::Pass));
        line.is_best = summary.is_cheapest(row);
    }
    table
}

/// Three significant digits, however small the ratio is.
pub(crate) fn ratio(ratio: f64) -> String {
    if ratio > 0.0 && ratio < 0.1 {
        format!("{ratio:.*}×", (2.0 - ratio.log10().floor()).min(9.0) as usize)
    } else if ratio < 1_000.0 {
        units::significant(ratio) + "×"
    } else {
        units::count(ratio.round() as u64) + "×"
    }
}
