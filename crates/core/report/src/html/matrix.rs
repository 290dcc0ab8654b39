//! `index.html`: a study of many runs, with links to their reports.

use maud::{Markup, html};
use rumormill_metrics::{Level, Metric, VerdictStatus};

use super::{
    chart_section, checklist, histograms, invalid_mark, large_charts, page,
    verdict::{omissions, status_section},
};
use crate::{
    Index, MergedHistograms,
    answers::index_header,
    chart::{Chart, Size, is_informative, main_charts, metric_charts},
    estimates::VariantRuns,
    study::{
        Study, limits,
        table::{Column, columns, legend},
    },
};

/// The page. `own_table` replaces the table of the cells.
pub(crate) fn write(index: &Index, merged: &MergedHistograms, own_table: Option<Markup>) -> String {
    let study = Study::new(index);
    let main = main_charts(&study);
    let shown: Vec<_> = main.iter().filter_map(|draw| Some(draw(Size::SMALL)?.title)).collect();
    let level = if study.parameters.len() == 1 { Level::Compared } else { Level::Matrix };
    let metrics =
        index.metrics(level).filter(|metric| metric.is_compared() && is_informative(&study, metric));
    let others =
        metrics.flat_map(|metric| metric_charts(&study, metric)).filter_map(|draw| draw(Size::SMALL));
    let others = others.filter(|chart: &Chart| !shown.contains(&chart.title));
    let body = html! {
        (verdict(index))
        (omissions(index.warning_lines().iter().map(String::as_str).collect()))
        (omissions(index.omissions()))
        (checklist(&limits::checklist(&study)))
        (large_charts(&main))
        (own_table.unwrap_or_else(|| table(&study)))
        @if let Some(heading) = merged.heading() {
            (histograms(&merged.variants, &merged.records))
            p class="note" { (heading) }
        }
        (chart_section("More charts", "pictures", others))
        (footer(index))
    };
    page(&index_header(index), body, None)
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

/// The table of a study. With several runs, it has links to their reports.
pub(super) fn table(study: &Study<'_>) -> Markup {
    let columns = columns(study);
    let has_links = study.index.runs.len() > 1;
    html! {
        div class="scroll" id="cells" {
            table class="cells" {
                thead {
                    tr {
                        td {}
                        @for column in &columns { th scope="col" { (column.heading()) } }
                        @if has_links { th scope="col" { "reports" } }
                    }
                }
                @for row in study.rows() {
                    tr {
                        th scope="row" { (row.variant) }
                        @for column in &columns {
                            @if let Column::Metric(metric) = column {
                                (cell(row, metric))
                            } @else {
                                td { (column.cell(study, row)) }
                            }
                        }
                        @if has_links { (links(row)) }
                    }
                }
            }
        }
        p class="note" { (legend(study).replace('±', "Ranges")) }
    }
}

fn links(row: &VariantRuns<'_>) -> Markup {
    html! {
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

fn footer(index: &Index) -> Markup {
    html! {
        footer {
            p {
                (link("summary.csv")) " has one row for each variant and cell, and "
                (link("intervals.csv")) " has their confidence intervals. "
                "The main metrics of each run are in " (link("metrics.csv")) " and " (link("index.json")) ". "
                @if index.diff_answer.is_none() { (link("scenario.toml")) " repeats all runs. " }
                code { "rumormill report DIR --picture slide.svg" } " draws the main chart for a slide."
            }
        }
    }
}

/// A link to a file beside the page.
fn link(file: &str) -> Markup {
    html! { a href={ "./" (file) } { (file) } }
}
