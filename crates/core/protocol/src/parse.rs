//! Parsers for human-readable quantities, including the output of `rumormill_results::units`.
//!
//! A comma is a thousands separator only when followed by exactly three digits, as in `10,000`. The space
//! before a unit is optional.

use humantime::DurationError;
use std::time::Duration;
use thiserror::Error;

/// The error returned when a string is not a quantity of the expected kind.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("\"{text}\" is not {expected}")]
pub struct ParseNumberError {
    text: String,
    expected: &'static str,
}

impl ParseNumberError {
    fn new(text: &str, expected: &'static str) -> Self {
        Self { text: text.to_owned(), expected }
    }
}

/// A unit suffix worth `factor` × 10^`exponent` base units.
#[derive(Clone, Copy)]
struct Suffix {
    name: &'static str,
    exponent: i32,
    factor: f64,
}

impl Suffix {
    const fn decimal(name: &'static str, exponent: i32) -> Self {
        Self { name, exponent, factor: 1.0 }
    }

    const fn times(name: &'static str, factor: f64) -> Self {
        Self { name, exponent: 0, factor }
    }
}

const NUMBER: &[Suffix] =
    &[Suffix::decimal("", 0), Suffix::decimal("k", 3), Suffix::decimal("M", 6), Suffix::decimal("G", 9)];

const FRACTION: &[Suffix] = &[Suffix::decimal("", 0), Suffix::decimal("%", -2)];

const BYTES: &[Suffix] = &[
    Suffix::decimal("B", 0),
    Suffix::decimal("kB", 3),
    Suffix::decimal("MB", 6),
    Suffix::decimal("GB", 9),
    Suffix::decimal("TB", 12),
    Suffix::decimal("PB", 15),
    Suffix::times("KiB", 1_024.0),
    Suffix::times("MiB", 1_048_576.0),
    Suffix::times("GiB", 1_073_741_824.0),
];

/// Lowercase, because the input is lowercased before matching.
const BITS: &[Suffix] = &[
    Suffix::decimal("bit", 0),
    Suffix::decimal("kbit", 3),
    Suffix::decimal("mbit", 6),
    Suffix::decimal("gbit", 9),
    Suffix::decimal("tbit", 12),
];

/// Time units, relative to one microsecond.
const MICROS: &[Suffix] =
    &[Suffix::decimal("us", 0), Suffix::decimal("µs", 0), Suffix::decimal("ms", 3), Suffix::decimal("s", 6)];

/// 2^53, up to which an `f64` represents every integer exactly.
const MAX_INTEGER: f64 = 9_007_199_254_740_992.0;

/// Parses an integer such as `10000`, `10,000`, `10k` or `1.5M`.
///
/// # Errors
/// Fails unless `text` is a non-negative integer.
pub fn parse_count(text: &str) -> Result<u64, ParseNumberError> {
    let exact = strip_thousands_separators(text.trim()).and_then(|digits| digits.parse().ok());
    let count = exact.or_else(|| to_integer(with_suffix(text, NUMBER)?));
    count.ok_or_else(|| ParseNumberError::new(text, "an integer such as 100, 10,000 or 10k"))
}

/// Parses a number such as `0.5`, `10,000`, `10k` or `1.5M`.
///
/// # Errors
/// Fails unless `text` is a finite number.
pub fn parse_number(text: &str) -> Result<f64, ParseNumberError> {
    with_suffix(text, NUMBER)
        .ok_or_else(|| ParseNumberError::new(text, "a number such as 0.5, 10,000 or 10k"))
}

/// Parses a fraction or percentage such as `0.05` or `5%`.
///
/// # Errors
/// Fails unless `text` is a finite number.
pub fn parse_fraction(text: &str) -> Result<f64, ParseNumberError> {
    with_suffix(text, FRACTION).ok_or_else(|| ParseNumberError::new(text, "a fraction such as 3% or 0.03"))
}

/// Parses a size such as `1kB`, `1.5 MB` or `64 KiB` into bytes, ignoring case.
///
/// # Errors
/// Fails unless `text` is a number followed by a size unit.
pub fn parse_bytes(text: &str) -> Result<f64, ParseNumberError> {
    with_matching_suffix(text, BYTES, str::eq_ignore_ascii_case)
        .ok_or_else(|| ParseNumberError::new(text, "a size such as 3B, 3kB or 3MB"))
}

/// Parses a data rate such as `2.4 kB/s`, `10 Mbit/s` or `10mbit` into bytes per second.
///
/// # Errors
/// Fails unless `text` is a number followed by a rate unit.
pub fn parse_bytes_per_second(text: &str) -> Result<f64, ParseNumberError> {
    let amount = text.trim().strip_suffix("/s");
    let bytes = amount.and_then(|amount| with_suffix(amount, BYTES));
    let bits = with_suffix(&amount.unwrap_or(text).to_lowercase(), BITS);
    let rate = bytes.or(bits.map(|bits| bits / 8.0));
    rate.ok_or_else(|| ParseNumberError::new(text, "a data rate such as 3B/s, 3kB/s or 3Mbit/s"))
}

