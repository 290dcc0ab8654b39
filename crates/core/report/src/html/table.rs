//! Tables, including the confidence intervals that `diff` draws in them.

use maud::{Html, html};

use super::{linked, tone_class};
use crate::layout::{Interval, Table, TableRow};

/// A table that scrolls sideways if it is too wide. A column with intervals is followed by their plot.
pub(super) fn render(table: &Table) -> Html {
    let first_interval = |column: usize| table.rows.iter().find_map(|row| row.cells.get(column)?.interval);
    let is_plotted: Vec<_> =
        (0..table.columns.len()).map(|column| first_interval(column).is_some()).collect();
    html! {
        div.scroll { table style={ "--columns:" (table.columns.len()) } {
            thead { tr {
                th { (table.title) }
                @for (index, column) in table.columns.iter().enumerate() {
                    th scope="col" { (column.name()) }
                    @if let Some(interval) = first_interval(index) { th.plot { (axis(interval.reach)) } }
                }
            } }
            @for row in &table.rows {
                @if row.cells.is_empty() {
                    tr { th scope="rowgroup" colspan=(table.columns.len() + 1) { (row.label) } }
                } @else {
                    tr.best[row.is_best] { (cells(row, &is_plotted)) }
                }
            }
        } }
    }
}

fn cells(row: &TableRow, is_plotted: &[bool]) -> Html {
    // In a sweep of one variant, the label has at most the numbers of warnings, and the first value names the row.
    let has_name = !row.label.trim_start().is_empty() && !row.label.trim_start().starts_with('[');
    let (label_link, cell_link) =
        if has_name { (row.link.as_ref(), None) } else { (None, row.link.as_ref()) };
    html! {
        th scope="row" {
            @if let Some(tone) = row.tone { span.(tone_class(row.tone)) { (tone.symbol()) } "\u{a0}" }
            (linked(&row.label, label_link))
        }
        @for (index, (cell, &has_plot)) in row.cells.iter().zip(is_plotted).enumerate() {
            @let class = tone_class(cell.tone);
            td class=[cell.tone.and(Some(class))] title=[&cell.tooltip] {
                (linked(&cell.text, if index == 0 { cell_link } else { None }))
                @if !cell.spread.is_empty() { " " small { (cell.spread) } }
            }
            @if has_plot {
                td.plot.(class) title=[&cell.tooltip] { @if let Some(interval) = cell.interval { (plot(interval)) } }
            }
        }
    }
}

fn axis(reach: f64) -> Html {
    let end = format!("{:.0}%", 100.0 * reach);
    html! { div { span { "−" (end) } span { "tolerated" } span { "+" (end) } } }
}

fn plot(Interval { estimate, ends, tolerance, reach }: Interval) -> Html {
    let x = |change: f64| format!("{:.1}%", (50.0 + 50.0 * change / reach).clamp(0.0, 100.0));
    let tolerated = format!("{:.1}%", 100.0 * (tolerance / reach).min(1.0));
    html! {
        svg {
            rect.phase.key x=(x(-tolerance)) width=(tolerated) height="100%" {}
            line.thin.key x1="50%" x2="50%" y2="100%" {}
            line.solid x1=(x(ends[0])) x2=(x(ends[1])) y1="50%" y2="50%" {}
            @if estimate.abs() <= reach { circle.spot cx=(x(estimate)) cy="50%" r="4" {} }
            // An arrow beyond the end of the axis says that the change, or its interval, is off the scale.
            @for (end, side) in [(ends[0], -1.0), (ends[1], 1.0)] {
                @if end * side > reach {
                    @let class = if estimate * side > reach { "spot beyond" } else { "hollow beyond" };
                    svg x=(x(end)) y="50%" { path class=(class) d=(format!("M{},0H0M{0},0L{1},-4V4Z", 17.0 * side, 9.0 * side)) {} }
                }
            }
        }
    }
}
