//! Adapters for `#[serde(with)]` that accept units, as in `"10k"` or `"5%"`, and enforce inclusive ranges.

use std::{any::type_name, borrow::Cow, marker::PhantomData, time::Duration};

use humantime::format_duration;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use toml::Value;

use crate::{
    format_count, parse_bytes, parse_count, parse_duration, parse_fraction, parse_number, to_integer,
};

/// An integer, which may be written as a count such as `"10k"` or a size such as `"1kB"`.
pub type Integer<const MIN: usize, const MAX: usize, T = usize> = As<IntegerIn<MIN, MAX, T>>;
/// An [`Integer`] that counts bytes.
pub type ByteSize<const MIN: usize, const MAX: usize> = As<BytesIn<MIN, MAX>>;
/// A real number.
pub type Number<const MIN: u32, const MAX: u32> = As<NumberIn<MIN, MAX>>;
/// A number from 0 to 1, which may be written as a percentage.
pub type Fraction = As<FractionFrom<0>>;
/// A duration, with its bounds in milliseconds.
pub type Span<const MIN_MS: u64, const MAX_MS: u64> = As<DurationIn<MIN_MS, MAX_MS>>;
/// A duration from 1 ms to one day.
pub type Interval = Span<1, DAY>;

/// One second, as a bound of a [`Span`].
pub const SECOND: u64 = 1_000;
/// One minute, as a bound of a [`Span`].
pub const MINUTE: u64 = 60 * SECOND;
/// One hour, as a bound of a [`Span`].
pub const HOUR: u64 = 60 * MINUTE;
/// One day, as a bound of a [`Span`].
pub const DAY: u64 = 24 * HOUR;

/// The schema keyword that describes the valid values, phrased to follow "expected".
pub const EXPECTED: &str = "x-expected";

/// The schema keyword that holds a [`KeyUnit`].
pub const UNIT: &str = "x-unit";

/// What a key's bare numbers measure. Durations and link rates need none, because their values spell it out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum KeyUnit {
    /// A size in bytes.
    Bytes,
    /// A fraction, where 1 is 100%.
    Fraction,
}

/// How a value is written in a scenario.
pub trait Syntax {
    /// The type of the field.
    type Parsed;

    /// The unit in which reports show the value.
    const UNIT: Option<KeyUnit> = None;

    /// Returns `None` if the value is malformed or out of range.
    fn read(value: &Value) -> Option<Self::Parsed>;

    /// The inverse of [`read`](Self::read).
    fn write(parsed: Self::Parsed) -> Value;

    /// Describes the valid values, usually with [`value_schema`] or [`choice_schema`].
    fn schema() -> Schema;
}

/// Adapts a [`Syntax`] to `#[serde(with)]`. The field may also be an `Option`.
pub struct As<S>(PhantomData<S>);

impl<S: Syntax> As<S> {
    #[doc(hidden)]
    pub fn deserialize<'de, T: From<S::Parsed>, D: Deserializer<'de>>(input: D) -> Result<T, D::Error> {
        S::read(&Value::deserialize(input)?).map(T::from).ok_or_else(|| D::Error::custom("invalid value"))
    }

    #[doc(hidden)]
    pub fn serialize<T: Clone + Into<Option<S::Parsed>>, O: Serializer>(
        field: &T,
        output: O,
    ) -> Result<O::Ok, O::Error> {
        field.clone().into().map(S::write).serialize(output)
    }
}

impl<S: Syntax> JsonSchema for As<S> {
    fn schema_name() -> Cow<'static, str> {
        type_name::<S>().into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let mut schema = S::schema();
        if let Some(unit) = S::UNIT {
            schema.ensure_object().append(json_schema!({ UNIT: unit }).ensure_object());
        }
        schema
    }
}

/// The schema of a value that has one of these JSON types.
pub fn value_schema(types: &[&str], expected: &str) -> Schema {
    json_schema!({ "type": types, EXPECTED: expected })
}

/// The schema of a choice among `(name, description)` pairs.
pub fn choice_schema<'a>(choices: impl IntoIterator<Item = (&'a str, &'a str)>) -> Schema {
    let choices =
        choices.into_iter().map(|(name, text)| json_schema!({ "const": name, "description": text }));
    json_schema!({ "oneOf": choices.collect::<Vec<_>>() })
}

fn range_schema(kind: &str, min: f64, max: f64, expected: &str) -> Schema {
    json_schema!({ "type": [kind, "string"], "minimum": min, "maximum": max, EXPECTED: expected })
}

/// The syntax of an [`Integer`].
pub struct IntegerIn<const MIN: usize, const MAX: usize, T = usize>(PhantomData<T>);

impl<const MIN: usize, const MAX: usize, T: TryFrom<u64> + TryInto<i64>> Syntax for IntegerIn<MIN, MAX, T> {
    type Parsed = T;

