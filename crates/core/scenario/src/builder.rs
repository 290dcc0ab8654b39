//! Merges presets, scenario files and `key=value` overrides into a [`Scenario`].

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use humantime::format_duration;
use rumormill_protocol::{LIBRARY, NodeKind};
use toml::{Table, Value};

use crate::{
    Fault, Protocols, Scenario, ScenarioError, ValueFile,
    clock::REMOVED_KEY,
    fault, keys, lists, location,
    matrix::{self, Axis},
    preset,
    protocols::PRESET,
    regions, rules, stages,
    table::TextFile,
    topology, trace,
    workload::{named, sizes},
    writes, zones,
};

/// Maximum number of segments in a key path. Deeply nested tables would overflow the stack.
const DEPTH_MAX: usize = 8;

/// Builds a scenario by applying layers (presets, files and overrides) on top of the defaults.
///
/// Each layer is validated as it is applied, so an error points at the layer that caused it.
#[derive(Clone, Debug)]
pub struct ScenarioBuilder {
    pub(crate) protocols: Protocols,
    /// The protocols to compare. Empty if there is only one.
    pub(crate) compared_protocols: Vec<String>,
    /// The keys set so far, without defaults.
    pub(crate) explicit: Table,
    /// The swept keys from `[matrix]`.
    pub(crate) axes: Vec<Axis>,
    /// Whether `workload.write_bytes` came from a preset or built-in workload rather than the user.
    pub(crate) has_default_size: bool,
    /// The file passed to `--values`.
    pub(crate) value_file: Option<ValueFile>,
    /// The base directory and reader for files that the scenario refers to.
    files: Option<(PathBuf, ReadText)>,
}

/// Reads a text file, given its base directory and name.
pub type ReadText = fn(&Path, &str) -> Result<String, ReadTextError>;

/// An error reading a text file. The caller adds the file name.
#[derive(Debug, thiserror::Error)]
pub enum ReadTextError {
    /// The file is missing, unreadable or not UTF-8.
    #[error("cannot read the file: {0}")]
    Unreadable(std::io::Error),
    /// The file exceeds this size limit, in bytes.
    #[error("the file is larger than {0} bytes")]
    TooLong(u64),
}

impl ScenarioBuilder {
    /// Creates a builder that accepts the given protocols.
    pub fn new(protocols: Protocols) -> Self {
        Self {
            protocols,
            compared_protocols: Vec::new(),
            explicit: Table::new(),
            axes: Vec::new(),
            has_default_size: false,
            value_file: None,
            files: None,
        }
    }

    /// Lets subsequent layers refer to files in `directory`. By default, a scenario can't read files.
    pub fn set_file_reader(&mut self, directory: &Path, read: ReadText) {
        self.files = Some((directory.to_owned(), read));
    }

    /// Returns the name and contents of the file that `value` refers to. A multi-line value is treated as
    /// inline contents.
    fn file(&self, key: &str, value: &Value) -> Result<(String, String), ScenarioError> {
        let Some(text) = value.as_str() else {
            return Err(ScenarioError::invalid_value(key, value, keys::FILE));
        };

        if text.contains('\n') {
            return Ok((key.to_owned(), text.to_owned()));
        }

        let Some((directory, read)) = &self.files else {
            return Err(ScenarioError::invalid_value(
                key,
                value,
                "an inline table as a multi-line string, because this scenario can't refer to files",
            ));
        };
        match read(directory, text) {
            Ok(read) => Ok((text.to_owned(), read)),
            Err(error) => Err(ScenarioError::conflict(
                key,
                format!("is {text:?}: {error}"),
                "check the file and its path, which is relative to the scenario file",
            )),
        }
    }

    /// Applies a preset on top of the current layers.
    ///
    /// # Errors
    /// If the preset does not exist.
    pub fn apply_preset(&mut self, name: &str) -> Result<(), ScenarioError> {
        self.overlay(preset::text(name)?)?;
        self.has_default_size = self.get(sizes::WRITE_BYTES).is_some();
        Ok(())
    }

    /// Returns warnings about settings that are valid but probably unintended.
    pub fn warnings(&self) -> Vec<String> {
        let Some(node) = self.explicit.get("node").and_then(Value::as_table) else {
            return Vec::from_iter(self.size_warning());
        };

        let names = self.protocol_names();
        let settings = names.iter().filter_map(|name| self.protocols.find(name).ok()?.settings(node).ok());
        let mut warnings: Vec<_> = settings.filter_map(|settings| settings.warning()).collect();
        warnings.dedup();
        warnings.extend(self.size_warning());
        warnings
    }

