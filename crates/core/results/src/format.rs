//! Compact number formats for axes, parameters and conditions, which drop trailing zeros.

use crate::{Unit, units};

/// The placeholder for a value that wasn't measured.
pub const NO_VALUE: &str = "–";

/// Formats up to four significant digits, or an integer from 1,000 up: `0.0167`, `2.5`, `10,000`.
pub fn short_number(number: f64) -> String {
    if number >= 1_000.0 {
        return units::count(number.round() as u64);
    }
    format!("{number:.3e}").parse().unwrap_or(number).to_string()
}

/// Bytes.
pub fn bytes(value: f64) -> String {
    Unit::Bytes.show_short(value)
}

/// Bits per second.
pub fn bits(rate: f64) -> String {
    units::short(units::scale(rate, &units::BIT_RATES))
}

/// Seconds, shown in a suitable unit.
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

/// A fraction as a percentage.
pub fn percent(fraction: f64) -> String {
    // The longest percentile axis ends at 99.9999%, which needs at least four decimals.
    format!("{}%", units::round(100.0 * fraction, 5))
}

/// A write rate without its unit: `2.5`, `1,200`.
pub fn write_rate(per_second: f64) -> String {
    if per_second >= 100.0 {
        units::count(per_second.round() as u64)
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
    format!("{} {}", units::count(number), if number == 1 { singular } else { plural })
}
