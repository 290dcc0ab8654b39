//! Conversions between setting values and TOML.

use std::{collections::BTreeSet, sync::Mutex};

use humantime::{format_duration, parse_duration};
use rumormill_protocol::{
    DeclaredSettings, Range, SettingValue, parse_bytes, parse_count, parse_fraction, parse_number,
    to_integer, units,
};
use toml::{Table, Value};

use crate::{Rate, keys::list};

/// Parses a setting's value. Returns `None` if it has the wrong type or is out of range.
pub(crate) fn read(range: &Range, value: &Value) -> Option<SettingValue> {
    match (range, value) {
        (Range::Duration { min, max }, Value::String(text)) => {
            let duration = parse_duration(text).ok().filter(|duration| (min..=max).contains(&duration))?;
            Some(SettingValue::Duration(duration))
        }
        (Range::Duration { .. }, Value::Integer(0)) => read(range, &Value::from("0s")),
        (Range::Integer { min, max }, Value::Integer(number)) => {
            let number = u64::try_from(*number).ok().filter(|number| (min..=max).contains(&number))?;
            Some(SettingValue::Integer(number))
        }
        (Range::Numbers(numbers), Value::Integer(number)) => {
            let number = u64::try_from(*number).ok().filter(|number| numbers.contains(number))?;
            Some(SettingValue::Integer(number))
        }
        (Range::Integer { .. } | Range::Numbers(_), Value::String(text)) => {
            let number = parse_count(text).ok().or_else(|| to_integer(parse_bytes(text).ok()?))?;
            read(range, &Value::Integer(i64::try_from(number).ok()?))
        }
        (Range::Number { max, .. }, Value::String(text)) => {
            let is_fraction = *max <= 1.0;
            let number = if is_fraction { parse_fraction(text) } else { parse_number(text) };
            read(range, &Value::Float(number.ok()?))
        }
        (Range::Number { .. }, Value::Integer(number)) => read(range, &Value::Float(*number as f64)),
        (Range::Number { min, max }, Value::Float(number)) => {
            (min..=max).contains(&number).then_some(SettingValue::Number(*number))
        }
        (Range::Flag, Value::Boolean(flag)) => Some(SettingValue::Flag(*flag)),
        (Range::Rate, Value::String(text)) => {
            Some(SettingValue::Rate(text.parse::<Rate>().ok()?.bits_per_second))
        }
        (Range::OneOf(names), Value::String(text)) => {
            names.iter().find(|(name, _)| name == text).map(|(name, _)| SettingValue::Name(name))
        }
        (Range::Text { max }, Value::String(text)) => {
            let is_valid =
                (1..=*max).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
            if is_valid { intern(text).map(SettingValue::Name) } else { None }
        }
        _ => None,
    }
}

/// Interns a string by leaking it. Returns `None` once the pool is full.
fn intern(text: &str) -> Option<&'static str> {
    const TEXTS_MAX: usize = 1 << 16;
    static TEXTS: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());

    let mut texts = TEXTS.lock().expect("no thread panics with this lock");
    if let Some(known) = texts.get(text) {
        return Some(known);
    }
    if texts.len() >= TEXTS_MAX {
        return None;
    }

    let text = Box::leak(Box::from(text));
    texts.insert(text);
    Some(text)
}

pub(crate) fn to_toml_value(value: SettingValue) -> Value {
    match value {
        SettingValue::Duration(duration) => format_duration(duration).to_string().into(),
        SettingValue::Integer(number) => Value::Integer(i64::try_from(number).unwrap_or(i64::MAX)),
        SettingValue::Number(number) => number.into(),
        SettingValue::Flag(flag) => flag.into(),
        SettingValue::Rate(bits_per_second) => Rate { bits_per_second }.to_string().into(),
        SettingValue::Name(name) => name.into(),
    }
}

/// Describes the valid values, phrased to follow "expected".
pub(crate) fn expected_text(range: &Range) -> String {
    match range {
        Range::Duration { min, max } => {
            format!("a duration from \"{}\" to \"{}\"", format_duration(*min), format_duration(*max))
        }
        Range::Integer { min, max } => {
            format!("an integer from {} to {}", units::count(*min), units::count(*max))
        }
        Range::Number { min, max } if *max <= 1.0 => {
            format!("a number from {min} to {max}, or a percentage such as \"5%\"")
        }
        Range::Number { min, max } => format!("a number from {min} to {max}"),
        Range::Numbers(numbers) => list(&numbers.iter().map(ToString::to_string).collect::<Vec<_>>(), "or"),
        Range::Flag => "true or false".to_owned(),
        Range::Rate => Rate::EXPECTED.to_owned(),
        Range::OneOf(names) => {
            let names: Vec<_> = names.iter().map(|(name, _)| format!("\"{name}\"")).collect();
            list(&names, "or")
        }
        Range::Text { max } => format!("a string of 1 to {max} printable ASCII characters without spaces"),
    }
}

/// Maximum length of a scenario's name, which is part of a directory name.
const NAME_BYTES_MAX: usize = 64;

/// Whether `text` is a valid scenario or zone name.
pub(crate) fn is_name(text: &str) -> bool {
    let bytes = text.as_bytes();
    bytes.first().is_some_and(u8::is_ascii_alphanumeric)
        && bytes.len() <= NAME_BYTES_MAX
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(byte))
}

pub(crate) fn declared<S: DeclaredSettings>(table: Option<&Table>) -> S {
    S::read(|setting| {
        let set = table.and_then(|table| table.get(setting.name));
        set.and_then(|value| read(&setting.range, value)).unwrap_or_else(setting.default)
    })
}
