//! JSON for tests of a file format, and for output that has no type to be read into.

use std::{collections::BTreeMap, fmt, ops::Index};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Unlike a [`Value`], this panics if it is indexed with a key or position that it lacks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Json {
    Object(BTreeMap<String, Json>),
    List(Vec<Json>),
    Scalar(Value),
}

impl Json {
    #[track_caller]
    pub(crate) fn parse(text: impl AsRef<[u8]>) -> Self {
        match serde_json::from_slice(text.as_ref()) {
            Ok(json) => json,
            Err(error) => panic!("{error} in {}", String::from_utf8_lossy(text.as_ref())),
        }
    }

    /// The value of a key that may be absent.
    #[track_caller]
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        let Self::Object(fields) = self else { panic!("expected an object, found {self}") };
        fields.get(key)
    }

    #[track_caller]
    pub(crate) fn items(&self) -> &[Self] {
        let Self::List(items) = self else { panic!("expected a list, found {self}") };
        items
    }

    #[track_caller]
    pub(crate) fn text(&self) -> &str {
        let Self::Scalar(Value::String(text)) = self else { panic!("expected a string, found {self}") };
        text
    }

    #[track_caller]
    pub(crate) fn number(&self) -> f64 {
        let Self::Scalar(Value::Number(number)) = self else { panic!("expected a number, found {self}") };
        number.as_f64().expect("JSON numbers are finite")
    }
}

impl Index<&str> for Json {
    type Output = Self;

    #[track_caller]
    fn index(&self, key: &str) -> &Self {
        let Some(value) = self.get(key) else { panic!("no key `{key}` in {self}") };
        value
    }
}

impl Index<usize> for Json {
    type Output = Self;

    #[track_caller]
    fn index(&self, position: usize) -> &Self {
        let Some(item) = self.items().get(position) else { panic!("no item {position} in {self}") };
        item
    }
}

/// Compares with a string, a number, a Boolean or the result of `json!`.
impl<T> PartialEq<T> for Json
where
    Value: PartialEq<T>,
{
    fn eq(&self, other: &T) -> bool {
        serde_json::to_value(self).expect("plain data") == *other
    }
}

impl fmt::Display for Json {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        serde_json::to_value(self).expect("plain data").fmt(out)
    }
}
