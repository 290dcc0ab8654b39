//! The charts and details below the summary of `run`, `compare` and `diff`.

use maud::{Markup, PreEscaped, html};
use rumormill_metrics::{RawData, VariantResult, convergence, detection, usage};

use super::{
    block,
    charts::{chart_section, histograms, large_charts},
    page, section,
};
use crate::{
    chart::{self, Size, Sweep},
    layout::{
        Layout, all_metrics,
        zones::{ZoneMatrix, matrices},
    },
    summary::{Report, redact_setting},
};

/// The complete report. Scripts can read `summary.json` from its element `#summary`.
pub fn report(report: &Report, layout: &Layout) -> String {
    let summary = &report.summary;
    let sweep = Sweep::new(summary);
    let (runs, raw_data) = report.first_clusters();
    let is_repeated = summary.rows.iter().any(|row| row.samples.runs > 1);

    let body = html! {
        (large_charts(&sweep.main_charts()))
        (histograms(&chart::histogram_charts(report)))
        @if summary.is_sweep() {
            (chart_section(
                "More charts",
                "more",
                sweep.other_charts().iter().filter_map(|draw| draw(Size::SMALL)),
            ))
        } @else if is_repeated && !runs.is_empty() {
            p.note { "The following charts show the first seed." }
        }
        (zones(&runs))
        (run_charts(&runs, &raw_data))
        details id="all-metrics" {
            summary { "All metrics and the machine" }
            @for content in all_metrics(report) { (block(&content)) }
            @for run in &report.first_runs {
                details {
                    summary { "Scenario of " (run.variant()) }
                    pre.scroll { @for line in run.scenario_toml().lines() { (redact_setting(line)) "\n" } }
                }
            }
        }
        footer {
            "Each byte counts once, at its sender. A > marks a lower bound, and a ! marks an invalid value. "
            code { "rumormill report DIR" }
            " recreates this page, or creates one for a single run's subdirectory."
        }
        script type="application/json" id="summary" { (embedded_json(&summary.json())) }
    };
    page(layout, body)
}

fn run_charts(runs: &[VariantResult], raw_data: &[RawData]) -> Markup {
    let bandwidth = [chart::by_category(runs), chart::by_layer(runs)];
    let times = [
        chart::convergence(runs, raw_data),
        chart::percentiles("Delivery latency", convergence::DELIVERY, runs, raw_data),
        chart::percentiles("Convergence", convergence::TIME_TO_ALL, runs, raw_data),
        chart::percentiles("Detection per observer", detection::PER_OBSERVER, runs, raw_data),
    ];
    let over_time = chart::timelines(runs, raw_data)
        .into_iter()
        .chain(chart::categories_over_time(runs, raw_data))
        .chain(chart::percentiles("Scheduler lag", usage::SCHEDULER_LAG, runs, raw_data));

    html! {
        (chart_section("Bandwidth", "bytes", bandwidth.into_iter().flatten()))
        (chart_section("Convergence and detection", "convergence", times.into_iter().flatten()))
        (chart_section("Over time", "time", over_time))
    }
}

fn zones(runs: &[VariantResult]) -> Markup {
    let maps = html! {
        @for run in runs {
            @for matrix in matrices(run) {
                h3 { (run.name) ": " (matrix.title) }
                (heatmap(&matrix))
            }
        }
    };
    if maps.0.is_empty() { maps } else { section("Zones", "zones", maps) }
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
                            td { (crate::format::NO_VALUE) }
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
