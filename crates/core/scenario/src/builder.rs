//! Merges presets, scenario files and `key=value` overrides, and resolves them into cases.

mod check;
mod defaults;
#[cfg(test)]
mod fuzz;
mod groups;
pub mod key;
mod location;
pub(crate) mod matrix;
mod regions;
mod resolve;
mod sizes;
mod stages;
mod trace;
mod values;
mod workloads;
mod write_rate;
mod zones;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use humantime::format_duration;
use rumormill_protocol::{Error, Subject, secret::redact};
use toml::{Table, Value};

use crate::{
    Fault, Protocols, RUMORMILL, Shape, Trace, ValueFile,
    builder::matrix::axis::{self, Axis},
    catalog::{self, protocols::is_file_name, search::unknown_key_error},
    settings::{
        built_in::presets,
        network::FILE_EXPECTED,
        phases,
        secrets::without_secrets,
        sizes::WRITE_BYTES,
        syntax::paths::{self, invalid_value},
    },
    settings::{built_in::workloads::KEY as WORKLOAD_KEY, stages::KEY as STAGE_KEY},
};

/// Maximum number of segments in a key path. Deeply nested tables would overflow the stack.
const MAX_DEPTH: usize = 8;

/// Builds a scenario by applying layers (presets, files and overrides) on top of the defaults.
///
/// Each layer is validated as it is applied, so an error points at the layer that caused it.
#[derive(Clone, Debug, Default)]
pub struct ScenarioBuilder {
    pub(crate) protocols: Protocols,
    /// While a case is being resolved, the axes of its matrix.
    pub(crate) expanded_axes: Vec<Axis>,
    /// The keys set so far, without defaults.
    pub(crate) explicit: Table,
    /// The swept keys from `[matrix]`.
    pub(crate) axes: Vec<Axis>,
    /// Whether `workload.write_bytes` came from a preset or built-in workload rather than the user.
    pub(crate) has_default_size: bool,
    /// See [`set_shortest_warm_up`](Self::set_shortest_warm_up).
    pub(crate) shortest_warm_up: Option<Duration>,
    /// See [`expect_saturation`](Self::expect_saturation).
    pub(crate) saturates: bool,
    /// The file passed to `--values`.
    pub(crate) value_file: Option<ValueFile>,
    /// The file passed to `--trace`.
    pub(crate) trace: Option<Trace>,
    /// The base directory and reader for files that the scenario refers to.
    files: Option<(PathBuf, ReadText)>,
}

/// Reads a text file, given its base directory and name.
pub type ReadText = fn(&Path, &str) -> Result<String, Error>;

impl ScenarioBuilder {
    /// Creates a builder that accepts the given protocols.
    pub fn new(protocols: Protocols) -> Self {
        Self { protocols, ..Self::default() }
    }

    /// Lets subsequent layers refer to files in `directory`. By default, a scenario can't read files.
    pub fn set_file_reader(&mut self, directory: &Path, read: ReadText) {
        self.files = Some((directory.to_owned(), read));
    }

    /// Returns the name and contents of the file that `value` refers to. A multi-line value is treated as
    /// inline contents.
    fn file(&self, key: &str, value: &Value) -> Result<(String, String), Error> {
        let Some(text) = value.as_str() else {
            return Err(invalid_value(key, value, FILE_EXPECTED));
        };

        if text.contains('\n') {
            return Ok((key.to_owned(), text.to_owned()));
        }

        let Some((directory, read)) = &self.files else {
            return Err(invalid_value(
                key,
                value,
                "an inline table as a multi-line string, because this scenario can't refer to files",
            ));
        };
        match read(directory, text) {
            Ok(read) => Ok((text.to_owned(), read)),
            Err(error) => Err(Error::conflict(
                key,
                format!("is {text:?}: {}", error.message),
                error.hints.first().map_or(
                    "check the file and its path, which is relative to the scenario file",
                    String::as_str,
                ),
            )),
        }
    }

    /// Applies a preset on top of the current layers.
    ///
    /// # Errors
    /// If the preset does not exist.
    pub fn apply_preset(&mut self, name: &str) -> Result<(), Error> {
        self.overlay(presets::text(name)?)?;
        self.has_default_size = self.get(WRITE_BYTES).is_some();
        Ok(())
    }

    /// Returns warnings about settings that are valid but probably unintended.
    pub fn warnings(&self) -> Vec<String> {
        self.subjects()
            .into_iter()
            .filter_map(|subject| subject.notes.warning)
            .chain(self.size_warning())
            .collect()
    }

