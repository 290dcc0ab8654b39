//! Parses the cells of one row.

use std::time::Duration;

use rumormill_protocol::{Error, MAX_KEY_BYTES, parse_duration};
use rumormill_scenario::{MembershipChange, TraceValue, shortened};
use serde::{Deserialize, Serialize};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::rows::Row;

/// Numbers from here on are Unix timestamps, starting in September 2001.
const MIN_TIMESTAMP: f64 = 1e9;
/// The same moment in milliseconds.
const MIN_MILLISECOND_TIMESTAMP: f64 = 1e12;

#[derive(Serialize, Deserialize)]
pub(super) struct Event {
    pub(super) line: u64,
    /// `None` for the initial state.
    pub(super) at: Option<Duration>,
    pub(super) node: String,
    pub(super) operation: Operation,
}

#[derive(Clone, Copy)]
enum EventTime {
    Offset(Duration),
    /// Since the Unix epoch.
    Timestamp(Duration),
}

#[derive(Serialize, Deserialize)]
pub(super) enum Operation {
    /// A key and its new value, or `None` to delete it.
    Write(String, Option<TraceValue>),
    Membership(MembershipChange),
}

impl Event {
    pub(super) fn parse(row: Row, line: u64, clock: &mut Clock) -> Result<Self, Error> {
        let at = if row.time.0.is_empty() { None } else { Some(clock.advance(time(&row.time.0)?)?) };
        let node = name("node", row.node.0)?;
        let key = row.key.0;

        let operation = match (row.event.0.as_str(), value(&row.value.0, &row.bytes.0)?) {
            ("" | "write", None) => {
                return Err(Error::input("the write has no value").hint("set `bytes` or a nonempty `value`"));
            }
            ("" | "write", value) | ("delete", value @ None) => Operation::Write(name("key", key)?, value),
            ("crash", None) if key.is_empty() => Operation::Membership(MembershipChange::Crash),
            ("leave", None) if key.is_empty() => Operation::Membership(MembershipChange::Leave),
            ("join", None) if key.is_empty() => Operation::Membership(MembershipChange::Join),
            (event @ ("delete" | "crash" | "leave" | "join"), value) => {
                let cell = if value.is_some() { "value" } else { "key" };
                return Err(Error::input(format!("a {event} can't have a {cell}")).hint("leave it out"));
            }
            (event, _) => {
                let problem = format!("unknown event {:?}", shortened(event));
                return Err(Error::input(problem).hint("expected write, delete, crash, leave or join"));
            }
        };

        let may_be_initial = clock.first.is_none() && matches!(operation, Operation::Write(_, Some(_)));
        if at.is_none() && !may_be_initial {
            return Err(Error::input("the row has no time").hint("only writes at the start may omit it"));
        }
        Ok(Self { line, at, node, operation })
    }

    pub(super) const fn is_join(&self) -> bool {
        matches!(self.operation, Operation::Membership(MembershipChange::Join))
    }
}

/// Turns the times of a file into offsets. Timestamps count from the first one.
#[derive(Default)]
pub(super) struct Clock {
    first: Option<EventTime>,
    pub(super) latest: Duration,
}

impl Clock {
    fn advance(&mut self, time: EventTime) -> Result<Duration, Error> {
        let offset = match (*self.first.get_or_insert(time), time) {
            (EventTime::Offset(_), EventTime::Offset(offset)) => Some(offset),
            (EventTime::Timestamp(first), EventTime::Timestamp(now)) => now.checked_sub(first),
            _ => {
                return Err(
                    Error::input("offsets and timestamps are mixed").hint("use one of them throughout")
                );
            }
        };
        let Some(offset) = offset.filter(|offset| *offset >= self.latest) else {
            return Err(Error::input("time runs backwards").hint("sort the rows by time"));
        };
        if offset.as_secs() > u32::MAX.into() {
            return Err(Error::input("the trace lasts more than a century").hint("check the unit of `time`"));
        }

        self.latest = offset;
        Ok(offset)
    }

    pub(super) const fn first_offset(&self) -> Duration {
        if let Some(EventTime::Offset(offset)) = self.first { offset } else { Duration::ZERO }
    }
}

fn name(column: &str, text: String) -> Result<String, Error> {
    if text.is_empty() || text.len() > MAX_KEY_BYTES || text.contains(char::is_control) {
        return Err(invalid(column, &text, "expected 1 to 256 bytes without control characters"));
    }
    Ok(text)
}

fn value(text: &str, bytes: &str) -> Result<Option<TraceValue>, Error> {
    let value = match (text, bytes) {
        ("", "") => return Ok(None),
        (_, "") => TraceValue::Recorded(text.as_bytes().into()),
        // pandas writes integers as floats if a column has gaps.
        ("", _) => match bytes.strip_suffix(".0").unwrap_or(bytes).parse() {
            Ok(bytes @ 1..) => TraceValue::Generated { bytes },
            _ => return Err(invalid("bytes", bytes, "expected a positive integer")),
        },
        _ => return Err(Error::input("both `value` and `bytes` are set").hint("remove one of them")),
    };
    Ok(Some(value))
}

fn time(text: &str) -> Result<EventTime, Error> {
    let time = match text.parse::<f64>() {
        Ok(MIN_MILLISECOND_TIMESTAMP..) => {
            return Err(invalid("time", text, "convert Unix timestamps to seconds"));
        }
        Ok(MIN_TIMESTAMP..) => exact_seconds(text).map(EventTime::Timestamp),
        Ok(_) => seconds(text).map(EventTime::Offset),
        Err(_) => match date(text) {
            Some(date) => (date - OffsetDateTime::UNIX_EPOCH).try_into().ok().map(EventTime::Timestamp),
            None => parse_duration(text).ok().map(EventTime::Offset),
        },
    };
    let hint = "expected seconds, a duration such as 90s, or a timestamp such as 2026-01-31T12:00:00Z";
    time.ok_or_else(|| invalid("time", text, hint))
}

/// Parses RFC 3339, and the forms that pandas and SQL databases write: without a zone, which means UTC, or with an
/// offset in whole hours.
fn date(text: &str) -> Option<OffsetDateTime> {
    ["", "Z", ":00"]
        .iter()
        .find_map(|suffix| OffsetDateTime::parse(&format!("{text}{suffix}"), &Rfc3339).ok())
}

fn seconds(text: &str) -> Option<Duration> {
    Duration::try_from_secs_f64(text.parse().ok()?).ok()
}

/// Parses the fraction separately, because an `f64` rounds a Unix timestamp to about 200 ns.
fn exact_seconds(text: &str) -> Option<Duration> {
    match text.split_once('.').filter(|_| !text.contains(['e', 'E'])) {
        Some((whole, fraction)) => Some(seconds(whole)? + seconds(&format!("0.{fraction}"))?),
        None => seconds(text),
    }
}

fn invalid(column: &str, text: &str, hint: &'static str) -> Error {
    Error::input(format!("invalid value {:?} for `{column}`", shortened(text))).hint(hint)
}
