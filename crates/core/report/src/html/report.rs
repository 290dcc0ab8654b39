//! Chooses the charts and tables for each kind of result.

use maud::{Markup, PreEscaped, html};
use rumormill_results::{
    Metric, Parameter, Report, Summary, SummaryKind, format::distinct, metric, redact_line,
};

use super::{
    Page, blocks_card,
    charts::{card_width, chart_card, chart_grid},
    figures::{bytes_card, cards, scoreboard},
    folded,
};
use crate::{
    chart::{
        Size, Timeline, cumulative, load,
        sweep::{curves, varying_metrics},
        trade_off::{trade_off, traded_metrics},
    },
    distribution::MAIN_HISTOGRAMS,
    export,
    layout::{
        Block, Detail, Layout, all_metrics, differences,
        featured::{featured, pictured, with_threshold},
        load::all_steps,
        rows, stages,
    },
};

/// The complete report. Scripts can read `summary.json` from its element `#summary`.
pub fn report(report: &Report, layout: &Layout) -> String {
    let summary = &report.summary;
    let has_curves = Parameter::axis(&summary.parameters()).is_some();
    let mut page = match summary.kind {
        SummaryKind::Load(_) => load_page(summary, layout),
        SummaryKind::Diff => {
            let folds = html! { (folded("Timeline", timeline(&Timeline::new(report)))) (histograms(report)) };
            Page { lead: blocks_card(&layout.blocks), folds, ..Page::default() }
        }
        SummaryKind::Runs
            if has_curves || traded_metrics(summary).is_some() || !summary.shows_histograms() =>
        {
            sweep_page(report, layout)
        }
        SummaryKind::Runs => run_page(report),
    };

    page.folds = html! {
        (page.folds)
        (folded("All metrics", html! {
            p.note { "Bytes count once, at their sender. A > marks a lower bound, and a ! an invalid value." }
            (blocks_card(&all_metrics::blocks(report, usize::MAX)))
        }))
        (folded("Scenario and machine", html! {
            section.card { p { (all_metrics::machine(&summary.invocation.machine)) } (scenarios(report)) }
        }))
        script type="application/json" id="summary" { (embedded_json(&export::json(summary))) }
    };
    page.render(layout)
}

/// The page of a single run or a comparison.
fn run_page(report: &Report) -> Page {
    let summary = &report.summary;
    let lead = match &summary.rows[..] {
        [row] => cards(report, row),
        _ => scoreboard(report, &pictured(summary)),
    };

    let timeline = timeline(&Timeline::new(report));
    let tables = stages::table(summary).into_iter().chain(differences::table(summary, Detail::Summary));
    let bytes = bytes_card(report);
    let size = Size { width: card_width(1 + usize::from(bytes.is_some())), height: 170.0 };
    let body = html! {
        @if summary.changes_over_time() { (timeline) }
        (blocks_card(&Vec::from_iter(tables.map(Block::Table))))
        div.cards { (bytes.unwrap_or_default()) (chart_card(&cumulative::spread(report), size)) }
    };

    let percentiles = MAIN_HISTOGRAMS.map(|metric| cumulative::percentiles(report, metric));
    let folds = html! {
        @if !summary.changes_over_time() { (folded("Timeline", timeline)) }
        (folded("Percentiles", chart_grid(&percentiles)))
    };
    Page { lead, body, folds, progress: None }
}

fn sweep_page(report: &Report, layout: &Layout) -> Page {
    let summary = &report.summary;
    let grid = |metrics: &[Metric]| {
        chart_grid(&Vec::from_iter(metrics.iter().flat_map(|&metric| curves(summary, metric))))
    };
    let mut metrics =
        distinct(featured(summary).into_iter().take(1).chain(with_threshold(summary)).chain(MAIN_HISTOGRAMS));
    metrics.retain(|&metric| summary.has(metric));
    metrics.truncate(2);

    let mut page = match traded_metrics(summary) {
        Some(traded) => Page { lead: ranking(summary, traded), ..Page::default() },
        None => Page { lead: grid(&metrics), body: blocks_card(&layout.blocks), ..Page::default() },
    };
    let others: Vec<_> = varying_metrics(summary).filter(|metric| !metrics.contains(metric)).collect();
    page.folds = html! { (histograms(report)) (folded("More charts", grid(&others))) };
    page
}

/// The trade-off next to its rows, starting with the cheapest that passes.
fn ranking(summary: &Summary, traded: [Metric; 2]) -> Markup {
    let mut rows = Vec::from_iter(&summary.rows);
    rows.sort_by_key(|row| (row.status, row.metrics.count(metric::BANDWIDTH)));
    let errors = featured(summary).into_iter().filter(|metric| metric.is_error_count());
    let metrics = distinct(traded.into_iter().chain(with_threshold(summary)).chain(errors));

    html! {
        div.cards.ranking {
            (chart_card(&trade_off(summary, traded), Size { width: card_width(2), height: 320.0 }))
            (blocks_card(&[Block::Table(rows::table(summary, &rows, &metrics))]))
        }
    }
}

fn load_page(summary: &Summary, layout: &Layout) -> Page {
    let charts: Vec<_> =
        load::sustained_chart(summary).into_iter().chain(load::step_charts(summary)).collect();
    let steps: Vec<_> = all_steps(summary).filter(|_| summary.load_tests().len() > 1).collect();
    let folds = folded("Steps", blocks_card(&steps));
    Page { lead: chart_grid(&charts), body: blocks_card(&layout.blocks), folds, progress: None }
}

pub(super) fn timeline(timeline: &Timeline) -> Markup {
    chart_card(&|size| timeline.draw(size), Size { width: card_width(1), height: 0.0 })
}

fn histograms(report: &Report) -> Markup {
    let mut metrics = Vec::from(MAIN_HISTOGRAMS);
    metrics.retain(|&metric| report.histograms.iter().any(|all| all.get(metric).is_some()));
    html! { @if !metrics.is_empty() { (folded("Histograms", scoreboard(report, &metrics))) } }
}

/// The scenario that all rows share, or else that of each variant.
fn scenarios(report: &Report) -> Markup {
    let listing =
        |toml: &str| html! { pre.scroll { @for line in toml.lines() { (redact_line(line)) "\n" } } };
    match &report.scenario_toml {
        Some(toml) => listing(toml),
        None => html! {
            @for run in &report.first_runs { h2 { (run.labels.variant) } (listing(&run.origin.scenario_toml)) }
        },
    }
}

/// Escapes the characters that could end a script element.
fn embedded_json(json: &str) -> Markup {
    PreEscaped(json.trim_end().replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026"))
}
