use std::io;

use proptest::{collection::vec, prelude::*, sample::select};

use super::*;
use crate::{MAX_COLUMNS, decode};

const NAMES: [&str; 4] = ["time", "node", "key", "value"];

/// The rows below a header of [`NAMES`].
fn read(file: impl Read) -> Result<Vec<Row>, Error> {
    let parse_header = |row: &Row| {
        let is_header = row.cells.iter().map(|name| name.to_lowercase()).eq(NAMES);
        if is_header { Ok(()) } else { Err(Error::input(format!("line {} is no header", row.line))) }
    };
    let Some(((), mut table)) = Table::open(decode(file), parse_header)? else { return Ok(Vec::new()) };
    std::iter::from_fn(|| table.read().transpose()).collect()
}

/// One of the ways to save a table.
#[derive(Clone, Debug)]
struct Style {
    separator: &'static str,
    ending: &'static str,
    encoding: &'static str,
    titles: Vec<&'static str>,
    padding: &'static str,
    /// In the order of [`Style::write`].
    switches: [bool; 6],
}

fn styles() -> impl Strategy<Value = Style> {
    let titles =
        ["Writes in March", "Exported,2026-03-04", "", "# a \"comment", "sep=;", "\"Lab; rack 2\",,,"];
    (
        select(&[",", ";", "\t", "|"][..]),
        select(&["\n", "\r\n", "\r"][..]),
        select(&["utf-8", "utf-8-sig", "utf-16le", "utf-16be"][..]),
        vec(select(titles.to_vec()), 0..3),
        select(&["", " ", "  ", "\u{a0}"][..]),
        any::<[bool; 6]>(),
    )
        .prop_map(|(separator, ending, encoding, titles, padding, switches)| Style {
            separator,
            ending,
            encoding,
            titles,
            padding,
            switches,
        })
}

impl Style {
    /// Returns the file, and the line of each row.
    fn write(&self, rows: &[Vec<String>]) -> (Vec<u8>, Vec<u64>) {
        let [quotes_all, has_index, has_trailing_separator, has_empty_rows, is_upper_case, has_last_ending] =
            self.switches;
        let line = |index: String, cells: &[String]| {
            let cells = cells.iter().map(|cell| {
                let quoted = format!("\"{}\"", cell.replace('"', "\"\""));
                if cell.contains(['"', '\n']) || cell.contains(self.separator) {
                    quoted
                } else {
                    format!("{0}{1}{0}", self.padding, if quotes_all { &quoted } else { cell })
                }
            });
            let last = has_trailing_separator.then(String::new);
            Vec::from_iter(has_index.then_some(index).into_iter().chain(cells).chain(last))
                .join(self.separator)
                + "\n"
        };

        let names = NAMES.map(|name| if is_upper_case { name.to_uppercase() } else { name.to_owned() });
        let mut text: String = self.titles.iter().flat_map(|title| [title, "\n"]).collect();
        text += &line(String::new(), &names);

        let mut lines = Vec::new();
        for (index, cells) in rows.iter().enumerate() {
            if has_empty_rows {
                text += &format!("\n{}\n", self.separator.repeat(index));
            }
            lines.push(1 + text.matches('\n').count() as u64);
            text += &line(index.to_string(), cells);
        }
        if !has_last_ending {
            text.pop();
        }
        (self.encode(&text.replace('\n', self.ending)), lines)
    }

    fn encode(&self, text: &str) -> Vec<u8> {
        let marked = format!("\u{feff}{text}");
        match self.encoding {
            "utf-8" => text.into(),
            "utf-8-sig" => marked.into(),
            "utf-16le" => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            _ => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        }
    }
}

/// Rows whose last cell isn't empty, without spaces around their cells.
fn rows() -> impl Strategy<Value = Vec<Vec<String>>> {
    let cell = "[a-c1#é北,;|\t\n\" ]{0,6}".prop_map(|cell| cell.trim().to_owned());
    let row = (vec(cell.clone(), 1..4), cell).prop_map(|(cells, last)| [cells, vec![last + "z"]].concat());
    vec(row, 0..8)
}

/// Hands out a few bytes at a time, so that buffers end everywhere.
struct Trickle<'a>(&'a [u8], usize);

impl Read for Trickle<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (&mut self.0).take(self.1 as u64).read(buffer)
    }
}

proptest! {
    /// Set `PROPTEST_CASES` for a longer campaign, and `PROPTEST_RNG_SEED` to repeat one.
    #[test]
    fn a_table_in_any_dialect_reads_back_equal(rows in rows(), style in styles(), chunk in 1..40_usize) {
        let (file, lines) = style.write(&rows);
        let read = read(Trickle(&file, chunk)).map_err(|error| TestCaseError::fail(error.to_string()))?;
        prop_assert_eq!(Vec::from_iter(read.iter().map(|row| row.cells.clone())), rows);
        prop_assert_eq!(Vec::from_iter(read.iter().map(|row| row.line)), lines);
    }
}

#[test]
fn whatever_would_lose_or_change_data_is_refused() {
    for (file, error) in [
        (&b"1,a,k,v\ntime,node,key,value\n2,a,k,v"[..], "line 1 is no header"),
        (b"12:00:00,a,k,v\ntime,node,key,value", "line 1 is no header"),
        (b"Writes,March\nwhen,node,key,value\n1,a,k,v", "line 2 is no header"),
        (b"time,node,key,value\r\r1,a,k,\"v\r2,a,k,v\r", "line 3: unclosed quote"),
        (b"time,node,key,value\n1,a,k,\"v", "line 2: unclosed quote"),
        (b"time,node,key,value\n1,a,k, \"v,w\"", "line 2: a space precedes"),
        (b"time,node,key,value\n\n1,a,k,\"v\" w", "line 3: text follows"),
        (b"time;node;key;value\n1;\"a\",\"b\";k;v", "line 2: text follows"),
        (b"time,node,key,value\n1,a,k,\"v\" \"w\"", "line 2: text follows"),
        (b",time,node,key,value\nx,1,a,k,v", "line 2: column 1 has a value"),
        (b"time,node,key,value\n1,z\xfcrich,k,v", "line 2: the file is not UTF-8"),
        (b"t\0i\0m\0e\0", "line 1: the file is not UTF-8"),
    ] {
        let message = read(file).expect_err(error).message;
        assert!(message.starts_with(error), "{message}");
    }
}

#[test]
fn endless_rows_are_refused() {
    let header = &b"time,node,key,value\n\""[..];
    for error in [read(io::repeat(b'x')), read(header.chain(io::repeat(b'\n')))] {
        assert!(error.is_err_and(|error| error.message.contains("32 MiB")));
    }
    assert!(
        read(",".repeat(MAX_COLUMNS).as_bytes().chain(&b"x"[..]))
            .is_err_and(|error| error.message.contains("16,384"))
    );
}
