//! Maps validation errors back to a line in the scenario file.

use std::ops::Range;

use toml::{
    Table,
    de::{DeTable, DeValue},
};

use crate::{Protocols, ScenarioError, builder::check_entry};

/// Attaches a line number to `error` if its key can be located.
pub(crate) fn with_location(text: &str, error: ScenarioError, protocols: &Protocols) -> ScenarioError {
    let Some(span) = key(&error).and_then(|key| span(text, &key, protocols)) else { return error };
    let before = text.get(..span.start).unwrap_or_default();
    ScenarioError::AtLine { line: 1 + before.matches('\n').count(), error: Box::new(error) }
}

pub(crate) fn key(error: &ScenarioError) -> Option<String> {
    match error {
        ScenarioError::UnknownKey { key, .. }
        | ScenarioError::InvalidValue { key, .. }
        | ScenarioError::InMatrix { key, .. }
        | ScenarioError::Missing { key, .. }
        | ScenarioError::Conflict { key, .. } => Some(key.clone()),
        _ => None,
    }
}

/// The byte range of `key`, or of the innermost enclosing table if the key is missing.
fn span(text: &str, key: &str, protocols: &Protocols) -> Option<Range<usize>> {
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
            DeValue::Array(list) if crate::keys::TABLE_LISTS.contains(&name.as_str()) => {
                // Validation stops at the first invalid entry, so that must be the one.
                let index = first_invalid_entry(text, &name, protocols)?;
                let invalid = list.get(index)?;
                found = Some(invalid.span());
                let DeValue::Table(inner) = invalid.get_ref() else { break };
                table = inner;
            }
            _ => break,
        }
    }

    found
}

/// The index of the first invalid entry in `list`.
fn first_invalid_entry(text: &str, list: &str, protocols: &Protocols) -> Option<usize> {
    let table: Table = toml::from_str(text).ok()?;
    let is_invalid = |value: &toml::Value| {
        value.as_table().is_none_or(|table| check_entry(list, table.clone(), protocols).is_err())
    };
    table.get(list)?.as_array()?.iter().position(is_invalid)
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

#[cfg(test)]
mod tests {
    use crate::{ScenarioError, testing};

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
            assert!(matches!(error, ScenarioError::AtLine { line: at, .. } if at == line), "{text}: {error}");
        }
    }
}
