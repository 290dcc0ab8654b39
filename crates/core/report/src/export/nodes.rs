//! `nodes.csv`: the traffic of the measured phase, with one row for each node.
//!
//! Bytes include UDP and IP headers. `zone` is empty without zones. `up_s` is the time for which the node was up.

use rumormill_metrics::{NodeTraffic, Record, VariantResult};

use super::csv::{field, format_number};

const HEAD: &str = "variant,node,zone,up_s,sent_bytes,received_bytes\n";

/// The table. `None` if the record has no nodes.
pub(crate) fn write(variant: &VariantResult, record: &Record) -> Option<String> {
    let mut rows = String::new();

    let name = field(&variant.name);
    for (node, traffic) in record.nodes.iter().enumerate() {
        let NodeTraffic { zone, up_seconds, sent_wire_bytes, received_wire_bytes } = traffic;
        let zone = zone.as_deref().map(field).unwrap_or_default();
        rows += &format!(
            "{name},{node},{zone},{},{sent_wire_bytes},{received_wire_bytes}\n",
            format_number(*up_seconds)
        );
    }
    (!rows.is_empty()).then(|| HEAD.to_owned() + &rows)
}
