//! The sentence about the measured state and writes.

use rumormill_metrics::{RunResult, WorkloadResult};
use rumormill_protocol::{text::list, units};

/// The workload that the nodes had. Variants that show no state are named. `None` without a state and writes.
pub(crate) fn sentence(result: &RunResult) -> Option<String> {
    let measured = || result.variants.iter().filter_map(|variant| variant.workload.as_ref());
    let with_state = measured().find(|workload| workload.state_bytes_per_node.is_some());
    let mut text =
        format!("Measured workload: {}.", facts(with_state.or_else(|| measured().next())?).join(", "));
    if let Some(writers) = measured().find_map(|workload| workload.writers) {
        text += &format!(" These are means over all nodes, and the writes come from {}.", nodes(writers));
    }
    let mut stateless = Vec::new();
    for variant in &result.variants {
        if variant.workload.as_ref().is_none_or(|workload| workload.state_bytes_per_node.is_none()) {
            stateless.push(variant.name.clone());
        }
    }
    if with_state.is_none() {
        text += " Nodes get only the writes, and no initial state.";
    } else if !stateless.is_empty() {
        text += &format!(" Nodes get only the writes with {}, and no initial state.", list(&stateless));
    }
    Some(text)
}

/// A number of nodes with its noun.
pub(crate) fn nodes(count: u64) -> String {
    format!("{} node{}", units::count(count), if count == 1 { "" } else { "s" })
}

fn facts(workload: &WorkloadResult) -> Vec<String> {
    let values = match workload.values.as_str() {
        "json" => "JSON values",
        "file" => "values from a file",
        _ => "random values",
    };
    let mut facts = vec![values.to_owned()];
    facts.extend(
        workload.state_bytes_per_node.map(|bytes| format!("{} of state per node", units::bytes(bytes))),
    );
    let Some(write_bytes) = workload.write_bytes else {
        facts.push("no writes".to_owned());
        return facts;
    };
    let rate = units::significant(workload.writes_per_node_per_second);
    facts.push(format!("{rate} writes/s of {} per node", units::bytes(write_bytes)));
    if let Some(share) = workload.changed_share_per_second {
        facts.push(format!("{} of the state changes per second", units::percent(share)));
    }
    facts
}
