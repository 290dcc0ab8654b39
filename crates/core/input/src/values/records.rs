//! Splits the text of a `--values` file into records.

use rumormill_protocol::{Error, Value};
use rumormill_scenario::ValueFile;
use serde::de::IgnoredAny;
use serde_json::{Deserializer, value::RawValue};

use super::too_many_error;
use crate::json::{compact, members};

/// How deep to search for the array of records. Each level parses its part of the document again.
const MAX_DEPTH: usize = 8;

/// At how many brackets to look for JSON below other text.
const MAX_BRACKETS: usize = 8;

/// The fraction of a document's array bytes that one array needs to be the obvious choice.
const OBVIOUS_FRACTION: f64 = 0.9;

/// Returns the records of a JSON document or stream, or else the lines.
pub(super) fn split(text: &str) -> Result<Vec<Value>, Error> {
    let stream = Deserializer::from_str(text).into_iter::<&RawValue>().take(ValueFile::MAX_COUNT + 1);
    let documents: Vec<&str> = match stream.map(|document| document.map(RawValue::get)).collect() {
        Ok(documents) => documents,
        // JSON Lines with extensions, such as Python's `NaN`.
        Err(_) if has_one_object_per_line(text) => Vec::new(),
        Err(error) if starts_like_json(text) => {
            let hint = "export it again, or keep the valid lines of a JSON Lines file with `jq -cR 'fromjson?' FILE`";
            return Err(Error::input(format!("invalid or truncated JSON: {error}")).hint(hint));
        }
        Err(_) if is_json_below_text(text) => {
            return Err(Error::input("a comment or other text precedes the JSON").hint("remove it"));
        }
        Err(_) if is_nested(text) => {
            return Err(Error::input("most lines are indented, so the records seem to span several lines")
                .hint("convert them to JSON Lines, or pass a directory with one value per file"));
        }
        Err(_) => Vec::new(),
    };

    // Text such as `12 34` is a valid JSON stream too, but its records are still lines.
    let is_json = documents.iter().any(|document| document.contains('\n'))
        || documents.iter().all(|document| document.starts_with(['{', '[']));
    match documents[..] {
        [document] if is_json => split_document(&compact(document)),
        [first, ..] if is_json && documents.len() != lines(text).count() => {
            if first.starts_with('[') || is_page(&compact(first)) {
                return Err(Error::input("the file has several JSON documents that each hold an array")
                    .hint(
                        "use `jq -c '.[]' FILE` or `jq -c '.NAME[]' FILE` if the elements are the records, \
                         or `jq -c . FILE` if the documents are",
                    ));
            }
            Ok(documents.iter().map(|document| compact(document).as_bytes().into()).collect())
        }
        _ => Ok(lines(text).map(|line| line.as_bytes().into()).collect()),
    }
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split(['\n', '\r']).filter(|line| !line.trim().is_empty()).take(ValueFile::MAX_COUNT + 1)
}

fn has_one_object_per_line(text: &str) -> bool {
    lines(text).count() > 1 && lines(text).all(|line| line.starts_with('{') && line.ends_with('}'))
}

/// Whether a compact document is mostly a list of objects, like one page of an API response.
fn is_page(document: &str) -> bool {
    split_document(document).is_ok_and(|records| records.iter().all(|record| record.starts_with(b"{")))
}

/// Distinguishes broken JSON from log lines such as `[INFO] ready` and `[  0.25] boot`.
fn starts_like_json(text: &str) -> bool {
    let text = text.trim_start();
    let rest = text.trim_start_matches(['{', '[', ' ', '\t']);
    rest.len() < text.len() && rest.starts_with(['"', '\r', '\n'])
}

/// Whether JSON follows a comment, or makes up most of the file below some other text.
fn is_json_below_text(text: &str) -> bool {
    let is_commented = text.trim_start().starts_with(['#', '/']);
    text.match_indices(['{', '[']).take(MAX_BRACKETS).any(|(start, _)| {
        let mut documents = Deserializer::from_str(&text[start..]).into_iter::<IgnoredAny>();
        while let Some(Ok(_)) = documents.next() {}
        let (before, after) = text.split_at(start + documents.byte_offset());
        let is_most = documents.byte_offset() * 2 > text.len();
        before.contains('\n') && (is_most || is_commented && after.trim().is_empty())
    })
}

/// Whether most lines are indented below the first, as in YAML and XML. Right-aligned numbers don't count.
fn is_nested(text: &str) -> bool {
    let indented = lines(text)
        .filter(|line| line.starts_with([' ', '\t']) && !line.trim_start().starts_with(char::is_numeric))
        .count();
    !text.starts_with([' ', '\t']) && indented * 2 > lines(text).count()
}

/// Returns the elements of the array that makes up most of a compact document.
fn split_document(document: &str) -> Result<Vec<Value>, Error> {
    let mut arrays = RecordArrays::default();
    arrays.search(document, 0)?;

    let bytes = arrays.largest.len();
    if bytes * 2 <= document.len() || (bytes as f64) < OBVIOUS_FRACTION * arrays.total_bytes as f64 {
        return Err(Error::input("the JSON document has no single obvious array of records").hint(
            "select an array with `jq -c '.NAME[]' FILE` or a map's records with `jq -c '.[]' FILE`, or \
             pass a directory with one value per file",
        ));
    }

    let records = children(arrays.largest)?.into_iter().map(unquote);
    Ok(records.filter(|record| !record.is_empty()).collect())
}

