//! Lays out a summary with a single row, which leaves room for percentiles and histograms.

use rumormill_results::{Report, Row, Statistic, Summary, units};

use super::{Block, Cell, Fact, Priority, Table};
use crate::{Answer, distribution::MAIN_HISTOGRAMS};

pub(super) fn blocks(report: &Report, answer: &Answer<'_>, row: &Row) -> Vec<Block> {
    let summary = &report.summary;
    let mut facts = Vec::new();
    // Thresholds and errors have their own lines.
    for metric in answer.metrics() {
        if !MAIN_HISTOGRAMS.contains(&metric.base())
            && !metric.is_error_count()
            && !answer.limited_metrics().contains(&metric)
        {
            let text = row.metrics.get(metric).unwrap_or_default().show_with_stddev(metric.unit);
            facts.push(Fact::new(metric.noun().trim_start_matches("the "), text + metric.unit_suffix()));
        }
    }

    let histograms = report.histograms.first().cloned().unwrap_or_default();
    vec![Block::Histograms(histograms), Block::Table(statistics(summary, row)), Block::Facts(facts)]
}

fn statistics(summary: &Summary, row: &Row) -> Table {
    let metrics = MAIN_HISTOGRAMS.into_iter().filter(|&metric| row.metrics.has(metric));
    let mut table = Table::with_labels("", metrics.clone().map(|metric| metric.base_name.to_owned()));

    for statistic in [Statistic::Mean, Statistic::P50, Statistic::P90, Statistic::P99, Statistic::Max] {
        let cells = metrics.clone().map(|metric| {
            let mut cell = Cell::of(summary, row, metric.at(statistic))?;
            if statistic != Statistic::Mean {
                cell.spread.clear();
            }
            Some(Cell { is_strong: metric.statistic == Some(statistic), ..cell })
        });
        let priority = if statistic == Statistic::P90 { Priority::Low } else { Priority::High };
        table.ranked_column(priority, ["", statistic.name()], cells);
    }
    table.column(["", "count"], metrics.map(|metric| row.samples.of(metric).map(units::count)));
    table
}
