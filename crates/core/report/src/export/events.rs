//! `events.csv`: what nodes believe about each other, with one line for each change.
//!
//! `time_s` counts from the start of the measured phase. From then on, `node` believes that the node `about` is
//! `alive`, `suspect`, `dead` or `left`. If a variant has too many changes, its last line counts the omitted changes.

use rumormill_metrics::{Opinion, Record, VariantResult};

use super::csv::field;

const HEAD: &str = "variant,time_s,node,believes,about\n";

pub(crate) fn write(variant: &VariantResult, record: &Record) -> Option<String> {
    let mut table = HEAD.to_owned();
    let name = field(&variant.name);
    let opinions = record.opinions.as_ref()?;

    for Opinion { at_us, node, believes, about } in &opinions.changes {
        let seconds = at_us / 1_000_000;
        let rest_us = at_us % 1_000_000;
        table += &format!("{name},{seconds}.{rest_us:06},{node},{believes},{about}\n");
    }
    if opinions.left_out > 0 {
        table += &format!("{name},,,{} later events are left out,\n", opinions.left_out);
    }
    Some(table)
}
