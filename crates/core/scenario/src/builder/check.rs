//! Checks a layer one key at a time, so that an error can name the key and say what it expects.

mod fault;

use rumormill_protocol::Error;
use toml::{Table, Value};

use crate::{
    Protocols, ScenarioKey, Shape,
    catalog::{self, search::unknown_key_error},
    settings::syntax::paths::{self, invalid_value},
};

/// Checks and normalizes the table at `prefix`. Within a list, `entry` tracks the index of the current table.
pub(super) fn table(
    prefix: &str,
    layer: &mut Table,
    protocols: &Protocols,
    entry: &mut Option<usize>,
) -> Result<(), Error> {
    for (name, value) in layer {
        let path = paths::join(prefix, name);
        let key =
            catalog::find(&path, protocols).ok_or_else(|| unknown_path_error(&path, value, protocols))?;
        check_length(key, value)?;

        match (&key.shape, value) {
            (Shape::Table, Value::Table(inner)) => table(&path, inner, protocols, entry)?,
            (Shape::List(_), Value::Array(entries)) => list(key, entries, protocols, entry)?,
            (Shape::List(_), value @ Value::Table(_)) => {
                let hint = format!("in a file, write `[[{path}]]` instead of `[{path}]`");
                return Err(invalid_value(&path, value, &key.takes).hint(hint));
            }
            // Lists can be long, and only serde reads their values, so skip the round trip.
            (Shape::Value, value)
                if entry.is_some()
                    && catalog::node_setting(&path).is_none()
                    && catalog::is_valid(&path, value) => {}
            (_, value) => *value = key.accept(&path, &path, value, protocols)?,
        }
    }
    Ok(())
}

fn list(
    key: &ScenarioKey,
    entries: &mut [Value],
    protocols: &Protocols,
    entry: &mut Option<usize>,
) -> Result<(), Error> {
    let required: Vec<_> = key.children().filter(|child| child.is_required).collect();
    for (index, value) in entries.iter_mut().enumerate() {
        *entry = Some(index);
        let Value::Table(own) = value else {
            return Err(invalid_value(&key.path, value, &key.takes));
        };

        table(&key.path, own, protocols, entry)?;
        if let Some(missing) = required.iter().find(|child| !own.contains_key(child.name())) {
            return Err(missing.missing_error());
        }
        match key.path.as_str() {
            "fault" => fault::check(own)?,
            // A group must override something.
            "group" if own.len() == 1 => {
                return Err(invalid_value("group", value, &key.takes));
            }
            _ => {}
        }
    }
    *entry = None;
    Ok(())
}

fn check_length(key: &ScenarioKey, value: &Value) -> Result<(), Error> {
    let entries = value.as_array().map_or(0, Vec::len);
    let Some(max) = key.entries_max.filter(|max| entries as u64 > *max) else { return Ok(()) };
    let problem = format!("has {entries} entries (the maximum is {max})");
    Err(Error::conflict(&key.path, problem, "merge or remove some"))
}

/// Builds an unknown-key error, descending through single-entry tables to report the full dotted key.
fn unknown_path_error(path: &str, value: &Value, protocols: &Protocols) -> Error {
    match value.as_table().map(|table| (table.len(), table.iter().next())) {
        Some((1, Some((name, inner)))) => unknown_path_error(&paths::join(path, name), inner, protocols),
        _ => unknown_key_error(path, path, protocols),
    }
}
