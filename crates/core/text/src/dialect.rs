//! How a table separates and quotes its cells.

use std::{fmt::Display, io::Read};

use csv::{Reader, ReaderBuilder, StringRecord};
use rumormill_protocol::{Error, format_count};

/// The maximum number of cells in a row. A spreadsheet has no more.
pub const MAX_COLUMNS: usize = 16_384;

/// A row that isn't empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The line on which it starts, counted from 1.
    pub line: u64,
    /// The column of its first cell, counted from 1.
    pub first_column: usize,
    /// Its cells, up to the last one that isn't empty.
    pub cells: Vec<String>,
}

/// How a file splits its rows.
#[derive(Clone, Copy)]
pub(crate) struct Dialect {
    pub(crate) separator: u8,
    /// The columns at the start that have no name, such as the index that pandas writes.
    pub(crate) unnamed_columns: usize,
}

impl Dialect {
    pub(crate) fn reader<R: Read>(self, text: R) -> Reader<R> {
        ReaderBuilder::new().has_headers(false).flexible(true).delimiter(self.separator).from_reader(text)
    }

    /// Whether a header's cell stands for no name.
    pub(crate) fn is_unnamed(name: &str) -> bool {
        let name = name.trim().to_lowercase();
        name.is_empty() || name == "index" || name.starts_with("unnamed: ")
    }

    /// Whether a quoted cell of a row goes on after its closing quote, which the parser would accept.
    pub(crate) fn has_text_after_quote(self, source: &[u8]) -> bool {
        let mut cell = source;
        loop {
            let mut rest = cell;
            // A doubled quote closes the cell and opens it again.
            while let [b'"', inside @ ..] = rest {
                rest = inside.splitn(2, |byte| *byte == b'"').nth(1).unwrap_or_default();
            }
            let Some(end) = rest.iter().position(|byte| [self.separator, b'\n'].contains(byte)) else {
                return false;
            };
            if end > 0 && cell[0] == b'"' && !String::from_utf8_lossy(&rest[..end]).trim().is_empty() {
                return true;
            }
            cell = &rest[end + 1..];
        }
    }

    /// Returns `None` for an empty row, and for the rule below a Markdown header.
    pub(crate) fn row(self, record: &StringRecord, line: u64) -> Result<Option<Row>, Error> {
        if record.len() > MAX_COLUMNS {
            return Err(Error::input(format!(
                "the row has more than {} cells",
                format_count(MAX_COLUMNS as u64)
            )));
        }
        let is_markdown = self.separator == b'|';
        if is_markdown && record.as_slice().trim_matches(['-', ':', '+', ' ']).is_empty() {
            return Ok(None);
        }

        let is_index = |cell: &str| cell.trim().parse::<u64>().is_ok() || Self::is_unnamed(cell);
        if let Some(column) = record.iter().take(self.unnamed_columns).position(|cell| !is_index(cell)) {
            return Err(Error::input(format!("column {} has a value, but no name", column + 1))
                .hint("name the column in the header, or remove it"));
        }

        let mut cells =
            record.iter().skip(self.unnamed_columns).map(content).collect::<Result<Vec<_>, _>>()?;
        cells.truncate(cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1));
        // The bar at the start of a Markdown row doesn't end a column.
        let first_column = (self.unnamed_columns + usize::from(!is_markdown)).max(1);
        Ok((!cells.is_empty()).then_some(Row { line, first_column, cells }))
    }
}

pub(crate) fn unreadable(error: impl Display) -> Error {
    Error::input(error.to_string())
}

/// Removes the spaces around a cell. The parser doesn't recognize a quote that follows them.
fn content(cell: &str) -> Result<String, Error> {
    let trimmed = cell.trim();
    let Some(quoted) = trimmed.strip_prefix('"').filter(|_| !cell.starts_with('"')) else {
        return Ok(trimmed.to_owned());
    };

    let inside = quoted.strip_suffix('"').filter(|inside| !inside.replace("\"\"", "").contains('"'));
    inside.map(|inside| inside.replace("\"\"", "\"").trim().to_owned()).ok_or_else(|| {
        Error::input("a space precedes an opening quote").hint("remove the space, or quote the whole cell")
    })
}
