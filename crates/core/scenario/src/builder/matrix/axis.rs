//! Parses the axes of `[matrix]`.

use rumormill_protocol::{Error, secret::redact_value};
use toml::{Table, Value};

use crate::{
    Protocols, ScenarioKey, Shape,
    builder::regions,
    catalog::{self, search::unknown_key_error},
    settings::{
        built_in::workloads,
        limits::MAX_SWEPT_VALUES,
        syntax::paths::{self, invalid_value},
        trace,
    },
};

/// A swept key and its values.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Axis {
    pub(crate) key: String,
    pub(crate) values: Vec<Value>,
}

impl Axis {
    /// Checks one key's list of values. Errors call the key `shown`.
    pub(crate) fn new(path: &str, shown: &str, list: &Value, protocols: &Protocols) -> Result<Self, Error> {
        let conflict = |problem, hint| Err(Error::conflict(shown, problem, hint));
        let path = full_path(path, shown, protocols)?;
        let field = paths::without_index(&path);
        let key =
            catalog::find(&field, protocols).ok_or_else(|| unknown_key_error(&field, shown, protocols))?;
        if let Some(hint) = why_not_swept(&field, key) {
            return conflict("cannot be swept".to_owned(), hint);
        }

        let Some(list) = list.as_array().filter(|list| (1..=MAX_SWEPT_VALUES).contains(&list.len())) else {
            let expected = format!("a list of 1 to {MAX_SWEPT_VALUES} values, each {}", key.takes);
            return Err(invalid_value(shown, list, expected));
        };

        let mut values = Vec::new();
        for value in list {
            let value = key.accept(&field, shown, value, protocols)?;
            let quoted = || redact_value(&field, &value.to_string());
            // Commas in a value would make point names ambiguous.
            if value.is_array() {
                return conflict(
                    format!("contains the nested list {}", quoted()),
                    "use counts, percentages or ranges instead",
                );
            }
            if values.contains(&value) {
                return conflict(format!("contains {} twice", quoted()), "remove the duplicate");
            }
            values.push(value);
        }
        Ok(Self { key: path, values })
    }

    /// Whether this axis sweeps `key`, treating `fault.nodes` and `fault.1.nodes` as equal.
    pub(crate) fn has_key(&self, key: &str) -> bool {
        self.key.replace(".1.", ".") == key.replace(".1.", ".")
    }
}

/// What to do instead, if a key can't be swept.
fn why_not_swept(path: &str, key: &ScenarioKey) -> Option<&'static str> {
    let is_in_list =
        path.starts_with("group.") || key.table().is_some_and(|table| table.shape != Shape::Table);
    Some(match path {
        "seed" | "repetitions" => "to run several seeds, set `repetitions` to a single number such as 5",
        regions::KEY => "sweep `topology` instead, or use a separate scenario for each file",
        workloads::KEY => "run a separate command for each workload",
        "name" | "matrix" | "thresholds" | trace::KEY | trace::FROM_KEY => "set it to a single value",
        _ if key.shape != Shape::Value || is_in_list && paths::in_list(path).is_none() => {
            "use a separate scenario for each value"
        }
        _ => return None,
    })
}

/// Expands an abbreviated key, such as `nodes`.
fn full_path(path: &str, shown: &str, protocols: &Protocols) -> Result<String, Error> {
    if path.contains('.') || catalog::fixed(path).is_some() {
        return Ok(path.to_owned());
    }

    let mut candidates = catalog::keys(protocols);
    candidates
        .retain(|key| key.name() == path && key.table().is_some_and(|table| table.shape == Shape::Table));
    candidates.dedup_by(|key, other| key.path == other.path);
    if let [first, second, ..] = &candidates[..] {
        let problem = format!("is ambiguous between `{}` and `{}`", first.path, second.path);
        return Err(Error::conflict(shown, problem, "use the full dotted path, in quotes"));
    }
    Ok(candidates.pop().map_or_else(|| path.to_owned(), |key| key.path))
}

/// Adds the keys of a `[matrix]` table. A key can be a quoted dotted path, a nested table, or the last part
/// of a path if that is unique.
pub(crate) fn merge(axes: &mut Vec<Axis>, matrix: Table, protocols: &Protocols) -> Result<(), Error> {
    let mut added = Vec::new();
    add_axes(&mut added, "", matrix, protocols)?;
    axes.retain(|axis| !added.iter().any(|other| other.has_key(&axis.key)));
    axes.append(&mut added);
    Ok(())
}

fn add_axes(added: &mut Vec<Axis>, prefix: &str, table: Table, protocols: &Protocols) -> Result<(), Error> {
    for (name, value) in table {
        let path = if prefix.is_empty() { name } else { format!("{prefix}.{name}") };
        if let Value::Table(inner) = value {
            add_axes(added, &path, inner, protocols)?;
            continue;
        }

        let shown = paths::join("matrix", &path);
        let axis = Axis::new(&path, &shown, &value, protocols)?;
        if added.iter().any(|other| other.has_key(&axis.key)) {
            let problem = format!("is a duplicate of `{}`", axis.key);
            return Err(Error::conflict(&shown, problem, "list each key only once"));
        }
        added.push(axis);
    }
    Ok(())
}
