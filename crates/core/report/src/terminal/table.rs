//! Terminal tables, which shed their least important parts until they fit.

use console::measure_text_width as width;
use itertools::Itertools;
use rumormill_results::text::paragraph;

use super::{Palette, pad, paint};
use crate::layout::{Cell, Priority, Table, TableRow, Tone};

const GAP: &str = "  ";
/// Long labels wrap before any column is dropped, but never below this width.
const MIN_WRAPPED_LABEL: usize = 26;
/// Bars use the space that is left, if that is within these limits.
const BAR_COLUMNS: [usize; 2] = [4, 12];

/// Renders a table for `line_width` columns, without colors.
pub fn table(table: &Table, line_width: usize) -> String {
    render(table.clone(), line_width, Palette { has_color: false })
}

/// To make the table fit, this drops constant columns, then the spreads, and then other columns by priority. The
/// spreads that are confidence intervals move to lines of their own instead.
pub(super) fn render(mut table: Table, line_width: usize, palette: Palette) -> String {
    let needed = |table: &Table| draw(table, MIN_WRAPPED_LABEL, 0, palette).width;
    let mut constant = Vec::new();
    let mut hidden = Vec::new();
    while needed(&table) > line_width {
        let priority = |&column: &usize| table.columns[column].priority;
        let optional = (0..table.columns.len()).rev().filter(|column| priority(column) < Priority::Required);
        let is_constant = |&column: &usize| {
            table.rows.len() > 1
                && cells(&table, column).all(|cell| cell.text == table.rows[0].cells[column].text)
        };
        if let Some(column) =
            optional.clone().filter(|column| priority(column) < Priority::Threshold).find(is_constant)
        {
            let value = table.rows[0].cells[column].text.clone();
            constant.insert(0, format!("{} is {value}", remove_column(&mut table, column)));
        } else if table.rows.iter().flat_map(|row| &row.cells).any(|cell| !cell.spread.is_empty()) {
            for cell in table.rows.iter_mut().flat_map(|row| &mut row.cells) {
                let spread = std::mem::take(&mut cell.spread);
                if cell.interval.is_some() {
                    cell.below = spread;
                }
            }
        } else if let Some(column) = optional.min_by_key(priority) {
            hidden.insert(0, remove_column(&mut table, column));
        } else {
            break;
        }
    }
    let notes = [("In every row", constant), ("Only in the report", hidden)].map(|(label, columns)| {
        if columns.is_empty() { String::new() } else { format!("{label}: {}.", columns.join(", ")) }
    });

    // Bars say more than the spreads of the other columns.
    let has_bars = table.rows.iter().flat_map(|row| &row.cells).any(|cell| cell.bar.is_some());
    if has_bars && needed(&table) + BAR_COLUMNS[1] >= line_width {
        let others = table.rows.iter_mut().flat_map(|row| &mut row.cells).filter(|cell| cell.bar.is_none());
        others.for_each(|cell| cell.spread.clear());
    }

    let room = line_width.saturating_sub(needed(&table));
    let bar_width = if has_bars && room > BAR_COLUMNS[0] { (room - 1).min(BAR_COLUMNS[1]) } else { 0 };
    let label_room = MIN_WRAPPED_LABEL + if has_bars { 0 } else { room };
    let notes = paragraph(line_width, "", &notes.join(" "));
    draw(&table, label_room, bar_width, palette).text + &paint(notes.trim_end(), &palette.plain().dim())
}

fn cells(table: &Table, column: usize) -> impl Iterator<Item = &Cell> {
    table.rows.iter().filter_map(move |row| row.cells.get(column))
}

/// Returns the column's name.
fn remove_column(table: &mut Table, column: usize) -> String {
    for row in &mut table.rows {
        row.cells.remove(column);
    }
    table.columns.remove(column).name()
}

/// Unlike prose, a label may break within a word.
fn wrap_label(label: &str, room: usize) -> String {
    let words = label.split(' ').map(|word| Vec::from_iter(word.chars()));
    let mut pieces = words.flat_map(|word| Vec::from_iter(word.chunks(room).map(String::from_iter)));
    paragraph(room, "", &pieces.join(" "))
}

struct Drawn {
    text: String,
    /// The width without the section headings.
    width: usize,
}

