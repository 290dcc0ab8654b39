//! A scenario as a flat list of settings.

use std::{collections::BTreeMap, fmt};

use toml::Value;

/// Values by dotted key. It prints as a scenario file with one line per key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scenario(pub(crate) BTreeMap<String, Value>);

impl Scenario {
    /// Reads `key = value` pairs that are separated by newlines or semicolons.
    pub(crate) fn parse(text: &str) -> Self {
        Self::default().with(text)
    }

    /// Reads any scenario file.
    pub(crate) fn from_toml(text: &str) -> Self {
        let mut scenario = Self::default();
        for (name, value) in text.parse::<toml::Table>().expect("TOML") {
            match value {
                Value::Table(table) if name != "matrix" => {
                    scenario.0.extend(table.into_iter().map(|(key, value)| (format!("{name}.{key}"), value)));
                }
                _ => scenario.set(&name, value),
            }
        }
        scenario
    }

    /// Returns a copy in which the settings in `text` replace earlier ones.
    pub(crate) fn with(&self, text: &str) -> Self {
        let mut copy = self.clone();
        for setting in text.split(['\n', ';']).filter(|setting| !setting.trim().is_empty()) {
            let (key, value) = setting.split_once('=').expect("a key and a value");
            copy.set(key.trim(), parse_value(value));
        }
        copy
    }

    pub(crate) fn set(&mut self, key: &str, value: impl Into<Value>) {
        self.0.insert(key.to_owned(), value.into());
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        self.0.get(key)?.as_str()
    }

    pub(crate) fn number(&self, key: &str) -> Option<f64> {
        self.0.get(key)?.clone().try_into().ok()
    }

    pub(crate) fn seconds(&self, key: &str) -> Option<f64> {
        self.0.get(key).map(seconds)
    }

    pub(crate) fn faults(&self) -> &[Value] {
        self.0.get("fault").and_then(Value::as_array).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn has_fault(&self, kinds: &[&str]) -> bool {
        self.faults().iter().any(|fault| kinds.iter().any(|kind| fault["kind"].as_str() == Some(kind)))
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(key, value)| writeln!(out, "{key} = {value}"))
    }
}

pub(crate) fn parse_value(text: &str) -> Value {
    text.trim().parse().unwrap_or_else(|error| panic!("invalid value {text}: {error}"))
}

pub(crate) fn seconds(duration: &Value) -> f64 {
    humantime::parse_duration(duration.as_str().expect("a string")).expect("a duration").as_secs_f64()
}
