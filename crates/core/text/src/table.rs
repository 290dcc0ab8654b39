//! Reads CSV, TSV and Markdown tables row by row.

use std::{
    borrow::Cow,
    io::{BufReader, Read},
};

use csv::{Reader, StringRecord};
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
    reader: Reader<BufReader<Lines<R>>>,
    record: StringRecord,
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
        let mut text = BufReader::new(Lines::new(text));
        let Some(Header { parsed, dialect, line }) = header::find(&mut text, parse_header)? else {
            return Ok(None);
        };

        let table = Self {
            reader: dialect.reader(text),
            record: StringRecord::new(),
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
        while let Some(line) = self.read_record()? {
            let is_comment = self.record[0].trim_start().starts_with('#')
                && (self.has_comments || self.record.iter().skip(1).all(str::is_empty));
            if is_comment {
                continue;
            }

            let row = self
                .dialect
                .row(&self.record, line)
                .map_err(|error| error.context(format!("line {line}")))?;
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

    /// Returns the line on which the record starts, or `None` at the end.
    fn read_record(&mut self) -> Result<Option<u64>, Error> {
        let next_line = self.header_line + self.reader.position().line();
        let mut record = std::mem::take(&mut self.record).into_byte_record();
        self.reader.get_mut().get_mut().row_bytes = 0;
        let has_record = self.reader.read_byte_record(&mut record);
        if !has_record.map_err(|error| unreadable(error).context(format!("line {next_line}")))? {
            return Ok(None);
        }

        // The parser skips empty lines, so count back from the end of the record.
        let is_unclosed = self.reader.get_ref().get_ref().is_past_end;
        let inner_breaks = record.as_slice().iter().filter(|byte| **byte == b'\n').count() as u64;
        let line = self.header_line + self.reader.position().line() - inner_breaks - u64::from(!is_unclosed);

        let at_line = |error: Error| error.context(format!("line {line}"));
        if is_unclosed {
            return Err(at_line(
                Error::input("unclosed quote").hint("quote the cell, and double each quote inside it"),
            ));
        }
        self.record = StringRecord::from_byte_record(record).map_err(|_| at_line(not_utf8()))?;
        Ok(Some(line))
    }
}

#[cfg(test)]
mod tests;
