//! Helpers for reading and writing CSV (RFC 4180).

use rumormill_results::printable_lines;

use super::FileProblem;

/// A sanity limit for parsed numbers, in seconds or bytes per second. No cluster sends a petabyte per second.
pub(crate) const MAX_NUMBER: f64 = 1e15;

/// Escapes control characters. An apostrophe in front of `=`, `+`, `-`, `@` or a tab prevents spreadsheets from
/// running the text as a formula.
pub(crate) fn field(text: &str) -> String {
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

    /// Adds a whole number, or an empty field.
    pub(crate) fn integer(&mut self, column: impl ToString, number: Option<u64>) {
        self.text(column, number.map(|number| number.to_string()).unwrap_or_default());
    }

    /// Adds a rounded number, or an empty field.
    pub(crate) fn number(&mut self, column: impl ToString, number: impl Into<Option<f64>>) {
        self.text(column, number.into().map(format_number).unwrap_or_default());
    }
}

/// Renders lines that have the same columns. `None` without lines.
pub(crate) fn table(lines: impl Iterator<Item = Line>) -> Option<String> {
    let mut lines = lines.peekable();
    let head: Vec<_> = lines.peek()?.0.iter().map(|(column, _)| column.clone()).collect();
    let records = lines.map(|line| line.0.into_iter().map(|(_, text)| text).collect());
    Some(write([head].into_iter().chain(records)))
}

/// Like [`table`], but omits the columns that are empty in every line.
pub(crate) fn table_of_used_columns(lines: impl Iterator<Item = Line>) -> Option<String> {
    let mut lines: Vec<_> = lines.collect();
    for index in (0..lines.first()?.0.len()).rev() {
        if lines.iter().all(|line| line.0[index].1.is_empty()) {
            for line in &mut lines {
                line.0.remove(index);
            }
        }
    }
    table(lines.into_iter())
}

/// Renders the first fields of a line, including the comma after them. Large tables repeat these in every line.
pub(crate) fn prefix(fields: impl IntoIterator<Item: AsRef<str>>) -> String {
    let mut fields: Vec<_> = fields.into_iter().map(|text| text.as_ref().to_owned()).collect();
    fields.push(String::new());
    let mut line = write([fields]);
    line.pop();
    line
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

/// Formats a number with at most 6 decimals. It always has one, because DuckDB takes a column's type from the first
/// files of a glob, and rejects a fraction in a later one if those had only integers.
pub(crate) fn format_number(value: f64) -> String {
    // Adding 0 turns -0 into 0.
    let mut text = format!("{:.6}", (value * 1e6).round() / 1e6 + 0.0);
    while text.ends_with('0') && !text.ends_with(".0") {
        text.pop();
    }
    text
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
        assert_eq!([10.0, 0.5, 1.234_567_8, 0.0].map(format_number), ["10.0", "0.5", "1.234568", "0.0"]);
    }
}
