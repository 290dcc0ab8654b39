//! The bandwidth of each choice of a setting, with a card per variant.

use itertools::Itertools;
use maud::{Html, html};
use rumormill_results::{Parameter, Row, Summary, metric, text::list, units};

use super::{
    figures::{PARTS, parts, stacked_bar},
    linked, tone_class,
};
use crate::{
    answer::{Answer, Change, Figure},
    chart::{color, colors},
    layout::{Cell, Ratios, with_warning_markers},
    link::row_links,
};

pub(super) fn choices(answer: &Answer<'_>, axis: &Parameter) -> Html {
    let summary = answer.summary;
    let mut others = summary.parameters();
    others.retain(|other| other.key != axis.key);
    let all = summary.series(&summary.rows, axis);
    let colors = colors(all.iter().map(|rows| rows[0].variant.as_str()));
    let ratios = Ratios::new(summary).by_row;
    let link = row_links(summary);

    html! {
        div.cards.choices {
            @for (rows, &number) in all.iter().zip(&colors) {
                @let largest = rows.iter().map(|row| row.metrics.or_zero(metric::BANDWIDTH)).fold(1.0, f64::max);
                figure.card {
                    h2 {
                        span.swatch.(color(number)) {}
                        (summary.row_label(rows[0], &others)) " " small { "sent per node, mean" }
                    }
                    div.options {
                        @for row in rows {
                            @let label = axis.label(&row.point.value(&axis.key));
                            @let cell = Cell::of(summary, row, metric::BANDWIDTH).unwrap_or_default();
                            @let label = with_warning_markers(&label, &[row.name()], &summary.warnings);
                            span { (linked(&label, link(row).as_ref())) }
                            (bar(row, largest))
                            b.(tone_class(cell.tone)) { (cell.text) }
                            (change(summary, rows, row, ratios.get(&row.name()).copied()))
                        }
                    }
                    p.note { (latencies(answer, rows)) }
                }
            }
        }
        ul.parts.key {
            @if summary.rows.iter().any(|row| parts(row).is_some()) {
                @for (index, name) in PARTS.iter().enumerate() { li { span.swatch.{ "part" (index) } {} (name) } }
            }
            @if all.len() > 1 { li { "Each card has its own scale." } }
        }
    }
}

fn bar(row: &Row, largest: f64) -> Html {
    let percent = 100.0 * row.metrics.or_zero(metric::BANDWIDTH) / largest;
    html! {
        div style=(format!("width: {percent:.1}%")) {
            @if let Some(parts) = parts(row) { (stacked_bar(&parts, false)) } @else { div.bar.whole {} }
        }
    }
}

/// The change from the first of `rows`, which is bold if the runs show a difference.
fn change(summary: &Summary, rows: &[&Row], row: &Row, ratio: Option<f64>) -> Html {
    let baseline = rows[0];
    let change = Change::between(summary, [baseline, row], metric::BANDWIDTH, rows.len() - 1);
    let text = ratio.map(|ratio| units::change(ratio - 1.0)).unwrap_or_default();
    html! {
        @if row.point == baseline.point {
            small { "baseline" }
        } @else if change.is_some_and(|change| change.differs()) {
            b { (text) }
        } @else {
            small { (text) }
        }
    }
}

fn latencies(answer: &Answer<'_>, rows: &[&Row]) -> String {
    let metrics = answer.metrics().into_iter().filter(|metric| metric.is_latency());
    let facts = metrics.filter_map(|metric| {
        let figures = Figure::ascending(rows.iter().copied(), metric);
        let extremes = [figures.first()?, figures.last()?].map(|figure| figure.value.show(metric.unit));
        Some(format!("{} is {}", metric.noun(), extremes.iter().unique().join(" to ")))
    });
    let facts = Vec::from_iter(facts);
    if facts.is_empty() { String::new() } else { format!("In every row, {}.", list(&facts)) }
}
