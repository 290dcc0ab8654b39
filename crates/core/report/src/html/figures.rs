//! The main figures: cards for a single row, a scoreboard for several, and where their bytes go.

use maud::{Markup, html};
use rumormill_protocol::{Unit, units};
use rumormill_results::{Metric, Report, Row, Statistic, metric};

use super::{
    charts::{card_width, heading, versions},
    tone_class,
};
use crate::{
    chart::{
        Chart, Size, color,
        scoreboard::{RowLabels, column, entries, relative_column},
    },
    layout::featured::{cell, featured},
};

/// The number of metrics in the first line of cards or columns.
const LEADING: usize = 3;
const COLUMN_GAP: f64 = 32.0;
const TAILS: [Statistic; 3] = [Statistic::P90, Statistic::P99, Statistic::Max];

/// The parts of the traffic, and the message types of the first two.
const PARTS: [&str; 3] = ["Values", "Versions", "Transport and membership"];
const PART_TYPES: [&[&str]; 2] = [&["full-state", "delta"], &["digest", "announce", "pull"]];

pub(super) fn cards(report: &Report, row: &Row) -> Markup {
    let mut metrics = featured(&report.summary);
    let shown: Vec<_> =
        metrics.iter().take(LEADING).copied().filter(|metric| *metric == metric.base()).collect();
    metrics.retain(|metric| !shown.iter().any(|base| TAILS.map(|tail| base.at(tail)).contains(metric)));
    let (leading, others) = metrics.split_at(metrics.len().min(LEADING));
    let size = Size { width: card_width(leading.len().max(1)), height: 140.0 };

    html! {
        div.cards { @for &metric in leading { (card(report, row, metric, Some(size))) } }
        div.cards.minor { @for &metric in others { (card(report, row, metric, None)) } }
    }
}

/// A value, with its histogram and its tail if it has a `size` for them.
fn card(report: &Report, row: &Row, metric: Metric, size: Option<Size>) -> Markup {
    let draw = |size| column(report, metric, RowLabels::Marker, size);
    let charts = size.and_then(|size| draw(size).zip(draw(size.narrow())));
    let titles = charts.clone().map_or_else(|| Chart::of("", metric), |(wide, _)| wide);
    let value = cell(&report.summary, row, metric).unwrap_or_default();

    html! {
        figure.card data-chart=[charts.as_ref().map(|(wide, _)| wide.kind)] data-metric=(metric) {
            (heading(&titles.title, &titles.subtitle))
            p.big.(tone_class(value.tone)) { (value.text) " " small { (value.spread) } }
            @if let Some((wide, narrow)) = &charts { (versions(wide, narrow)) }
            @if size.is_some() && metric.statistic.is_some() {
                dl.stats {
                    @for tail in TAILS {
                        @let value = cell(&report.summary, row, metric.at(tail)).unwrap_or_default();
                        @let is_peak = tail == Statistic::Max && metric.unit == Unit::Rate;
                        div { dt { (if is_peak { "1 s peak" } else { tail.key() }) } dd.(tone_class(value.tone)) { (value.text) } }
                    }
                    @if let Some(count) = row.samples.of(metric) { div { dt { "samples" } dd { (units::count(count)) } } }
                }
            }
        }
    }
}

/// The first metrics stand next to a column of names, and any others repeat the names.
pub(super) fn scoreboard(report: &Report, metrics: &[Metric]) -> Markup {
    let (leading, others) = metrics.split_at(metrics.len().min(LEADING));
    let size = |columns: usize, height| Size {
        width: (card_width(1) + COLUMN_GAP) / columns as f64 - COLUMN_GAP,
        height,
    };
    let first_size = size(leading.len() + 1, 20.0 + 73.0 * report.summary.rows.len().min(5) as f64);
    let names = relative_column(report, first_size);

    let figure = |metric, labels, size: Size| {
        let wide = column(report, metric, labels, size)?;
        let narrow = column(report, metric, RowLabels::Names, Size { height: 0.0, ..size.narrow() })?;
        Some(
            html! { figure data-chart=(wide.kind) { (heading(&wide.title, &wide.subtitle)) (versions(&wide, &narrow)) } },
        )
    };
    html! {
        section.card.score {
            figure.wide { (heading(&names.title, &names.subtitle)) (versions(&names, &Chart::default())) }
            @for drawn in leading.iter().filter_map(|&metric| figure(metric, RowLabels::Values, first_size)) { (drawn) }
        }
        @for group in others.chunks(LEADING) {
            section.card.score {
                @for &metric in group { (figure(metric, RowLabels::Names, size(group.len(), 0.0)).unwrap_or_default()) }
            }
        }
    }
}

/// One of the [`PARTS`] of a row's traffic.
#[derive(Default)]
struct Part {
    bytes_per_second: f64,
    /// The message types with their rates.
    types: Vec<String>,
}

/// `None` unless the row is our own node, because we can't tell what other code puts in its messages.
fn parts(row: &Row) -> Option<[Part; 3]> {
    row.strategy()?;
    let mut parts: [Part; 3] = Default::default();
    for (metric, value) in row.metrics.iter().filter(|(_, value)| value.number != 0.0) {
        let Some(name) = metric.message_type else { continue };
        let part = &mut parts[PART_TYPES.iter().position(|types| types.contains(&name)).unwrap_or(2)];
        part.bytes_per_second += value.number;
        part.types.push(format!("{name} {}", value.show(Unit::Rate)));
    }
    (row.metrics.or_zero(metric::BANDWIDTH) > 0.0).then_some(parts)
}

pub(super) fn bytes_card(report: &Report) -> Option<Markup> {
    let rows: Vec<_> =
        entries(report).into_iter().filter_map(|entry| Some((parts(entry.row)?, entry))).collect();
    let (first, _) = rows.first()?;
    let is_single = report.summary.rows.len() == 1;

    Some(html! {
        section.card #bytes {
            (heading("Where the bytes go", "share of what each node sends"))
            div.stack { @for (parts, entry) in &rows {
                b { @if !is_single { span.swatch.(color(entry.color)) {} (entry.name) } }
                div.bar { @for (index, part) in parts.iter().enumerate().filter(|(_, part)| part.bytes_per_second > 0.0) {
                    @let percent = 100.0 * part.bytes_per_second / entry.row.metrics.or_zero(metric::BANDWIDTH);
                    span.{ "part" (index) } style=(format!("flex: {percent:.1}")) title=(part.types.join("\n")) {
                        @if percent >= 9.5 { (format!("{percent:.0}%")) }
                    }
                } }
            } }
            ul.parts.single[is_single] { @for (index, name) in PARTS.iter().enumerate() {
                li { span.swatch.{ "part" (index) } {} (name) @if is_single { " " b { (Unit::Rate.show(first[index].bytes_per_second)) } } }
            } }
        }
    })
}
