//! Units, and how numbers are written. Measured values have 3 significant digits and a scaled unit. Round ones, such
//! as ticks and settings, drop their trailing zeros.
//!
//! Machine-readable output uses base units instead.

use rumormill_protocol::{
    ParseNumberError, parse_bytes, parse_bytes_per_second, parse_fraction, parse_micros, parse_number,
};
use serde::{Deserialize, Serialize};

pub use rumormill_protocol::format_count as count;

/// The placeholder for a value that wasn't measured.
pub const NO_VALUE: &str = "–";

/// Stands for the relative change of a value that used to be 0.
pub const FROM_ZERO: &str = "from 0";

const BYTES: [&str; 6] = [" B", " kB", " MB", " GB", " TB", " PB"];
const RATES: [&str; 6] = [" B/s", " kB/s", " MB/s", " GB/s", " TB/s", " PB/s"];
const BIT_RATES: [&str; 5] = [" bit/s", " kbit/s", " Mbit/s", " Gbit/s", " Tbit/s"];
const TIMES: [&str; 3] = [" µs", " ms", " s"];

/// Enough to tell apart any two latencies, which are whole microseconds.
const MAX_DECIMALS: usize = 6;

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
            Self::Count if value.fract() == 0.0 => count(value as u64),
            Self::Precise => precise(value),
            _ => {
                let (number, suffix) = self.scale(value);
                significant(number) + suffix
            }
        }
    }

    /// Formats a round value, such as a tick or a setting, without trailing zeros.
    pub fn show_short(self, value: f64) -> String {
        match self {
            Self::Fraction => short_percent(value),
            Self::Count | Self::Plain | Self::Precise => short_number(value),
            _ => short(self.scale(value)),
        }
    }

    /// Formats a limit with all of its digits, and no trailing zeros.
    pub fn show_exact(self, value: f64) -> String {
        let (number, suffix) = self.scale(value);
        format!("{}{suffix}", round(number, MAX_DECIMALS))
    }

    /// Like [`show`](Self::show), with as many more digits as it takes to stay on the same side of `limit`.
    pub fn show_against(self, value: f64, limit: f64) -> String {
        let (number, suffix) = self.scale(value);
        let scaled_limit = round(limit * number / value, MAX_DECIMALS);
        let is_clear =
            |decimals| round(number, decimals).partial_cmp(&scaled_limit) == value.partial_cmp(&limit);
        match (decimals(number)..=MAX_DECIMALS).find(|&decimals| is_clear(decimals)) {
            Some(needed) if needed > decimals(number) => format!("{number:.needed$}{suffix}"),
            _ => self.show(value),
        }
    }

    /// The number to print for a value, and what follows it.
    fn scale(self, value: f64) -> (f64, &'static str) {
        match self {
            Self::Bytes => scale(value, &BYTES),
            Self::Rate => scale(value, &RATES),
            Self::Micros => scale(value.round().max(0.0), &TIMES),
            Self::Seconds => Self::Micros.scale(value * 1e6),
            Self::Fraction => (100.0 * value, "%"),
            Self::Count | Self::Plain | Self::Precise => (value, ""),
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

/// Bytes in decimal units: `57.0 B`, `1.23 kB`, `4.00 MB`.
pub fn bytes(bytes: f64) -> String {
    Unit::Bytes.show(bytes)
}

/// Bytes per second: `1.23 kB/s`.
pub fn bytes_per_second(rate: f64) -> String {
    Unit::Rate.show(rate)
}

/// Bytes per second as bits per second: `9.84 kbit/s`.
pub fn bits_per_second(bytes_per_second: f64) -> String {
    let (number, suffix) = scale(8.0 * bytes_per_second, &BIT_RATES);
    significant(number) + suffix
}

/// A duration: `85.0 µs`, `1.23 ms`, `61.4 s`.
pub fn duration_us(us: u64) -> String {
    Unit::Micros.show(us as f64)
}

/// Seconds: `0 s`, `1.50 s`, `30.0 s`.
pub fn seconds(seconds: f64) -> String {
    significant(seconds) + " s"
}

/// A fraction as a percentage: `12.3%`.
pub fn percent(fraction: f64) -> String {
    Unit::Fraction.show(fraction)
}

/// A relative change in percent: `+12.3%`.
pub fn change(fraction: f64) -> String {
    format!("{}{}", if fraction > 0.0 { "+" } else { "" }, percent(fraction))
}

/// A unitless number with 3 significant digits and at most 3 decimals. The integer part is always shown in
/// full.
pub fn significant(value: f64) -> String {
    if value == 0.0 { "0".to_owned() } else { format!("{value:.*}", decimals(value)) }
}

fn decimals(value: f64) -> usize {
    // The cutoffs sit where rounding would add a digit: 9.996 becomes 10.0, not 10.00.
    match value.abs() {
        small if small < 0.9995 => 3,
        ones if ones < 9.995 => 2,
        tens if tens < 99.95 => 1,
        _ => 0,
    }
}

fn round(value: f64, decimals: usize) -> f64 {
    let scale = 10.0_f64.powi(decimals as i32);
    (value * scale).round_ties_even() / scale
}

fn short((number, suffix): (f64, &str)) -> String {
    if number == 0.0 { "0".to_owned() } else { format!("{}{suffix}", round(number, decimals(number))) }
}

/// A unitless number with 4 significant digits and at most 4 decimals, in scientific notation below 0.001.
pub fn precise(value: f64) -> String {
    match value.abs() {
        0.0 => "0".to_owned(),
        small if small < 0.001 => format!("{value:.1e}"),
        ones if ones < 1.0 => format!("{value:.4}"),
        ones if ones < 10.0 => format!("{value:.3}"),
        tens if tens < 100.0 => format!("{value:.2}"),
        _ => format!("{value:.1}"),
    }
}

/// Converts a value to the largest unit in which it is at least 1. Each unit is 1,000 times the previous one.
fn scale(mut value: f64, units: &[&'static str]) -> (f64, &'static str) {
    let mut unit = 0;
    // 999.6 would be rounded to four digits, so the next unit is used.
    while value.abs() >= 999.5 && unit + 1 < units.len() {
        value /= 1_000.0;
        unit += 1;
    }
    (value, units[unit])
}

/// Formats up to four significant digits, or an integer from 1,000 up: `0.0167`, `2.5`, `10,000`.
pub fn short_number(number: f64) -> String {
    if number >= 1_000.0 {
        return count(number.round() as u64);
    }
    format!("{number:.3e}").parse().unwrap_or(number).to_string()
}

/// Bytes without trailing zeros: `57 B`, `4 MB`.
pub fn short_bytes(value: f64) -> String {
    Unit::Bytes.show_short(value)
}

/// Bits per second without trailing zeros: `10 Mbit/s`.
pub fn short_bits(rate: f64) -> String {
    short(scale(rate, &BIT_RATES))
}

/// Seconds in a suitable unit, without trailing zeros: `250 ms`.
pub fn time(seconds: f64) -> String {
    Unit::Seconds.show_short(seconds)
}

/// Like [`time`], but in hours or days if it is that long.
pub fn age(seconds: f64) -> String {
    match seconds / 3_600.0 {
        ..1.0 => time(seconds),
        24.0 => "1 day".to_owned(),
        hours @ ..48.0 => format!("{} h", short_number(hours)),
        hours => format!("{} days", short_number(hours / 24.0)),
    }
}

/// A fraction as a percentage without trailing zeros: `99.9%`.
pub fn short_percent(fraction: f64) -> String {
    // The longest percentile axis ends at 99.9999%, which needs at least four decimals.
    format!("{}%", round(100.0 * fraction, 5))
}

/// A write rate without its unit: `2.5`, `1,200`.
pub fn write_rate(per_second: f64) -> String {
    if per_second >= 100.0 {
        count(per_second.round() as u64)
    } else {
        let scale = if per_second < 1.0 { 100.0 } else { 10.0 };
        ((per_second * scale).round() / scale).to_string()
    }
}

/// A write rate with its unit: `1 write/s`, `1,200 writes/s`.
pub fn writes_per_second(per_second: f64) -> String {
    format!("{} {}/s", write_rate(per_second), if per_second == 1.0 { "write" } else { "writes" })
}

/// A count with its noun, such as `1 packet was` or `1,200 packets were`.
pub fn pluralize(number: u64, singular: &str, plural: &str) -> String {
    format!("{} {}", count(number), if number == 1 { singular } else { plural })
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::{format_count, parse_count};

    use super::*;

    #[test]
    fn bytes_have_three_digits_and_a_suitable_unit() {
        for (value, text) in [
            (0.0, "0 B"),
            (0.25, "0.250 B"),
            (57.0, "57.0 B"),
            (999.4, "999 B"),
            (999.6, "1.00 kB"),
            (1_234.0, "1.23 kB"),
            (9_996.0, "10.0 kB"),
            (99_960.0, "100 kB"),
            (2.5e6, "2.50 MB"),
            (-42.0, "-42.0 B"),
            (3.2e18, "3200 PB"),
        ] {
            assert_eq!(bytes(value), text);
        }
    }

    #[test]
    fn a_byte_is_eight_bits() {
        assert_eq!(bits_per_second(125_000.0), "1.00 Mbit/s");
        assert_eq!(bytes_per_second(125_000.0), "125 kB/s");
    }

    #[test]
    fn seconds_are_the_largest_unit_of_time() {
        for (us, text) in [
            (0, "0 µs"),
            (85, "85.0 µs"),
            (1_234, "1.23 ms"),
            (999_900, "1.00 s"),
            (90_000_000, "90.0 s"),
            (7_200_000_000, "7200 s"),
        ] {
            assert_eq!(duration_us(us), text);
        }
    }

    #[test]
    fn counts_are_grouped_by_thousands() {
        for (number, text) in [(0, "0"), (999, "999"), (1_000, "1,000"), (12_345_678, "12,345,678")] {
            assert_eq!(count(number), text);
        }
    }

    #[test]
    fn fractions_are_shown_as_percentages() {
        assert_eq!(percent(0.1234), "12.3%");
        assert_eq!(percent(1.0), "100%");
        assert_eq!(percent(0.0004), "0.040%");
    }

    #[test]
    fn formatted_numbers_round_trip() {
        for count in [0, 999, 1_000, 12_345_678, u64::MAX] {
            assert_eq!(parse_count(&format_count(count)), Ok(count));
        }

        for value in [0.0, 0.25, 57.0, 1_230.0, 4.5e6, 7.5e9, 2.5e12, 3e15] {
            assert_eq!(parse_bytes(&bytes(value)), Ok(value));
            assert_eq!(parse_bytes_per_second(&bytes_per_second(value)), Ok(value));
            assert_eq!(parse_bytes_per_second(&bits_per_second(value)), Ok(value));
            assert_eq!(parse_number(&significant(value)), Ok(value));
        }
        for value in [-0.5, 0.0, 0.000_4, 0.123, 1.0] {
            assert_eq!(parse_fraction(&percent(value)), Ok(value));
            assert_eq!(parse_fraction(&change(value)), Ok(value));
            assert_eq!(parse_number(&precise(value)), Ok(value));
        }
    }

    #[test]
    fn a_value_gets_enough_digits_to_differ_from_its_limit() {
        for (unit, value, limit, expected) in [
            (Unit::Fraction, 0.999_71, 1.0, "99.97%"),
            (Unit::Seconds, 0.010_007, 0.01, "10.01 ms"),
            (Unit::Seconds, 0.999_9, 1.0, "0.9999 s"),
            (Unit::Rate, 1_234.0, 1_232.0, "1.234 kB/s"),
            (Unit::Seconds, 0.01, 0.01, "10.0 ms"),
            (Unit::Count, 0.0, 3.0, "0"),
        ] {
            assert_eq!(unit.show_against(value, limit), expected);
        }
    }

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
