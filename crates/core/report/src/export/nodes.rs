//! `nodes.csv`: per-node traffic during the measured phase.
//!
//! Byte counts include UDP and IP headers. `zone` is empty without zones, and `up_s` is the node's uptime.

use rumormill_metrics::{NodeTraffic, RawData, VariantResult};

use super::csv::{field, format_number};

const HEADER: &str = "variant,node,zone,up_s,sent_bytes,received_bytes\n";

/// Returns `None` if the raw data has no per-node data.
pub(crate) fn write(variant: &VariantResult, raw_data: &RawData) -> Option<String> {
    let mut rows = String::new();

    let name = field(&variant.name);
    for (node, traffic) in raw_data.nodes.iter().enumerate() {
        let NodeTraffic { zone, up_seconds, sent_wire_bytes, received_wire_bytes, .. } = traffic;
        let zone = zone.as_deref().map(field).unwrap_or_default();
        rows += &format!(
            "{name},{node},{zone},{},{sent_wire_bytes},{received_wire_bytes}\n",
            format_number(*up_seconds)
        );
    }
    (!rows.is_empty()).then(|| HEADER.to_owned() + &rows)
}
