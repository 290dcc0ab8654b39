//! Parsing and formatting of link rates.

use std::{fmt, str::FromStr};

use rumormill_protocol::{
    parse_bytes_per_second,
    settings::{Syntax, value_schema},
    to_integer,
};
use schemars::Schema;
use thiserror::Error;
use toml::Value;

/// A bandwidth limit, written as `"none"` or with a unit, such as `"512kbit"` or `"2.4 kB/s"`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rate {
    /// The limit in bits per second, at least 1,000. `None` for no limit.
    pub bits_per_second: Option<u64>,
}

/// The units in ascending order.
const UNITS: [(&str, u64); 3] = [("kbit", 1_000), ("mbit", 1_000_000), ("gbit", 1_000_000_000)];

/// 1 kbit/s.
const MIN_BITS_PER_SECOND: u64 = 1_000;

/// 1,000 Gbit/s.
const MAX_BITS_PER_SECOND: u64 = 1_000_000_000_000;

impl Rate {
    /// The allowed values in a scenario.
    pub(crate) const EXPECTED: &str =
        "\"none\" or a rate from \"1kbit\" to \"1000gbit\", such as \"10Mbit\" for 10 Mbit/s";
}

/// The error returned when a string is not a valid [`Rate`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("expected {}", Rate::EXPECTED)]
pub struct ParseRateError;

impl FromStr for Rate {
    type Err = ParseRateError;

    fn from_str(text: &str) -> Result<Self, ParseRateError> {
        if text == "none" {
            return Ok(Self::default());
        }

        let bytes = parse_bytes_per_second(text).map_err(|_| ParseRateError)?;
        match to_integer((bytes * 8.0).round()) {
            Some(bits @ MIN_BITS_PER_SECOND..=MAX_BITS_PER_SECOND) => {
                Ok(Self { bits_per_second: Some(bits) })
            }
            _ => Err(ParseRateError),
        }
    }
}

impl Syntax for Rate {
    type Parsed = Self;

    fn read(value: &Value) -> Option<Self> {
        value.as_str()?.parse().ok()
    }

    fn write(rate: Self) -> Value {
        rate.to_string().into()
    }

    fn schema() -> Schema {
        value_schema(&["string"], Self::EXPECTED)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(bits) = self.bits_per_second else { return f.write_str("none") };
        let (unit, factor) =
            UNITS.into_iter().rev().find(|(_, factor)| bits.is_multiple_of(*factor)).unwrap_or(("bit", 1));
        write!(f, "{}{unit}", bits / factor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_round_trips_in_its_largest_unit() {
        for (text, bits, printed) in [
            ("none", None, "none"),
            ("512kbit", Some(512_000), "512kbit"),
            ("10Mbit", Some(10_000_000), "10mbit"),
            ("10 mbit", Some(10_000_000), "10mbit"),
            ("10.0 Mbit/s", Some(10_000_000), "10mbit"),
            ("1.5mbit", Some(1_500_000), "1500kbit"),
            ("2.4 kB/s", Some(19_200), "19200bit"),
            ("3000kbit", Some(3_000_000), "3mbit"),
            ("1000gbit", Some(1_000_000_000_000), "1000gbit"),
        ] {
            let rate: Rate = text.parse().expect(text);
            assert_eq!((rate.bits_per_second, rate.to_string().as_str()), (bits, printed));
            assert_eq!(printed.parse(), Ok(rate));
        }

        for text in
            ["", "10", "0kbit", "-1mbit", "999bit", "10MB", "mbit", "1001gbit", "99999999999999999999gbit"]
        {
            assert!(text.parse::<Rate>().is_err(), "{text}");
        }
    }
}
