//! `events.csv`: one row per membership status change.
//!
//! At `time_s` into the measured phase, `node` marked `member` as `alive`, `suspect`, `dead` or `left`. If
//! the log was truncated, the last row gives the number of omitted changes.

use rumormill_results::{Run, StatusChange};

use super::csv::field;

const HEADER: &str = "variant,time_s,node,status,member\n";

pub(crate) fn write(run: &Run) -> String {
    let mut table = HEADER.to_owned();
    let name = field(&run.labels.variant);
    let status_changes = &run.recording.status_changes;

    for StatusChange { at_us, node, status, member } in &status_changes.changes {
        let seconds = at_us / 1_000_000;
        let rest_us = at_us % 1_000_000;
        table += &format!("{name},{seconds}.{rest_us:06},{node},{status},{member}\n");
    }
    if status_changes.omitted > 0 {
        table += &format!("{name},,,{} later events omitted,\n", status_changes.omitted);
    }
    table
}
