//! The charts and details below the summary of a result.

use maud::{Markup, PreEscaped, html};
use rumormill_results::{Report, Run, format::NO_VALUE, redact_setting};

use super::{Page, block, chart_grid, charts::full_width, collapsed, section};
use crate::{
    Distribution,
    chart::{self, Drawing, Sweep, Timeline},
    export,
    layout::{
        Layout, all_metrics,
        load::step_table,
        zones::{ZoneMatrix, matrices},
    },
};

/// The complete report. Scripts can read `summary.json` from its element `#summary`.
pub fn report(report: &Report, layout: &Layout) -> String {
    let summary = &report.summary;
    if !summary.load.is_empty() {
        return load_report(report, layout);
    }

    let sweep = Sweep::new(summary);
    let timeline = Timeline::new(report);
    let runs = &report.first_runs;

    let histograms = html! { @for draw in chart::histogram_charts(report) { (full_width(&draw)) } };
    // Unless conditions change during the run, the timelines of a comparison are flat lines that hide each other.
    let leads_with_rows = !summary.is_diff && (summary.is_sweep() || !summary.changes_over_time());
    let row_charts = chart_grid(&sweep.main_charts());
    let lead_chart = html! { @if leads_with_rows { (row_charts) } };
    let main_chart = html! {
        (full_width(&|size| timeline.draw(size)))
        @if !leads_with_rows { (row_charts) }
        (chart_grid(&sweep.latency_charts()))
    };

    let percentiles = Distribution::ALL
        .map(|which| -> Drawing<'_> { Box::new(move |size| chart::percentiles(which, report, size)) });
    let other_charts = html! {
        (section("Histograms", "histograms", histograms))
        (section("Percentiles", "percentiles", chart_grid(&percentiles)))
        (section("Traffic", "traffic", full_width(&|size| chart::by_category(runs, size))))
    };

    let details = html! {
        @if summary.is_sweep() { (collapsed("More charts", chart_grid(&sweep.other_charts()))) }
        (collapsed("Zones", zones(runs)))
        (collapsed("All metrics", html! {
            p.note { "Bytes count once, at their sender. A > marks a lower bound, and a ! an invalid value." }
            @for content in all_metrics(report) { (block(&content)) }
        }))
        (sources(report))
    };
    Page { lead_chart, main_chart, other_charts, details, progress: None }.render(layout)
}

fn load_report(report: &Report, layout: &Layout) -> String {
    let summary = &report.summary;
    let details = html! {
        @if summary.load.len() > 1 {
            (collapsed("Steps", html! {
                @for (index, test) in summary.load.iter().enumerate() {
                    h3 { (test.name()) }
                    (super::table(&step_table(summary, index)))
                }
            }))
        }
        (sources(report))
    };

    let lead_chart = chart_grid(&chart::load::sustained_charts(summary));
    let main_chart = chart_grid(&chart::load::step_charts(summary));
    Page { lead_chart, main_chart, details, ..Page::default() }.render(layout)
}

fn sources(report: &Report) -> Markup {
    html! {
        (collapsed("Scenario", scenarios(report)))
        script type="application/json" id="summary" { (embedded_json(&export::json(&report.summary))) }
    }
}

/// The scenario of each variant, or the one that all rows of a sweep share.
fn scenarios(report: &Report) -> Markup {
    let listing =
        |toml: &str| html! { pre.scroll { @for line in toml.lines() { (redact_setting(line)) "\n" } } };
    html! {
        @for run in &report.first_runs { h3 { (&run.labels.variant) } (listing(&run.origin.scenario_toml)) }
        @if let (Some(toml), []) = (&report.scenario_toml, &report.first_runs[..]) { (listing(toml)) }
    }
}

fn zones(runs: &[Run]) -> Markup {
    html! {
        @for run in runs {
            @for matrix in matrices(run) {
                h3 { (run.labels.variant) ": " (matrix.title) }
                (heatmap(&matrix))
            }
        }
    }
}

fn heatmap(matrix: &ZoneMatrix) -> Markup {
    let darkest = matrix.rows.iter().flatten().flatten().map(|cell| cell.value).fold(1, u64::max) as f64;
    html! {
        div.scroll { table.heat {
            thead { tr {
                td {}
                @for zone in &matrix.zones { th scope="col" { (matrix.prefixes.column) " " (zone) } }
            } }
            @for (zone, cells) in matrix.zones.iter().zip(&matrix.rows) {
                tr {
                    th scope="row" { (matrix.prefixes.row) " " (zone) }
                    @for cell in cells {
                        @if let Some(cell) = cell {
                            td style=(format!("--heat: {:.0}%", 100.0 * cell.value as f64 / darkest)) {
                                (cell.text)
                            }
                        } @else {
                            td { (NO_VALUE) }
                        }
                    }
                }
            }
        } }
    }
}

/// Escapes the characters that could end a script element.
fn embedded_json(json: &str) -> Markup {
    PreEscaped(json.trim_end().replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026"))
}