    fn read(value: &Value) -> Option<T> {
        let number = match value {
            Value::String(text) => parse_count(text).ok().or_else(|| to_integer(parse_bytes(text).ok()?))?,
            other => u64::try_from(other.as_integer()?).ok()?,
        };
        T::try_from(number).ok().filter(|_| (MIN as u64..=MAX as u64).contains(&number))
    }

    fn write(number: T) -> Value {
        Value::Integer(number.try_into().unwrap_or(i64::MAX))
    }

    fn schema() -> Schema {
        let expected =
            format!("an integer from {} to {}", format_count(MIN as u64), format_count(MAX as u64));
        range_schema("integer", MIN as f64, MAX as f64, &expected)
    }
}

/// The syntax of a [`ByteSize`].
pub struct BytesIn<const MIN: usize, const MAX: usize>;

impl<const MIN: usize, const MAX: usize> Syntax for BytesIn<MIN, MAX> {
    type Parsed = usize;

    const UNIT: Option<KeyUnit> = Some(KeyUnit::Bytes);

    fn read(value: &Value) -> Option<usize> {
        IntegerIn::<MIN, MAX>::read(value)
    }

    fn write(bytes: usize) -> Value {
        IntegerIn::<MIN, MAX>::write(bytes)
    }

    fn schema() -> Schema {
        IntegerIn::<MIN, MAX>::schema()
    }
}

/// The syntax of a [`Number`].
pub struct NumberIn<const MIN: u32, const MAX: u32>;

impl<const MIN: u32, const MAX: u32> Syntax for NumberIn<MIN, MAX> {
    type Parsed = f64;

    fn read(value: &Value) -> Option<f64> {
        let number = as_float(value).or_else(|| parse_number(value.as_str()?).ok());
        number.filter(|number| (f64::from(MIN)..=f64::from(MAX)).contains(number))
    }

    fn write(number: f64) -> Value {
        number.into()
    }

    fn schema() -> Schema {
        range_schema("number", MIN.into(), MAX.into(), &format!("a number from {MIN} to {MAX}"))
    }
}

/// The syntax of a [`Fraction`], with any lower bound.
pub struct FractionFrom<const MIN_PERCENT: i32>;

impl<const MIN_PERCENT: i32> Syntax for FractionFrom<MIN_PERCENT> {
    type Parsed = f64;

    const UNIT: Option<KeyUnit> = Some(KeyUnit::Fraction);

    fn read(value: &Value) -> Option<f64> {
        let number = as_float(value).or_else(|| parse_fraction(value.as_str()?).ok());
        number.filter(|number| (f64::from(MIN_PERCENT) / 100.0..=1.0).contains(number))
    }

    fn write(number: f64) -> Value {
        number.into()
    }

    fn schema() -> Schema {
        let min = f64::from(MIN_PERCENT) / 100.0;
        range_schema("number", min, 1.0, &format!("a number from {min} to 1, or a percentage such as \"5%\""))
    }
}

fn as_float(value: &Value) -> Option<f64> {
    value.as_float().or(value.as_integer().map(|number| number as f64))
}

/// The syntax of a [`Span`]. Only 0 needs no unit.
pub struct DurationIn<const MIN_MS: u64, const MAX_MS: u64>;

impl<const MIN_MS: u64, const MAX_MS: u64> Syntax for DurationIn<MIN_MS, MAX_MS> {
    type Parsed = Duration;

    fn read(value: &Value) -> Option<Duration> {
        let duration = match value {
            Value::Integer(0) => Duration::ZERO,
            other => parse_duration(other.as_str()?).ok()?,
        };
        (Duration::from_millis(MIN_MS)..=Duration::from_millis(MAX_MS))
            .contains(&duration)
            .then_some(duration)
    }

    fn write(duration: Duration) -> Value {
        format_duration(duration).to_string().into()
    }

    fn schema() -> Schema {
        let [min, max] = [MIN_MS, MAX_MS].map(Duration::from_millis).map(Self::write);
        range_schema("integer", 0.0, 0.0, &format!("a duration from {min} to {max}"))
    }
}

/// The syntax of an [`Interval`] that may be `"none"`.
pub struct OptionalInterval;

impl Syntax for OptionalInterval {
    type Parsed = Option<Duration>;

    fn read(value: &Value) -> Option<Option<Duration>> {
        if value.as_str() == Some("none") { Some(None) } else { DurationIn::<1, DAY>::read(value).map(Some) }
    }

    fn write(interval: Option<Duration>) -> Value {
        interval.map_or_else(|| "none".into(), DurationIn::<1, DAY>::write)
    }

    fn schema() -> Schema {
        value_schema(&["string"], r#""none", or a duration from "1ms" to "1day""#)
    }
}
