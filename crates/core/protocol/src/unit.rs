use crate::units;

/// The unit of a number in `result.json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Bytes.
    Bytes,
    /// Bytes per second.
    Rate,
    /// Microseconds.
    Micros,
    /// Seconds.
    Seconds,
    /// A whole number, or a mean of whole numbers.
    Count,
    /// A share from 0 to 1.
    Share,
    /// A number with 3 significant digits.
    Plain,
    /// A number with 4 significant digits.
    Precise,
}

impl Unit {
    /// Formats the number for people.
    pub fn show(self, value: f64) -> String {
        match self {
            Self::Bytes => units::bytes(value),
            Self::Rate => units::bytes_per_second(value),
            Self::Micros => units::duration_us(value.round() as u64),
            Self::Seconds => units::seconds(value),
            Self::Count if value.fract() == 0.0 => units::count(value as u64),
            Self::Share => units::percent(value),
            Self::Count | Self::Plain => units::significant(value),
            Self::Precise => units::precise(value),
        }
    }

    /// Parses a number with its unit, such as `15s`, `1.5 kB/s`, `10%` or `3`.
    ///
    /// # Errors
    /// If the text is no number or has another unit.
    pub fn parse(self, text: &str) -> Result<f64, String> {
        let suffixes: &[(&str, f64)] = match self {
            Self::Bytes => &[("B", 1.0), ("kB", 1e3), ("MB", 1e6), ("GB", 1e9)],
            Self::Rate => &[("B/s", 1.0), ("kB/s", 1e3), ("MB/s", 1e6), ("GB/s", 1e9)],
            Self::Micros => &[("us", 1.0), ("µs", 1.0), ("ms", 1e3), ("s", 1e6), ("min", 6e7)],
            Self::Seconds => &[("ms", 1e-3), ("s", 1.0), ("min", 60.0)],
            Self::Share => &[("%", 0.01), ("", 1.0)],
            Self::Count | Self::Plain | Self::Precise => &[("", 1.0)],
        };
        let end = text.trim_end_matches(|c: char| c.is_alphabetic() || "/% ".contains(c)).len();
        let number = text[..end].trim();
        let unit = text[end..].trim();
        let number = number.parse::<f64>().ok().filter(|number| number.is_finite());
        let factor = suffixes.iter().find(|(suffix, _)| *suffix == unit);
        number.zip(factor).map(|(number, (_, factor))| number * factor).ok_or_else(|| {
            let known: Vec<_> = suffixes.iter().map(|(suffix, _)| format!("3{suffix}")).collect();
            format!("\"{text}\" is not a value such as {}", known.join(" or "))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_read_in_the_unit_of_the_result() {
        for (unit, text, expected) in [
            (Unit::Micros, "15s", 15e6),
            (Unit::Micros, "2.5 ms", 2_500.0),
            (Unit::Rate, "1.5 kB/s", 1_500.0),
            (Unit::Share, "10%", 0.1),
            (Unit::Count, "0", 0.0),
        ] {
            assert!(unit.parse(text).is_ok_and(|value| (value - expected).abs() < 1e-9), "{text}");
        }
        for (unit, text) in
            [(Unit::Micros, "15"), (Unit::Rate, "3 kB"), (Unit::Count, "many"), (Unit::Share, "")]
        {
            assert!(unit.parse(text).is_err(), "{text}");
        }
        assert_eq!(
            Unit::Seconds.parse("3"),
            Err("\"3\" is not a value such as 3ms or 3s or 3min".to_owned())
        );
    }

    #[test]
    fn shown_values_can_be_parsed() {
        for (unit, value) in [
            (Unit::Bytes, 1_230.0),
            (Unit::Rate, 45.6e6),
            (Unit::Micros, 12_300.0),
            (Unit::Seconds, 30.0),
            (Unit::Share, 0.0123),
            (Unit::Count, 12.0),
        ] {
            let read = unit.parse(&unit.show(value)).expect("a shown value");
            assert!((read / value - 1.0).abs() < 1e-9, "{value}: {read}");
        }
    }
}