    /// Rejects downlink limits outside the simulator, because a real receiver can't throttle packets that
    /// have already arrived.
    fn reject_real_downlinks(scenario: &Scenario) -> Result<(), ScenarioError> {
        let key = if scenario.network.downlink_rate.bits_per_second.is_some() {
            "network.downlink_rate"
        } else if scenario.group_link_rates().any(|(_, [_, down])| down.bits_per_second.is_some()) {
            "group.downlink_rate"
        } else {
            return Ok(());
        };

        if scenario.run.on.has_virtual_time() {
            return Ok(());
        }
        let hint = "remove the key, or simulate the scenario, as in `run --on sim`";
        Err(ScenarioError::conflict(key, "is only supported in simulation".to_owned(), hint))
    }

    /// Applies a TOML scenario on top of the current layers. Its keys override earlier values, and lists such
    /// as `[[fault]]` are replaced rather than extended.
    ///
    /// # Errors
    /// If `text` is not valid TOML, or contains an unknown key or invalid value.
    pub fn overlay(&mut self, text: &str) -> Result<(), ScenarioError> {
        let layer: Table = toml::from_str(text).map_err(|error| syntax_error(text, &error))?;
        self.merge(layer).map_err(|error| location::with_location(text, error, &self.protocols))
    }

    fn merge(&mut self, mut layer: Table) -> Result<(), ScenarioError> {
        // Scenarios are untrusted input, so they must never specify a command.
        if layer.contains_key(LIBRARY) {
            let problem = "is not allowed, because a scenario must not run commands".to_owned();
            let hint = "remove it, and pass `--library COMMAND` if you trust the command";
            return Err(ScenarioError::conflict("library.command", problem, hint));
        }

        layer.remove(REMOVED_KEY);

        // Expand files and built-in names first, so that the layer's other keys can override them.
        let matrix = layer.remove("matrix");
        let mut topology = layer.get("topology").map(topology::keys).transpose()?;
        if let Some(matrix) = take_value(&mut layer, regions::KEY) {
            let (name, text) = self.file(regions::KEY, &matrix)?;
            topology = Some(Some(regions::read(TextFile { name: &name, text: &text })?));
        }
        if let Some(trace) = take_value(&mut layer, trace::KEY) {
            let (name, text) = self.file(trace::KEY, &trace)?;
            let trace = trace::to_toml_value(&trace::read(TextFile { name: &name, text: &text })?);
            merge("", &mut self.explicit, nest_value(trace::KEY, trace), &self.protocols)?;
        }
        if let Some(name) = take_value(&mut layer, named::KEY.path) {
            self.apply_workload(&name)?;
        }

        self.remove_replaced_sizes(&layer)?;
        if layer.contains_key(stages::KEY) {
            // Stages override a duration set by an earlier layer.
            self.remove("phases.measure");
        }

        // Setting a key to a single value stops sweeping it.
        self.axes.retain(|axis| !axis.is_in(&layer));
        if let Some(matrix) = matrix {
            matrix::merge(&mut self.axes, matrix, &self.protocols)?;
        }

        if let Some(mut topology) = topology {
            layer.remove("topology");
            if let Some(topology) = &mut topology
                && let Some(own) = layer.get("zones")
            {
                zones::keep(topology, own)?;
            }
            self.set_topology(topology)?;
        }

        merge("", &mut self.explicit, layer, &self.protocols)
    }

    /// Replaces all zones and the links between them.
    fn set_topology(&mut self, topology: Option<Table>) -> Result<(), ScenarioError> {
        self.explicit.remove("zones");
        if let Some(Value::Table(network)) = self.explicit.get_mut("network") {
            network.remove("between");
        }
        topology.map_or(Ok(()), |topology| merge("", &mut self.explicit, topology, &self.protocols))
    }