/// Converts a float to an integer, or returns `None` if it is fractional, negative or above 2^53.
pub fn to_integer(number: f64) -> Option<u64> {
    (number.fract() == 0.0 && (0.0..=MAX_INTEGER).contains(&number)).then_some(number as u64)
}

/// Parses a finite number with one of these units, and returns it in the base unit.
fn with_suffix(text: &str, suffixes: &[Suffix]) -> Option<f64> {
    with_matching_suffix(text, suffixes, str::eq)
}

fn with_matching_suffix(text: &str, suffixes: &[Suffix], matches: fn(&str, &str) -> bool) -> Option<f64> {
    let text = text.trim();
    let (digits, unit) = text.split_at(text.trim_end_matches(|c: char| !c.is_ascii_digit()).len());
    let suffix = suffixes.iter().find(|suffix| matches(suffix.name, unit.trim_start()))?;
    let number: f64 = strip_thousands_separators(digits)?.parse().ok()?;

    // Let the float parser apply the exponent so that 0.7% equals 0.007. Multiplying would round twice.
    let scaled: f64 = format!("{number}e{}", suffix.exponent).parse().ok()?;
    let value = scaled * suffix.factor;
    if value.is_finite() { Some(value) } else { None }
}

/// Returns `None` if a comma is misplaced, as in `1,5`, `0,500` or `100,1000`.
fn strip_thousands_separators(number: &str) -> Option<String> {
    let Some((first, rest)) = number.split_once(',') else { return Some(number.to_owned()) };
    let (groups, fraction) = rest.split_once('.').unwrap_or((rest, ""));
    let first = first.trim_start_matches(['+', '-']);
    let is_grouped = (1..=3).contains(&first.len())
        && !first.starts_with('0')
        && is_digits(first)
        && groups.split(',').all(|group| group.len() == 3 && is_digits(group))
        && is_digits(fraction);
    is_grouped.then(|| number.replace(',', ""))
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Parses a duration such as `1m 30s`.
///
/// # Errors
/// If the text is malformed or the duration is too long.
pub fn parse_duration(text: &str) -> Result<Duration, DurationError> {
    // humantime panics if the parts add up to exactly 2⁶⁴ seconds, which takes more digits than this.
    const MAX_DIGITS: usize = 21;
    if text.bytes().filter(u8::is_ascii_digit).count() > MAX_DIGITS {
        return Err(DurationError::NumberOverflow);
    }
    humantime::parse_duration(text)
}

impl From<ParseNumberError> for crate::Error {
    fn from(error: ParseNumberError) -> Self {
        Self::input(error.to_string())
    }
}

/// The inverse of [`parse_count`], with thousands separators: `12,345`.
pub fn format_count(count: u64) -> String {
    let digits = count.to_string();
    let mut grouped = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// Parses a duration such as `1.5 s` or `2 min 5 s` into microseconds.
///
/// # Errors
/// Fails if `text` is not a duration.
pub fn parse_micros(text: &str) -> Result<f64, ParseNumberError> {
    if let Some(micros) = with_suffix(text, MICROS) {
        return Ok(micros);
    }
    match parse_duration(text) {
        Ok(duration) => Ok(duration.as_nanos() as f64 / 1e3),
        Err(_) => Err(ParseNumberError::new(text, "a duration such as 3ms, 3s or 3min")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_accept_commas_and_si_suffixes() {
        for (text, count) in
            [("7", 7), ("10,000", 10_000), ("10k", 10_000), ("1.1 k", 1_100), ("1.5M", 1_500_000)]
        {
            assert_eq!(parse_count(text), Ok(count), "{text}");
        }
        for text in ["", "k", "-1", "1.5", "10m", "1kB", "5%", "inf", "1e999"] {
            assert!(parse_count(text).is_err(), "{text}");
        }
    }

    #[test]
    fn commas_only_separate_thousands() {
        assert_eq!(parse_number("-1,234,567.5"), Ok(-1_234_567.5));
        for text in
            ["1,5", "0,500", "100,1000", "1000,000", "10,20,30", ",100", "100,", "1.5,000", "1,000.0,0"]
        {
            assert!(parse_number(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_unit_adds_no_rounding_error() {
        assert_eq!(parse_fraction("0.7%"), Ok(0.007));
        assert_eq!(parse_bytes("1.1 kB"), Ok(1_100.0));
        assert_eq!(parse_bytes("64KiB"), Ok(65_536.0));
        assert_eq!(parse_bytes_per_second("10mbit"), Ok(1_250_000.0));
    }
}
