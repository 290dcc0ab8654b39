//! Finds a table's header below any titles and comments. It decides how the other rows are split.

use std::io::{BufRead, BufReader, Read};

use csv::StringRecord;
use rumormill_protocol::Error;

use crate::{
    dialect::{Dialect, Row, unreadable},
    lines::Lines,
    not_utf8,
};

/// In the order in which they are tried.
const SEPARATORS: [u8; 4] = *b"|\t;,";

/// How many rows of text may precede the header, apart from comments.
const MAX_TITLE_ROWS: usize = 100;

/// A header, as the caller has parsed it.
pub(crate) struct Header<H> {
    pub(crate) parsed: H,
    pub(crate) dialect: Dialect,
    /// The last line above the rows.
    pub(crate) line: u64,
}

/// Consumes the lines up to the first one that `parse` accepts, which may be a comment if no header follows it. If there
/// is none, the error is that of the widest row. Returns `None` if there are no rows at all.
pub(crate) fn find<H>(
    lines: &mut Lines<impl Read>,
    parse: impl Fn(&Row) -> Result<H, Error>,
) -> Result<Option<Header<H>>, Error> {
    let mut text = BufReader::new(lines);
    let mut widest: Option<(usize, Error)> = None;
    let mut commented: Option<Header<H>> = None;
    let mut titles = 0;
    for line in 1.. {
        let at_line = |error: Error| error.context(format!("line {line}"));
        let Some(whole) = read_line(&mut text).map_err(at_line)? else { break };
        let comment = whole.trim_start().strip_prefix('#');
        let content = comment.unwrap_or(&whole);
        let is_blank = content.chars().all(|letter| letter.is_whitespace() || ",;|\"".contains(letter));

        let mut has_data = false;
        let is_possible =
            |separator: &u8| !is_blank && (*separator == b',' || content.as_bytes().contains(separator));
        for separator in SEPARATORS.into_iter().filter(is_possible) {
            let (width, error) = match split(content, separator, line) {
                Ok(None) => continue,
                Err(error) => (0, at_line(error)),
                Ok(Some((dialect, row))) => {
                    let width = row.cells.iter().filter(|cell| !cell.is_empty()).count();
                    has_data |= is_data(&row, width);
                    match parse(&row).map(|parsed| Header { parsed, dialect, line }) {
                        Ok(header) if comment.is_some() => {
                            commented = Some(header);
                            break;
                        }
                        Ok(header) => {
                            text.get_mut().pending.drain(..whole.len());
                            return Ok(Some(header));
                        }
                        Err(error) => (width + dialect.unnamed_columns.min(1), error),
                    }
                }
            };
            if comment.is_none() && widest.as_ref().is_none_or(|(widest, _)| width > *widest) {
                widest = Some((width, error));
            }
        }

        if comment.is_none() && !is_blank {
            titles += 1;
            if let Some(header) = commented {
                return Ok(Some(Header { line: line - 1, ..header }));
            } else if has_data || titles > MAX_TITLE_ROWS {
                break;
            }
        }
        text.get_mut().pending.drain(..whole.len());
    }
    widest.map_or(Ok(None), |(_, error)| Err(error))
}

fn read_line(text: &mut impl BufRead) -> Result<Option<String>, Error> {
    let mut line = Vec::new();
    text.read_until(b'\n', &mut line).map_err(unreadable)?;

    let line = String::from_utf8(line).ok().filter(|line| !line.contains('\0')).ok_or_else(not_utf8)?;
    Ok(Some(line).filter(|line| !line.is_empty()))
}

/// Reads a line as a header with this separator. Returns `None` if it has no names.
fn split(content: &str, separator: u8, line: u64) -> Result<Option<(Dialect, Row)>, Error> {
    let mut dialect = Dialect { separator, unnamed_columns: 0 };
    let mut record = StringRecord::new();
    dialect.reader(content.as_bytes()).read_record(&mut record).map_err(unreadable)?;

    dialect.unnamed_columns = record.iter().take_while(|name| Dialect::is_unnamed(name)).count();
    Ok(dialect.row(&record, line)?.map(|row| (dialect, row)))
}

/// Whether a row is more than a title such as `Exported,2026-03-04`, so that skipping it would lose data.
fn is_data(row: &Row, width: usize) -> bool {
    let is_numeric = |cell: &String| cell.starts_with(|letter: char| letter.is_ascii_digit());
    let is_number = |cell: &String| is_numeric(cell) && cell.replace(',', ".").parse::<f64>().is_ok();
    let is_time = |cell: &String| is_numeric(cell) && cell.contains(':');
    width >= 2 && row.cells.iter().any(is_number) || width >= 3 && row.cells.iter().any(is_time)
}
