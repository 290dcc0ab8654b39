//! `events.csv`: one row per membership status change.
//!
//! At `time_s` into the measured phase, `node` marked `member` as `alive`, `suspect`, `dead` or `left`. If
//! the log was truncated, the last row gives the number of omitted changes.

use rumormill_results::{Run, StatusChange};

use super::csv;

pub(crate) fn write(run: &Run) -> String {
    let mut records = vec![["variant", "time_s", "node", "status", "member"].map(str::to_owned)];
    let name = &run.labels.variant;
    let status_changes = &run.recording.status_changes;

    for StatusChange { at_us, node, status, member } in &status_changes.changes {
        let time = format!("{}.{:06}", at_us / 1_000_000, at_us % 1_000_000);
        records.push([name.clone(), time, node.to_string(), status.to_string(), member.to_string()]);
    }
    if status_changes.omitted > 0 {
        let note = format!("{} later events omitted", status_changes.omitted);
        records.push([name, "", "", &note, ""].map(str::to_owned));
    }
    csv::write(records)
}