    /// Applies a TOML scenario on top of the current layers. Its keys override earlier values, and lists such
    /// as `[[fault]]` are replaced rather than extended.
    ///
    /// # Errors
    /// If `text` is not valid TOML, or contains an unknown key or invalid value.
    pub fn overlay(&mut self, text: &str) -> Result<(), Error> {
        let layer: Table = toml::from_str(text).map_err(|error| location::syntax_error(text, &error))?;
        let mut entry = None;
        self.merge(layer, &mut entry).map_err(|error| location::with_location(text, error, entry))
    }

    /// Applies a layer. After an error in a list, `entry` is the index of the offending table.
    fn merge(&mut self, mut layer: Table, entry: &mut Option<usize>) -> Result<(), Error> {
        // Scenarios are untrusted input, so they must never specify a command.
        if layer.contains_key("library") {
            let problem = "is not allowed, because a scenario must not run commands".to_owned();
            let hint = "remove it, and pass `--library COMMAND` if you trust the command";
            return Err(Error::conflict("library.command", problem, hint));
        }

        // An unknown protocol explains why its keys are unknown. Options may still replace a saved scenario's recipe.
        if let Some(name) = layer.get("protocol").map(paths::unquoted).filter(|name| !is_file_name(name)) {
            self.protocols.find(&name)?;
        }

        check::table("", &mut layer, &self.protocols, entry)?;

        // Expand built-in names first, so that the layer's other keys can override them.
        if let Some(name) = paths::take(&mut layer, WORKLOAD_KEY) {
            self.apply_workload(&name)?;
        }
        self.remove_replaced_sizes(&layer)?;
        if layer.get(STAGE_KEY).is_some_and(|stages| stages.get(0).is_some()) {
            // Stages override a duration set by an earlier layer.
            self.remove(phases::MEASURE_KEY);
        }

        // Setting a key to a single value stops sweeping it.
        self.axes.retain(|axis| paths::get(&layer, &axis.key).is_none());
        if let Some(Value::Table(matrix)) = layer.remove("matrix") {
            axis::merge(&mut self.axes, matrix, &self.protocols)?;
        }

        self.apply_topology(&mut layer)?;
        paths::merge(&mut self.explicit, layer);
        Ok(())
    }

    /// Applies an override such as `node.fanout=4`.
    ///
    /// The value is parsed as TOML and falls back to a string, so `node.protocol_period=500ms` needs no
    /// quotes. `fault.2.nodes=20` changes the second fault; the index is optional if there is only one.
    ///
    /// # Errors
    /// If the `=` is missing, the key is unknown or the value is invalid.
    pub fn set(&mut self, setting: &str) -> Result<(), Error> {
        let (path, text) = setting.split_once('=').unwrap_or_default();
        let path = path.trim();
        let text = text.trim();

        if path.split('.').any(str::is_empty) {
            return Err(Error::input(format!("invalid setting `{}`", redact(setting).escape_debug()))
                .hint("expected `key=value`, such as `node.fanout=4`"));
        }
        if path.split('.').count() > MAX_DEPTH {
            return Err(unknown_key_error(path, path, &self.protocols));
        }

        self.set_value(path, parse_value(text))
    }

    /// Whether an override for [`set`](Self::set) names a workload. That resets the keys that workloads define, so
    /// it has to come before the other overrides.
    pub fn names_workload(setting: &str) -> bool {
        setting.split_once('=').is_some_and(|(path, _)| path.trim() == WORKLOAD_KEY)
    }

    /// Sweeps a key over several values, like `[matrix]`. Each is parsed as in [`set`](Self::set).
    ///
    /// # Errors
    /// If the key is unknown or can't be swept, or a value is invalid.
    pub fn set_axis(&mut self, path: &str, texts: &[&str]) -> Result<(), Error> {
        let path = path.strip_prefix("matrix.").unwrap_or(path).to_owned();
        let values = Value::Array(texts.iter().map(|text| parse_value(text)).collect());
        // Checked here first, so that errors name the key as the user typed it.
        Axis::new(&path, &path, &values, &self.protocols)?;
        self.set_value("matrix", Table::from_iter([(path, values)]).into())
    }

    /// Sets the value at a dotted path.
    ///
    /// # Errors
    /// If the key is unknown or the value is invalid.
    pub fn set_value(&mut self, path: &str, value: Value) -> Result<(), Error> {
        if let Some((list, number, name)) = paths::in_list(path) {
            return self.change_table(path, (list, number, name), value);
        }
        self.merge(paths::nest(path, value), &mut None)
    }

    /// Replaces all faults.
    ///
    /// # Errors
    /// If a fault is missing a required key, or has one that doesn't apply to its kind.
    pub fn set_faults(&mut self, faults: &[Fault]) -> Result<(), Error> {
        let tables = faults.iter().map(|fault| Value::Table(fault.to_table())).collect();
        self.set_value("fault", Value::Array(tables))
    }

