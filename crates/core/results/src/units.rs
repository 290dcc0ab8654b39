//! Human-readable number formatting, with 3 significant digits and a scaled unit.
//!
//! Machine-readable output uses base units instead.

pub use rumormill_protocol::format_count as count;

/// Bytes in decimal units: `57.0 B`, `1.23 kB`, `4.00 MB`.
pub fn bytes(bytes: f64) -> String {
    format_scaled(bytes, &["B", "kB", "MB", "GB", "TB", "PB"])
}

/// Bytes per second: `1.23 kB/s`.
pub fn bytes_per_second(rate: f64) -> String {
    bytes(rate) + "/s"
}

/// Bytes per second as bits per second: `9.84 kbit/s`.
pub fn bits_per_second(bytes_per_second: f64) -> String {
    format_scaled(bytes_per_second * 8.0, &["bit/s", "kbit/s", "Mbit/s", "Gbit/s", "Tbit/s"])
}

/// A duration: `85.0 µs`, `1.23 ms`, `61.4 s`.
pub fn duration_us(us: u64) -> String {
    format_scaled(us as f64, &["µs", "ms", "s"])
}

/// Seconds: `0 s`, `1.50 s`, `30.0 s`.
pub fn seconds(seconds: f64) -> String {
    format_scaled(seconds, &["s"])
}

/// A fraction as a percentage: `12.3%`.
pub fn percent(fraction: f64) -> String {
    format!("{}%", significant(fraction * 100.0))
}

/// A relative change in percent: `+12.3%`.
pub fn change(fraction: f64) -> String {
    format!("{}{}", if fraction > 0.0 { "+" } else { "" }, percent(fraction))
}

/// A unitless number with 3 significant digits and at most 3 decimals. The integer part is always shown in
/// full.
pub fn significant(value: f64) -> String {
    // The cutoffs sit where rounding would add a digit: 9.996 becomes 10.0, not 10.00.
    let decimals = match value.abs() {
        0.0 => return "0".to_owned(),
        small if small < 0.9995 => 3,
        ones if ones < 9.995 => 2,
        tens if tens < 99.95 => 1,
        _ => 0,
    };
    format!("{value:.decimals$}")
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

/// Formats a value in the largest unit in which it is at least 1. Each unit is 1,000 times the previous one.
fn format_scaled(value: f64, units: &[&str]) -> String {
    let mut value = value;
    let mut unit = 0;
    // 999.6 would be rounded to four digits, so the next unit is used.
    while value.abs() >= 999.5 && unit + 1 < units.len() {
        value /= 1_000.0;
        unit += 1;
    }
    format!("{} {}", significant(value), units[unit])
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::{
        format_count, parse_bytes, parse_bytes_per_second, parse_count, parse_fraction, parse_number,
    };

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
}
