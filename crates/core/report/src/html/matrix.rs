//! `index.html`: all cells of a matrix, with links to the reports of their runs.

use maud::{Markup, html};
use rumormill_metrics::{Level, Metric, VerdictStatus};
use rumormill_protocol::units;

use super::{
    chart_grid, fact_list, headline, histograms, invalid_mark, legend, page, section,
    verdict::{omissions, status_section},
};
use crate::{
    Index, MergedHistograms,
    answers::summarise_index,
    chart::{BOUND, Chart, Lines, VARIANTS_MAX, interval_bars},
    estimates::{VariantRuns, cells},
    matrix::{RULE, column_legend, columns, keys, ranges, unfinished},
};

pub(crate) fn write(index: &Index, merged: &MergedHistograms) -> String {
    let cells = cells(index);
    let body = html! {
        header {
            (headline(&index.scenario, &summarise_index(index)))
            (fact_list(&[count_with_noun(cells.len(), "cell"), count_with_noun(index.runs.len(), "run")]))
        }
        (verdict(index))
        (omissions(index.omissions()))
        (section("Cells", "cells", table(index, &cells)))
        (charts(index, &cells))
        @if let Some(heading) = merged.heading() {
            p class="note" { (heading) }
            (histograms(&merged.variants, &merged.records))
        }
        (footer())
    };
    page(&format!("{}: {} runs", index.scenario, index.runs.len()), body, None)
}

/// A number with its noun, such as `3 cells`.
fn count_with_noun(count: usize, noun: &str) -> String {
    format!("{} {noun}{}", units::count(count as u64), if count == 1 { "" } else { "s" })
}

/// The worst verdict of all runs, and the number of runs that are not valid.
fn verdict(index: &Index) -> Markup {
    let finished: Vec<VerdictStatus> = index.runs.iter().filter_map(|run| run.verdict).collect();
    let worst = finished.iter().copied().max().unwrap_or(VerdictStatus::Invalid);
    let runs = index.runs.len();
    let not_valid = finished.iter().filter(|status| !status.is_valid()).count();
    let missing = runs - finished.len();
    let details = html! {
        @if not_valid > 0 {
            p {
                "This applies to " (not_valid) " of " (runs) " runs. "
                "Their metrics are marked !, and their reports explain why."
            }
        }
        @if missing > 0 {
            p {
                (missing) " of " (runs) " runs have not finished. "
                "Repeat the command with " code { "--resume" } " to run them."
            }
        }
    };
    status_section(worst, details)
}

/// The rows of `summary.txt` with the range over the repetitions, and links to the reports.
fn table(index: &Index, cells: &[Vec<VariantRuns<'_>>]) -> Markup {
    let columns = columns(index, cells);
    let names = columns.iter().map(|metric| metric.name.as_str());
    let headings = keys(index).chain(names).chain(["verdict", "reports"]);
    html! {
        div class="scroll" {
            table class="cells" {
                thead {
                    tr {
                        td {}
                        @for heading in headings { th scope="col" { (heading) } }
                    }
                }
                tbody {
                    @for row in cells.iter().flatten() { (table_row(row, &columns)) }
                }
            }
        }
        p class="note" { (ranges(index, cells)) (RULE) " " (column_legend(&columns)) }
        @if let Some(sentence) = unfinished(cells) {
            p class="note" { (sentence) }
        }
    }
}

fn table_row(row: &VariantRuns<'_>, columns: &[Metric]) -> Markup {
    html! {
        tr {
            th scope="row" { (row.variant) }
            @for (_, value) in row.cell_settings() { td { (value) } }
            @for metric in columns { (cell(row, metric)) }
            td { (row.verdict()) }
            td class="reports" {
                @for (position, (run, outline)) in row.runs.iter().enumerate() {
                    @if position > 0 { " " }
                    a href={ "./" (run.directory) "/report.html" } {
                        @if row.runs.len() > 1 { (run.repetition) } @else { "report" }
                    }
                    @if !outline.verdict.is_valid() { (invalid_mark()) }
                }
            }
        }
    }
}

fn cell(row: &VariantRuns<'_>, metric: &Metric) -> Markup {
    let Some(estimate) = row.estimate(&metric.path) else { return html! { td { "–" } } };
    let mean = estimate.interval.mean;
    let low = metric.unit.show(estimate.interval.low);
    let high = metric.unit.show(estimate.interval.high);
    let cell = &row.runs[0].0.cell;
    html! {
        td data-cell=(cell) data-variant=(row.variant) data-path=(metric.path) data-value=(mean) {
            (estimate.shown(metric.unit))
            (row.worst_shown(metric))
            @if !row.trusts(metric) { (invalid_mark()) }
            @if low != high { small { (low) " to " (high) } }
        }
    }
}

/// The charts: lines if a key of the matrix has numeric values, and otherwise bars.
fn charts(index: &Index, cells: &[Vec<VariantRuns<'_>>]) -> Markup {
    let metrics = index.metrics(Level::Compared).filter(|metric| metric.is_compared());
    if let Some(lines) = Lines::from_cells(cells) {
        let charts: Vec<_> = metrics.filter_map(|metric| lines.chart(metric)).collect();
        chart_section(&format!("Over {}", lines.key()), &charts, &lines.legend(), lines.count(), "lines")
    } else {
        let charts: Vec<_> = metrics.filter_map(|metric| interval_bars(cells, metric)).collect();
        chart_section("Charts", &charts, &[], cells.iter().flatten().count(), "bars")
    }
}

/// Empty without charts. `count` is the number of lines or bars in the matrix, and `noun` says which they are.
fn chart_section(
    heading: &str,
    charts: &[Chart],
    colours: &[(String, String)],
    count: usize,
    noun: &str,
) -> Markup {
    if charts.is_empty() {
        return Markup::default();
    }
    let content = html! {
        p class="note" {
            "Means of the valid runs. The thin lines are 95 % confidence intervals. "
            "Metrics that are 0 everywhere are left out. An open mark with an arrow is a " (BOUND) "."
            @if count > VARIANTS_MAX {
                " The charts show the first " (VARIANTS_MAX) " of " (count) " " (noun) ". The table shows all."
            }
        }
        (legend(colours))
        (chart_grid(charts))
    };
    section(heading, "pictures", content)
}

fn footer() -> Markup {
    html! {
        footer {
            p {
                "The main metrics of each run are in " (link("metrics.csv")) " for spreadsheets and in "
                (link("index.json")) " for scripts. "
                (link("intervals.csv")) " has means with confidence intervals. "
                (link("scenario.toml")) " repeats all runs. "
                code { "rumormill report DIR" } " creates this page again from the results."
            }
        }
    }
}

/// A link to a file beside the page.
fn link(file: &str) -> Markup {
    html! { a href={ "./" (file) } { (file) } }
}
