use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use humantime::format_duration;
use rumormill_protocol::{LIBRARY, NodeKind};
use toml::{Table, Value};

use crate::{
    Fault, Protocols, Scenario, ScenarioError, ValueFile, clock,
    clock::REMOVED_KEY,
    epidemic, fault, keys, lists, location,
    matrix::{self, Axis},
    preset,
    protocols::PRESET,
    regions, rules, stages,
    table::TextFile,
    topology, trace,
    workload::{named, sizes},
    writes, zones,
};

/// Maximum number of parts in a key's path. Without a limit, very deep tables would overflow the stack.
const DEPTH_MAX: usize = 8;

/// A scenario that is built from layers on top of the defaults. Each layer is checked key by key, so an error
/// refers to the layer that caused it.
#[derive(Clone, Debug)]
pub struct ScenarioBuilder {
    pub(crate) protocols: Protocols,
    /// The protocols to compare. Empty if there is only one.
    pub(crate) compared_protocols: Vec<String>,
    /// The keys that the layers set.
    pub(crate) explicit: Table,
    /// The keys of the matrix.
    pub(crate) axes: Vec<Axis>,
    /// Whether `workload.write_bytes` comes from a preset or a named workload, and not from the user.
    pub(crate) has_default_size: bool,
    /// The file of values that the user has given.
    pub(crate) value_file: Option<ValueFile>,
    /// The directory of files that keys name, and the function that reads them.
    files: Option<(PathBuf, ReadText)>,
}

/// Reads the text file with this name in a directory.
pub type ReadText = fn(&Path, &str) -> Result<String, ReadTextError>;

/// The reason why a text file cannot be read. The caller adds the name of the file.
#[derive(Debug, thiserror::Error)]
pub enum ReadTextError {
    /// The file is missing or unreadable, or has no text.
    #[error("cannot read the file: {0}")]
    Unreadable(std::io::Error),
    /// The file is longer than this number of bytes.
    #[error("the file is longer than {0} bytes")]
    TooLong(u64),
}

impl ScenarioBuilder {
    /// A builder with the defaults and these protocols.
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

    /// Allows the next layers to name files in a directory. Without this call, a scenario cannot read files.
    pub fn read_files(&mut self, directory: &Path, read: ReadText) {
        self.files = Some((directory.to_owned(), read));
    }

