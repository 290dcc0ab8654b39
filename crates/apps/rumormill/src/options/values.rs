//! Parsers for the values of options. They accept each form that rumormill prints.

use std::time::Duration;

/// The value of an option has the wrong form. The message tells the right one.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ValueError {
    #[error("give a time such as 30s, 500ms or 2m")]
    Time,
    #[error("give a whole number from 1 to {0}")]
    Count(usize),
}

/// Parses a time such as `30s` or `1m 30s`. A number without a unit means seconds.
pub(crate) fn time(text: &str) -> Result<Duration, ValueError> {
    match text.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).map_err(|_| ValueError::Time),
        Err(_) => humantime::parse_duration(text).map_err(|_| ValueError::Time),
    }
}

/// A parser of a number from 1 to `max`.
pub(crate) fn count_up_to(max: usize) -> impl Fn(&str) -> Result<usize, ValueError> + Clone {
    move |text| text.parse().ok().filter(|count| (1..=max).contains(count)).ok_or(ValueError::Count(max))
}
