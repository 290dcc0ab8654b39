//! The main figures: cards for a single row, a scoreboard for several, and where their bytes go.

use maud::{Html, html};
use rumormill_results::{Metric, Report, Row, Statistic, Summary, Unit, metric, units};

use super::{
    blocks_card,
    charts::{card_width, heading, titled, versions},
    tone_class,
};
use crate::{
    Answer,
    chart::{
        Chart, Size, color,
        scoreboard::{RowLabels, column, entries, relative_column},
    },
    distribution::MAIN_HISTOGRAMS,
    layout::{Block, Cell, rows},
};

/// The number of metrics in the first line of a scoreboard.
const LEADING: usize = 3;
const COLUMN_GAP: f64 = 32.0;
const TAILS: [Statistic; 3] = [Statistic::P90, Statistic::P99, Statistic::Max];

/// The parts of the traffic, and the message types of the first two.
pub(super) const PARTS: [&str; 3] = ["Values", "Versions", "Transport and membership"];
const PART_TYPES: [&[&str]; 2] = [&["full-state", "delta"], &["digest", "announce", "pull"]];

/// The distributions get large cards, and other metrics small ones. The line with the main metric comes first.
pub(super) fn cards(report: &Report, metrics: &[Metric], row: &Row) -> Html {
    let has_histogram = |metric: Metric| match report.histograms.first() {
        Some(all) if !all.is_empty() => all.get(metric).is_some(),
        _ => true,
    };
    let metrics: Vec<_> = metrics.iter().copied().filter(|&metric| row.metrics.has(metric)).collect();
    let (mut large, mut small): (Vec<Metric>, Vec<_>) =
        metrics.iter().partition(|&&metric| MAIN_HISTOGRAMS.contains(&metric) && has_histogram(metric));
    // A card's tail stands in for its percentiles, so it takes their place in the order.
    large.sort_by_key(|base| metrics.iter().position(|metric| metric.base() == *base));
    small.retain(|metric| !large.iter().any(|base| TAILS.map(|tail| base.at(tail)).contains(metric)));

    let size = Size { width: card_width(large.len().max(1)), height: 140.0 };
    let mut lines = [
        html! { div.cards { @for &metric in &large { (card(report, row, metric, Some(size))) } } },
        html! { div.cards.minor { @for &metric in &small { (card(report, row, metric, None)) } } },
    ];
    if small.first() == metrics.first() {
        lines.reverse();
    }
    html! { @for line in lines { (line) } }
}

/// A value, with its histogram and its tail if it has a `size` for them.
fn card(report: &Report, row: &Row, metric: Metric, size: Option<Size>) -> Html {
    let draw = |size| column(report, metric, RowLabels::Marker, size);
    let charts = size.and_then(|size| draw(size).zip(draw(size.narrow())));
    let titles = charts.clone().map_or_else(|| Chart::of("", metric, &report.summary), |(wide, _)| wide);
    let value = Cell::of(&report.summary, row, metric).unwrap_or_default();

    html! {
        figure.card data-chart=[charts.as_ref().map(|(wide, _)| wide.kind)] data-metric=(metric) {
            (heading(&titles.title, &titles.subtitle))
            p.big.(tone_class(value.tone)) { (value.text) " " small { (value.spread) } }
            @if let Some((wide, narrow)) = &charts { (versions(wide, narrow)) }
            @if size.is_some() { (tail(&report.summary, row, metric)) }
        }
    }
}

fn tail(summary: &Summary, row: &Row, metric: Metric) -> Html {
    html! {
        dl.stats {
            @for statistic in TAILS {
                @let value = Cell::of(summary, row, metric.at(statistic)).unwrap_or_default();
                @let is_peak = statistic == Statistic::Max && metric.unit == Unit::Rate;
                div {
                    dt { (if is_peak { "1 s peak" } else { statistic.name() }) }
                    dd.(tone_class(value.tone)) { (value.text) }
                }
            }
            div { dt { "samples" } dd { (units::count(row.samples.of(metric).unwrap_or(0))) } }
        }
    }
}

