//! Dotted paths into TOML tables, such as `cluster.nodes` or `fault.2.at`.

use std::fmt::Display;

use rumormill_protocol::{Error, secret::redact_value};
use toml::{Table, Value};

/// Arrays of tables whose keys can be set or swept by path.
const INDEXED_LISTS: [&str; 3] = ["fault", "stage", "write"];

pub(crate) fn get<'a>(table: &'a Table, path: &str) -> Option<&'a Value> {
    if let Some((list, number, name)) = in_list(path) {
        return table.get(list)?.get(number.unwrap_or(1).checked_sub(1)?)?.get(name);
    }
    match path.split_once('.') {
        Some((first, rest)) => get(table.get(first)?.as_table()?, rest),
        None => table.get(path),
    }
}

/// Removes and returns a value outside of lists.
pub(crate) fn take(table: &mut Table, path: &str) -> Option<Value> {
    match path.split_once('.') {
        Some((first, rest)) => take(table.get_mut(first)?.as_table_mut()?, rest),
        None => table.remove(path),
    }
}

/// Wraps `value` in nested tables.
pub(crate) fn nest(path: &str, value: Value) -> Table {
    let table = Table::from_iter([(last(path).to_owned(), value)]);
    if parent(path).is_empty() { table } else { nest(parent(path), table.into()) }
}

/// Overwrites the keys of `base` that `layer` has. Lists are replaced rather than extended.
pub(crate) fn merge(base: &mut Table, layer: Table) {
    for (name, value) in layer {
        match (base.get_mut(&name), value) {
            (Some(Value::Table(base)), Value::Table(layer)) => merge(base, layer),
            (_, value) => drop(base.insert(name, value)),
        }
    }
}

/// The path of the enclosing table, which is empty at the top level.
pub(crate) fn parent(path: &str) -> &str {
    path.rsplit_once('.').map_or("", |(table, _)| table)
}

pub(crate) fn last(path: &str) -> &str {
    path.rsplit('.').next().unwrap_or(path)
}

/// Splits `fault.2.nodes` or `fault.nodes` into list name, optional index and key. Returns `None` outside
/// [`INDEXED_LISTS`].
pub(crate) fn in_list(path: &str) -> Option<(&'static str, Option<usize>, &str)> {
    let (list, rest) = path.split_once('.')?;
    let list = INDEXED_LISTS.into_iter().find(|known| *known == list)?;
    Some(match rest.split_once('.').map(|(number, name)| (number.parse(), name)) {
        Some((Ok(number), name)) => (list, Some(number), name),
        _ => (list, None, rest),
    })
}

/// Appends a name to a dotted path. Names with special characters are quoted, so that `"node.fanout"` differs
/// from a path.
pub(crate) fn join(prefix: &str, name: &str) -> String {
    let bare = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-');
    let name = if bare && !name.is_empty() { name.to_owned() } else { format!("{name:?}") };
    if prefix.is_empty() { name } else { format!("{prefix}.{name}") }
}

/// Strips the list index, so `fault.2.nodes` becomes `fault.nodes`.
pub(crate) fn without_index(key: &str) -> String {
    in_list(key).map_or_else(|| key.to_owned(), |(list, _, name)| format!("{list}.{name}"))
}

/// A value as the command line spells it.
pub(crate) fn unquoted(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// The error for a value of the wrong type or out of range.
pub(crate) fn invalid_value(path: &str, value: &Value, expected: impl Display) -> Error {
    let text = match value {
        Value::String(text) => format!("{text:?}"),
        other => other.to_string().replace('\n', " "),
    };
    let error = Error::input(format!("invalid value {} for `{path}`", shortened(&redact_value(path, &text))));
    error.hint(format!("expected {expected}")).with_key(path)
}

/// Truncates `text` to 60 characters plus an ellipsis, for use in messages.
pub fn shortened(text: &str) -> String {
    const SHOWN_CHARS: usize = 60;
    match text.char_indices().nth(SHOWN_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
