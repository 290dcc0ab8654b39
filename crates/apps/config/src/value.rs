//! Reads one value as the product does, and converts it to the value of a setting.

use std::time::Duration;

use humantime::format_duration;
use rumormill_protocol::{FileFormat, Notation, ProductKey, Range, units};
use rumormill_scenario::{Taken, shortened};
use toml::Value;

use crate::{
    candidate::Candidate,
    readers::Reader,
    scan::{Origin, RawValue},
    template,
    variables::{Expanded, Undefined, UsedVariable, Variables},
};

/// A name needs this number of digits to tell the nodes apart.
const NAME_DIGITS_MIN: usize = 4;

/// The value of one candidate.
pub(crate) struct Reading {
    pub(crate) effect: Effect,
    /// The text after the name in the report, such as `= 5s`. It has no secret.
    pub(crate) shown: String,
    /// The variables whose values it has.
    pub(crate) variables: Vec<UsedVariable>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Effect {
    /// The setting gets this value.
    Sets(Value),
    /// The product keeps its default.
    Default,
    /// The files do not have the value, but it matters too little for an error.
    Unknown,
}

/// Reads the values of one key.
pub(crate) struct ValueReader<'a> {
    pub(crate) key: &'a ProductKey,
    /// The values that the model accepts.
    pub(crate) allowed: Taken,
    pub(crate) reader: &'a Reader,
    pub(crate) variables: &'a Variables,
    /// The region that the product adds to names, if the files have one.
    pub(crate) region: Option<&'a str>,
}

/// The reason why a value is not usable. The text follows the name in a sentence.
pub(crate) struct BadValue(pub(crate) String);

impl ValueReader<'_> {
    pub(crate) fn read(&self, candidate: &Candidate) -> Result<Reading, BadValue> {
        let is_go_switch = self.is_switch() && self.key.notation != Notation::YesNo;
        let text = match &candidate.value {
            RawValue::NextWord(_) if is_go_switch => "true",
            RawValue::Text(text) | RawValue::NextWord(Some(text)) => text.trim(),
            RawValue::NextWord(None) => return Err(BadValue("has no value".to_owned())),
            RawValue::Collection(_) => {
                return Err(BadValue("is a table or list, but must be one value".to_owned()));
            }
            RawValue::Reference => {
                return self.unknown(
                    "comes from another object: give its value in a further --config file".to_owned(),
                );
            }
        };
        let Expanded { text, defined, defaulted } = match self.variables.expand(text, candidate.component) {
            Ok(expanded) => expanded,
            Err(Undefined(name)) => {
                return self.unknown(format!(
                    "needs ${{{}}}: render the file first, or give the variable in a further --config file",
                    shortened(&name)
                ));
            }
        };
        if template::has_mark(&text) {
            return self.unknown(format!("is a template: {}", template::ADVICE));
        }
        let effect = self.effect(&text, candidate.origin)?;
        let mut shown = match &effect {
            _ if text.is_empty() => "is empty, so the default applies".to_owned(),
            _ if self.key.notation == Notation::Secret => "is set".to_owned(),
            Effect::Default => format!("= {}, which means off", shortened(&text)),
            _ => format!("= {}", shortened(&text)),
        };
        if !defaulted.is_empty() {
            shown += &format!(" (no file sets {} for the product)", defaulted.join(" or "));
        }
        Ok(Reading { effect, shown, variables: defined })
    }

    fn range(&self) -> Option<Range> {
        match self.allowed {
            Taken::Setting(setting) => Some(setting.range),
            Taken::Preset(_) => None,
        }
    }

    fn is_switch(&self) -> bool {
        match self.key.notation {
            Notation::Flag(..) | Notation::YesNo => true,
            Notation::Selects(_, example) => example == "true",
            Notation::Same => self.range() == Some(Range::Flag),
            _ => false,
        }
    }

    /// Handles a value that the files do not have. For secrets and addresses, it only matters that there is one.
    fn unknown(&self, reason: String) -> Result<Reading, BadValue> {
        let (effect, shown) = match self.key.notation {
            Notation::Secret => (Effect::Sets(true.into()), "counts as set".to_owned()),
            Notation::Selects(value, _) if !self.is_switch() => (selected(value), "counts as set".to_owned()),
            Notation::Name { .. } => (Effect::Unknown, "is not in the file: use --set node.name".to_owned()),
            _ => return Err(BadValue(reason)),
        };
        Ok(Reading { effect, shown, variables: Vec::new() })
    }

    fn effect(&self, text: &str, origin: Origin) -> Result<Effect, BadValue> {
        if text.is_empty() {
            return Ok(Effect::Default);
        }
        let switch = || {
            let words = if self.key.notation == Notation::YesNo { "yes or no" } else { "true or false" };
            let problem = || BadValue(format!("is {:?}, but must be {words}", shortened(text)));
            (self.reader.switch)(text, origin).ok_or_else(problem)
        };
        let value = match (self.key.notation, self.range()) {
            (Notation::Selects(..), _) if self.is_switch() && !switch()? => return Ok(Effect::Default),
            (Notation::Selects(value, _), _) => return Ok(selected(value)),
            (Notation::Secret, _) => Some(true.into()),
            (Notation::Flag(yes, no), _) => Some(if switch()? { yes } else { no }.into()),
            (Notation::Name { region, suffix }, _) => {
                let region = region.map(|(_, default)| format!(".{}", self.region.unwrap_or(default)));
                let pattern = name_pattern(text) + &region.unwrap_or_default() + suffix;
                return self.accept(&pattern, Some(pattern.as_str().into()));
            }
            (Notation::YesNo, _) | (_, Some(Range::Flag)) => Some(switch()?.into()),
            (Notation::Milliseconds, _) => text.parse().ok().map(Duration::from_millis).map(duration_value),
            (_, Some(Range::Duration { .. })) => go_duration(text).map(duration_value),
            (_, Some(Range::Whole { .. } | Range::Numbers(_))) => text.parse().ok().map(Value::Integer),
            (_, Some(Range::Number { .. })) => text.parse().ok().map(Value::Float),
            _ => Some(text.into()),
        };
        self.accept(text, value)
    }

    /// Checks that the model accepts a value. `None` stands for a text that the product refuses.
    fn accept(&self, text: &str, value: Option<Value>) -> Result<Effect, BadValue> {
        if let Some(value) = value.as_ref().and_then(|value| self.allowed.accept(value)) {
            return Ok(Effect::Sets(value));
        }
        let found =
            if text.parse::<i64>().is_ok() { text.to_owned() } else { format!("{:?}", shortened(text)) };
        let wanted = match (self.key.notation, self.range()) {
            (Notation::Milliseconds, Some(Range::Duration { least, most })) => {
                let least = units::count(least.as_millis() as u64);
                let most = units::count(most.as_millis() as u64);
                format!("a whole number from {least} to {most}")
            }
            (_, Some(Range::Duration { .. })) if value.is_none() => {
                "a duration with the units h, m, s or ms, such as \"1m30s\"".to_owned()
            }
            _ => self.allowed.expected_text(),
        };
        let scope = if value.is_some() { " in a simulation" } else { "" };
        Err(BadValue(format!("is {found}, but must be {wanted}{scope}")))
    }
}

