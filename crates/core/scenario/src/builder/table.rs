//! A lenient reader for CSV, TSV and Markdown tables, used for latency matrices.

use csv::{ReaderBuilder, Trim};
use rumormill_protocol::Error;

/// Column separators in order of preference. The first row determines which one the file uses.
const SEPARATORS: [u8; 4] = [b'|', b'\t', b';', b','];

#[derive(Clone, Copy, Debug)]
pub(crate) struct TextFile<'a> {
    /// The name for error messages.
    pub name: &'a str,
    pub text: &'a str,
}

/// A table cell and its 1-based position, for error messages.
#[derive(Clone, Debug)]
pub(crate) struct CsvCell {
    pub text: String,
    pub line: usize,
    pub column: usize,
}

impl TextFile<'_> {
    /// Parses the rows, skipping blank lines and `#` comments. Every row has at least one cell.
    pub(crate) fn rows(self) -> Vec<Vec<CsvCell>> {
        let lines = (1..).zip(self.text.trim_start_matches('\u{feff}').lines());
        let lines: Vec<_> =
            lines.filter(|(_, line)| !line.trim().is_empty() && !line.starts_with('#')).collect();
        let Some((_, first)) = lines.first() else { return Vec::new() };

        let separator = SEPARATORS.into_iter().find(|separator| first.as_bytes().contains(separator));
        // Markdown rows start with a separator, which yields an empty first field.
        let is_markdown = first.trim_start().starts_with('|');
        let mut reader = ReaderBuilder::new();
        reader.has_headers(false).trim(Trim::All).delimiter(separator.unwrap_or(b','));

        let mut rows = Vec::new();
        for (line, text) in lines {
            let record = reader.from_reader(text.as_bytes()).into_records().next();
            let record = record.and_then(Result::ok).unwrap_or_default();
            let texts = record.iter().skip(usize::from(is_markdown));
            let cells =
                (1..).zip(texts).map(|(column, text)| CsvCell { text: text.to_owned(), line, column });
            let cells: Vec<_> = cells.collect();

            // Skip the `|---|` rule below a Markdown header.
            let is_rule =
                is_markdown && cells.iter().all(|cell| cell.text.trim_matches(['-', ':']).is_empty());
            if !is_rule && !cells.is_empty() {
                rows.push(cells);
            }
        }

        rows
    }

    /// Builds an error located at `cell`.
    pub(crate) fn error(self, cell: &CsvCell, problem: impl Into<String>) -> Error {
        Error::input(problem).context(format!("{}, line {}, column {}", self.name, cell.line, cell.column))
    }
}

impl CsvCell {
    /// Whether the cell has no value, such as `-` or `n/a`.
    pub(crate) fn is_empty(&self) -> bool {
        !self.text.contains(char::is_alphanumeric)
            || ["n/a", "na", "nan"].contains(&self.text.to_lowercase().as_str())
    }

    /// Parses a finite, non-negative number with an optional `unit` suffix.
    pub(crate) fn number(&self, unit: &str) -> Option<f64> {
        let text = self.text.to_lowercase();
        let number = text.strip_suffix(unit).unwrap_or(&text).trim_end().parse().ok();
        number.filter(|number: &f64| number.is_finite() && *number >= 0.0)
    }
}
