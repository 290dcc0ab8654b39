//! The unit in the top-left cell of a region table, and the values below it.

use rumormill_protocol::Error;
use toml::Value;

use crate::{catalog, shortened};

const EXPECTED: &str =
    "expected \"ms\" (one-way), \"ms round trip\", \"ms jitter\", \"% loss\" or \"mbit/s\"";
const SQUARE: [&str; 4] = [
    "the file needs a square table, with a row and a column for each region:",
    "  ms,north,south",
    "  north,0,40",
    "  south,40,0",
];

/// What a table measures, and in which unit.
#[derive(Debug)]
pub(super) struct Quantity {
    /// The key of `[[network.between]]` that the table sets.
    pub(super) key: &'static str,
    /// The unit as written in the top-left cell.
    unit: String,
    /// Converts the unit to seconds, a fraction or bits per second, one way.
    factor: f64,
    /// Whether the top-left cell says `one-way` or `round trip`.
    pub(super) names_direction: bool,
    /// In a table without a unit, whether the values so far were percentages.
    has_percentages: Option<bool>,
}

/// The key that a unit belongs to, and its factor.
fn parse_unit(word: &str) -> Option<(&'static str, f64)> {
    let lowercase = word.to_lowercase();
    match lowercase.as_str() {
        "s" => return Some(("latency", 1.0)),
        "ms" => return Some(("latency", 1e-3)),
        "us" | "µs" | "μs" => return Some(("latency", 1e-6)),
        "%" => return Some(("loss", 0.01)),
        _ => {}
    }

    let (prefix, rest) = word.split_at_checked(1)?;
    let scale = [("k", 1e3), ("m", 1e6), ("g", 1e9)]
        .into_iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(prefix))?
        .1;
    // Only the case of the B tells bytes from bits, so `mb/s` and `MBPS` could be either.
    let bits = match rest {
        _ if rest.eq_ignore_ascii_case("bit/s") => 1.0,
        "bps" => 1.0,
        "b/s" if prefix != "m" && prefix != "g" => 1.0,
        "Bps" | "B/s" => 8.0,
        _ => return None,
    };
    Some(("rate", scale * bits))
}

/// Parses a finite number that isn't negative, and may be followed by `unit`.
pub(super) fn number(text: &str, unit: &str) -> Option<f64> {
    let digits = text.trim_end_matches(|letter: char| letter.is_alphabetic() || "%/".contains(letter));
    let suffix = &text[digits.len()..];
    let is_same_unit =
        suffix.is_empty() || parse_unit(suffix).is_some_and(|own| Some(own) == parse_unit(unit));
    digits.trim_end().parse().ok().filter(|number: &f64| is_same_unit && number.is_finite() && *number >= 0.0)
}

impl Quantity {
    /// Parses the top-left cell, which must have a unit and no unknown word.
    pub(super) fn parse(text: &str) -> Result<Self, Error> {
        let invalid = || {
            Error::input(format!("invalid unit {:?} in the top-left cell", shortened(text)))
                .hint(EXPECTED)
                .with_hints(SQUARE)
        };
        let words = text.split(|letter: char| !letter.is_alphanumeric() && !"/%".contains(letter));

        let mut found = None;
        let mut is_jitter = false;
        let mut ways = None;
        for word in words.filter(|word| !word.is_empty()) {
            match word.to_lowercase().as_str() {
                "loss" => found = found.or(Some(("", ("loss", 1.0)))),
                "round" | "trip" | "rtt" => ways = Some(2.0),
                "one" | "way" => ways = ways.or(Some(1.0)),
                "jitter" => is_jitter = true,
                "latency" | "delay" | "rate" | "bandwidth" => {}
                _ => found = Some((word, parse_unit(word).ok_or_else(invalid)?)),
            }
        }

        let (unit, (key, factor)) = found.ok_or_else(invalid)?;
        let key = if is_jitter { "jitter" } else { key };
        Ok(Self {
            key,
            unit: unit.to_owned(),
            factor: factor / ways.unwrap_or(1.0),
            names_direction: ways.is_some(),
            has_percentages: None,
        })
    }

    /// Converts a cell to a validated TOML value.
    pub(super) fn value(&mut self, text: &str) -> Result<Value, Error> {
        let path = format!("network.between.{}", self.key);
        // Only a table of losses can lack a unit.
        let is_percentage = self.unit.is_empty() && text.ends_with('%');
        let is_zero = number(text, "%") == Some(0.0);
        if !is_zero && *self.has_percentages.get_or_insert(is_percentage) != is_percentage {
            return Err(Error::input("the table mixes percentages and fractions")
                .hint("write `% loss` in the top-left cell"));
        }

        let (unit, factor) = if is_percentage { ("%", 0.01) } else { (&*self.unit, self.factor) };
        let value = number(text, unit).map(|number| match self.key {
            "loss" => Value::Float((number * factor * 1e9).round() / 1e9),
            "rate" => format!("{}kbit", (number * factor / 1e3).round()).into(),
            _ => format!("{}us", (number * factor * 1e6).round()).into(),
        });

        value.filter(|value| catalog::is_valid(&path, value)).ok_or_else(|| {
            let expected = &catalog::fixed(&path).expect("it is a field of `ZoneLink`").takes;
            let unit = if self.unit.is_empty() { String::new() } else { format!(" in {}", self.unit) };
            Error::input(format!("invalid {}{unit}: {:?}", self.key, shortened(text)))
                .hint(format!("expected {expected}"))
        })
    }
}