    /// The name and the text of the file that a key names. The value can also be the text itself, which has several lines.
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
                "a text with the table itself, because published results name no files",
            ));
        };
        match read(directory, text) {
            Ok(read) => Ok((text.to_owned(), read)),
            Err(error) => Err(ScenarioError::conflict(key, format!("is {text:?}"), &error.to_string())),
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

    /// Warnings about settings that the protocols accept, but that users rarely want.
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

    /// Refuses limited downlinks of real nodes. A receiver cannot slow down packets that have arrived.
    fn reject_real_downlinks(scenario: &Scenario) -> Result<(), ScenarioError> {
        let key = if scenario.network.downlink_rate.bits_per_second.is_some() {
            "network.downlink_rate"
        } else if scenario.rates().any(|(_, [_, down])| down.bits_per_second.is_some()) {
            "group.downlink_rate"
        } else {
            return Ok(());
        };
        if scenario.run.on.has_virtual_time() {
            return Ok(());
        }
        let fix = "add on = \"sim\", or leave it out";
        Err(ScenarioError::conflict(key, "limits only simulated nodes".to_owned(), fix))
    }

    /// Applies a scenario file on top of the current layers. Its keys replace earlier values. The list of
    /// faults is replaced as a whole.
    ///
    /// # Errors
    /// If the text is not valid TOML, a key is unknown, or a value is not allowed.
    pub fn overlay(&mut self, text: &str) -> Result<(), ScenarioError> {
        let layer: Table = toml::from_str(text).map_err(|error| syntax_error(text, &error))?;
        self.merge(layer).map_err(|error| location::with_location(text, error, &self.protocols))
    }

    fn merge(&mut self, mut layer: Table) -> Result<(), ScenarioError> {
        // `rumormill reproduce` reads this table. It does not change the runs.
        layer.remove("paper");
        // A scenario can come from anybody, so it never names a command.
        if layer.contains_key(LIBRARY) {
            let problem = "is no key, because a scenario never starts a command".to_owned();
            let fix = "remove it, and use --library COMMAND if you trust the command";
            return Err(ScenarioError::conflict("library.command", problem, fix));
        }
        layer.remove(REMOVED_KEY);
        clock::reject_calls(&layer)?;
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
            // Stages replace the duration of an earlier layer.
            self.remove("phases.measure");
        }
        // A key with a single value is removed from the matrix.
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

    /// Replaces all zones and the network between them.
    fn set_topology(&mut self, topology: Option<Table>) -> Result<(), ScenarioError> {
        self.explicit.remove("zones");
        if let Some(Value::Table(network)) = self.explicit.get_mut("network") {
            network.remove("between");
        }
        topology.map_or(Ok(()), |topology| merge("", &mut self.explicit, topology, &self.protocols))
    }

    /// Applies one setting such as `node.fanout=4`. The value is read as TOML. If that fails, it is a string,
    /// so `node.protocol_period=500ms` needs no quotes. `fault.nodes=20` changes the only fault, and `fault.2.nodes=20`
    /// the second one.
    ///
    /// # Errors
    /// If the text has no `=`, the key is unknown, or the value is not allowed.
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

    /// Gives a key several values, as `[matrix]` does. Each text is read as in [`set`](Self::set).
    ///
    /// # Errors
    /// If the key is unknown or cannot vary, or if a value is not allowed.
    pub fn set_list(&mut self, path: &str, texts: &[&str]) -> Result<(), ScenarioError> {
        let path = path.strip_prefix("matrix.").unwrap_or(path).to_owned();
        let values = Value::Array(texts.iter().map(|text| parse_value(text)).collect());
        // Checked here first, so that errors name the key as the user typed it.
        matrix::axis(&path, path.clone(), values.clone(), &self.protocols)?;
        self.set_value("matrix", Table::from_iter([(path, values)]).into())
    }

    /// Sets the value at a dotted path.
    ///
    /// # Errors
    /// If the key is unknown, or the value is not allowed.
    pub fn set_value(&mut self, path: &str, value: Value) -> Result<(), ScenarioError> {
        if let Some((list, number, name)) = keys::in_list(path) {
            return self.change_table(path, (list, number, name), value);
        }
        self.merge(nest_value(path, value))
    }

    /// Replaces all faults.
    ///
    /// # Errors
    /// If a fault lacks a key, or has one that its kind does not have.
    pub fn set_faults(&mut self, faults: &[Fault]) -> Result<(), ScenarioError> {
        let tables = faults.iter().map(|fault| Value::Table(fault.to_table())).collect();
        self.set_value("fault", Value::Array(tables))
    }

    /// Adds a write of a random node, at this time of the measured phase.
    pub fn add_write(&mut self, at: Duration) {
        let writes = self.explicit.entry("write").or_insert_with(|| Value::Array(Vec::new()));
        let at = Value::String(format_duration(at).to_string());
        writes
            .as_array_mut()
            .expect("the key was checked")
            .push(Table::from_iter([("at".to_owned(), at)]).into());
    }

    /// The keys that the layers set, as a scenario file. Defaults are missing.
    pub fn to_toml(&self) -> String {
        self.explicit.to_string()
    }

    /// Changes a key of a fault, stage or write. The path has the number of the table, unless there is exactly one.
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
                number.map_or_else(|| format!("the only {list}"), |number| format!("{list} {number}"));
            let fix = match count {
                0 => format!("set the whole list, such as {list}={}", example(list)),
                _ => format!("name a {list} from 1 to {count}, such as {list}.1.{name}"),
            };
            return Err(ScenarioError::conflict(
                path,
                format!("changes {which}, but there are {count}"),
                &fix,
            ));
        };
        table.insert(name.to_owned(), value);
        if list == stages::KEY {
            self.remove("phases.measure");
        }
        self.axes.retain(|axis| !axis.has_key(path));
        let tables = Table::from_iter([(list.to_owned(), Value::Array(tables))]);
        merge("", &mut self.explicit, tables, &self.protocols)
    }

    /// Sets the protocols to compare. `[node]` may then contain settings of each of them.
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

    /// Gives a key such as `cluster.value_bytes` its default again.
    pub fn remove(&mut self, path: &str) {
        take_value(&mut self.explicit, path);
    }

    /// The number of nodes, if a layer sets it.
    pub fn nodes(&self) -> Option<usize> {
        let nodes = self.explicit.get("cluster")?.get("nodes")?.as_integer()?;
        usize::try_from(nodes).ok()
    }

    /// The protocols that the layers name.
    pub fn protocol_names(&self) -> Vec<String> {
        let mut names = self.axes.iter().find_map(Axis::protocols).unwrap_or_default();
        names.extend(self.compared_protocols.iter().cloned());
        names.extend(self.explicit.get("protocol").and_then(Value::as_str).map(str::to_owned));
        names
    }

    /// Rejects settings and presets that none of the scenario's protocols has.
    fn reject_foreign(&self, scenario: &Scenario) -> Result<(), ScenarioError> {
        let single_protocol = std::slice::from_ref(&scenario.protocol);
        let names =
            if self.compared_protocols.is_empty() { single_protocol } else { &self.compared_protocols };
        let protocols = names.iter().map(|name| self.protocols.find(name)).collect::<Result<Vec<_>, _>>()?;
        let presets: Vec<_> = protocols.iter().filter_map(|protocol| protocol.takes(PRESET)).collect();
        let tables = scenario.groups.iter().map(|group| &group.set).chain([&scenario.node.explicit]);
        for value in tables.filter_map(|table| table.get(PRESET)) {
            if !presets.is_empty() && presets.iter().all(|presets| presets.accept(value).is_none()) {
                let wanted = presets[0].expected_text();
                return Err(ScenarioError::InvalidValue {
                    key: format!("node.{PRESET}"),
                    found: value.to_string(),
                    wanted,
                });
            }
        }

        if protocols.iter().any(|protocol| protocol.kind == NodeKind::Library) {
            return Ok(());
        }
        let common = scenario.node.explicit.keys().map(|name| ("node", name));
        let in_groups = scenario.groups.iter().flat_map(|group| group.set.keys());
        let mut names_set = common.chain(in_groups.map(|name| ("group.node", name)));
        let foreign =
            names_set.find(|(_, name)| protocols.iter().all(|protocol| protocol.takes(name).is_none()));
        let Some((table, name)) = foreign else { return Ok(()) };
        let settings: Vec<_> = protocols[0].settings.iter().map(|setting| setting.name).collect();
        let problem = format!("is not a setting of the protocol {}", names.join(" or "));
        let fix = match settings.as_slice() {
            [] => "leave it out".to_owned(),
            _ => format!("leave it out, or use one of {}", settings.join(", ")),
        };
        Err(ScenarioError::conflict(&format!("{table}.{name}"), problem, &fix))
    }

    /// The protocols that nodes can use.
    pub const fn protocols(&self) -> &Protocols {
        &self.protocols
    }

    /// Checks the builder and creates the scenario. The matrix is ignored.
    ///
    /// # Errors
    /// If two settings contradict each other.
    pub fn finish(mut self) -> Result<Scenario, ScenarioError> {
        self.take_repetitions();
        epidemic::reject_foreign(&self.explicit)?;
        self.clamp_default_size()?;
        let mut scenario = Scenario::read(&self.explicit, self.values(), &self.protocols)?;
        if scenario.epidemic.is_none() {
            self.reject_foreign(&scenario)?;
            self.complete_sizes(&mut scenario)?;
            Self::reject_real_downlinks(&scenario)?;
        }
        rules::check(&mut scenario)?;
        Ok(scenario)
    }

    /// Removes the number of repetitions from the builder and returns it. An epidemic keeps its own
    /// repetitions, and this returns `None`.
    pub(crate) fn take_repetitions(&mut self) -> Option<u64> {
        if self.explicit.contains_key(epidemic::SPREAD_KEY) || self.axes.iter().any(Axis::makes_epidemics) {
            return None;
        }
        let repetitions = self.explicit.remove("repetitions").and_then(|value| value.as_integer());
        repetitions.map(i64::unsigned_abs)
    }
}

