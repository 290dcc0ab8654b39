//! A point of a parameter sweep.

use std::{collections::BTreeMap, fmt};

use itertools::Itertools;
use rumormill_protocol::Error;
use rumormill_scenario::{Matrix, Setting};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Quantity, last_key_segment, redact_setting};
use crate::{Selector, Unit};

/// The value of each swept scenario key. It is empty outside a sweep.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Point(BTreeMap<String, Value>);

impl<K: Into<String>> FromIterator<(K, String)> for Point {
    fn from_iter<I: IntoIterator<Item = (K, String)>>(pairs: I) -> Self {
        let typed = |text: String| serde_json::from_str(&text).map_or(Value::String(text), Value::Number);
        Self(pairs.into_iter().map(|(key, text)| (key.into(), typed(text))).collect())
    }
}

impl Point {
    /// Names this point in an error, if there is a sweep.
    pub fn locate(&self, error: Error) -> Error {
        if *self == Self::default() { error } else { error.context(format!("at sweep point {self}")) }
    }

    /// The point of each case. They appear in every output, so secrets and paths are replaced by their
    /// position in their list, as in `#2`.
    pub fn all(matrix: &Matrix) -> Vec<Self> {
        let public_value = |key: &str, value: &String| {
            let setting = Setting { key: key.to_owned(), value: value.clone() };
            if redact_setting(&setting) == setting {
                return value.clone();
            }
            let pairs = matrix.points.iter().flatten();
            let list = pairs.filter(|(other, _)| other == key).map(|(_, value)| value).unique().collect_vec();
            format!("#{}", 1 + list.iter().take_while(|other| **other != value).count())
        };

        let points = matrix.points.iter().map(|point| point.iter());
        points.map(|pairs| pairs.map(|(key, value)| (key, public_value(key, value))).collect()).collect()
    }

    /// The keys in alphabetical order, with their values as a scenario spells them.
    pub fn pairs(&self) -> impl Iterator<Item = (&str, String)> {
        self.0.keys().map(|key| (key.as_str(), self.value(key)))
    }

    /// The point without this key.
    #[must_use]
    pub fn without(&self, key: &str) -> Self {
        self.pairs().filter(|(own, _)| *own != key).collect()
    }

    /// The point without the protocol's own settings. Rows that share it face the same conditions.
    #[must_use]
    pub fn without_node_settings(&self) -> Self {
        self.pairs().filter(|(key, _)| !key.starts_with("node.")).collect()
    }

    /// The point without the keys that select a backend.
    #[must_use]
    pub fn without_backend(&self) -> Self {
        self.pairs().filter(|(key, _)| !["on", "fidelity", "clock"].contains(key)).collect()
    }

    /// Whether the keys that both points have are equal. A row lacks the keys that don't apply to it.
    pub fn agrees_with(&self, other: &Self) -> bool {
        self.0.iter().all(|(key, value)| other.0.get(key).is_none_or(|other| other == value))
    }

    /// The value of a key, or an empty string if it isn't swept.
    pub fn value(&self, key: &str) -> String {
        match self.0.get(key) {
            Some(Value::String(text)) => text.clone(),
            other => other.map(Value::to_string).unwrap_or_default(),
        }
    }

    /// The last segment of a key, or the whole key if another one ends the same way.
    pub fn short_key<'a>(&self, key: &'a str) -> &'a str {
        let last = last_key_segment(key);
        if self.0.keys().any(|other| other != key && last_key_segment(other) == last) { key } else { last }
    }

    /// The name of a variant's row at this point, such as `delta nodes=100`.
    pub fn row_name(&self, variant: &str) -> String {
        let mut name = variant.to_owned();
        name.extend(self.pairs().map(|(key, value)| format!(" {}={value}", self.short_key(key))));
        name
    }

    /// The full key if it has this value. Accepts a short key and any spelling of a number, as in `nodes=1k`.
    pub fn find(&self, name: &str, wanted: &str) -> Option<&str> {
        let (key, value) = self.pair(name)?;
        (value == wanted || is_same_number(&value, wanted)).then_some(key)
    }

    /// Whether a threshold with this selector applies to the variant's row at this point. A row that lacks a
    /// key stands for all of its values.
    pub fn is_selected(&self, variant: &str, selector: &Selector) -> bool {
        selector.0.iter().all(|(name, value)| match name.as_str() {
            "variant" => value == variant,
            _ => self.pair(name).is_none() || self.find(name, value).is_some(),
        })
    }

    fn pair(&self, name: &str) -> Option<(&str, String)> {
        self.pairs().find(|(key, _)| *key == name || self.short_key(key) == name)
    }
}

fn is_same_number(value: &str, wanted: &str) -> bool {
    let Some(own) = Quantity::read(value).filter(|own| own.suffix.is_empty()) else { return false };
    let with_unit = Quantity::read(wanted).filter(|other| other.suffix.is_empty()).map(|other| other.number);
    let others = [Unit::Count, Unit::Fraction, Unit::Bytes].map(|unit| unit.parse(wanted).ok());
    others
        .into_iter()
        .chain([with_unit])
        .flatten()
        .any(|number| (number - own.number).abs() <= own.number * 1e-12)
}

/// The full keys with their values, such as `cluster.nodes=100, node.fanout=3`.
impl fmt::Display for Point {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs: Vec<_> = self.pairs().map(|(key, value)| format!("{key}={value}")).collect();
        out.write_str(&pairs.join(", "))
    }
}
