//! Chooses the charts and tables for each kind of result.

use itertools::Itertools;
use maud::{Html, html};
use rumormill_results::{Metric, Parameter, Report, Summary, redact_line};

use super::{
    Page, blocks_card,
    charts::{card_width, chart_card, chart_grid, timeline},
    choices::choices,
    figures::{bytes_card, cards, scoreboard},
    folded,
    row_page::row_pages,
};
use crate::{
    answer::{Answer, View},
    chart::{
        Size, Timeline, cumulative, load,
        sweep::{curves, varying_metrics},
        trade_off::trade_off,
    },
    distribution::MAIN_HISTOGRAMS,
    layout::{Block, Detail, Layout, all_metrics, differences, load::all_steps, rows, stages},
};

/// The pages of the rows stop growing when the whole report has about this size.
const MAX_BYTES: usize = 2_900_000;

/// The complete report. Scripts can read `summary.json` from its element `#summary`.
pub fn report(report: &Report, layout: &Layout) -> String {
    let summary = &report.summary;
    let answer = &Answer::new(summary);
    let mut page = match answer.view() {
        View::Steps => load_page(summary, layout),
        View::Table => {
            let folds =
                html! { (folded("Timeline", timeline(&Timeline::new(report)))) (histograms(report, answer)) };
            let overlays = layout.overlays.iter().map(|overlay| cumulative::overlay(report, overlay));
            let lead = html! { (blocks_card(&layout.blocks)) (chart_grid(&overlays.collect_vec())) };
            Page { lead, folds, ..Page::default() }
        }
        View::TradeOff(traded) => {
            Page { lead: ranking(answer, traded), folds: sweep_folds(report, answer, &[]), ..Page::default() }
        }
        View::Curves(axis) => curves_page(report, answer, &axis, layout),
        View::Choices(axis) => {
            let body =
                blocks_card(&Vec::from_iter(differences::table(summary, Detail::Summary).map(Block::Table)));
            let table = blocks_card(&[Block::Table(rows::full_table(answer))]);
            let folds = html! { (folded("Table", table)) (histograms(report, answer)) };
            Page { lead: choices(answer, &axis), body, folds, ..Page::default() }
        }
        View::Figures => run_page(report, answer),
    };

    page.folds = html! {
        (page.folds)
        (folded("All metrics", html! {
            p.note { "Bytes count once, at their sender. A > marks a lower bound, and a ! an invalid value." }
            div.metrics { (blocks_card(&all_metrics::blocks(report, usize::MAX))) }
        }))
        (folded("Scenario and machine", html! {
            section.card { p { (all_metrics::machine(&summary.invocation.machine)) } (scenarios(report)) }
        }))
        script type="application/json" id="summary" { (embedded_json(summary)) }
    };
    if summary.has_row_pages() {
        page.rows = row_pages(report, answer, MAX_BYTES.saturating_sub(page.render(layout).len()));
    }
    page.render(layout)
}

/// The page of a single run or a comparison.
fn run_page(report: &Report, answer: &Answer<'_>) -> Page {
    let summary = &report.summary;
    let lead = match &summary.rows[..] {
        [row] => cards(report, &answer.metrics(), row),
        _ => scoreboard(report, answer, &answer.metrics()),
    };

    let timeline = timeline(&Timeline::new(report));
    let tables = stages::table(summary).into_iter().chain(differences::table(summary, Detail::Summary));
    let bytes = bytes_card(report);
    let size = Size { width: card_width(1 + usize::from(bytes.is_some())), height: 170.0 };
    let body = html! {
        @if answer.needs_timeline() { (timeline) }
        (blocks_card(&Vec::from_iter(tables.map(Block::Table))))
        div.cards { (bytes.unwrap_or_default()) (chart_card(&cumulative::spread(report), size)) }
    };

    let percentiles = MAIN_HISTOGRAMS.map(|metric| cumulative::percentiles(report, metric));
    let folds = html! {
        @if !answer.needs_timeline() { (folded("Timeline", timeline)) }
        (folded("Percentiles", chart_grid(&percentiles)))
    };
    Page { lead, body, folds, ..Page::default() }
}

fn curves_page(report: &Report, answer: &Answer<'_>, axis: &Parameter, layout: &Layout) -> Page {
    let mut metrics = answer.leading_metrics().into_iter().chain(answer.metrics()).unique().collect_vec();
    metrics.truncate(2);
    Page {
        lead: curve_grid(&report.summary, axis, &metrics),
        body: blocks_card(&layout.blocks),
        folds: sweep_folds(report, answer, &metrics),
        ..Page::default()
    }
}

fn curve_grid(summary: &Summary, axis: &Parameter, metrics: &[Metric]) -> Html {
    chart_grid(&Vec::from_iter(metrics.iter().flat_map(|&metric| curves(summary, axis, metric))))
}

/// The histograms, and the curves of the metrics that aren't `shown` already.
fn sweep_folds(report: &Report, answer: &Answer<'_>, shown: &[Metric]) -> Html {
    let others: Vec<_> = varying_metrics(&report.summary).filter(|metric| !shown.contains(metric)).collect();
    let curves =
        Parameter::axis(&report.summary.parameters()).map(|axis| curve_grid(&report.summary, axis, &others));
    html! { (histograms(report, answer)) (folded("More charts", curves.unwrap_or_default())) }
}

/// The trade-off next to its rows, starting with the cheapest that passes.
fn ranking(answer: &Answer<'_>, traded: [Metric; 2]) -> Html {
    let summary = answer.summary;
    let mut rows = Vec::from_iter(&summary.rows);
    rows.sort_by_key(|row| (row.status, row.metrics.count(traded[0])));
    let errors = answer.metrics().into_iter().filter(|metric| metric.is_error_count());
    let mut metrics = traded.into_iter().chain(answer.limited_metrics()).unique().collect_vec();
    for main in MAIN_HISTOGRAMS {
        if metrics.iter().all(|metric| metric.base() != main) {
            metrics.push(main);
        }
    }
    let metrics = metrics.into_iter().chain(errors).unique().collect_vec();

    html! {
        div.cards.ranking {
            (chart_card(&trade_off(summary, traded), Size { width: card_width(2), height: 320.0 }))
            (blocks_card(&[Block::Table(rows::table(answer, &rows, &metrics))]))
        }
    }
}

fn load_page(summary: &Summary, layout: &Layout) -> Page {
    let charts: Vec<_> =
        load::sustained_chart(summary).into_iter().chain(load::step_charts(summary)).collect();
    let steps: Vec<_> = all_steps(summary).filter(|_| summary.load_tests().len() > 1).collect();
    let folds = folded("Steps", blocks_card(&steps));
    Page { lead: chart_grid(&charts), body: blocks_card(&layout.blocks), folds, ..Page::default() }
}

fn histograms(report: &Report, answer: &Answer<'_>) -> Html {
    let mut metrics = Vec::from(MAIN_HISTOGRAMS);
    metrics.retain(|&metric| report.histograms.iter().any(|all| all.get(metric).is_some()));
    html! { @if !metrics.is_empty() { (folded("Histograms", scoreboard(report, answer, &metrics))) } }
}

/// The scenario that all rows share, or else that of each variant.
fn scenarios(report: &Report) -> Html {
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
fn embedded_json(summary: &Summary) -> Html {
    let json = serde_json::to_string(summary).expect("all keys are strings");
    Html::from_already_escaped(json.replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026"))
}
