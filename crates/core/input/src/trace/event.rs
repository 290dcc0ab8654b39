//! Parses the cells of one row.

use std::time::Duration;

use rumormill_protocol::{Error, MAX_KEY_BYTES};
use rumormill_scenario::{MembershipChange, TraceValue, shortened};
use serde::{Deserialize, Serialize};

use super::{clock::Clock, invalid, rows::Row};

#[derive(Serialize, Deserialize)]
pub(super) struct Event {
    pub(super) line: u64,
    /// `None` for the initial state.
    pub(super) at: Option<Duration>,
    pub(super) node: String,
    pub(super) operation: Operation,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Operation {
    /// A key and its new value, or `None` to delete it.
    Write(String, Option<TraceValue>),
    Membership(MembershipChange),
}

impl Event {
    pub(super) fn parse(row: Row, line: u64, clock: &mut Clock) -> Result<Self, Error> {
        let [time, node, mut event, key, text, bytes] = row;
        let at =
            Some(time.trim()).filter(|time| !time.is_empty()).map(|time| clock.advance(time)).transpose()?;
        let node = name("node", node.trim().to_owned())?;
        let key = key.trim().to_owned();
        event.make_ascii_lowercase();

        let operation = match (event.trim(), value(&text, &bytes)?) {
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

        let may_be_initial = !clock.has_started() && matches!(operation, Operation::Write(_, Some(_)));
        if at.is_none() && !may_be_initial {
            return Err(Error::input("the row has no time").hint("only writes at the start may omit it"));
        }
        Ok(Self { line, at, node, operation })
    }

    pub(super) const fn is_join(&self) -> bool {
        matches!(self.operation, Operation::Membership(MembershipChange::Join))
    }
}

fn name(column: &str, text: String) -> Result<String, Error> {
    let is_invisible = |letter: char| letter.is_control() || matches!(letter, '\u{200b}' | '\u{feff}');
    if text.is_empty() || text.len() > MAX_KEY_BYTES || text.contains(is_invisible) {
        return Err(invalid(
            column,
            &text,
            "expected 1 to 256 bytes without control or zero-width characters",
        ));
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
