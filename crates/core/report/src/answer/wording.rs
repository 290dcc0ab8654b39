//! The sentences of an answer. Each one names its own subject, so that they can follow each other in any order.

mod comparison;
pub(super) mod diff;
mod hubs;
mod load;
mod phrases;
mod problems;
mod remark;
mod single;
mod thresholds;

use itertools::Itertools;
use rumormill_results::{Conditions, Parameter, Status, Summary, SummaryKind, Unit, text::list, units::time};

use self::phrases::{amount, cost_scope};
use super::{Answer, Change, Figure, Finding};
use crate::format::cluster_sizes;

/// Less idle time than this fraction of the measured phase hardly changes the bandwidth.
const NOTABLE_IDLE_FRACTION: f64 = 0.1;

/// The scenario names that a command gets by default, and that say nothing.
const DEFAULT_NAMES: [&str; 4] = ["compare", "diff", "load", "run"];

/// Further variants are only counted.
const MAX_NAMED_VARIANTS: usize = 4;

impl Answer<'_> {
    /// The finding, followed by its caveats, the thresholds and the troubles. The last sentence has no period.
    pub fn title(&self) -> String {
        let summary = self.summary;
        let mut sentences = Vec::new();
        if !matches!(self.finding, Finding::Unhealthy) {
            sentences.push(self.statement().unwrap_or_else(|| self.describe()));
        }
        sentences.extend(self.missing_snapshot());
        sentences.extend(self.idle_end());
        sentences.extend(self.named_hub());
        // A ratio leaves out the rows whose traffic is distorted.
        if self.is_about_bandwidth() && !matches!(self.finding, Finding::Ratio(_)) {
            sentences.extend(problems::distorted_traffic(summary));
        }
        sentences.extend(thresholds::outcome(summary, &self.finding));
        sentences.extend(self.troubles.iter().map(|trouble| problems::trouble(summary, trouble)));
        if summary.kind == SummaryKind::Runs && summary.is_conclusive() {
            sentences.extend(problems::invalid_rows(summary));
        }
        sentences.join(". ")
    }

    fn statement(&self) -> Option<String> {
        let summary = self.summary;
        Some(match &self.finding {
            Finding::Incomplete | Finding::Unhealthy | Finding::Description => return None,
            Finding::Conclusion(text) => (*text).to_owned(),
            Finding::SustainedRates => load::answer(summary, &cluster_sizes(&summary.conditions())?)?,
            Finding::BestSetting { best, next } => best_setting(summary, best, next.as_ref()),
            Finding::NoSetting if summary.rows.iter().any(|row| row.status == Status::Pass) => {
                "No healthy setting passes the thresholds".to_owned()
            }
            Finding::NoSetting => "No setting passes the thresholds".to_owned(),
            Finding::FailedThreshold(result, check) => thresholds::failure(summary, result, check),
            Finding::Single(figure) => single::statement(summary, figure),
            Finding::Ratio(ends) => comparison::ratio(summary, ends),
            Finding::Contrast { axis: None, claims } => comparison::variants(claims),
            Finding::Contrast { axis: Some(axis), claims } => comparison::parameter(summary, axis, claims),
            Finding::Range(changes) => comparison::range(summary, changes),
        })
    }

    /// What a trace leaves out of a ratio of traffic.
    fn missing_snapshot(&self) -> Option<String> {
        let mut traces = self.summary.conditions().into_iter().filter_map(|cluster| cluster.trace.as_ref());
        (matches!(self.finding, Finding::Ratio(_)) && traces.any(|trace| trace.lacks_snapshot))
            .then(|| "That counts only the keys that the trace wrote".to_owned())
    }

    /// Says that the mean bandwidth is diluted by the time after a trace's end.
    fn idle_end(&self) -> Option<String> {
        let is_notable =
            |cluster: &&Conditions| cluster.idle_seconds() > NOTABLE_IDLE_FRACTION * cluster.measured_seconds;
        let clusters = self.summary.conditions().into_iter();
        let longest = clusters.filter(is_notable).map(Conditions::idle_seconds).reduce(f64::max)?;
        self.is_about_bandwidth()
            .then(|| format!("That includes {} without writes after the trace's end", time(longest)))
    }

    fn is_about_bandwidth(&self) -> bool {
        self.named_metrics().iter().any(|metric| metric.unit == Unit::Rate)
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

/// Names the runner-up unless the runs show that it sends more.
fn best_setting(summary: &Summary, best: &Figure<'_>, next: Option<&Change<'_>>) -> String {
    let name = |own: &Figure<'_>| {
        let scope = cost_scope(summary.ratio_metric);
        format!("{}, at {}{scope}", summary.row_label(own.row, &summary.parameters()), amount(own))
    };
    let next = next.filter(|next| !next.differs()).map(|next| format!(". The next is {}", name(&next.to)));
    format!("Cheapest passing setting: {}{}", name(best), next.unwrap_or_default())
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