    /// Schedules a write by a random node, `at` after the start of the measured phase.
    pub fn add_write(&mut self, at: Duration) {
        let writes = self.explicit.entry("write").or_insert_with(|| Value::Array(Vec::new()));
        let at = Value::String(format_duration(at).to_string());
        writes
            .as_array_mut()
            .expect("the key was checked")
            .push(Table::from_iter([("at".to_owned(), at)]).into());
    }

    /// Serializes the explicitly set keys as TOML, without secrets.
    pub fn to_toml(&self) -> String {
        without_secrets(self.explicit.to_string())
    }

    /// Sets a key in one fault, stage or write. `number` is 1-based, and optional if the list has one entry.
    fn change_table(
        &mut self,
        path: &str,
        (list, number, name): (&str, Option<usize>, &str),
        value: Value,
    ) -> Result<(), Error> {
        let mut tables = self.explicit.get(list).and_then(Value::as_array).cloned().unwrap_or_default();
        let count = tables.len();
        let chosen = match number {
            Some(number) => number.checked_sub(1).and_then(|index| tables.get_mut(index)),
            None if count == 1 => tables.first_mut(),
            None => None,
        };

        let Some(Value::Table(table)) = chosen else {
            let which =
                number.map_or_else(|| format!("a single {list}"), |number| format!("{list} {number}"));
            let Some(Shape::List(example)) = catalog::fixed(list).map(|key| &key.shape) else {
                unreachable!("`{list}` is a list")
            };
            let hint = match count {
                0 => format!("define the list first, as in `{list}={example}`"),
                _ => format!("select a {list} by its index from 1 to {count}, as in `{list}.1.{name}`"),
            };
            return Err(Error::conflict(
                path,
                format!("refers to {which}, but the scenario has {count}"),
                hint,
            ));
        };

        table.insert(name.to_owned(), value);
        if list == STAGE_KEY && name == "duration" {
            self.remove("phases.measure");
        }

        self.axes.retain(|axis| !axis.has_key(path));
        let mut layer = paths::nest(list, tables.into());
        check::table("", &mut layer, &self.protocols, &mut None)?;
        paths::merge(&mut self.explicit, layer);
        Ok(())
    }

    /// The value of a key such as `cluster.value_bytes`, if a layer sets it.
    pub fn get(&self, path: &str) -> Option<&Value> {
        paths::get(&self.explicit, path)
    }

    /// Resets a key such as `cluster.value_bytes` to its default.
    pub fn remove(&mut self, path: &str) {
        paths::take(&mut self.explicit, path);
    }

    /// The number of nodes, if a layer sets it.
    pub fn nodes(&self) -> Option<usize> {
        let nodes = self.get("cluster.nodes")?.as_integer()?;
        usize::try_from(nodes).ok()
    }

    /// The values that a key has across the whole matrix, as the command line spells them. Empty if it is
    /// neither set nor swept.
    pub fn values_of(&self, path: &str) -> Vec<String> {
        match self.axes.iter().chain(&self.expanded_axes).find(|axis| axis.has_key(path)) {
            Some(axis) => axis.values.iter().map(paths::unquoted).collect(),
            None => Vec::from_iter(self.get(path).map(paths::unquoted)),
        }
    }

    /// The protocols across the whole matrix. Never empty.
    pub fn protocol_names(&self) -> Vec<String> {
        let names = self.values_of("protocol");
        if names.is_empty() { vec![RUMORMILL.to_owned()] } else { names }
    }

    /// What each of those protocols does with the current `[node]` table. Protocols that reject it are
    /// skipped.
    pub fn subjects(&self) -> Vec<Subject> {
        let node = self.get("node").and_then(Value::as_table).cloned().unwrap_or_default();
        let resolve = |name: &String| Some(self.protocols.find(name).ok()?.settings(&node).ok()?.subject);
        self.protocol_names().iter().filter_map(resolve).collect()
    }

    /// Appends a threshold, unless the scenario already has it.
    ///
    /// # Errors
    /// If the list becomes too long.
    pub fn add_threshold(&mut self, text: &str) -> Result<(), Error> {
        let mut all = self.get("thresholds").and_then(Value::as_array).cloned().unwrap_or_default();
        if !all.contains(&text.into()) {
            all.push(text.into());
        }
        self.set_value("thresholds", all.into())
    }

    /// The available protocols.
    pub const fn protocols(&self) -> &Protocols {
        &self.protocols
    }
}

/// Parses a TOML value, falling back to a plain string.
fn parse_value(text: &str) -> Value {
    text.parse().unwrap_or_else(|_| Value::String(text.to_owned()))
}

#[cfg(test)]
mod tests;
