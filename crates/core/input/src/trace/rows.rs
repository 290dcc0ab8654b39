//! Splits JSON Lines or CSV into rows of named cells.

use std::{
    borrow::Cow,
    collections::BTreeSet,
    io::{self, BufRead, BufReader, Cursor, Read},
};

use rumormill_protocol::Error;
use rumormill_scenario::shortened;
use rumormill_text::{MAX_ROW_BYTES, Table, not_utf8};
use serde_json::value::RawValue;

use super::{at_line, check_limit};
use crate::json::{compact, members};

/// How much of a file is searched for its first character.
const START_BYTES: u64 = 4_096;

const COLUMNS: [&str; 6] = ["time", "node", "event", "key", "value", "bytes"];

/// Results list the names of all other columns, so there can't be many.
const MAX_NAMES: usize = 1_000;

/// The text in each of the [`COLUMNS`]. Missing and null cells are empty, and JSON is minified.
pub(super) type Row = [String; COLUMNS.len()];

/// The columns that a file has named so far, in lower case.
type Names = BTreeSet<String>;

/// A table's names, and the cells of its header.
type Header = (Names, Vec<String>);

/// Receives each row with its line.
type OnRow<'a> = &'a mut dyn FnMut(Row, u64) -> Result<(), Error>;

/// Reads all rows of a decoded file, and returns the columns that it has ignored. An error gets the line of its row.
pub(super) fn read(mut text: impl Read, on_row: OnRow<'_>) -> Result<Vec<String>, Error> {
    let mut start = Vec::new();
    text.by_ref().take(START_BYTES).read_to_end(&mut start).map_err(unreadable)?;
    let is_json = start.iter().find(|byte| **byte != b'[' && !byte.is_ascii_whitespace()) == Some(&b'{')
        && !start.contains(&0);

    let text = Cursor::new(start).chain(text);
    let names = if is_json { read_json(BufReader::new(text), on_row) } else { read_table(text, on_row) }?;
    check_time(&names, false)?;
    Ok(names.into_iter().filter(|name| !COLUMNS.contains(&name.as_str())).collect())
}

fn read_json(mut text: impl BufRead, on_row: OnRow<'_>) -> Result<Names, Error> {
    let mut names = Names::new();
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
            (_, Ok(object)) => json_row(object, &mut names).and_then(|row| on_row(row, line)),
        };
        handled.map_err(at_line(line))?;
    }
    Ok(names)
}

fn read_table(text: impl Read, on_row: OnRow<'_>) -> Result<Names, Error> {
    let parse_header = |row: &rumormill_text::Row| {
        let mut names = Names::new();
        add_names(&mut names, row.cells.iter().map(|name| &**name)).map_err(at_line(row.line))?;
        // This also keeps a title such as `Node,web-1` from being the header.
        check_time(&names, row.first_column > 1).map_err(at_line(row.line))?;
        Ok((names, row.cells.clone()))
    };
    let Some((header, mut table)) = Table::open(text, parse_header)? else {
        return Ok(Names::new());
    };

    while let Some(rumormill_text::Row { line, cells, .. }) = table.read()? {
        table_row(&mut table, &header, cells).and_then(|row| on_row(row, line)).map_err(at_line(line))?;
    }
    Ok(header.0)
}

fn unreadable(error: io::Error) -> Error {
    Error::input(error.to_string()).hint("expected text, or a complete gzip or zstd file")
}

fn index_of(name: &str) -> Option<usize> {
    COLUMNS.iter().position(|known| known.eq_ignore_ascii_case(name))
}

/// Adds the names of a header or an object. One that resembles a column that it lacks is probably a typo.
fn add_names<'a>(names: &mut Names, row: impl Iterator<Item = &'a str>) -> Result<(), Error> {
    let mut is_taken = [false; COLUMNS.len()];
    let mut new = Vec::new();
    for name in row.filter(|name| !name.is_empty()) {
        if index_of(name).is_some_and(|index| std::mem::replace(&mut is_taken[index], true)) {
            return Err(Error::input(format!("duplicate column {name:?}")).hint("remove one of them"));
        } else if !names.contains(name) && names.insert(shortened(name).to_lowercase()) {
            new.push(shortened(name).to_lowercase());
        }
    }
    check_limit(names.len(), MAX_NAMES, "columns")?;

    for (known, _) in COLUMNS.into_iter().zip(is_taken).filter(|(_, is_taken)| !is_taken) {
        let is_near = |name: &&String| name.contains(known) || strsim::osa_distance(name, known) == 1;
        if let Some(name) = new.iter().find(is_near) {
            let hint = format!("rename it to `{known}`, or to something unlike that to ignore it");
            return Err(Error::input(format!("unknown column {name:?}")).hint(hint));
        }
    }
    if new.iter().any(|name| name == "date") {
        return Err(Error::input("unknown column \"date\"").hint("merge it into `time`, or remove it"));
    }
    if names.contains("node") { Ok(()) } else { Err(missing_column("node")) }
}