fn draw(table: &Table, label_room: usize, bar_width: usize, palette: Palette) -> Drawn {
    let is_indented = table.rows.iter().any(|row| row.cells.is_empty() || row.tone.is_some());
    let indent = if is_indented { GAP } else { "" };
    let rows: Vec<_> = table.rows.iter().filter(|row| !row.cells.is_empty()).collect();
    let labels: Vec<_> = rows.iter().map(|row| wrap_label(&row.label, label_room - indent.len())).collect();
    let label_width =
        labels.iter().flat_map(|label| label.lines()).map(width).fold(width(&table.title), usize::max);

    let mut lines = Vec::from(["", &table.title].map(|title| format!("{indent}{}", pad(title, label_width))));
    for (row, label) in rows.iter().zip(&labels) {
        let symbol = row.tone.map_or(indent.to_owned(), |tone| format!("{} ", tone.symbol()));
        let first = label.lines().next().unwrap_or_default();
        lines.push(format!("{}{}", palette.tone(row.tone).apply_to(symbol), pad(first, label_width)));
    }
    let mut column_ends = Vec::new();
    for column in 0..table.columns.len() {
        let gap = if column > 0 || label_width > 0 { GAP } else { "" };
        for (line, part) in lines.iter_mut().zip(draw_column(table, &rows, column, bar_width, palette)) {
            *line += &format!("{gap}{part}");
        }
        column_ends.push(width(&lines[0]));
    }
    let table_width = width(&lines[0]) + if rows.iter().any(|row| row.is_best) { 2 } else { 0 };

    let mut bodies = lines.split_off(2).into_iter().zip(&labels);
    lines.retain(|line| !line.trim().is_empty() && !rows.is_empty());
    let mut text = paint(&lines.join("\n"), &palette.plain().bold());
    for row in &table.rows {
        if row.cells.is_empty() {
            text += &paragraph(table_width.max(MIN_WRAPPED_LABEL), "", &row.label);
        } else if let Some((line, label)) = bodies.next() {
            text += &format!("{}{}\n", line.trim_end(), if row.is_best { " ←" } else { "" });
            text.extend(label.lines().skip(1).map(|rest| format!("{indent}{GAP}{rest}\n")));
            for (cell, &end) in row.cells.iter().zip(&column_ends).filter(|(cell, _)| !cell.below.is_empty())
            {
                let aligned = console::pad_str(&cell.below, end, console::Alignment::Right, None);
                text += &paint(&aligned, &palette.plain().dim());
            }
        }
    }
    Drawn { text, width: table_width }
}

/// The two lines of a heading followed by the cells, all of the same width.
fn draw_column(
    table: &Table,
    rows: &[&TableRow],
    column: usize,
    bar_width: usize,
    palette: Palette,
) -> Vec<String> {
    let spread_width = cells(table, column).map(|cell| width(&cell.spread)).max().unwrap_or(0);
    let mut parts = Vec::from(table.columns[column].heading.clone());
    for (row, cell) in rows.iter().zip(cells(table, column)) {
        let needs_mark = cell.tone == Some(Tone::Bad) && !palette.has_color && cell.interval.is_none();
        let mark = if needs_mark { "✗ " } else { "" };
        let style = palette.tone(cell.tone);
        let style = if cell.is_strong || row.is_best { style.bold() } else { style };
        let spread = if spread_width > 0 { format!(" {:spread_width$}", cell.spread) } else { String::new() };
        parts.push(format!("{mark}{}{}", style.apply_to(&cell.text), palette.plain().dim().apply_to(spread)));
    }

    let widest = parts.iter().map(|part| width(part)).max().unwrap_or(0);
    let has_bars = bar_width > 0 && cells(table, column).any(|cell| cell.bar.is_some());
    for (part, bar) in
        parts.iter_mut().zip([None; 2].into_iter().chain(cells(table, column).map(|cell| cell.bar)))
    {
        *part = console::pad_str(part, widest, console::Alignment::Right, None).into_owned();
        if has_bars {
            let halves = (bar.unwrap_or(0.0) * 2.0 * bar_width as f64).ceil() as usize;
            let drawn = format!(" {:bar_width$}", "━".repeat(halves / 2) + &"╸".repeat(halves % 2));
            *part += &if halves > 0 { palette.plain().cyan().apply_to(drawn).to_string() } else { drawn };
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_narrow_table_loses_constant_columns_then_spreads_then_minor_columns() {
        let cells = |texts: [&str; 2]| {
            texts.map(|text| Some(Cell { spread: "±1%".into(), ..text.to_owned().into() }))
        };
        let mut content = Table::with_labels("", ["a", "b"].map(str::to_owned));
        content.ranked_column(Priority::Low, ["", "low"], cells(["1", "2"]));
        content.ranked_column(Priority::High, ["", "high"], cells(["3", "4"]));
        content.ranked_column(Priority::High, ["", "same"], cells(["5", "5"]));
        content.ranked_column(Priority::Required, ["", "gate"], cells(["6", "6"]));

        for (line_width, first_row) in [
            (29, "a  1 ±1%  3 ±1%  5 ±1%  6 ±1%"),
            (28, "a  1 ±1%  3 ±1%  6 ±1%"),
            (21, "a    1     3     6"),
            (17, "a     3     6"),
            (1, "a     6"),
        ] {
            assert_eq!(table(&content, line_width).lines().nth(1), Some(first_row));
        }
    }
}
