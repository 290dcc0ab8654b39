//! Titles that say what was measured.

use rumormill_protocol::text::list;
use rumormill_results::{Conditions, Parameter, RatioMetric, Summary, format::distinct, last_key_segment};

use super::conditions::cluster_sizes;

/// The scenario names that a command gets by default, and that say nothing.
const DEFAULT_NAMES: [&str; 4] = ["compare", "diff", "load", "run"];

/// Further variants are only counted.
const NAMED_VARIANTS_MAX: usize = 4;

/// A title such as "Crash detection with delta on 100 nodes, by loss (crash)". `subject` is its first words.
pub fn title(
    subject: &str,
    variants: &[&str],
    clusters: &[&Conditions],
    parameters: &[Parameter],
    scenario: &str,
) -> String {
    let Some(nodes) = cluster_sizes(clusters) else { return scenario.to_owned() };
    let names = distinct(variants.iter().map(|name| (*name).to_owned()));
    let names =
        if names.len() > NAMED_VARIANTS_MAX { format!("{} variants", names.len()) } else { list(&names) };
    let mut title = format!("{subject} {names} on {nodes} nodes");

    let keys = parameters.iter().map(|parameter| last_key_segment(&parameter.key).to_owned());
    let keys: Vec<_> = keys.filter(|key| key != "nodes").collect();
    if !keys.is_empty() {
        title += &format!(", by {}", list(&keys));
    }
    if !DEFAULT_NAMES.contains(&scenario) {
        title += &format!(" ({scenario})");
    }
    title
}

pub(super) fn describe(summary: &Summary) -> String {
    let subject = if !summary.load.is_empty() {
        "Sustained write rate of"
    } else if summary.has_crashes() {
        "Crash detection with"
    } else if summary.ratio_metric == RatioMetric::CatchUpBytes {
        "Catch-up cost of"
    } else if summary.rows.iter().any(|row| row.samples.writes > 0) {
        "Bandwidth and latency of"
    } else {
        "Membership traffic of"
    };

    let variants: Vec<_> = summary.rows.iter().map(|row| row.variant.as_str()).collect();

    title(subject, &variants, &summary.conditions(), &summary.parameters(), &summary.scenario)
}