/// Checks that the times aren't in a column that is ignored. Without any, a trace is only an initial state.
fn check_time(names: &Names, has_index: bool) -> Result<(), Error> {
    let ignores_any = has_index || names.iter().any(|name| index_of(name).is_none());
    if ignores_any && !names.contains("time") { Err(missing_column("time")) } else { Ok(()) }
}

fn missing_column(name: &str) -> Error {
    Error::input(format!("missing column {name:?}")).hint("add it, or give an existing one that name")
}

fn json_row(text: &str, names: &mut Names) -> Result<Row, Error> {
    let hint = "expected one JSON object per line, as `jq -c` prints them";
    let invalid = |error: serde_json::Error| match text.contains('\r') {
        true => Error::input("the lines end with CR").hint("save the file with LF or CRLF"),
        false => Error::input(error.to_string().replace(" line 1 ", " ")).hint(hint),
    };
    if !text.starts_with('{') {
        return Err(Error::input(format!("expected an object, but found {:?}", shortened(text))).hint(hint));
    }
    let cells = members(text).map_err(invalid)?;
    add_names(names, cells.iter().map(|(name, _)| *name))?;

    let mut row = Row::default();
    for (name, json) in cells.into_iter().filter(|(_, json)| *json != "null") {
        let text = if json.starts_with('"') { serde_json::from_str(json) } else { Ok(compact(json)) };
        place(&mut row, names, name, text.map_err(invalid)?)?;
    }
    Ok(row)
}

/// Puts a cell in its column, or ignores it unless the events seem to be there.
fn place(row: &mut Row, names: &Names, name: &str, text: String) -> Result<(), Error> {
    let is_event = || ["delete", "crash", "leave", "join"].contains(&text.to_lowercase().as_str());
    match index_of(name) {
        Some(index) => row[index] = text,
        None if !names.contains("event") && is_event() => return Err(missing_column("event")),
        None => {}
    }
    Ok(())
}

fn table_row(table: &mut Table<impl Read>, header: &Header, cells: Vec<String>) -> Result<Row, Error> {
    let (names, header) = header;
    let mut row = Row::default();
    for (column, text) in cells.into_iter().enumerate().filter(|(_, text)| !text.is_empty()) {
        let Some(name) = header.get(column).filter(|name| !name.is_empty()) else {
            let hint = "quote cells that contain the separator, or name the column";
            return Err(Error::input("more cells than columns").hint(hint));
        };
        let mut inner_lines = text.lines().skip(1).filter(|line| line.starts_with(char::is_numeric));
        if inner_lines.any(|line| line.split([',', ';', '\t']).count() >= header.len()) {
            let hint = "check for a stray quote, or if this is one cell, use JSON Lines";
            return Err(Error::input("a quoted cell has lines that look like rows").hint(hint));
        }
        let is_json = text.starts_with(['{', '[']) && serde_json::from_str::<&RawValue>(&text).is_ok();
        place(&mut row, names, name, if is_json { compact(&text) } else { text })?;
    }

    let [time, _, event, key, value, bytes] = &mut row;
    [&mut *time, event, bytes].into_iter().for_each(clear_null);
    let is = |name: &str| event.eq_ignore_ascii_case(name);
    let is_write = is("") || is("write");
    if !is_write || !bytes.is_empty() {
        clear_null(value);
    }
    if !is_write && !is("delete") {
        clear_null(key);
    }

    for number in [time, bytes] {
        if let Cow::Owned(with_point) = table.with_decimal_point(number)? {
            *number = with_point;
        }
    }
    Ok(row)
}

/// Empties a cell that has the placeholder of R or of a database. Only call this where it can't be text.
fn clear_null(cell: &mut String) {
    if matches!(cell.as_str(), "NA" | "NULL" | "\\N") {
        cell.clear();
    }
}
