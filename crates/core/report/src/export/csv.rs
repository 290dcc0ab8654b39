//! Helpers for reading and writing CSV (RFC 4180).

use rumormill_results::printable_lines;

use super::FileProblem;

/// A sanity limit for parsed numbers, in seconds or bytes per second. No cluster sends a petabyte per second.
pub(crate) const MAX_NUMBER: f64 = 1e15;

/// Escapes control characters. An apostrophe in front of `=`, `+`, `-`, `@` or a tab prevents spreadsheets from
/// running the text as a formula.
fn field(text: &str) -> String {
    let mut text = printable_lines(text);
    if text.starts_with(['=', '+', '-', '@', '\t']) && text.parse::<f64>().is_err() {
        text.insert(0, '\'');
    }
    text
}

/// Renders records of equal length.
pub(crate) fn write<R: IntoIterator<Item: AsRef<str>>>(records: impl IntoIterator<Item = R>) -> String {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for record in records {
        writer
            .write_record(record.into_iter().map(|text| field(text.as_ref())))
            .expect("the lengths are equal");
    }
    String::from_utf8_lossy(&writer.into_inner().expect("writing to memory can't fail")).into_owned()
}

/// The fields of one line, each with the name of its column.
#[derive(Default)]
pub(crate) struct Line(Vec<(String, String)>);

impl Line {
    pub(crate) fn text(&mut self, column: impl ToString, text: impl ToString) {
        self.0.push((column.to_string(), text.to_string()));
    }

    /// Adds a rounded number, or an empty field.
    pub(crate) fn number(&mut self, column: impl ToString, number: impl Into<Option<f64>>) {
        self.text(column, number.into().map(format_number).unwrap_or_default());
    }
}

/// Renders lines that have the same columns, omitting those that are empty in every line. `None` without lines.
pub(crate) fn table(lines: impl Iterator<Item = Line>) -> Option<String> {
    let lines: Vec<_> = lines.map(|line| line.0).collect();
    let first = lines.first()?;
    let text = |line: &[(String, String)], index: usize| {
        line.get(index).map_or(String::new(), |(_, text)| text.clone())
    };
    let used: Vec<_> =
        (0..first.len()).filter(|&index| lines.iter().any(|line| !text(line, index).is_empty())).collect();

    let head: Vec<_> = used.iter().map(|&index| first[index].0.clone()).collect();
    let records = lines.iter().map(|line| used.iter().map(|&index| text(line, index)).collect());
    Some(write([head].into_iter().chain(records)))
}

/// Parses a table into rows of fields. The first row is the header.
///
/// # Errors
/// If the input is malformed, empty or truncated.
pub(crate) fn rows(text: &str) -> Result<Vec<Vec<String>>, FileProblem> {
    let lines = csv::ReaderBuilder::new().has_headers(false).from_reader(text.as_bytes()).into_deserialize();
    let rows: Result<Vec<_>, csv::Error> = lines.collect();
    // The reader skips empty lines.
    if !text.ends_with('\n') || rows.as_ref().is_ok_and(Vec::is_empty) {
        return Err(FileProblem::Truncated);
    }
    rows.map_err(FileProblem::InvalidCsv)
}

/// Formats a number with at most 6 decimals and no trailing zeros.
fn format_number(value: f64) -> String {
    // Adding 0 turns -0 into 0.
    let text = format!("{:.6}", (value * 1e6).round() / 1e6 + 0.0);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_fields_round_trip() {
        let fields = ["plain", "a,b", "say \"so\"", "two\nlines", "-1.5", ""];
        let text = format!("1,2,3,4,5,6\r\n{}", write([fields]));
        assert_eq!(rows(&text).expect("serialized output should parse")[1], fields);
    }

    #[test]
    fn a_truncated_table_is_rejected() {
        for text in ["", "\n", "\u{0}\u{1}", "a,b\n1,2\n3,", "a,b\n1\n3,4\n"] {
            assert!(rows(text).is_err(), "{text}");
        }
    }

    #[test]
    fn spreadsheet_formulas_are_escaped() {
        assert_eq!(field("=1+1"), "'=1+1");
        assert_eq!(field("@now"), "'@now");
        assert_eq!(field("\t=1+1"), "'\t=1+1");
    }

    #[test]
    fn numbers_are_short() {
        assert_eq!([1.0, 0.5, 1.234_567_8, 0.0].map(format_number), ["1", "0.5", "1.234568", "0"]);
    }
}