/// Reads a text as TOML. If that fails, it is a string.
fn parse_value(text: &str) -> Value {
    text.parse().unwrap_or_else(|_| Value::String(text.to_owned()))
}

/// A table with one value at a dotted path.
fn nest_value(path: &str, value: Value) -> Table {
    let (rest, last) = path.rsplit_once('.').unwrap_or(("", path));
    let table = Table::from_iter([(last.to_owned(), value)]);
    if rest.is_empty() { table } else { nest_value(rest, Value::Table(table)) }
}

/// The value of a key such as `cluster.nodes`.
pub(crate) fn value_at<'a>(layer: &'a Table, path: &str) -> Option<&'a Value> {
    let (table, key) = path.split_once('.')?;
    layer.get(table)?.get(key)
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
        problem = format!("a value with letters needs quotes: write {} = \"{}\"", key.trim(), value.trim());
    }
    ScenarioError::Syntax { line, problem }
}

/// Whether a value such as `5s` is one word that TOML cannot read.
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
    let unfit = |value: &Value| {
        ScenarioError::invalid_value(list, value, format!("a list of tables such as {}", example(list)))
    };
    let Value::Array(values) = value else { return Err(unfit(&value)) };
    let mut tables = Vec::new();
    for value in values {
        let Value::Table(layer) = value else { return Err(unfit(&value)) };
        tables.push(Value::Table(one_table(list, layer, protocols)?));
    }
    Ok(Value::Array(tables))
}

/// Checks one fault, stage or write.
pub(crate) fn one_table(list: &str, layer: Table, protocols: &Protocols) -> Result<Table, ScenarioError> {
    let mut table = Table::new();
    merge(list, &mut table, layer, protocols)?;
    match list {
        "fault" => fault::check(&table)?,
        stages::KEY => stages::check(&table)?,
        _ => writes::check(&table)?,
    }
    Ok(table)
}

/// A list of faults, stages or writes, for error messages.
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

/// The error for an unknown path. It names the innermost key as long as each table has only one.
fn unknown_path_error(path: String, value: &Value, protocols: &Protocols) -> ScenarioError {
    match value.as_table().map(|table| (table.len(), table.iter().next())) {
        Some((1, Some((name, inner)))) => unknown_path_error(join(&path, name), inner, protocols),
        _ => keys::unknown_key_error(path.clone(), keys::nearest_at_top(&path, protocols)),
    }
}

#[cfg(test)]
#[path = "builder_tests.rs"]
mod tests;
