//! Descriptions of the sync strategies in a result.

use rumormill_metrics::RunResult;
use rumormill_protocol::{printable, text::list};

use crate::chart::time;

/// The name of each variant that has a sync strategy, with what its nodes send and when.
pub(crate) fn explanations(result: &RunResult) -> Vec<(&str, String)> {
    let mut explanations = Vec::new();
    for variant in &result.variants {
        let Some(replication) = &variant.replication else { continue };
        let mut explanation = printable(&replication.description).to_string();
        if let Some(interval_us) = replication.interval_us {
            explanation += &format!(" A round begins every {}.", time(interval_us as f64 / 1e6));
        }
        explanations.push((variant.name.as_str(), explanation));
    }
    explanations
}

/// The sentence with the warm-up of each variant. `None` unless all of them have a sync strategy.
pub(crate) fn warm_ups(result: &RunResult) -> Option<String> {
    let mut times = Vec::new();
    for variant in &result.variants {
        times.push(time(variant.replication.as_ref()?.warm_up_us as f64 / 1e6));
    }
    Some(format!("Warm-up: {}.", list(&times)))
}
