//! Terminal tables. Columns that don't fit wrap into a second table below.

use console::Style;
use rumormill_protocol::text::{paragraph, width};

use super::paint;
use crate::layout::{Table, Tone};

const GAP: usize = 2;
/// Long labels wrap to keep the columns together, but never below this width.
const WRAPPED_LABEL_MIN: usize = 32;

/// Renders a table within `line_width` columns. Each continuation repeats the labels and the key columns.
pub fn table(table: &Table, line_width: usize) -> String {
    render(table, line_width, false)
}

pub(super) fn render(table: &Table, line_width: usize, has_color: bool) -> String {
    let widths: Vec<_> = (0..table.columns.len()).map(|column| GAP + column_width(table, column)).collect();
    let indent = if table.rows.iter().any(|(_, cells)| cells.is_empty()) { "  " } else { "" };

    let room = line_width.saturating_sub(widths.iter().sum()).max(WRAPPED_LABEL_MIN);
    let mut label_width = width(&table.title);
    let mut labels = Vec::new();
    for (label, cells) in &table.rows {
        if cells.is_empty() {
            labels.push(paragraph(line_width, "", label));
        } else {
            let wrapped = paragraph(room, indent, label);
            label_width = wrapped.lines().map(width).fold(label_width, usize::max);
            labels.push(wrapped);
        }
    }

    let mut parts = Vec::new();
    for columns in split(&widths, table.keys, line_width.saturating_sub(label_width)) {
        let line = |label: &str, cells: &[String]| {
            let mut line = format!("{label:label_width$}");
            line.extend(
                columns
                    .iter()
                    .filter_map(|&column| Some(format!("{:>1$}", cells.get(column)?, widths[column]))),
            );
            line.trim_end().to_owned() + "\n"
        };

        let mut text = String::new();
        let [upper, lower] = [0, 1]
            .map(|index| table.columns.iter().map(|heading| heading[index].clone()).collect::<Vec<_>>());
        if columns.iter().any(|&column| !upper[column].is_empty()) {
            text += &line("", &upper);
        }
        text += &line(&table.title, &lower);

        for (index, (label, (_, cells))) in labels.iter().zip(&table.rows).enumerate() {
            let style = match table.tones.get(&index) {
                Some(Tone::Good) => Style::new().green(),
                Some(Tone::Warning) => Style::new().yellow(),
                Some(Tone::Bad) => Style::new().red().bold(),
                None => Style::new(),
            };

            let mut lines = label.lines();
            text += &paint(&line(lines.next().unwrap_or_default(), cells), &style.force_styling(has_color));
            text.extend(lines.map(|rest| format!("  {rest}\n")));
        }
        parts.push(text);
    }
    parts.join("\n")
}

/// The columns of each part. A part has at least one besides the keys, even if that is too wide.
fn split(widths: &[usize], keys: usize, room: usize) -> Vec<Vec<usize>> {
    let mut parts = Vec::new();
    let mut part: Vec<usize> = (0..keys).collect();
    for column in keys..widths.len() {
        let used: usize = part.iter().map(|&shown| widths[shown]).sum();
        if part.len() > keys && used + widths[column] > room {
            parts.push(part.clone());
            part.truncate(keys);
        }
        part.push(column);
    }
    parts.push(part);
    parts
}

fn column_width(table: &Table, column: usize) -> usize {
    let cells = table.rows.iter().filter_map(|(_, cells)| cells.get(column));
    cells.chain(&table.columns[column]).map(|text| width(text)).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_that_do_not_fit_continue_below_with_their_keys() {
        let mut content = Table::with_labels("variant", ["delta".to_owned()]);
        content.column(["", "nodes"], [Some("10".to_owned())]);
        content.end_key_columns();
        content.column(["bandwidth", "per node"], [Some("1 kB/s".to_owned())]);
        content.column(["", "absent"], [None]);
        content.column(["", "status"], [Some("FAIL".to_owned())]);

        let expected = [
            "                bandwidth",
            "variant  nodes   per node",
            "delta       10     1 kB/s",
            "",
            "variant  nodes  status",
            "delta       10    FAIL",
        ];
        assert_eq!(table(&content, 25).lines().collect::<Vec<_>>(), expected);
    }
}
