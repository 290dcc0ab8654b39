//! The table of a comparison or a sweep, with one line per row.

use itertools::Itertools;
use rumormill_results::{Conditions, Metric, Point, Row, Status, Summary, metric};

use super::{Cell, Priority, Ratios, Table, Tone, with_warning_markers};
use crate::{Answer, MAIN_HISTOGRAMS, format::ratio, link::row_links};

impl Table {
    /// Starts a table of variants at sweep points, with the columns that tell them apart.
    pub(super) fn with_variants(summary: &Summary, rows: &[(&Point, &str, Option<&Conditions>)]) -> Self {
        let has_names = rows.len() == 1 || rows.iter().any(|(_, variant, _)| *variant != rows[0].1);
        let labels = rows.iter().map(|(point, variant, _)| {
            let name = if has_names { variant } else { "" };
            with_warning_markers(name, &[point.row_name(variant)], &summary.warnings)
        });
        let mut table = Self::with_labels("", labels);

        let parameters = summary.parameters();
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
            if cells.iter().flatten().unique().count() > 1 && parameters.iter().all(|swept| swept.key != key)
            {
                table.ranked_column(Priority::High, ["", key], cells);
            }
        }
        table
    }
}

/// The table with all of an answer's metrics.
pub(crate) fn full_table(answer: &Answer<'_>) -> Table {
    let mut metrics = answer.metrics();
    if let Some(median) = metrics.iter().position(|metric| *metric == metric::CONVERGENCE) {
        metrics.insert(median + 1, metric::CONVERGENCE_P99);
    }
    table(answer, &Vec::from_iter(&answer.summary.rows), &metrics.into_iter().unique().collect_vec())
}

pub(crate) fn table(answer: &Answer<'_>, rows: &[&Row], metrics: &[Metric]) -> Table {
    let summary = answer.summary;
    let variants: Vec<_> = rows.iter().map(|row| (&row.point, row.variant.as_str(), row.cluster())).collect();
    let mut table = Table::with_variants(summary, &variants);

    let leading = answer.leading_metrics();
    let has_faults = summary.conditions().iter().any(|cluster| !cluster.faults.is_empty());

    for (position, &metric) in metrics.iter().enumerate() {
        let is_main = position == 0;
        let is_cost = metric == summary.ratio_metric.metric();
        let priority = match metric {
            _ if is_main || is_cost || MAIN_HISTOGRAMS.contains(&metric) => Priority::Required,
            _ if leading.contains(&metric) || metric.is_error_count() => Priority::Threshold,
            // Faults delay only a few writes, so the median hides them.
            metric::CONVERGENCE_P99 if !has_faults => Priority::Low,
            _ => Priority::High,
        };
        let largest = rows.iter().map(|row| row.metrics.or_zero(metric)).fold(0.0, f64::max);
        let cells = rows.iter().map(|row| {
            let bar = is_main.then(|| row.metrics.or_zero(metric) / largest);
            Some(Cell { bar, is_strong: is_main && !summary.is_sweep(), ..Cell::of(summary, row, metric)? })
        });
        table.ranked_column(priority, metric.heading(), cells);

        if is_cost && summary.cheapest_passing.is_none() {
            let ratios = Ratios::new(summary);
            let heading = ratios.choice.as_ref().map_or(["", "relative"], |choice| ["relative to", choice]);
            let cells = rows.iter().map(|row| ratios.by_row.get(&row.name()).copied().map(ratio));
            table.ranked_column(Priority::High, heading, cells);
        }
    }
    table.column(
        ["", "status"],
        rows.iter().map(|row| (!row.status.is_valid()).then(|| row.status.to_string())),
    );

    let link = row_links(summary);
    for (line, row) in table.rows.iter_mut().zip(rows) {
        line.link = link(row);
        line.tone = (row.status != Status::Ok).then(|| Tone::from_passed(row.status == Status::Pass));
        line.is_best = summary.is_cheapest(row);
    }
    table
}