    /// Applies an override such as `node.fanout=4`.
    ///
    /// The value is parsed as TOML and falls back to a string, so `node.protocol_period=500ms` needs no
    /// quotes. `fault.2.nodes=20` changes the second fault; the index is optional if there is only one.
    ///
    /// # Errors
    /// If the `=` is missing, the key is unknown or the value is invalid.
    pub fn set(&mut self, setting: &str) -> Result<(), ScenarioError> {
        let (path, text) = setting.split_once('=').unwrap_or_default();
        let path = path.trim();
        let text = text.trim();

        if path.split('.').any(str::is_empty) {
            return Err(ScenarioError::NotASetting(setting.escape_debug().to_string()));
        }
        if path.split('.').count() > DEPTH_MAX {
            let nearest = keys::nearest(path, &self.protocols);
            return Err(keys::unknown_key_error(path.to_owned(), nearest));
        }

        self.set_value(path, parse_value(text))
    }

    /// Sweeps a key over several values, like `[matrix]`. Each is parsed as in [`set`](Self::set).
    ///
    /// # Errors
    /// If the key is unknown or can't be swept, or a value is invalid.
    pub fn set_axis(&mut self, path: &str, texts: &[&str]) -> Result<(), ScenarioError> {
        let path = path.strip_prefix("matrix.").unwrap_or(path).to_owned();
        let values = Value::Array(texts.iter().map(|text| parse_value(text)).collect());
        // Checked here first, so that errors name the key as the user typed it.
        matrix::axis(&path, path.clone(), values.clone(), &self.protocols)?;
        self.set_value("matrix", Table::from_iter([(path, values)]).into())
    }

    /// Sets the value at a dotted path.
    ///
    /// # Errors
    /// If the key is unknown or the value is invalid.
    pub fn set_value(&mut self, path: &str, value: Value) -> Result<(), ScenarioError> {
        if let Some((list, number, name)) = keys::in_list(path) {
            return self.change_table(path, (list, number, name), value);
        }
        self.merge(nest_value(path, value))
    }

    /// Replaces all faults.
    ///
    /// # Errors
    /// If a fault is missing a required key, or has one that doesn't apply to its kind.
    pub fn set_faults(&mut self, faults: &[Fault]) -> Result<(), ScenarioError> {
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

    /// Serializes the explicitly set keys as TOML.
    pub fn to_toml(&self) -> String {
        self.explicit.to_string()
    }

    /// Sets a key in one fault, stage or write. `number` is 1-based, and optional if the list has one entry.
    fn change_table(
        &mut self,
        path: &str,
        (list, number, name): (&str, Option<usize>, &str),
        value: Value,
    ) -> Result<(), ScenarioError> {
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
            let hint = match count {
                0 => format!("define the list first, as in `{list}={}`", example(list)),
                _ => format!("select a {list} by its index from 1 to {count}, as in `{list}.1.{name}`"),
            };
            return Err(ScenarioError::conflict(
                path,
                format!("refers to {which}, but the scenario has {count}"),
                &hint,
            ));
        };

        table.insert(name.to_owned(), value);
        if list == stages::KEY && name == "duration" {
            self.remove("phases.measure");
        }

        self.axes.retain(|axis| !axis.has_key(path));
        let tables = Table::from_iter([(list.to_owned(), Value::Array(tables))]);
        merge("", &mut self.explicit, tables, &self.protocols)
    }

    /// Sets the protocols to compare, which lets `[node]` contain settings for any of them.
    ///
    /// # Errors
    /// If a protocol does not exist.
    pub fn compare(&mut self, names: &[String]) -> Result<(), ScenarioError> {
        if let Some(first) = names.first() {
            self.set(&format!("protocol={first}"))?;
        }
        names.clone_into(&mut self.compared_protocols);
        for name in names {
            self.protocols.find(name)?;
        }
        Ok(())
    }

    /// The value of a key such as `cluster.value_bytes`, if a layer sets it.
    pub fn get(&self, path: &str) -> Option<&Value> {
        value_at(&self.explicit, path)
    }

    /// Resets a key such as `cluster.value_bytes` to its default.
    pub fn remove(&mut self, path: &str) {
        take_value(&mut self.explicit, path);
    }

    /// The number of nodes, if a layer sets it.
    pub fn nodes(&self) -> Option<usize> {
        let nodes = self.explicit.get("cluster")?.get("nodes")?.as_integer()?;
        usize::try_from(nodes).ok()
    }

    /// The explicitly selected protocols, whether swept, compared or set by `protocol`.
    pub fn protocol_names(&self) -> Vec<String> {
        let mut names = self.axes.iter().find_map(Axis::protocols).unwrap_or_default();
        names.extend(self.compared_protocols.iter().cloned());
        names.extend(self.explicit.get("protocol").and_then(Value::as_str).map(str::to_owned));
        names
    }

