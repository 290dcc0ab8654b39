//! A table of formatted values, independent of the output format.

use std::collections::BTreeMap;

use rumormill_protocol::printable;
use rumormill_results::format::NO_VALUE;

/// Rows of a label and one cell per column. Control characters are escaped on entry, because names come from
/// files.
#[derive(Clone, Debug, Default)]
pub struct Table {
    /// The heading of the labels.
    pub(crate) title: String,
    /// The upper and the lower line of each column's heading.
    pub(crate) columns: Vec<[String; 2]>,
    /// The number of leading columns that identify a row together with its label.
    pub(crate) keys: usize,
    /// A row without cells is a section heading.
    pub(crate) rows: Vec<(String, Vec<String>)>,
    /// The colored rows, by index.
    pub(crate) tones: BTreeMap<usize, Tone>,
}

/// The meaning of a color, in order of urgency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tone {
    /// An improvement.
    Good,
    /// An uncertain finding.
    Warning,
    /// A regression.
    Bad,
}

impl Table {
    /// Creates an empty table with one-line headings.
    pub fn new(title: &str, columns: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let columns = columns.into_iter().map(|column| [String::new(), printable(column.as_ref())]).collect();
        Self { title: printable(title), columns, ..Self::default() }
    }

    /// Creates a table with only the labels of its rows, to be filled column by column.
    pub fn with_labels(title: &str, labels: impl IntoIterator<Item = String>) -> Self {
        let rows = labels.into_iter().map(|label| (printable(&label), Vec::new())).collect();
        Self { title: printable(title), rows, ..Self::default() }
    }

    /// Appends a column with one cell per row, unless no row has a value.
    pub fn column(&mut self, heading: [&str; 2], cells: impl IntoIterator<Item = Option<String>>) {
        let cells: Vec<_> = cells.into_iter().collect();
        assert_eq!(cells.len(), self.rows.len(), "a column has a cell for each row");
        if cells.iter().all(Option::is_none) {
            return;
        }

        self.columns.push(heading.map(printable));
        for ((_, row), cell) in self.rows.iter_mut().zip(cells) {
            row.push(printable(cell.as_deref().unwrap_or(NO_VALUE)));
        }
    }

    /// Declares that the columns so far identify a row, so that a continuation of the table repeats them.
    pub const fn end_key_columns(&mut self) {
        self.keys = self.columns.len();
    }

    /// Appends a section heading.
    pub fn heading(&mut self, heading: &str) {
        self.rows.push((printable(heading), Vec::new()));
    }

    /// Appends a row with one cell per column.
    pub fn row(&mut self, label: &str, cells: Vec<String>) {
        assert_eq!(cells.len(), self.columns.len(), "a row has a cell for each column");
        self.rows.push((printable(label), cells.iter().map(|cell| printable(cell)).collect()));
    }

    /// Appends a row in the color of its tone, with a matching symbol before its label.
    pub fn finding(&mut self, label: &str, tone: Option<Tone>, cells: Vec<String>) {
        let symbol = match tone {
            Some(Tone::Good) => '✓',
            Some(Tone::Warning) => '?',
            Some(Tone::Bad) => '✗',
            None => '·',
        };
        self.tones.extend(tone.map(|tone| (self.rows.len(), tone)));
        self.row(&format!("{symbol} {label}"), cells);
    }

    /// Whether the table has no rows.
    pub const fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Each column's heading on one line.
    pub(crate) fn headings(&self) -> impl Iterator<Item = String> {
        self.columns.iter().map(|lines| lines.join(" ").trim().to_owned())
    }
}
