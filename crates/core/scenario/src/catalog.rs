//! The catalog of keys, which is read from the JSON Schemas of [`Scenario`] and each protocol's settings.

pub(crate) mod protocols;
pub(crate) mod schema;
pub(crate) mod search;

use std::sync::LazyLock;

use humantime::format_duration;
use rumormill_protocol::{
    Error,
    settings::{CLUSTER_WIDE, EXPECTED, KeyUnit, UNIT, round_trip, schema_of},
};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use toml::{Table, Value};

use crate::{
    DeclaredProtocol, FaultKind, Protocols, Scenario,
    settings::{
        fault::{self, Requirement},
        syntax::{
            paths::{self, invalid_value},
            write_rate,
        },
    },
};

/// The keys and tables that don't depend on the protocol.
static FIXED: LazyLock<Vec<ScenarioKey>> =
    LazyLock::new(|| from_schema("", schema_of::<Scenario>().as_value()));

/// Documentation for one scenario key or table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ScenarioKey {
    /// The dotted path, such as `fault.at`.
    pub path: String,
    /// The protocols that support the key, if it is in `[node]`.
    pub protocols: Vec<String>,
    /// What the key does.
    pub description: String,
    /// The allowed values.
    pub takes: String,
    /// The default value as TOML, if any.
    pub default: Option<String>,
    /// The possible values and their descriptions, if the key is an enumeration.
    pub values: Vec<(String, String)>,
    /// The fault kinds that accept the key, each with its default if those differ. Empty if all kinds accept
    /// it.
    pub kinds: Vec<(&'static str, Option<String>)>,
    /// Whether the key holds other keys.
    #[serde(skip)]
    pub shape: Shape,
    #[serde(skip)]
    pub(crate) unit: Option<KeyUnit>,
    #[serde(skip)]
    pub(crate) is_required: bool,
    #[serde(skip)]
    pub(crate) is_cluster_wide: bool,
    #[serde(skip)]
    pub(crate) entries_max: Option<u64>,
}

/// What a key holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Shape {
    /// A single value.
    #[default]
    Value,
    /// A table, such as `[cluster]`.
    Table,
    /// An array of tables, such as `[[fault]]`, with an example for hints.
    List(String),
}

impl ScenarioKey {
    /// The first sentence of the description, without its period.
    pub fn summary(&self) -> &str {
        self.description.split(". ").next().unwrap_or_default().trim_end_matches('.')
    }

    /// The last segment of the path.
    pub fn name(&self) -> &str {
        paths::last(&self.path)
    }

    /// The enclosing table, or `None` at the top level.
    pub fn table(&self) -> Option<&'static Self> {
        fixed(paths::parent(&self.path))
    }

    /// The header of a table in a file, such as `[[fault]]`.
    pub fn header(&self) -> String {
        if self.shape == Shape::Table { format!("[{}]", self.path) } else { format!("[[{}]]", self.path) }
    }

    pub(crate) fn children(&self) -> impl Iterator<Item = &'static Self> {
        FIXED.iter().filter(|key| key.path.starts_with(&self.path) && paths::parent(&key.path) == self.path)
    }

    /// Validates and normalizes a single value for this key at `path`. Errors call the key `shown`.
    pub(crate) fn accept(
        &self,
        path: &str,
        shown: &str,
        value: &Value,
        protocols: &Protocols,
    ) -> Result<Value, Error> {
        if path == "protocol" {
            protocols.find(&paths::unquoted(value))?;
        }
        // Serde would also read a name from a table, as in `{ sim = {} }`.
        let is_name = |accepted: &Value| accepted.is_str() && value.is_table();
        let accepted = normalize(path, value, protocols)
            .filter(|accepted| self.shape == Shape::Value && !is_name(accepted));
        accepted.ok_or_else(|| invalid_value(shown, value, &self.takes))
    }

    pub(crate) fn missing_error(&self) -> Error {
        let Self { path, takes, .. } = self;
        Error::input(format!("missing key `{path}`")).hint(format!("set it to {takes}")).with_key(path)
    }

    fn new(path: String, schema: &Json, is_required: bool) -> Self {
        let text = |value: &Json| value.as_str().unwrap_or_default().replace('\n', " ");
        let choices = items(&schema["oneOf"]).filter(|choice| choice["const"].is_string());
        let values: Vec<_> =
            choices.map(|choice| (text(&choice["const"]), text(&choice["description"]))).collect();
        let names = values.iter().map(|(name, _)| format!("{name:?}"));
        let names: Vec<_> = names.chain(items(&schema["enum"]).map(Json::to_string)).collect();

        let example = text(&schema["x-example"]);
        let (takes, shape) = match schema["type"].as_str() {
            _ if schema[EXPECTED].is_string() => (text(&schema[EXPECTED]), Shape::Value),
            _ if !names.is_empty() => (list(&names, "or"), Shape::Value),
            Some("object") => ("a table".to_owned(), Shape::Table),
            Some("array") if schema["items"]["type"] == "object" => {
                (format!("a list of tables such as {example}"), Shape::List(example))
            }
            Some("boolean") => ("true or false".to_owned(), Shape::Value),
            _ => (format!("a value of type {}", schema["type"]), Shape::Value),
        };

        let is_cluster_wide = schema[CLUSTER_WIDE] == true;
        let rule = if is_cluster_wide { " Must be the same on all nodes." } else { "" };
        let has_default = !is_required && shape == Shape::Value && !schema["default"].is_null();
        Self {
            path,
            description: text(&schema["description"]) + rule,
            takes,
            default: has_default.then(|| schema["default"].to_string()),
            values,
            shape,
            unit: KeyUnit::deserialize(&schema[UNIT]).ok(),
            is_required,
            is_cluster_wide,
            entries_max: schema["maxItems"].as_u64(),
            ..Self::default()
        }
    }

    fn add_fault_kinds(&mut self) {
        for &kind in FaultKind::ALL {
            let default = match fault::keys_of(kind).into_iter().find(|(name, _)| *name == self.name()) {
                Some((_, Requirement::Default(duration))) => Some(format_duration(duration).to_string()),
                Some((_, Requirement::Optional)) => None,
                Some((_, Requirement::Required)) => {
                    self.default = None;
                    None
                }
                None => continue,
            };
            self.kinds.push((kind.name(), default));
        }
    }
}

