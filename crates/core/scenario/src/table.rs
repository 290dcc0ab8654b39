//! Tables in text files that a scenario names, such as the latencies between regions.

use csv::{ReaderBuilder, Trim};

use crate::ScenarioError;

/// The characters that can separate columns. The first one in the first row separates them in the whole file.
const SEPARATORS: [u8; 4] = [b'|', b'\t', b';', b','];

/// The text of a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TextFile<'a> {
    /// The name for error messages.
    pub name: &'a str,
    pub text: &'a str,
}

/// A cell of a table, with its position for error messages. Both numbers count from 1.
#[derive(Clone, Debug)]
pub(crate) struct CsvCell {
    pub text: String,
    pub line: usize,
    pub column: usize,
}

impl TextFile<'_> {
    /// The rows without empty lines and comments, which begin with `#`. Each row has at least one cell.
    pub(crate) fn rows(self) -> Vec<Vec<CsvCell>> {
        let lines = (1..).zip(self.text.trim_start_matches('\u{feff}').lines());
        let lines: Vec<_> =
            lines.filter(|(_, line)| !line.trim().is_empty() && !line.starts_with('#')).collect();
        let Some((_, first)) = lines.first() else { return Vec::new() };
        let separator = SEPARATORS.into_iter().find(|separator| first.as_bytes().contains(separator));
        // Rows of a table in Markdown begin and end with a separator.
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
            // The second row of a table in Markdown has only lines.
            let is_rule =
                is_markdown && cells.iter().all(|cell| cell.text.trim_matches(['-', ':']).is_empty());
            if !is_rule && !cells.is_empty() {
                rows.push(cells);
            }
        }
        rows
    }

    /// The error for a cell.
    pub(crate) fn error(self, cell: &CsvCell, problem: impl Into<String>) -> ScenarioError {
        ScenarioError::InTable {
            file: self.name.to_owned(),
            line: cell.line,
            column: cell.column,
            problem: problem.into(),
        }
    }
}

impl CsvCell {
    /// Whether the cell has no value, such as `-` or `n/a`.
    pub(crate) fn is_empty(&self) -> bool {
        !self.text.contains(char::is_alphanumeric)
            || ["n/a", "na", "nan"].contains(&self.text.to_lowercase().as_str())
    }

    /// The number in the cell, which can repeat the unit of the table.
    pub(crate) fn number(&self, unit: &str) -> Option<f64> {
        let text = self.text.to_lowercase();
        let number = text.strip_suffix(unit).unwrap_or(&text).trim_end().parse().ok();
        number.filter(|number: &f64| number.is_finite() && *number >= 0.0)
    }
}
