//! Splits JSON Lines or CSV into rows of named cells.

use std::io::{BufRead, Read};

use rumormill_protocol::Error;
use rumormill_scenario::shortened;
use serde::{Deserialize, Deserializer, de};
use serde_json::value::RawValue;

use super::check_limit;
use crate::json::compact;

/// Leaves room for escaping the largest value.
const MAX_ROW_BYTES: usize = 32 << 20;

const COLUMNS: [&str; 6] = ["time", "node", "event", "key", "value", "bytes"];

/// The text of a row's cells. Missing and null ones are empty.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Row {
    pub(super) time: Cell,
    pub(super) node: Cell,
    pub(super) event: Cell,
    pub(super) key: Cell,
    pub(super) value: Cell,
    pub(super) bytes: Cell,
}

/// The content of a string, or any other JSON minified.
#[derive(Default)]
pub(super) struct Cell(pub(super) String);

impl<'de> Deserialize<'de> for Cell {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(match <&RawValue>::deserialize(deserializer)?.get() {
            "null" => String::new(),
            json if json.starts_with('"') => serde_json::from_str(json).map_err(de::Error::custom)?,
            json => compact(json),
        }))
    }
}

enum Format {
    Unknown,
    JsonLines,
    /// With each column's index in [`COLUMNS`].
    Csv(Vec<usize>),
}

pub(super) struct Rows<R> {
    file: R,
    format: Format,
    csv: csv_core::Reader,
    /// The line on which the latest row starts.
    pub(super) line: u64,
    lines_read: u64,
}

impl<R: BufRead> Rows<R> {
    pub(super) fn new(file: R) -> Self {
        Self { file, format: Format::Unknown, csv: csv_core::Reader::new(), line: 0, lines_read: 0 }
    }

    /// Returns the next row, or `None` at the end of the file.
    pub(super) fn read(&mut self) -> Result<Option<Row>, Error> {
        while let Some(text) = self.read_text()? {
            let text = text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
            match &self.format {
                _ if text.trim().is_empty() => {}
                Format::Unknown if !text.trim_start().starts_with(['{', '[']) => {
                    self.format = Format::Csv(header(&split(&mut self.csv, text))?);
                }
                Format::Csv(columns) => return csv_row(columns, split(&mut self.csv, text)).map(Some),
                Format::Unknown | Format::JsonLines => {
                    self.format = Format::JsonLines;
                    return json_row(text).map(Some);
                }
            }
        }
        Ok(None)
    }

    /// Reads one line, or several if a quoted CSV cell spans them.
    fn read_text(&mut self) -> Result<Option<String>, Error> {
        self.line = self.lines_read + 1;
        let mut file = self.file.by_ref().take(MAX_ROW_BYTES as u64 + 1);
        let mut text = String::new();
        let mut quotes = 0;
        loop {
            let length = file.read_line(&mut text).map_err(|error| {
                Error::input(error.to_string()).hint("expected UTF-8 text, or a complete gzip or zstd file")
            })?;
            self.lines_read += 1;
            check_limit(text.len(), MAX_ROW_BYTES, "bytes in one row")?;

            if matches!(self.format, Format::Csv(_)) {
                quotes += text[text.len() - length..].matches('"').count();
            }
            if quotes % 2 == 0 {
                return Ok((length > 0).then_some(text));
            }
            if length == 0 {
                return Err(
                    Error::input("unclosed quote").hint("quote the cell, and double each quote inside it")
                );
            }
        }
    }
}

fn json_row(text: &str) -> Result<Row, Error> {
    let hint = "expected one JSON object per line, as `jq -c` prints them";
    if !text.trim_start().starts_with('{') {
        return Err(Error::input("not an object").hint(hint));
    }

    serde_json::from_str(text).map_err(|error| {
        let message = error.to_string();
        match message.strip_prefix("unknown field `").and_then(|rest| rest.split_once('`')) {
            Some((name, _)) => unknown_column(name),
            None => Error::input(message.replace(" line 1 ", " ")).hint(hint),
        }
    })
}

/// Unquotes the cells of a CSV row. Stops once there are more than any valid row has.
fn split(csv: &mut csv_core::Reader, text: &str) -> Vec<String> {
    // With a final comma, every cell ends in the same way.
    let text = format!("{text},");
    let mut rest = text.as_bytes();
    let mut cell = vec![0; rest.len()];
    let mut cells = Vec::new();

    csv.reset();
    while !rest.is_empty() && cells.len() <= COLUMNS.len() {
        let (_, consumed, length) = csv.read_field(rest, &mut cell);
        cells.push(String::from_utf8_lossy(&cell[..length]).into_owned());
        rest = &rest[consumed..];
    }
    cells
}

fn header(names: &[String]) -> Result<Vec<usize>, Error> {
    let mut columns = Vec::new();
    for name in names {
        let column = COLUMNS.iter().position(|known| known == name).ok_or_else(|| unknown_column(name))?;
        if columns.contains(&column) {
            return Err(Error::input(format!("duplicate column {name:?}")).hint("remove one of them"));
        }
        columns.push(column);
    }
    Ok(columns)
}

fn unknown_column(name: &str) -> Error {
    Error::input(format!("unknown column {:?}", shortened(name)))
        .hint("expected time, node, event, key, value or bytes")
}

fn csv_row(columns: &[usize], cells: Vec<String>) -> Result<Row, Error> {
    if cells.len() > columns.len() {
        return Err(Error::input("more cells than columns").hint("quote cells that contain commas"));
    }

    let mut ordered: [Cell; COLUMNS.len()] = Default::default();
    for (&column, text) in columns.iter().zip(cells) {
        let is_json = text.starts_with(['{', '[']) && serde_json::from_str::<&RawValue>(&text).is_ok();
        ordered[column] = Cell(if is_json { compact(&text) } else { text });
    }
    let [time, node, event, key, value, bytes] = ordered;
    Ok(Row { time, node, event, key, value, bytes })
}
