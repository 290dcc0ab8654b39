//! `writes.csv`: dissemination over time. The measured phase is split into 50 windows, and each one with
//! writes gets a row.
//!
//! - `time_s` is the start of the window.
//! - `reliability` is the mean fraction of live nodes that a write reached.
//! - `duplicates` and `control_messages` are per write, over the enclosing tenth of the phase.
//!
//! A field is empty if the protocol has no such metric.

use rumormill_metrics::{ConvergenceWindow, VariantResult};

use super::csv::{field, format_number};

const HEADER: &str = "variant,time_s,writes,reliability,duplicates,control_messages\n";

pub(crate) fn write(variant: &VariantResult) -> Option<String> {
    let mut table = HEADER.to_owned();

    for at in &variant.convergence.over_time {
        let ConvergenceWindow { from_us, writes, reliability, .. } = at;
        let mut fields = vec![field(&variant.name), format_number(*from_us as f64 / 1e6), writes.to_string()];
        fields.push(format_number(*reliability));
        for metric in [at.duplicates_per_write, at.control_messages_per_write] {
            fields.push(metric.map(format_number).unwrap_or_default());
        }
        table += &(fields.join(",") + "\n");
    }
    (table != HEADER).then_some(table)
}
