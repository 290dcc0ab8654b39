//! `events.csv`: what nodes believe about each other, with one line for each change.
//!
//! `time_s` counts from the start of the measured phase. From then on, `node` believes that the node `member` is
//! `alive`, `suspect`, `dead` or `left`. If a variant has too many changes, its last line counts the omitted changes.

use rumormill_metrics::{Record, StatusChange, VariantResult};

use super::csv::field;

const HEAD: &str = "variant,time_s,node,status,member\n";

pub(crate) fn write(variant: &VariantResult, record: &Record) -> Option<String> {
    let mut table = HEAD.to_owned();
    let name = field(&variant.name);
    let status_changes = record.status_changes.as_ref()?;

    for StatusChange { at_us, node, status, member } in &status_changes.changes {
        let seconds = at_us / 1_000_000;
        let rest_us = at_us % 1_000_000;
        table += &format!("{name},{seconds}.{rest_us:06},{node},{status},{member}\n");
    }
    if status_changes.omitted > 0 {
        table += &format!("{name},,,{} later events are left out,\n", status_changes.omitted);
    }
    Some(table)
}