    /// Rejects node settings and presets that none of the selected protocols supports.
    fn reject_unsupported_keys(&self, scenario: &Scenario) -> Result<(), ScenarioError> {
        let single_protocol = std::slice::from_ref(&scenario.protocol);
        let names =
            if self.compared_protocols.is_empty() { single_protocol } else { &self.compared_protocols };
        let protocols = names.iter().map(|name| self.protocols.find(name)).collect::<Result<Vec<_>, _>>()?;

        let presets: Vec<_> = protocols.iter().filter_map(|protocol| protocol.value_range(PRESET)).collect();
        let tables = scenario.groups.iter().map(|group| &group.set).chain([&scenario.node.explicit]);
        for value in tables.filter_map(|table| table.get(PRESET)) {
            if !presets.is_empty() && presets.iter().all(|presets| presets.accept(value).is_none()) {
                let expected = presets[0].expected_text();
                return Err(ScenarioError::InvalidValue {
                    key: format!("node.{PRESET}"),
                    found: value.to_string(),
                    expected,
                });
            }
        }

        // A library accepts arbitrary settings.
        if protocols.iter().any(|protocol| protocol.kind == NodeKind::Library) {
            return Ok(());
        }

        let common = scenario.node.explicit.keys().map(|name| ("node", name));
        let in_groups = scenario.groups.iter().flat_map(|group| group.set.keys());
        let mut names_set = common.chain(in_groups.map(|name| ("group.node", name)));
        let unsupported =
            names_set.find(|(_, name)| protocols.iter().all(|protocol| protocol.value_range(name).is_none()));
        let Some((table, name)) = unsupported else { return Ok(()) };

        let settings: Vec<_> = protocols[0].settings.iter().map(|setting| setting.name).collect();
        let problem = format!("is not supported by {}", names.join(" or "));
        let hint = match settings.as_slice() {
            [] => "remove it".to_owned(),
            _ => format!("remove it, or use one of: {}", settings.join(", ")),
        };
        Err(ScenarioError::conflict(&format!("{table}.{name}"), problem, &hint))
    }

    /// The available protocols.
    pub const fn protocols(&self) -> &Protocols {
        &self.protocols
    }

    /// Validates the combined layers and builds the scenario, ignoring `[matrix]`.
    ///
    /// # Errors
    /// If two settings contradict each other.
    pub fn finish(mut self) -> Result<Scenario, ScenarioError> {
        self.take_repetitions();
        self.clamp_default_size()?;

        let mut scenario = Scenario::read(&self.explicit, self.values(), &self.protocols)?;
        self.reject_unsupported_keys(&scenario)?;
        self.complete_sizes(&mut scenario)?;
        Self::reject_real_downlinks(&scenario)?;

        rules::check(&mut scenario)?;
        Ok(scenario)
    }

    /// Removes and returns `repetitions`.
    pub(crate) fn take_repetitions(&mut self) -> Option<u64> {
        let repetitions = self.explicit.remove("repetitions").and_then(|value| value.as_integer());
        repetitions.map(i64::unsigned_abs)
    }
}

/// Parses a TOML value, falling back to a plain string.
fn parse_value(text: &str) -> Value {
    text.parse().unwrap_or_else(|_| Value::String(text.to_owned()))
}

/// Wraps `value` in nested tables along a dotted path.
fn nest_value(path: &str, value: Value) -> Table {
    let (rest, last) = path.rsplit_once('.').unwrap_or(("", path));
    let table = Table::from_iter([(last.to_owned(), value)]);
    if rest.is_empty() { table } else { nest_value(rest, Value::Table(table)) }
}

/// The value of a key such as `cluster.nodes`.
pub(crate) fn value_at<'a>(layer: &'a Table, path: &str) -> Option<&'a Value> {
    match path.split_once('.') {
        Some((table, key)) => layer.get(table)?.get(key),
        None => layer.get(path),
    }
}

/// Removes the value of a key such as `network.matrix`.
fn take_value(layer: &mut Table, path: &str) -> Option<Value> {
    let (table, key) = path.split_once('.')?;
    layer.get_mut(table)?.as_table_mut()?.remove(key)
}

