//! Splits and edits JSON text without reserializing it.

use rumormill_scenario::ValueFile;
use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

/// Splits an object or an array into names, as written between their quotes, and the text of their values. An array has
/// empty names, and an object may repeat one. It stops at [`ValueFile::MAX_COUNT`] members, so that a file can't allocate
/// gigabytes.
pub(crate) fn members(json: &str) -> serde_json::Result<Vec<(&str, &str)>> {
    let mut deserializer = serde_json::Deserializer::from_str(json);
    let members = deserializer.deserialize_any(Members)?;
    deserializer.end().map(|()| members)
}

struct Members;

impl<'a> Visitor<'a> for Members {
    type Value = Vec<(&'a str, &'a str)>;

    fn expecting(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("an array or object")
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut array: A) -> Result<Self::Value, A::Error> {
        collect(|| Ok(array.next_element::<&RawValue>()?.map(|value| ("", value.get()))))
    }

    fn visit_map<A: MapAccess<'a>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let member = |(name, json): (&'a RawValue, &'a RawValue)| (name.get().trim_matches('"'), json.get());
        collect(|| Ok(object.next_entry()?.map(member)))
    }
}

fn collect<T, E: de::Error>(mut next: impl FnMut() -> Result<Option<T>, E>) -> Result<Vec<T>, E> {
    let mut members = Vec::with_capacity(8);
    while let Some(member) = next()? {
        if members.len() == ValueFile::MAX_COUNT {
            return Err(E::custom("too many values"));
        }
        members.push(member);
    }
    Ok(members)
}

/// Removes the whitespace between tokens. Reserializing would also change key order, numbers and escapes.
pub(crate) fn compact(json: &str) -> String {
    let mut compacted = String::with_capacity(json.len());
    let mut in_string = false;
    let mut is_escaped = false;
    for character in json.chars() {
        if character == '"' && !is_escaped {
            in_string = !in_string;
        }
        is_escaped = character == '\\' && !is_escaped;
        if in_string || !character.is_ascii_whitespace() {
            compacted.push(character);
        }
    }
    compacted
}
