//! The bandwidth of each choice of a setting, with a card per variant.

use itertools::Itertools;
use maud::{Markup, html};
use rumormill_results::{Parameter, Row, metric, text::list, units};

use super::{
    figures::{PARTS, parts, stacked_bar},
    tone_class,
};
use crate::{
    answer::{Answer, Change, Figure, compared_metrics, series},
    chart::{color, colors},
    layout::{Cell, with_warning_markers},
};

pub(super) fn choices(answer: &Answer<'_>, axis: &Parameter) -> Markup {
    let summary = answer.summary;
    let mut others = summary.parameters();
    others.retain(|other| other.key != axis.key);
    let all = series(summary, axis);
    let colors = colors(all.iter().map(|rows| rows[0].variant.as_str()));
    let ratios = answer.ratios().by_row;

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
                            span { (with_warning_markers(&label, &[row.name()], &summary.warnings)) }
                            (bar(row, largest))
                            b.(tone_class(cell.tone)) { (cell.text) }
                            (change(rows[0], row, ratios.get(&row.name()).copied()))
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

fn bar(row: &Row, largest: f64) -> Markup {
    let percent = 100.0 * row.metrics.or_zero(metric::BANDWIDTH) / largest;
    html! {
        div style=(format!("width: {percent:.1}%")) {
            @if let Some(parts) = parts(row) { (stacked_bar(&parts, false)) } @else { div.bar.whole {} }
        }
    }
}

/// The change from the baseline, which is bold if it is beyond the noise.
fn change(baseline: &Row, row: &Row, ratio: Option<f64>) -> Markup {
    let text = ratio.map(|ratio| units::change(ratio - 1.0)).unwrap_or_default();
    html! {
        @if row.point == baseline.point {
            small { "baseline" }
        } @else if Change::between(baseline, row, metric::BANDWIDTH).is_some() {
            b { (text) }
        } @else {
            small { (text) }
        }
    }
}

fn latencies(answer: &Answer<'_>, rows: &[&Row]) -> String {
    let metrics = compared_metrics(answer.summary).into_iter().filter(|&metric| metric != metric::BANDWIDTH);
    let facts = metrics.filter_map(|metric| {
        let extremes =
            Figure::extremes(rows.iter().copied(), metric)?.map(|figure| figure.value.show(metric.unit));
        Some(format!("{} is {}", metric.noun(), extremes.iter().unique().join(" to ")))
    });
    let facts = Vec::from_iter(facts);
    if facts.is_empty() { String::new() } else { format!("In every row, {}.", list(&facts)) }
}
