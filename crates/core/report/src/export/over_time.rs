//! `writes.csv`: how writes spread over the measured phase, with one line for each fiftieth of the phase that has writes.
//!
//! - `time_s` is the start of the part.
//! - `reliability` is the mean share of live nodes that a write reached.
//! - `convergence_95_s` is the median time until 95 % of the live nodes had a write.
//! - `hops` is the mean number of hops of the last delivery.
//! - `duplicates` and `control_messages` are the metrics of these names for the tenth of the phase that contains the part.
//!
//! A field is empty if the protocol has no such metric.

use rumormill_metrics::{ConvergenceWindow, VariantResult};

use super::csv::{field, format_number};

const HEAD: &str = "variant,time_s,writes,reliability,convergence_95_s,hops,duplicates,control_messages\n";

pub(crate) fn write(variant: &VariantResult) -> Option<String> {
    let mut table = HEAD.to_owned();

    for at in &variant.convergence.over_time {
        let ConvergenceWindow { from_us, writes, reliability, t95_us, last_hops, .. } = at;
        let mut fields = vec![field(&variant.name), format_number(*from_us as f64 / 1e6), writes.to_string()];
        fields.push(format_number(*reliability));
        for metric in [
            t95_us.map(|time| time as f64 / 1e6),
            *last_hops,
            at.duplicates_per_write,
            at.control_messages_per_write,
        ] {
            fields.push(metric.map(format_number).unwrap_or_default());
        }
        table += &(fields.join(",") + "\n");
    }
    (table != HEAD).then_some(table)
}
