//! The sentence about diverged nodes and lost keys. It comes before all other answers.

use rumormill_metrics::{ContentResult, RunResult};
use rumormill_protocol::{text::list, units};

/// Names the diverged nodes and lost keys of each variant. `None` if no check has found any.
pub fn damage_sentence(result: &RunResult) -> Option<String> {
    let mut parts = Vec::new();
    for variant in result.variants.iter().filter(|variant| variant.content.is_damaged()) {
        let with = if result.variants.len() > 1 { format!(" with {}", variant.name) } else { String::new() };
        parts.push(findings(&variant.content) + &with);
    }
    (!parts.is_empty()).then(|| format!("At the end, {}.", parts.join(", and ")))
}

fn findings(content: &ContentResult) -> String {
    let mut findings = Vec::new();
    match content.diverged {
        None | Some(0) => {}
        Some(1) => findings.push("the data of 1 node has diverged".to_owned()),
        Some(nodes) => findings.push(format!("the data of {} nodes has diverged", units::count(nodes))),
    }
    match content.lost_keys {
        None | Some(0) => {}
        Some(1) => findings.push("1 key is lost".to_owned()),
        Some(keys) => findings.push(format!("{} keys are lost", units::count(keys))),
    }
    list(&findings)
}