/// Lists the keys of a table in declaration order. A nested table precedes its own keys.
pub(crate) fn from_schema(prefix: &str, table: &Json) -> Vec<ScenarioKey> {
    let mut keys = Vec::new();
    for (name, schema) in table["properties"].as_object().into_iter().flatten() {
        let path = paths::join(prefix, name);
        let is_required = items(&table["required"]).any(|required| required == name);
        keys.push(ScenarioKey::new(path.clone(), schema, is_required));
        keys.extend(from_schema(&path, schema.get("items").unwrap_or(schema)));
    }
    keys
}

fn items(list: &Json) -> impl Iterator<Item = &Json> {
    list.as_array().into_iter().flatten()
}

/// Looks up a key or table outside `[node]`.
pub(crate) fn fixed(path: &str) -> Option<&'static ScenarioKey> {
    FIXED.iter().find(|key| key.path == path)
}

/// Looks up a key or table. For a key that several protocols have, the first one wins.
pub(crate) fn find<'a>(path: &str, protocols: &'a Protocols) -> Option<&'a ScenarioKey> {
    node_setting(path).map_or_else(|| fixed(path), |name| protocols.key(name))
}

/// The unit of a key outside `[node]`, such as `fault.2.loss`.
pub fn fixed_unit(path: &str) -> Option<KeyUnit> {
    fixed(&paths::without_index(path))?.unit
}

/// The unit of one of a protocol's keys, such as `node.max_message_size`.
pub fn node_unit(path: &str, protocol: &DeclaredProtocol) -> Option<KeyUnit> {
    protocol.key(node_setting(path)?)?.unit
}

/// The name of a key in `[node]` or `[group.node]`.
pub(crate) fn node_setting(path: &str) -> Option<&str> {
    path.strip_prefix("group.").unwrap_or(path).strip_prefix("node.")
}

/// Whether a key outside `[node]` accepts a value.
pub(crate) fn is_valid(path: &str, value: &Value) -> bool {
    alone(path, value).try_into::<Scenario>().is_ok()
}

/// Returns a value in its canonical form, such as `1000` for `"1k"`, or `None` if it is invalid.
fn normalize(path: &str, value: &Value, protocols: &Protocols) -> Option<Value> {
    if let Some(name) = node_setting(path) {
        return protocols.normalize(name, value);
    }
    if path == write_rate::KEY && write_rate::is_per_node(value) {
        return Some(value.clone());
    }
    let scenario = round_trip::<Scenario>(alone(path, value))?;
    Some(paths::get(&scenario, path).unwrap_or(value).clone())
}

/// A scenario that has only this key.
fn alone(path: &str, value: &Value) -> Table {
    match fixed(paths::parent(path)) {
        Some(ScenarioKey { path: list, shape: Shape::List(_), .. }) => {
            paths::nest(list, vec![paths::nest(paths::last(path), value.clone())].into())
        }
        _ => paths::nest(path, value.clone()),
    }
}

/// Returns the documentation for every scenario key, grouped by table.
pub fn keys(protocols: &Protocols) -> Vec<ScenarioKey> {
    let mut all = Vec::new();
    for mut key in FIXED.iter().cloned() {
        if key.path == "protocol" {
            let names: Vec<_> = protocols.iter().map(|protocol| format!("{:?}", protocol.name())).collect();
            key.takes = list(&names, "or");
        } else if paths::parent(&key.path) == "fault" {
            key.add_fault_kinds();
        }

        if key.path == "node" {
            all.extend(node_keys(protocols));
        } else if key.children().next().is_none() {
            all.push(key);
        }
    }
    all
}

/// The keys of `[node]`. Protocols with the same keys share one list.
fn node_keys(protocols: &Protocols) -> Vec<ScenarioKey> {
    let mut all = Vec::new();
    for protocol in protocols.iter() {
        let alike = protocols.iter().filter(|other| other.keys == protocol.keys);
        let names: Vec<_> = alike.map(|other| other.name().to_owned()).collect();
        if names[0] == protocol.name() {
            all.extend(
                protocol.keys.iter().map(|key| ScenarioKey { protocols: names.clone(), ..key.clone() }),
            );
        }
    }
    all
}

/// Joins words as `a, b and c`, with `conjunction` before the last one.
pub(crate) fn list(words: &[String], conjunction: &str) -> String {
    match words {
        [first @ .., last] if !first.is_empty() => format!("{} {conjunction} {last}", first.join(", ")),
        _ => words.concat(),
    }
}