/// The effect of a key that selects a value, which is written as in `--set`.
fn selected(value: &str) -> Effect {
    Effect::Sets(value.parse().unwrap_or_else(|_| value.into()))
}

fn duration_value(duration: Duration) -> Value {
    format_duration(duration).to_string().into()
}

/// Reads a switch as Go programs do: options with `strconv.ParseBool`, and YAML with the words of version 1.1.
pub(crate) fn go_switch(word: &str, origin: Origin) -> Option<bool> {
    let (on, off): (&[&str], &[&str]) = match origin {
        Origin::Key(FileFormat::Yaml) => (&["true", "yes", "y", "on"], &["false", "no", "n", "off"]),
        Origin::Key(_) => (&["true"], &["false"]),
        Origin::Option | Origin::Variable => (&["true", "t", "1"], &["false", "f", "0"]),
    };
    let word = word.to_ascii_lowercase();
    let is_on = on.contains(&word.as_str());
    (is_on || off.contains(&word.as_str())).then_some(is_on)
}

/// Reads a duration as Go's `time.ParseDuration` does. `None` if Go refuses it, or if it is negative.
pub(crate) fn go_duration(text: &str) -> Option<Duration> {
    let is_of_number = |letter: char| letter.is_ascii_digit() || letter == '.';
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    let mut total_ns = 0.0;
    loop {
        let (number, after) = rest.split_at(rest.find(|letter| !is_of_number(letter))?);
        let (unit, after) = after.split_at(after.find(is_of_number).unwrap_or(after.len()));
        let unit_ns = match unit {
            "ns" => 1.0,
            "us" | "µs" | "μs" => 1e3,
            "ms" => 1e6,
            "s" => 1e9,
            "m" => 60e9,
            "h" => 3_600e9,
            _ => return None,
        };
        total_ns += number.parse::<f64>().ok()? * unit_ns;
        if after.is_empty() {
            return Some(Duration::from_nanos(total_ns.round() as u64));
        }
        rest = after;
    }
}

/// Derives a pattern for all node names from one name. Each digit becomes `?`, so the names have the same length. If
/// the name has too few digits, its last number becomes `{}`. A name without digits gets `{}` at the end.
fn name_pattern(name: &str) -> String {
    let pattern = name.replace(|letter: char| letter.is_ascii_digit(), "?");
    if pattern.matches('?').count() >= NAME_DIGITS_MIN {
        return pattern;
    }
    let end = name.rfind(|letter: char| letter.is_ascii_digit()).map_or(name.len(), |last| last + 1);
    let start = name[..end].trim_end_matches(|letter: char| letter.is_ascii_digit()).len();
    format!("{}{{}}{}", &name[..start], &name[end..])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples follow the documentation of `time.ParseDuration`.
    #[test]
    fn durations_are_those_of_go() {
        for (text, expected_ms) in
            [("300ms", 300), ("1.5h", 5_400_000), ("2h45m", 9_900_000), (".5s", 500), ("0", 0)]
        {
            assert_eq!(go_duration(text), Some(Duration::from_millis(expected_ms)), "{text}");
        }
        for text in ["", "5", "s", "1d", "1min", "1 s", "1m30", "-1s"] {
            assert_eq!(go_duration(text), None, "{text}");
        }
    }
}
