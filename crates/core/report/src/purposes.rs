use rumormill_metrics::VariantResult;
use rumormill_protocol::units;

use crate::chart_bar::{Bar, bar};

/// The purposes of messages with their causes. Headers and connections are the rest.
const PURPOSES: [(&str, &[&str]); 4] = [
    ("checks of other nodes", &["probe", "ack", "indirect", "heartbeat", "reconnect"]),
    ("news about members", &["news", "meet", "members", "leave"]),
    ("writes", &["digest", "delta", "announce", "pull", "full-state"]),
    ("elections and votes", &["election", "consensus"]),
];

/// The bytes of a variant by purpose. Empty if the causes are not known, as for programs.
pub(crate) fn purposes(variant: &VariantResult) -> Vec<Bar> {
    let causes = &variant.bandwidth.by_cause_bytes_per_node_per_second;
    let mut bars = Vec::new();
    let mut rest = variant.wire_rate();
    for (name, own) in PURPOSES {
        let bytes: f64 = own.iter().filter_map(|cause| causes.get(*cause)).sum();
        rest -= bytes;
        if bytes > 0.0 {
            bars.push(part(name, bytes));
        }
    }
    if !bars.is_empty() && rest > 0.0 {
        bars.push(part("connections and headers", rest));
    }
    bars
}

fn part(name: &str, bytes: f64) -> Bar {
    bar(name, bytes, units::bytes_per_second(bytes))
}