/// The first metrics stand next to a column of names, and any others repeat the names.
pub(super) fn scoreboard(report: &Report, answer: &Answer<'_>, metrics: &[Metric]) -> Html {
    let (errors, metrics): (Vec<Metric>, Vec<_>) = metrics.iter().partition(|metric| metric.is_error_count());
    let (leading, others) = metrics.split_at(metrics.len().min(LEADING));
    let size = |columns: usize, height| Size {
        width: (card_width(1) + COLUMN_GAP) / columns as f64 - COLUMN_GAP,
        height,
    };
    let first_size = size(leading.len() + 1, 20.0 + 73.0 * report.summary.rows.len().min(5) as f64);
    let names = relative_column(report, first_size);

    let figure = |metric, labels, size: Size| {
        let wide = column(report, metric, labels, size);
        let narrow = column(report, metric, RowLabels::Names, Size { height: 0.0, ..Size::SMALL });
        html! {
            @if let Some((wide, narrow)) = wide.zip(narrow) {
                figure data-chart=(wide.kind) { (titled(&wide, &narrow)) }
            }
        }
    };
    html! {
        section.card.score {
            figure.wide { (titled(&names, &Chart::default())) }
            @for &metric in leading { (figure(metric, RowLabels::Values, first_size)) }
        }
        (error_table(answer, &errors))
        @for group in others.chunks(LEADING + 1) {
            section.card.score {
                @for &metric in group { (figure(metric, RowLabels::Names, size(group.len(), 0.0))) }
            }
        }
    }
}

/// Lists only the rows that have errors.
fn error_table(answer: &Answer<'_>, errors: &[Metric]) -> Html {
    let all = Vec::from_iter(&answer.summary.rows);
    let mut table = rows::table(answer, &all, errors);
    let mut are_affected = all.iter().map(|row| errors.iter().any(|&metric| row.metrics.count(metric) > 0));
    table.rows.retain(|_| are_affected.next() == Some(true));
    blocks_card(&[Block::Table(table)])
}

/// One of the [`PARTS`] of a row's traffic.
#[derive(Default)]
pub(super) struct Part {
    bytes_per_second: f64,
    /// The message types with their rates.
    types: Vec<String>,
}

/// `None` unless the row is our own node, because we can't tell what other code puts in its messages.
pub(super) fn parts(row: &Row) -> Option<[Part; 3]> {
    row.strategy()?;
    let mut parts: [Part; 3] = Default::default();
    for (metric, value) in row.metrics.iter().filter(|(_, value)| value.number != 0.0) {
        let Some(name) = metric.message_type else { continue };
        let part = &mut parts[PART_TYPES.iter().position(|types| types.contains(&name)).unwrap_or(2)];
        part.bytes_per_second += value.number;
        part.types.push(format!("{name} {}", value.show(Unit::Rate)));
    }
    (row.metrics.exact(metric::BANDWIDTH)? > 0.0).then_some(parts)
}

pub(super) fn bytes_card(report: &Report) -> Option<Html> {
    let rows: Vec<_> =
        entries(report).into_iter().filter_map(|entry| Some((parts(entry.row)?, entry))).collect();
    let (first, _) = rows.first()?;
    let is_single = report.summary.rows.len() == 1;

    Some(html! {
        section.card #bytes {
            (heading("Where the bytes go", "share of what each node sends"))
            div.stack {
                @for (parts, entry) in &rows {
                    b { @if !is_single { span.swatch.(color(entry.color)) {} (entry.name) } }
                    (stacked_bar(parts, true))
                }
            }
            ul.parts.single[is_single] {
                @for (index, name) in PARTS.iter().enumerate() {
                    li {
                        span.swatch.{ "part" (index) } {}
                        (name)
                        @if is_single { " " b { (Unit::Rate.show(first[index].bytes_per_second)) } }
                    }
                }
            }
        }
    })
}

pub(super) fn stacked_bar(parts: &[Part], has_labels: bool) -> Html {
    let total: f64 = parts.iter().map(|part| part.bytes_per_second).sum();
    html! {
        div.bar {
            @for (index, part) in parts.iter().enumerate().filter(|(_, part)| part.bytes_per_second > 0.0) {
                @let percent = 100.0 * part.bytes_per_second / total;
                span.{ "part" (index) } style=(format!("flex: {percent:.1}")) title=(part.types.join("\n")) {
                    @if has_labels && percent >= 9.5 { (format!("{percent:.0}%")) }
                }
            }
        }
    }
}