/// A string's content, as `jq -r` prints it, or any other JSON unchanged.
fn unquote(json: &str) -> Value {
    serde_json::from_str::<String>(json).as_deref().unwrap_or(json).as_bytes().into()
}

/// A document's outermost arrays that hold several objects, arrays or strings.
#[derive(Default)]
struct RecordArrays<'a> {
    largest: &'a str,
    total_bytes: usize,
}

impl<'a> RecordArrays<'a> {
    fn search(&mut self, json: &'a str, depth: usize) -> Result<(), Error> {
        if depth > MAX_DEPTH || !json.starts_with(['{', '[']) {
            return Ok(());
        }

        let children = children(json)?;
        let is_wrapper = json.starts_with('{') || children.len() == 1;
        if is_wrapper {
            for child in children {
                self.search(child, depth + 1)?;
            }
        } else if children.iter().any(|child| child.starts_with(['{', '[', '"'])) {
            self.total_bytes += json.len();
            if json.len() > self.largest.len() {
                self.largest = json;
            }
        }
        Ok(())
    }
}

/// The text of each value in a valid JSON array or object.
fn children(json: &str) -> Result<Vec<&str>, Error> {
    Ok(members(json).map_err(|_| too_many_error())?.into_iter().map(|(_, value)| value).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(text: &str) -> Vec<String> {
        split(text).expect(text).iter().map(|value| String::from_utf8_lossy(value).into_owned()).collect()
    }

    #[test]
    fn json_records_keep_their_key_order_numbers_and_strings() {
        let pretty = "{\r\n  \"z\": 1.50e3,\n  \"a\": [\"x \\\" y\\\\\", \"\\u00e9 é\"]\n}";
        let record = r#"{"z":1.50e3,"a":["x \" y\\","\u00e9 é"]}"#;
        for shape in [
            "[@, @]",
            "@\n@\n",
            "@@",
            r#"{"apiVersion": "v1", "items": [@, @], "metadata": {}}"#,
            r#"{"type": "FeatureCollection", "bbox": [10, 20, 30, 40], "features": [@, @]}"#,
            r#"{"results": [{"hits": {"hits": [@, @]}}], "errors": []}"#,
        ] {
            for form in [pretty, record] {
                assert_eq!(records(&shape.replace('@', form)), [record; 2], "{shape}");
            }
        }
        assert_eq!(records(r#"["a b", "", "c\n"]"#), ["a b", "c\n"]);
    }

    #[test]
    fn lines_are_unchanged() {
        let json = [r#"{"a": 1}"#, r#"[{"a":1},{"a":2}]"#, "12 34", "[1] 2", r#"{"a": NaN}"#];
        let text = ["[INFO] up", "[  0.25] boot", "[2026-01-01] up", r#""a","b""#, "  1 a", "12ef"];
        for line in json.into_iter().chain(text) {
            assert_eq!(records(&format!("{line}\r\n\n{line}")), [line; 2]);
        }
        assert_eq!(records("starting\n{\"port\": 1}\nlistening\n{\"port\": 2}").len(), 4);
        assert_eq!(records("PID CMD\n  1 init\n 20 sh").len(), 3);
    }

    #[test]
    fn ambiguous_and_broken_files_are_rejected() {
        let deep = "[".repeat(10_000) + &"]".repeat(10_000);
        for text in [
            r#"{"nodes": [{"id": 1}, {"id": 2}, {"id": 3}, {"id": 4}, {"id": 5}], "edges": ["a", "b"]}"#,
            r#"{"a": {"id": 1}, "b": {"id": 2}}"#,
            r#"{"name": "a single record", "tags": ["a", "b"]}"#,
            "[1, 2, 3]",
            &deep,
        ] {
            assert!(
                split(text).is_err_and(|error| error.to_string().contains("no single obvious array")),
                "{text}"
            );
        }
        for text in ["[\n  {\"a\": 1},", r#"[{"a":1},{"a"#, "{\"a\":1}\n{\"a\":"] {
            assert!(split(text).is_err_and(|error| error.to_string().contains("truncated JSON")), "{text}");
        }
        for title in [
            "# Exported from the staging cluster",
            "// pods",
            "# a\n[2026] b",
            "pods =",
            "/*\n * pods\n */",
            "HTTP/1.1 200\r\n\r",
        ] {
            for json in
                ["[\n{\"id\": 1},\n{\"id\": 2}\n]", r#"  [{"id": 1}, {"id": 2}]"#, "{\"id\": 1}\n{\"id\": 2}"]
            {
                let error = split(&format!("{title}\n{json}\n")).expect_err(title);
                assert!(error.message.contains("precedes the JSON"), "{error}");
            }
        }
        for page in ["[{},{}]", r#"{"items": [{"id": 1}, {"id": 2}]}"#] {
            assert!(
                split(&page.repeat(2))
                    .is_err_and(|error| error.to_string().contains("several JSON documents")),
                "{page}"
            );
        }
        assert!(
            split("- id: 1\n  role: edge\n  port: 7000")
                .is_err_and(|error| error.to_string().contains("lines are indented"))
        );
    }
}
