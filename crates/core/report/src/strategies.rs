//! The words for the ways to share state.

use rumormill_metrics::{RunResult, Strategy};
use rumormill_protocol::text::list;

use crate::chart::time;

/// The strategy as a noun.
pub(crate) const fn noun(strategy: Strategy) -> &'static str {
    match strategy {
        Strategy::Full => "full state",
        Strategy::Digest => "digests",
        Strategy::Delta => "deltas",
        Strategy::DeltaTree => "deltas along a tree",
        Strategy::DeltaPush => "pushed deltas",
    }
}

/// The name of each variant, with what its nodes send and when. Empty for other results.
pub(crate) fn explanations(result: &RunResult) -> Vec<(&str, String)> {
    let mut explanations = Vec::new();
    for variant in &result.variants {
        let Some(replication) = variant.replication else { continue };
        let when = match replication.interval_us {
            Some(interval_us) => format!("meets one partner every {}", time(interval_us as f64 / 1e6)),
            None => "immediately".to_owned(),
        };
        let explanation = match replication.strategy {
            Strategy::Full => format!("{when}. Both send their whole state"),
            Strategy::Digest => format!("{when}. Both send all versions, then the missing values"),
            Strategy::Delta => format!("{when}. Both send changed versions, then the missing values"),
            Strategy::DeltaPush => format!("{when}, and sends the values that have not crossed their link"),
            Strategy::DeltaTree => format!("sends each write once and {when}, along a tree"),
        };
        explanations.push((variant.name.as_str(), explanation));
    }
    explanations
}

/// The sentence with the warm-up of each variant. `None` for other results.
pub(crate) fn warm_ups(result: &RunResult) -> Option<String> {
    let times: Vec<_> = result
        .variants
        .iter()
        .filter_map(|variant| Some(time(variant.replication?.warm_up_us as f64 / 1e6)))
        .collect();
    (!times.is_empty()).then(|| format!("Warm-up until the traffic is steady: {}.", list(&times)))
}

/// A short sentence for each of these variants that is a way to share state. Each begins with a space.
pub(crate) fn glossary(variants: &[&str]) -> String {
    let sentence = |strategy: Strategy| {
        let sent = match strategy {
            Strategy::Full => "exchanges the whole state",
            Strategy::Digest => "exchanges all versions first",
            Strategy::Delta => "exchanges changed versions first",
            Strategy::DeltaPush => "pushes new values to a partner",
            Strategy::DeltaTree => "sends each write at once",
        };
        format!(" {} {sent}.", strategy.name())
    };
    variants.iter().filter_map(|name| name.parse().ok()).map(sentence).collect()
}