fn syntax_error(text: &str, error: &toml::de::Error) -> ScenarioError {
    let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
    let line = 1 + before.matches('\n').count();
    let mut problem = error.message().replace('\n', ", ");

    let assignment = text.lines().nth(line - 1).and_then(|line| line.split_once('='));
    if let Some((key, value)) = assignment.filter(|(_, value)| is_unquoted_word(value.trim())) {
        problem = format!("unquoted string\nhint: add quotes: `{} = \"{}\"`", key.trim(), value.trim());
    }

    ScenarioError::Syntax { line, problem }
}

/// Whether `value` looks like a string that is missing its quotes, such as `5s`.
fn is_unquoted_word(value: &str) -> bool {
    let is_word =
        !value.is_empty() && value.chars().all(|letter| letter.is_alphanumeric() || ".%-_".contains(letter));
    is_word && value.parse::<Value>().is_err()
}

fn merge(prefix: &str, base: &mut Table, layer: Table, protocols: &Protocols) -> Result<(), ScenarioError> {
    for (name, value) in layer {
        let path = join(prefix, &name);
        let value = if keys::is_key(&path, protocols) {
            keys::accept(&path, &path, value, protocols)?
        } else if keys::TABLE_LISTS.contains(&path.as_str()) {
            tables(&path, value, protocols)?
        } else if path == "zones" {
            zones::accept(value)?
        } else if path == "network.between" {
            lists::pairs(value, protocols)?
        } else if path == "group" {
            lists::groups(value, protocols)?
        } else if keys::is_table(&path) {
            let Value::Table(layer) = value else {
                return Err(ScenarioError::invalid_value(&path, &value, "a table".to_owned()));
            };
            let inner = base.entry(name).or_insert_with(|| Value::Table(Table::new()));
            let inner = inner.as_table_mut().expect("this path only has tables");
            merge(&path, inner, layer, protocols)?;
            continue;
        } else {
            return Err(unknown_path_error(path, &value, protocols));
        };

        base.insert(name, value);
    }

    Ok(())
}

/// Checks a list of faults, stages or writes.
fn tables(list: &str, value: Value, protocols: &Protocols) -> Result<Value, ScenarioError> {
    let invalid = |value: &Value| {
        let mut expected = format!("a list of tables such as {}", example(list));
        if value.is_table() {
            expected = format!("{expected}\nhint: in a file, write `[[{list}]]` instead of `[{list}]`");
        }
        ScenarioError::invalid_value(list, value, expected)
    };
    let Value::Array(values) = value else { return Err(invalid(&value)) };

    let mut tables = Vec::new();
    for value in values {
        let Value::Table(layer) = value else { return Err(invalid(&value)) };
        tables.push(Value::Table(check_entry(list, layer, protocols)?));
    }
    Ok(Value::Array(tables))
}

/// Checks one fault, stage or write.
pub(crate) fn check_entry(list: &str, layer: Table, protocols: &Protocols) -> Result<Table, ScenarioError> {
    let mut table = Table::new();
    merge(list, &mut table, layer, protocols)?;
    match list {
        "fault" => fault::check(&table)?,
        stages::KEY => stages::check(&table)?,
        _ => writes::check(&table)?,
    }
    Ok(table)
}

/// An example value for `list`, used in hints.
fn example(list: &str) -> &'static str {
    match list {
        "fault" => "[{at = \"5s\", kind = \"crash\", nodes = 1}]",
        stages::KEY => "[{duration = \"30s\", writes_per_second = 100}]",
        _ => "[{at = \"5s\"}]",
    }
}

/// Appends a name to a dotted path. Names with special characters are quoted, so that `"node.fanout"` differs
/// from a path.
pub(crate) fn join(prefix: &str, name: &str) -> String {
    let bare = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-');
    let name = if bare && !name.is_empty() { name.to_owned() } else { format!("{name:?}") };
    if prefix.is_empty() { name } else { format!("{prefix}.{name}") }
}

/// Builds an unknown-key error, descending through single-entry tables to report the full dotted key.
fn unknown_path_error(path: String, value: &Value, protocols: &Protocols) -> ScenarioError {
    match value.as_table().map(|table| (table.len(), table.iter().next())) {
        Some((1, Some((name, inner)))) => unknown_path_error(join(&path, name), inner, protocols),
        _ => keys::unknown_key_error(path.clone(), keys::nearest_at_top(&path, protocols)),
    }
}

#[cfg(test)]
#[path = "builder_tests.rs"]
mod tests;
