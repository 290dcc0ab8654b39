use comfy_table::{CellAlignment, ContentArrangement, presets};
use maud::{Markup, html};
use rumormill_protocol::{
    printable,
    text::{WIDTH, width},
};

use crate::{markup, markup::escape};

/// Spaces between two columns.
const GAP: usize = 2;

/// Metrics in rows, with one column per variant.
pub struct Table {
    columns: Vec<String>,
    /// Number of leading columns that identify a row together with the label.
    keys: usize,
    /// Labels with one cell per column. A heading has no cells.
    rows: Vec<(String, Vec<String>)>,
}

impl Table {
    /// Creates a table without rows.
    pub fn new(columns: Vec<String>) -> Self {
        Self::keyed(columns, 0)
    }

    /// Creates a table whose first `keys` columns identify a row.
    pub(crate) fn keyed(columns: Vec<String>, keys: usize) -> Self {
        // A line break in a name would look like a row.
        let columns = columns.iter().map(|column| printable(column)).collect();
        Self { columns, keys, rows: Vec::new() }
    }

    /// Appends a section heading.
    pub fn heading(&mut self, heading: &str) {
        self.rows.push((heading.to_owned(), Vec::new()));
    }

    /// Appends a row with a cell for each column.
    pub fn row(&mut self, label: String, cells: Vec<String>) {
        assert_eq!(cells.len(), self.columns.len(), "a row has a cell for each column");
        let cells = cells.iter().map(|cell| printable(cell)).collect();
        self.rows.push((printable(&label), cells));
    }

    /// The table as text. Columns that do not fit into 100 characters follow below, with labels and keys
    /// repeated.
    pub fn render(&self) -> String {
        let widths: Vec<_> = (0..self.columns.len()).map(|column| GAP + self.column_width(column)).collect();
        let label_width = self.rows.iter().map(|(label, _)| width(label)).max().unwrap_or(0);
        let fixed = label_width + widths[..self.keys].iter().sum::<usize>();
        let mut blocks = Vec::new();
        let mut first = self.keys;
        while first < widths.len() {
            let mut total = fixed + widths[first];
            let mut end = first + 1;
            while end < widths.len() && total + widths[end] <= WIDTH {
                total += widths[end];
                end += 1;
            }
            blocks.push(self.block(&(0..self.keys).chain(first..end).collect::<Vec<_>>()));
            first = end;
        }
        blocks.join("\n")
    }

    /// The table for a Markdown page. `title` stands above the labels.
    pub fn markdown(&self, title: &str) -> String {
        let escaped = |cells: &[String]| cells.iter().map(|cell| escape(cell)).collect();
        let mut text = markup::line(&escape(title), escaped(&self.columns));
        text += &markup::line("---", vec!["---:".to_owned(); self.columns.len()]);
        for (label, cells) in &self.rows {
            text += &markup::line(&escape(label), escaped(cells));
        }
        text
    }

    /// The table for a page.
    pub fn html(&self) -> Markup {
        html! {
            div.scroll {
                table.cells {
                    thead { tr { td {} @for column in &self.columns { th scope="col" { (column) } } } }
                    @for (label, cells) in &self.rows {
                        tr { th scope="row" { (label) } @for cell in cells { td { (cell) } } }
                    }
                }
            }
        }
    }

    fn column_width(&self, column: usize) -> usize {
        let cells = self.rows.iter().filter_map(|(_, cells)| cells.get(column)).map(|cell| width(cell));
        cells.chain([width(&self.columns[column])]).max().unwrap_or(0)
    }

    /// The table with a selection of its columns.
    fn block(&self, shown: &[usize]) -> String {
        let mut table = comfy_table::Table::new();
        table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
        table.add_row(line("", &self.columns, shown));
        for (label, cells) in &self.rows {
            table.add_row(line(label, cells, shown));
        }
        for (index, column) in table.column_iter_mut().enumerate() {
            let (alignment, gap) =
                if index == 0 { (CellAlignment::Left, 0) } else { (CellAlignment::Right, GAP as u16) };
            column.set_padding((gap, 0)).set_cell_alignment(alignment);
        }
        table.trim_fmt() + "\n"
    }
}

/// A label with a selection of cells.
fn line(label: &str, cells: &[String], shown: &[usize]) -> Vec<String> {
    let cells = shown.iter().map(|&column| cells.get(column).cloned().unwrap_or_default());
    [label.to_owned()].into_iter().chain(cells).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(columns: usize, cell: &str) -> Table {
        let mut table = Table::new((0..columns).map(|column| format!("v{column}")).collect());
        table.heading("Section");
        table.row("  label".to_owned(), vec![cell.to_owned(); columns]);
        table
    }

    #[test]
    fn cells_are_aligned_to_the_right() {
        let mut table = table(2, "1.00 µs");
        table.row("  other label".to_owned(), vec!["2".to_owned(), "33".to_owned()]);
        let expected = "                    v0       v1\nSection\n  label        1.00 µs  1.00 µs\n  other label  \
                        \u{20}     2       33\n";
        assert_eq!(table.render(), expected);
    }

    #[test]
    fn columns_that_do_not_fit_follow_below() {
        let rendered = table(5, &"x".repeat(40)).render();
        assert!(rendered.lines().all(|line| width(line) <= WIDTH));
        assert_eq!(rendered.matches("Section").count(), 3);
        for column in 0..5 {
            assert_eq!(rendered.matches(&format!("v{column}")).count(), 1);
        }
    }

    #[test]
    fn each_block_repeats_the_keys() {
        let mut table = Table::keyed(["key", "one", "two"].map(str::to_owned).into(), 1);
        table.row("delta".to_owned(), vec!["k".to_owned(), "x".repeat(60), "y".repeat(60)]);
        let rendered = table.render();
        assert_eq!(rendered.matches("delta    k  ").count(), 2, "{rendered}");
    }
}
