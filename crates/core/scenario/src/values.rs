//! Converts values of settings from and to TOML.

use std::{collections::BTreeSet, sync::Mutex};

use humantime::{format_duration, parse_duration};
use rumormill_protocol::{
    Declared, Range, SettingValue, parse_bytes, parse_count, parse_fraction, parse_number, units, whole,
};
use toml::{Table, Value};

use crate::Rate;

/// The value of a setting. `None` if the type is wrong or the value is out of range.
pub(crate) fn read(range: &Range, value: &Value) -> Option<SettingValue> {
    match (range, value) {
        (Range::Duration { least, most }, Value::String(text)) => {
            let duration = parse_duration(text).ok().filter(|duration| (least..=most).contains(&duration))?;
            Some(SettingValue::Duration(duration))
        }
        (Range::Duration { .. }, Value::Integer(0)) => read(range, &Value::from("0s")),
        (Range::Integer { least, most }, Value::Integer(number)) => {
            let number = u64::try_from(*number).ok().filter(|number| (least..=most).contains(&number))?;
            Some(SettingValue::Integer(number))
        }
        (Range::Numbers(numbers), Value::Integer(number)) => {
            let number = u64::try_from(*number).ok().filter(|number| numbers.contains(number))?;
            Some(SettingValue::Integer(number))
        }
        (Range::Integer { .. } | Range::Numbers(_), Value::String(text)) => {
            let number = parse_count(text).ok().or_else(|| whole(parse_bytes(text).ok()?))?;
            read(range, &Value::Integer(i64::try_from(number).ok()?))
        }
        (Range::Number { most, .. }, Value::String(text)) => {
            let is_fraction = *most <= 1.0;
            let number = if is_fraction { parse_fraction(text) } else { parse_number(text) };
            read(range, &Value::Float(number.ok()?))
        }
        (Range::Number { .. }, Value::Integer(number)) => read(range, &Value::Float(*number as f64)),
        (Range::Number { least, most }, Value::Float(number)) => {
            (least..=most).contains(&number).then_some(SettingValue::Number(*number))
        }
        (Range::Flag, Value::Boolean(flag)) => Some(SettingValue::Flag(*flag)),
        (Range::Rate, Value::String(text)) => {
            Some(SettingValue::Rate(text.parse::<Rate>().ok()?.bits_per_second))
        }
        (Range::OneOf(names), Value::String(text)) => {
            names.iter().find(|(name, _)| name == text).map(|(name, _)| SettingValue::Name(name))
        }
        (Range::Text { most }, Value::String(text)) => {
            let is_valid =
                (1..=*most).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
            if is_valid { intern(text).map(SettingValue::Name) } else { None }
        }
        _ => None,
    }
}

/// The same text with an unlimited lifetime. Each different text stays in memory. `None` if there are too many of them.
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

/// The value in the format of a scenario file.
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

/// The allowed values, as text after "must be".
pub(crate) fn expected_text(range: &Range) -> String {
    match range {
        Range::Duration { least, most } => {
            format!("a duration from \"{}\" to \"{}\"", format_duration(*least), format_duration(*most))
        }
        Range::Integer { least, most } => {
            format!("a whole number from {} to {}", units::count(*least), units::count(*most))
        }
        Range::Number { least, most } => format!("a number from {least} to {most}"),
        Range::Numbers(numbers) => numbers.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or "),
        Range::Flag => "true or false".to_owned(),
        Range::Rate => Rate::WANTED.to_owned(),
        Range::OneOf(names) => {
            let names: Vec<_> = names.iter().map(|(name, _)| format!("\"{name}\"")).collect();
            names.join(" or ")
        }
        Range::Text { most } => format!("a text of 1 to {most} letters, digits and signs without spaces"),
    }
}

/// Maximum length of a scenario's name, which is part of a directory name.
const NAME_BYTES_MAX: usize = 64;

/// Whether a text can be the name of a scenario or a zone.
pub(crate) fn is_name(text: &str) -> bool {
    let bytes = text.as_bytes();
    bytes.first().is_some_and(u8::is_ascii_alphanumeric)
        && bytes.len() <= NAME_BYTES_MAX
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(byte))
}

pub(crate) fn declared<S: Declared>(table: Option<&Table>) -> S {
    S::read(|setting| {
        let set = table.and_then(|table| table.get(setting.name));
        set.and_then(|value| read(&setting.range, value)).unwrap_or_else(setting.default)
    })
}
