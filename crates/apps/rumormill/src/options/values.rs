//! Parsers for the values of options. They accept each form that rumormill prints.

use std::time::Duration;

use rumormill_node::SyncStrategy;
use rumormill_protocol::{parse_count, units};

/// The value of an option has the wrong form. The message tells the right one.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ValueError {
    #[error("give a time such as 30s, 500ms or 2m")]
    Time,
    #[error("give a whole number from 1 to {}", units::count(*.0 as u64))]
    Count(usize),
    #[error("give a whole number such as 0, 12 or 1,000")]
    Index,
    #[error("give a port from 1 to 65535, or 0 for any free one")]
    Port,
}

/// Parses a time such as `30s` or `1m 30s`. A number without a unit means seconds.
pub(crate) fn time(text: &str) -> Result<Duration, ValueError> {
    match text.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).map_err(|_| ValueError::Time),
        Err(_) => humantime::parse_duration(&without_separators(text)).map_err(|_| ValueError::Time),
    }
}

/// Turns `1,200 s` into `1200 s`. Other texts stay as they are.
fn without_separators(text: &str) -> String {
    let (number, unit) =
        text.split_at(text.find(|digit: char| !digit.is_ascii_digit() && digit != ',').unwrap_or(0));
    parse_count(number).map_or_else(|_| text.to_owned(), |number| format!("{number}{unit}"))
}

/// A parser of a number from 1 to `max`.
pub(crate) fn count_up_to(max: usize) -> impl Fn(&str) -> Result<usize, ValueError> + Clone {
    move |text| index(text).ok().filter(|count| (1..=max).contains(count)).ok_or(ValueError::Count(max))
}

/// Parses a whole number from 0, such as `1,000` or `10k`.
pub(crate) fn index<T: TryFrom<u64>>(text: &str) -> Result<T, ValueError> {
    parse_count(text).ok().and_then(|number| number.try_into().ok()).ok_or(ValueError::Index)
}

/// Parses the number of a node. Results write node 12 as `n12`.
pub(crate) fn node(text: &str) -> Result<u32, ValueError> {
    index(text.strip_prefix('n').unwrap_or(text))
}

/// Parses the port of a page.
pub(crate) fn port(text: &str) -> Result<u16, ValueError> {
    text.parse().map_err(|_| ValueError::Port)
}

/// Parses the name of a sync strategy.
pub(crate) fn sync_strategy(name: &str) -> anyhow::Result<SyncStrategy> {
    SyncStrategy::named(name).ok_or_else(|| {
        let names: Vec<_> = SyncStrategy::all().map(SyncStrategy::name).collect();
        anyhow::anyhow!("the sync strategies are {}; --protocols compares protocols", names.join(", "))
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
        assert_eq!(node("n12"), Ok(12));
    }
}
