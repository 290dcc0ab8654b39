//! Parsers for option values, which accept every format that rumormill prints.

use std::time::Duration;

use rumormill_node::SyncStrategy;
use rumormill_protocol::{Error, parse_count, parse_duration};
use rumormill_results::units;

/// A malformed option value. The message is shown as a hint.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ValueError {
    #[error("expected a duration such as `30s`, `500ms` or `2m`")]
    Time,
    #[error("expected an integer from 1 to {}", units::count(*.0 as u64))]
    Count(usize),
    #[error("expected a non-negative integer such as `0` or `12`")]
    Index,
    #[error("expected a port from 1 to 65535, or 0 for any free port")]
    Port,
}

/// Parses a duration such as `30s` or `1m 30s`. A bare number is in seconds.
pub(crate) fn time(text: &str) -> Result<Duration, ValueError> {
    match text.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).map_err(|_| ValueError::Time),
        Err(_) => parse_duration(&without_separators(text)).map_err(|_| ValueError::Time),
    }
}

/// Strips thousands separators, turning `1,200 s` into `1200 s`.
fn without_separators(text: &str) -> String {
    let (number, unit) =
        text.split_at(text.find(|digit: char| !digit.is_ascii_digit() && digit != ',').unwrap_or(0));
    parse_count(number).map_or_else(|_| text.to_owned(), |number| format!("{number}{unit}"))
}

/// Returns a parser for integers in `1..=max`.
pub(crate) fn count_up_to(max: usize) -> impl Fn(&str) -> Result<usize, ValueError> + Clone {
    move |text| index(text).ok().filter(|count| (1..=max).contains(count)).ok_or(ValueError::Count(max))
}

/// Parses a non-negative integer, such as `1,000` or `10k`.
pub(crate) fn index<T: TryFrom<u64>>(text: &str) -> Result<T, ValueError> {
    parse_count(text).ok().and_then(|number| number.try_into().ok()).ok_or(ValueError::Index)
}

pub(crate) fn port(text: &str) -> Result<u16, ValueError> {
    text.parse().map_err(|_| ValueError::Port)
}

pub(crate) fn sync_strategy(name: &str) -> Result<SyncStrategy, Error> {
    SyncStrategy::named(name).ok_or_else(|| {
        let names: Vec<_> = SyncStrategy::all().map(SyncStrategy::name).collect();
        Error::input(format!("possible values: {}", names.join(", ")))
            .hint("to compare protocols, use `compare --protocol`")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_times_are_accepted() {
        for us in [250, 2_500, 1_500_000, 90_000_000, 1_200_000_000] {
            let duration = Duration::from_micros(us);
            for text in [units::duration_us(us), humantime::format_duration(duration).to_string()] {
                assert_eq!(time(&text), Ok(duration), "{text}");
            }
        }
        assert_eq!(time("20.5"), Ok(Duration::from_millis(20_500)));
        for text in ["-1", "NaN", "soon", "", "1,5s"] {
            assert_eq!(time(text), Err(ValueError::Time), "{text}");
        }
    }

    #[test]
    fn printed_numbers_are_accepted() {
        assert_eq!(count_up_to(1_024)("1,000"), Ok(1_000));
        assert_eq!(count_up_to(1_024)("2k"), Err(ValueError::Count(1_024)));
    }
}
