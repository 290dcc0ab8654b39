//! Conversions to microseconds, the time unit of results.

use std::time::Duration;

use rumormill_protocol::Time;

/// A duration in whole microseconds.
pub(crate) fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// The time from `start` to `at` in whole microseconds. Negative if `at` is earlier.
pub(crate) fn micros_between(start: Time, at: Time) -> i64 {
    (at.0 as i64 - start.0 as i64) / 1_000
}
