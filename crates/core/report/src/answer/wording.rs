//! The sentences of an answer. Each one names its own subject, so that they can follow each other in any order.

mod load;
mod phrases;
mod problems;
mod remark;
mod rows;
mod supplements;
mod sweeps;

use itertools::Itertools;
use rumormill_results::{Conditions, Parameter, Row, Status, Summary, text::list};

use self::phrases::{amount, circumstances};
use super::{Answer, Figure, Finding};
use crate::format::cluster_sizes;

/// The scenario names that a command gets by default, and that say nothing.
const DEFAULT_NAMES: [&str; 4] = ["compare", "diff", "load", "run"];

/// Further variants are only counted.
const MAX_NAMED_VARIANTS: usize = 4;

impl Answer<'_> {
    /// The finding, followed by its caveats, the supplement and the troubles. The last sentence has no period.
    pub fn title(&self) -> String {
        let mut sentences = Vec::new();
        if !matches!(self.finding, Finding::Unhealthy) {
            sentences.push(self.statement().unwrap_or_else(|| self.describe()));
        }
        sentences.extend(self.caveats());
        sentences.extend(self.supplement.as_ref().and_then(|own| supplements::sentence(self.summary, own)));
        sentences.extend(problems::troubles(self.summary, &self.troubles));
        sentences.join(". ")
    }

    fn statement(&self) -> Option<String> {
        let summary = self.summary;
        Some(match &self.finding {
            Finding::Incomplete | Finding::Unhealthy | Finding::Description => return None,
            Finding::Conclusion(text) => (*text).to_owned(),
            Finding::SustainedRates => load::answer(summary, &cluster_sizes(&summary.conditions())?)?,
            Finding::BestSetting { best, rivals } => best_setting(summary, best, rivals),
            Finding::NoSetting if summary.rows.iter().any(|row| row.status == Status::Pass) => {
                "No healthy setting passes the thresholds".to_owned()
            }
            Finding::NoSetting => "No setting passes the thresholds".to_owned(),
            Finding::FailedThreshold(result, check) => problems::failed_threshold(summary, result, check),
            Finding::RatioTrend(axis, ends) => sweeps::ratio_trend(summary, axis, *ends)?,
            Finding::Effect { axis, change, opposite, .. } if axis.is_numeric() => {
                sweeps::trend(summary, axis, change, opposite.as_ref())
            }
            Finding::Effect { axis, change, parallel, opposite } => {
                sweeps::choice(summary, axis, change, parallel.as_ref(), opposite.as_ref())
            }
            Finding::NoEffect { metrics, extremes } => sweeps::no_effect(summary, metrics, extremes),
            Finding::Ratio(headline) => rows::full_against_delta(summary, headline)?,
            Finding::Lead { lead, traffic } => {
                format!("{}, {}", circumstances(lead.to.row), rows::lead(summary, lead, traffic.as_ref()))
            }
            Finding::Range(extremes) => rows::range(summary, extremes),
            Finding::Event(figure) => rows::event(summary, figure),
            Finding::Single(figure) => rows::single(summary, figure),
        })
    }

    /// What a trace does to the finding's bandwidth.
    fn caveats(&self) -> impl Iterator<Item = String> {
        let is_ratio = matches!(self.finding, Finding::Ratio(_) | Finding::RatioTrend(..));
        let snapshot = if is_ratio { supplements::missing_snapshot(self.summary) } else { None };
        snapshot.into_iter().chain(supplements::idle_end(self.summary, &self.named_metrics()))
    }

    fn describe(&self) -> String {
        let summary = self.summary;
        let reasons = summary.warnings.iter().filter(|warning| warning.invalidates);
        let reasons = reasons.map(|warning| warning.code.as_str()).unique().join(", ");
        let subject = match summary.status {
            Status::Invalid if reasons.is_empty() => "Invalid result for",
            Status::Invalid => &format!("Invalid result ({reasons}) for"),
            Status::Stopped => "Stopped early: partial result for",
            _ if summary.is_load_test() => "Load test of",
            _ if summary.is_sweep() => "Sweep of",
            _ => "Comparison of",
        };

        let variants: Vec<_> = summary.rows.iter().map(|row| row.variant.as_str()).collect();
        description(subject, &variants, &summary.conditions(), &summary.parameters(), &summary.scenario)
    }
}

fn best_setting(summary: &Summary, best: &Figure<'_>, rivals: &[&Row]) -> String {
    let name = |row| summary.row_label(row, &summary.parameters());
    let others = match rivals {
        [] => return format!("Cheapest passing setting: {}, at {}", name(best.row), amount(best)),
        [only] => name(only),
        several => format!("{} others", several.len()),
    };
    format!("Cheapest passing settings, within the noise: {} ({}) and {others}", name(best.row), amount(best))
}

/// A title such as "Sweep of delta on 100 nodes, by fanout (crash)". `subject` is its first words.
pub fn description(
    subject: &str,
    variants: &[&str],
    clusters: &[&Conditions],
    parameters: &[Parameter],
    scenario: &str,
) -> String {
    let Some(nodes) = cluster_sizes(clusters) else { return format!("{subject} {scenario}") };
    let names = variants.iter().map(|name| (*name).to_owned()).unique().collect_vec();
    let names =
        if names.len() > MAX_NAMED_VARIANTS { format!("{} variants", names.len()) } else { list(&names) };
    let mut title = format!("{subject} {names} on {nodes} nodes");

    let keys: Vec<_> =
        parameters.iter().filter(|axis| !phrases::is_cluster_size(axis)).map(phrases::axis_noun).collect();
    if !keys.is_empty() {
        title += &format!(", by {}", list(&keys));
    }
    if !DEFAULT_NAMES.contains(&scenario) {
        title += &format!(" ({scenario})");
    }
    title
}
