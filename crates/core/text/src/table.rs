//! Reads CSV, TSV and Markdown tables row by row.

use std::{
    borrow::Cow,
    collections::VecDeque,
    io::{Chain, Read},
};

use csv::{ByteRecord, Reader, StringRecord};
use rumormill_protocol::Error;

use crate::{
    decimals::Decimals,
    dialect::{Dialect, Row, unreadable},
    header::{self, Header},
    lines::Lines,
    not_utf8,
};

/// The rows below a header.
///
/// Cells may be separated by commas, semicolons, tabs or bars, and lines may have any ending. Titles above the
/// header, empty rows, spaces around cells and an index column without a name are skipped.
pub struct Table<R> {
    reader: Reader<Chain<VecDeque<u8>, Lines<R>>>,
    dialect: Dialect,
    decimals: Decimals,
    header_line: u64,
    /// Whether any row that starts with `#` is a comment. Otherwise, only one with a single cell is.
    pub has_comments: bool,
}

impl<R: Read> Table<R> {
    /// Reads [decoded](crate::decode) text up to the first row that `parse_header` accepts. Returns `None` if there
    /// are no rows.
    ///
    /// # Errors
    /// If the text is unreadable, or has data before any header.
    pub fn open<H>(
        text: R,
        parse_header: impl Fn(&Row) -> Result<H, Error>,
    ) -> Result<Option<(H, Self)>, Error> {
        let mut text = Lines::new(text);
        let Some(Header { parsed, dialect, line }) = header::find(&mut text, parse_header)? else {
            return Ok(None);
        };

        let table = Self {
            reader: dialect.reader(text.pending.clone().chain(text)),
            dialect,
            decimals: Decimals::new(dialect.separator),
            header_line: line,
            has_comments: false,
        };
        Ok(Some((parsed, table)))
    }

    /// Returns the next row, or `None` at the end.
    ///
    /// # Errors
    /// If the row is unreadable or malformed. The error names its line. At the end, also if the decimal mark may
    /// be a thousands separator.
    pub fn read(&mut self) -> Result<Option<Row>, Error> {
        while let Some((line, record)) = self.read_record()? {
            let is_comment = record[0].trim_start().starts_with('#')
                && (self.has_comments || record.iter().skip(1).all(str::is_empty));
            if is_comment {
                continue;
            }

            let row =
                self.dialect.row(&record, line).map_err(|error| error.context(format!("line {line}")))?;
            if row.is_some() {
                return Ok(row);
            }
        }
        self.decimals.finish().map(|()| None)
    }

    /// Replaces the decimal comma of a cell that starts with a number.
    ///
    /// # Errors
    /// If earlier numbers had another decimal mark.
    pub fn with_decimal_point<'a>(&mut self, cell: &'a str) -> Result<Cow<'a, str>, Error> {
        self.decimals.with_point(cell)
    }

    /// Returns the next record with the line on which it starts, or `None` at the end.
    fn read_record(&mut self) -> Result<Option<(u64, StringRecord)>, Error> {
        let start = self.reader.position().clone();
        let next_line = self.header_line + start.line();
        let mut record = ByteRecord::with_capacity(256, 8);
        let has_record = self.reader.read_byte_record(&mut record);
        if !has_record.map_err(|error| unreadable(error).context(format!("line {next_line}")))? {
            return Ok(None);
        }

        let length = (self.reader.position().byte() - start.byte()) as usize;
        let (_, lines) = self.reader.get_mut().get_mut();
        let source = &lines.pending.make_contiguous()[..length];
        // The parser skips empty lines.
        let line = next_line + source.iter().take_while(|byte| **byte == b'\n').count() as u64;

        let at_line = |error: Error| error.context(format!("line {line}"));
        if lines.is_past_end || source.contains(&b'"') && self.dialect.has_text_after_quote(source) {
            let problem = if lines.is_past_end { "unclosed quote" } else { "text follows a closing quote" };
            let hint = r#"quote the whole cell, and double each quote inside it: "" instead of " or \""#;
            return Err(at_line(Error::input(problem).hint(hint)));
        }
        lines.pending.drain(..length);
        Ok(Some((line, StringRecord::from_byte_record(record).map_err(|_| at_line(not_utf8()))?)))
    }
}

#[cfg(test)]
mod tests;
