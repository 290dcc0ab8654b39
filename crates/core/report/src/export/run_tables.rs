//! The CSV files of a run, apart from its time series. Their [labels](super::KeyColumns::label) are added later.
//!
//! A file has the same columns in every run, so that one glob can load it from a whole sweep. Times count from the
//! start of the measured phase.

use std::time::Duration;

use itertools::Itertools;
use rumormill_results::{Run, StatusChange, metric};

use super::csv::{self, Line, format_number, table};

/// One line per measured write and timed crash, in chronological order.
pub(crate) fn samples(run: &Run) -> String {
    let seconds = |us: i64| format_number(us as f64 / 1e6);
    // Like the histograms, this rounds down to microseconds.
    let latency =
        |time: Option<Duration>| time.map(|time| seconds(time.as_micros() as i64)).unwrap_or_default();

    let writes = run.recording.writes.iter().map(|write| {
        let fields = [
            "write".to_owned(),
            seconds(write.at_us),
            write.node.to_string(),
            write.key.to_string(),
            write.value_bytes.to_string(),
            latency(write.latency),
            write.outcome.to_string(),
        ];
        (write.at_us, fields)
    });
    let crashes = run.recording.crashes.iter().map(|crash| {
        let fields = [
            "crash".to_owned(),
            seconds(crash.at_us),
            crash.node.to_string(),
            String::new(),
            String::new(),
            latency(crash.latency),
            crash.outcome.to_string(),
        ];
        (crash.at_us, fields)
    });

    let head = ["kind", "time_s", "node", "key", "bytes", "latency_s", "outcome"].map(str::to_owned);
    let lines = writes.merge_by(crashes, |write, crash| write.0 <= crash.0).map(|(_, fields)| fields);
    csv::write([head].into_iter().chain(lines))
}

/// One line whenever `node` marked `member` as `alive`, `suspect`, `dead` or `left`. If the log was truncated, the
/// last line gives the number of omitted changes.
pub(crate) fn events(run: &Run) -> String {
    let mut records = vec![["time_s", "node", "status", "member"].map(str::to_owned)];
    let status_changes = &run.recording.status_changes;

    for StatusChange { at_us, node, status, member } in &status_changes.changes {
        let time = format!("{}.{:06}", at_us / 1_000_000, at_us % 1_000_000);
        records.push([time, node.to_string(), status.to_string(), member.to_string()]);
    }
    if status_changes.omitted > 0 {
        let note = format!("{} later events omitted", status_changes.omitted);
        records.push(["", "", &note, ""].map(str::to_owned));
    }
    csv::write(records)
}

/// Each node's traffic during the measured phase.
pub(crate) fn nodes(run: &Run) -> Option<String> {
    table(run.recording.nodes.iter().enumerate().map(|(node, traffic)| {
        let mut line = Line::default();
        line.text("node", node);
        line.text("zone", traffic.zone.as_deref().unwrap_or_default());
        line.number("up_s", traffic.up_seconds);
        line.text("sent_bytes", traffic.sent_wire_bytes);
        line.text("received_bytes", traffic.received_wire_bytes);
        line
    }))
}

/// Dissemination over time. The measured phase is split into 50 windows, and each one with writes gets a line.
pub(crate) fn write_windows(run: &Run) -> Option<String> {
    table(run.recording.windows.iter().map(|window| {
        let mut line = Line::default();
        line.number("time_s", window.from_us as f64 / 1e6);
        line.text(metric::WRITES, window.writes);
        line.number(metric::RELIABILITY, window.reliability);
        line.number(metric::DUPLICATES, window.duplicates_per_write);
        line.number(metric::CONTROL_MESSAGES, window.control_messages_per_write);
        line
    }))
}
