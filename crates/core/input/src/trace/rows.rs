//! Splits JSON Lines or CSV into rows of named cells.

use std::{
    borrow::Cow,
    io::{self, BufRead, BufReader, Cursor, Read},
};

use rumormill_protocol::Error;
use rumormill_scenario::shortened;
use rumormill_text::{MAX_ROW_BYTES, Table, not_utf8};
use serde::{Deserialize, Deserializer, de};
use serde_json::value::RawValue;

use super::at_line;
use crate::json::compact;

/// How much of a file is searched for its first character.
const START_BYTES: u64 = 4_096;

const COLUMNS: [&str; 6] = ["time", "node", "event", "key", "value", "bytes"];

/// The text of a row's cells. Missing and null ones are empty.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Row {
    #[serde(alias = "Time", alias = "TIME")]
    pub(super) time: Cell,
    #[serde(alias = "Node", alias = "NODE")]
    pub(super) node: Cell,
    #[serde(alias = "Event", alias = "EVENT")]
    pub(super) event: Cell,
    #[serde(alias = "Key", alias = "KEY")]
    pub(super) key: Cell,
    #[serde(alias = "Value", alias = "VALUE")]
    pub(super) value: Cell,
    #[serde(alias = "Bytes", alias = "BYTES")]
    pub(super) bytes: Cell,
}

/// The content of a string, or any other JSON minified.
#[derive(Default)]
pub(super) struct Cell(pub(super) String);

impl Cell {
    /// Empties a cell that has the placeholder of R or of a database. Only call this where it can't be text.
    fn clear_null(&mut self) {
        if matches!(self.0.as_str(), "NA" | "NULL" | "\\N") {
            self.0.clear();
        }
    }
}

impl<'de> Deserialize<'de> for Cell {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(match <&RawValue>::deserialize(deserializer)?.get() {
            "null" => String::new(),
            json if json.starts_with('"') => serde_json::from_str(json).map_err(de::Error::custom)?,
            json => compact(json),
        }))
    }
}

/// Receives each row with its line.
type OnRow<'a> = &'a mut dyn FnMut(Row, u64) -> Result<(), Error>;

/// Reads all rows of a decoded file. An error gets the line of its row.
pub(super) fn read(mut text: impl Read, on_row: OnRow<'_>) -> Result<(), Error> {
    let mut start = Vec::new();
    text.by_ref().take(START_BYTES).read_to_end(&mut start).map_err(unreadable)?;
    let is_json = start.iter().find(|byte| **byte != b'[' && !byte.is_ascii_whitespace()) == Some(&b'{')
        && !start.contains(&0);

    let text = Cursor::new(start).chain(text);
    if is_json { read_json(BufReader::new(text), on_row) } else { read_table(text, on_row) }
}

fn read_json(mut text: impl BufRead, on_row: OnRow<'_>) -> Result<(), Error> {
    let mut bytes = Vec::new();
    for line in 1.. {
        bytes.clear();
        let read = text.by_ref().take(MAX_ROW_BYTES as u64 + 1).read_until(b'\n', &mut bytes);
        let handled = match (read, str::from_utf8(&bytes).map(str::trim)) {
            (Ok(0), _) => break,
            (Err(error), _) => Err(unreadable(error)),
            _ if bytes.len() > MAX_ROW_BYTES => {
                Err(Error::input(format!("the row is longer than the limit of {} MiB", MAX_ROW_BYTES >> 20)))
            }
            (_, Err(_)) => Err(not_utf8()),
            (_, Ok("")) => Ok(()),
            (_, Ok(object)) => json_row(object).and_then(|row| on_row(row, line)),
        };
        handled.map_err(at_line(line))?;
    }
    Ok(())
}

fn read_table(text: impl Read, on_row: OnRow<'_>) -> Result<(), Error> {
    let parse_header = |row: &rumormill_text::Row| header(row).map_err(at_line(row.line));
    let Some((columns, mut table)) = Table::open(text, parse_header)? else { return Ok(()) };

    while let Some(rumormill_text::Row { line, cells, .. }) = table.read()? {
        table_row(&mut table, &columns, cells).and_then(|row| on_row(row, line)).map_err(at_line(line))?;
    }
    Ok(())
}

fn unreadable(error: io::Error) -> Error {
    Error::input(error.to_string()).hint("expected text, or a complete gzip or zstd file")
}

fn json_row(text: &str) -> Result<Row, Error> {
    let hint = "expected one JSON object per line, as `jq -c` prints them";
    if !text.starts_with('{') {
        return Err(Error::input(format!("expected an object, but found {:?}", shortened(text))).hint(hint));
    }

    serde_json::from_str(text).map_err(|error| {
        let message = error.to_string();
        match message.strip_prefix("unknown field `").and_then(|rest| rest.split_once('`')) {
            Some((name, _)) => unknown_column(name),
            None if text.contains('\r') => {
                Error::input("the lines end with CR").hint("save the file with LF or CRLF")
            }
            None => Error::input(message.replace(" line 1 ", " ")).hint(hint),
        }
    })
}

/// Returns each column's index in [`COLUMNS`], or `None` if it has no name.
fn header(row: &rumormill_text::Row) -> Result<Vec<Option<usize>>, Error> {
    let names = &row.cells;
    let mut columns = Vec::new();
    for name in names {
        let column = COLUMNS.iter().position(|known| known.eq_ignore_ascii_case(name));
        if column.is_none() && !name.is_empty() {
            return Err(unknown_column(name));
        }
        if column.is_some() && columns.contains(&column) {
            return Err(Error::input(format!("duplicate column {name:?}")).hint("remove one of them"));
        }
        columns.push(column);
    }

    let has = |column| names.iter().any(|name| name.eq_ignore_ascii_case(column));
    if !has("node") {
        return Err(Error::input("missing column \"node\"").hint("add the node of each event"));
    }
    if !has("time") && row.first_column > 1 {
        return Err(Error::input("missing column \"time\"").hint("if it is the first one, give it that name"));
    }
    Ok(columns)
}

fn unknown_column(name: &str) -> Error {
    Error::input(format!("unknown column {:?}", shortened(name)))
        .hint("expected time, node, event, key, value or bytes")
}

fn table_row(
    table: &mut Table<impl Read>,
    columns: &[Option<usize>],
    cells: Vec<String>,
) -> Result<Row, Error> {
    if cells.len() > columns.len() {
        return Err(Error::input("more cells than columns").hint("quote cells that contain the separator"));
    }

    let mut ordered: [Cell; COLUMNS.len()] = Default::default();
    for (column, text) in columns.iter().zip(cells).filter(|(_, text)| !text.is_empty()) {
        let column = column.ok_or_else(|| unknown_column(""))?;
        let is_json = text.starts_with(['{', '[']) && serde_json::from_str::<&RawValue>(&text).is_ok();
        ordered[column] = Cell(if is_json { compact(&text) } else { text });
    }

    let [mut time, node, mut event, mut key, mut value, mut bytes] = ordered;
    [&mut time, &mut event, &mut bytes].into_iter().for_each(Cell::clear_null);
    let is = |name: &str| event.0.eq_ignore_ascii_case(name);
    let is_write = is("") || is("write");
    if !is_write || !bytes.0.is_empty() {
        value.clear_null();
    }
    if !is_write && !is("delete") {
        key.clear_null();
    }

    for Cell(number) in [&mut time, &mut bytes] {
        if let Cow::Owned(with_point) = table.with_decimal_point(number)? {
            *number = with_point;
        }
    }
    Ok(Row { time, node, event, key, value, bytes })
}
