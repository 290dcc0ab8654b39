//! Maps validation errors back to a line in the scenario file.

use std::ops::Range;

use rumormill_protocol::{Error, secret::redact_value};
use toml::{
    Value,
    de::{DeTable, DeValue},
};

/// Attaches a line number to `error` if its key can be located. `entry` is its index within a list.
pub(crate) fn with_location(text: &str, error: Error, entry: Option<usize>) -> Error {
    let Some(span) = error.key.as_deref().and_then(|key| span(text, key, entry)) else { return error };
    let before = text.get(..span.start).unwrap_or_default();
    error.context(format!("line {}", 1 + before.matches('\n').count()))
}

/// The byte range of `key`, or of the innermost enclosing table if the key is missing.
fn span(text: &str, key: &str, entry: Option<usize>) -> Option<Range<usize>> {
    let root = DeTable::parse(text).ok()?;
    let mut table = root.get_ref();
    let mut found = None;

    for name in names(key) {
        let Some((candidate, value)) =
            table.iter().find(|(candidate, _)| candidate.get_ref().as_ref() == name)
        else {
            break;
        };
        found = Some(candidate.span());
        match value.get_ref() {
            DeValue::Table(inner) => table = inner,
            DeValue::Array(list) => {
                let Some(invalid) = entry.and_then(|index| list.get(index)) else { break };
                found = Some(invalid.span());
                let DeValue::Table(inner) = invalid.get_ref() else { break };
                table = inner;
            }
            _ => break,
        }
    }

    found
}

/// Splits a dotted path into names. Names can be quoted.
fn names(path: &str) -> Vec<String> {
    let mut names = Vec::new();
    let mut name = String::new();
    let mut quoted = false;
    for c in path.chars() {
        match c {
            '"' => quoted = !quoted,
            '.' if !quoted => names.push(std::mem::take(&mut name)),
            other => name.push(other),
        }
    }
    names.push(name);
    names
}

pub(super) fn syntax_error(text: &str, error: &toml::de::Error) -> Error {
    let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
    let line = 1 + before.matches('\n').count();
    let mut error = Error::input(error.message().replace('\n', ", "));

    let assignment = text.lines().nth(line - 1).and_then(|line| line.split_once('='));
    if let Some((key, value)) = assignment.filter(|(_, value)| is_unquoted_word(value.trim())) {
        error = Error::input("unquoted string").hint(format!(
            "add quotes: `{} = \"{}\"`",
            key.trim(),
            redact_value(key, value.trim())
        ));
    }

    error.context(format!("line {line}"))
}

/// Whether `value` looks like a string that is missing its quotes, such as `5s`.
fn is_unquoted_word(value: &str) -> bool {
    let is_word =
        !value.is_empty() && value.chars().all(|letter| letter.is_alphanumeric() || ".%-_".contains(letter));
    is_word && value.parse::<Value>().is_err()
}

#[cfg(test)]
mod tests {
    use crate::testing;

    #[test]
    fn errors_are_reported_with_their_line() {
        for (text, line) in [
            ("seed = 1\nsede = 2\n", 2),
            ("[node]\n\n# why\nfanuot = 3\n", 4),
            ("[node]\nfanout = 300\n", 2),
            ("node.fanout = 3\nnode.fanuot = 3\n", 2),
            (
                "[[fault]]\nat = \"1s\"\nkind = \"crash\"\nnodes = 1\n[[fault]]\nat = \"2s\"\nkind = \
                 \"crahs\"\nnodes = 1\n",
                7,
            ),
            (
                "[[fault]]\nat = \"1s\"\nkind = \"crash\"\nnodes = 1\n\n[[fault]]\nkind = \"crash\"\n\
                 nodes = 1\n",
                6,
            ),
            (
                "fault = [\n  {at = \"1s\", kind = \"crash\", nodes = 1},\n  {at = \"1s\", kind = \
                 \"crash\", ndoes = 1},\n]\n",
                3,
            ),
            ("[matrix]\n\"node.fanout\" = [2]\n\"node.fanuot\" = [2]\n", 3),
            ("[matrix]\nnodes = [10, 1]\n", 2),
            ("[nodes]\nfanout = 3\n", 2),
        ] {
            let error = testing::builder().overlay(text).expect_err("an error");
            assert!(error.message.starts_with(&format!("line {line}: ")), "{text}: {error}");
        }
    }
}
