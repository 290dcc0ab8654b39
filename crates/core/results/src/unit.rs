//! Metric units, which determine how a value is formatted and parsed.

use rumormill_protocol::{
    ParseNumberError, parse_bytes, parse_bytes_per_second, parse_fraction, parse_micros, parse_number,
};
use serde::{Deserialize, Serialize};

use crate::units;

/// The unit of a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Unit {
    /// Bytes.
    Bytes,
    /// Bytes per second.
    Rate,
    /// Microseconds, as in the samples of a histogram.
    Micros,
    /// Seconds.
    Seconds,
    /// A count, or a mean of counts.
    Count,
    /// A fraction from 0 to 1.
    Fraction,
    /// A number with 3 significant digits.
    Plain,
    /// A number with 4 significant digits.
    Precise,
}

impl Unit {
    /// Formats `value` in human-readable form.
    pub fn show(self, value: f64) -> String {
        match self {
            Self::Bytes => units::bytes(value),
            Self::Rate => units::bytes_per_second(value),
            Self::Micros => units::duration_us(value.round() as u64),
            Self::Seconds => Self::Micros.show(value * 1e6),
            Self::Count if value.fract() == 0.0 => units::count(value as u64),
            Self::Fraction => units::percent(value),
            Self::Count | Self::Plain => units::significant(value),
            Self::Precise => units::precise(value),
        }
    }

    /// Parses a number with its unit, such as `15s`, `1.5 kB/s`, `10%` or `3`.
    ///
    /// # Errors
    /// Fails if `text` is not a number or has the wrong unit.
    pub fn parse(self, text: &str) -> Result<f64, ParseNumberError> {
        match self {
            Self::Bytes => parse_bytes(text),
            Self::Rate => parse_bytes_per_second(text),
            Self::Micros => parse_micros(text),
            Self::Seconds => parse_micros(text).map(|micros| micros / 1e6),
            Self::Fraction => parse_fraction(text),
            Self::Count | Self::Plain | Self::Precise => parse_number(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_parsed_into_base_units() {
        for (unit, text, expected) in [
            (Unit::Micros, "15s", 15e6),
            (Unit::Micros, "2.5 ms", 2_500.0),
            (Unit::Rate, "1.5 kB/s", 1_500.0),
            (Unit::Seconds, "2 min 5 s", 125.0),
            (Unit::Rate, "10 Mbit/s", 1_250_000.0),
            (Unit::Fraction, "10%", 0.1),
            (Unit::Count, "0", 0.0),
        ] {
            assert!(unit.parse(text).is_ok_and(|value| (value - expected).abs() < 1e-9), "{text}");
        }

        for (unit, text) in
            [(Unit::Micros, "15"), (Unit::Rate, "3 kB"), (Unit::Count, "many"), (Unit::Fraction, "")]
        {
            assert!(unit.parse(text).is_err(), "{text}");
        }

        let error = Unit::Seconds.parse("3").expect_err("the unit is missing").to_string();
        assert!(error.contains("\"3\""), "{error}");
        assert!(error.contains("3ms"), "{error}");
    }

    #[test]
    fn formatted_values_round_trip() {
        for (unit, value) in [
            (Unit::Bytes, 1_230.0),
            (Unit::Rate, 45.6e6),
            (Unit::Micros, 12_300.0),
            (Unit::Seconds, 30.0),
            (Unit::Fraction, 0.0123),
            (Unit::Micros, 85.0),
            (Unit::Count, 12.0),
            (Unit::Count, 12_345.0),
            (Unit::Precise, 0.000_2),
        ] {
            let read = unit.parse(&unit.show(value)).expect("a shown value");
            assert!((read / value - 1.0).abs() < 1e-9, "{value}: {read}");
        }
    }
}
