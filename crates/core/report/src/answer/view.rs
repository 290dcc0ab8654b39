//! What to show for an answer: the main chart, and the order of the metrics.

use itertools::Itertools;
use rumormill_results::{Metric, Parameter, Summary, SummaryKind, Threshold, metric};

use super::{Answer, Change, Finding, comparison, event};
use crate::MAIN_HISTOGRAMS;

/// What a page or a plot leads with.
#[derive(Debug)]
pub(crate) enum View {
    /// The steps of a load test.
    Steps,
    /// A table, for a diff or for more rows than any chart can hold.
    Table,
    /// The cost against a latency, with a mark per setting.
    TradeOff([Metric; 2]),
    /// The metrics over a numeric parameter.
    Curves(Parameter),
    /// The bandwidth of each choice, if nothing else changes.
    Choices(Parameter),
    /// A card or a column per metric.
    Figures,
}

impl Answer<'_> {
    pub(crate) fn view(&self) -> View {
        let summary = self.summary;
        match summary.kind {
            SummaryKind::Load(_) => return View::Steps,
            SummaryKind::Diff => return View::Table,
            SummaryKind::Runs => {}
        }

        let parameters = summary.parameters();
        let is_search = summary.cheapest_passing.is_some()
            || parameters.len() > 1
                && parameters.iter().all(|axis| axis.is_node_setting() && axis.is_numeric());
        if is_search && let Some(latency) = self.traded_latency() {
            return View::TradeOff([summary.ratio_metric.metric(), latency]);
        }

        match (Parameter::axis(&parameters), summary.only_choice()) {
            (Some(axis), _) => View::Curves(axis.clone()),
            (_, Some(axis)) if self.moves_only_bandwidth(&axis) => View::Choices(axis),
            _ if summary.shows_histograms() => View::Figures,
            _ => View::Table,
        }
    }

    /// Whether the timeline explains the answer, because the scenario is eventful or the answer is about a peak.
    pub(crate) fn needs_timeline(&self) -> bool {
        self.summary.changes_over_time() || self.named_metrics().contains(&metric::BANDWIDTH_MAX)
    }

    /// The latency that the user has limited, or else the one in the title.
    fn traded_latency(&self) -> Option<Metric> {
        let all = [self.limited_metrics(), self.leading_metrics(), MAIN_HISTOGRAMS.to_vec()];
        self.measured(all.concat()).into_iter().find(|metric| metric.is_latency())
    }

    /// Whether a choice leads with the mean bandwidth for some variant, and shows no other difference for any.
    fn moves_only_bandwidth(&self, axis: &Parameter) -> bool {
        let summary = self.summary;
        let contrasts = summary.series(&summary.rows, axis).into_iter().filter_map(|rows| {
            let Finding::Contrast { claims, .. } = comparison::find(summary, &rows, &[])? else {
                return None;
            };
            Some(claims.concat())
        });
        let contrasts = contrasts.collect_vec();
        let is_mean = |change: &Change<'_>| change.metric() == metric::BANDWIDTH;
        matches!(self.finding, Finding::Contrast { .. } | Finding::Range(_))
            && self.hub.is_none()
            && contrasts.iter().any(|changes| is_mean(&changes[0]))
            && contrasts.iter().flatten().all(|change| is_mean(change) || !change.differs())
    }

    /// The metrics of the title, the thresholds, any hub and the event.
    pub(crate) fn leading_metrics(&self) -> Vec<Metric> {
        let mut metrics = self.named_metrics();
        metrics.extend(self.limited_metrics());
        metrics.extend(self.hub.and(Some(metric::BANDWIDTH_NODE_MAX)));
        metrics.extend(event::metric(self.summary));
        self.measured(metrics)
    }

    /// The metrics that have a threshold.
    pub(crate) fn limited_metrics(&self) -> Vec<Metric> {
        self.summary.parsed_thresholds().iter().map(Threshold::metric).collect()
    }

    /// The metrics that get a card or a column, starting with the most important. A single row leaves its errors to
    /// the line of checks.
    pub(crate) fn metrics(&self) -> Vec<Metric> {
        let summary = self.summary;
        let mut metrics = self.named_metrics();
        metrics.extend(event::metric(summary));
        metrics.push(summary.ratio_metric.metric());
        metrics.extend(MAIN_HISTOGRAMS);
        metrics.extend(self.hub.and(Some(metric::BANDWIDTH_NODE_MAX)));
        metrics.extend(self.limited_metrics());
        if summary.rows.len() > 1 {
            metrics.extend(self.troubles.iter().map(|trouble| trouble.metric));
        }

        let featured = metric::TABLE.iter().copied().filter(|&metric| is_noteworthy(summary, metric));
        let (errors, mut extras): (Vec<_>, Vec<_>) = featured.partition(|metric| metric.is_error_count());
        if summary.rows.len() > 1 {
            metrics.extend(errors);
        }
        extras.sort_by_key(|metric| !metric::NODE_COSTS.contains(metric));
        metrics.extend(extras);
        self.measured(metrics)
    }

    fn measured(&self, metrics: Vec<Metric>) -> Vec<Metric> {
        metrics.into_iter().filter(|&metric| self.summary.has(metric)).unique().collect_vec()
    }
}

fn is_noteworthy(summary: &Summary, metric: Metric) -> bool {
    let mut rows = summary.rows.iter().map(|row| &row.metrics);
    match metric {
        // Only nodes with their own processes have comparable costs.
        metric::CPU_PER_NODE | metric::MEMORY_PER_NODE => rows.all(|row| row.has(metric::MEMORY_PER_NODE)),
        metric::RECOVERY if metric != summary.recovery_metric() => false,
        metric::BOOT => summary.conditions().iter().any(|cluster| cluster.boots_by_joining()),
        _ => metric.is_featured() && rows.any(|row| row.or_zero(metric) > 0.0),
    }
}
