//! What to show for an answer: the main chart, and the order of the metrics.

use std::collections::BTreeMap;

use itertools::Itertools;
use rumormill_results::{Metric, Parameter, RatioMetric, Summary, SummaryKind, Threshold, metric};

use super::{Answer, Figure, Finding, compared_latencies, compared_metrics, event, series, sweep};
use crate::MAIN_HISTOGRAMS;

/// What a page or a plot leads with.
#[derive(Debug)]
pub(crate) enum View {
    /// The steps of a load test.
    Steps,
    /// A table, for a diff or for more rows than any chart can hold.
    Table,
    /// Bandwidth against a latency, with a mark per setting.
    TradeOff([Metric; 2]),
    /// The metrics over a numeric parameter.
    Curves(Parameter),
    /// The bandwidth of each choice, if nothing else changes.
    Choices(Parameter),
    /// A card or a column per metric.
    Figures,
}

/// The traffic of the rows as multiples of their baselines.
pub(crate) struct Ratios {
    /// The choice that each variant is compared with, or `None` for the summary's own ratios.
    pub(crate) choice: Option<String>,
    /// By the name of the row.
    pub(crate) by_row: BTreeMap<String, f64>,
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
            return View::TradeOff([metric::BANDWIDTH, latency]);
        }

        match (self.numeric_axis(), self.choice()) {
            (Some(axis), _) => View::Curves(axis),
            (_, Some(axis)) if self.moves_only_bandwidth() => View::Choices(axis.clone()),
            _ if summary.shows_histograms() => View::Figures,
            _ => View::Table,
        }
    }

    /// The latency that the user has limited, or else one that the settings change.
    fn traded_latency(&self) -> Option<Metric> {
        let summary = self.summary;
        let is_moved =
            |metric: &Metric| matches!(sweep::find(summary, Some(*metric)), Some(Finding::Effect { .. }));
        let mut others = compared_metrics(summary);
        others.sort_by_cached_key(|metric| !is_moved(metric));

        let mut all = self.limited_metrics().into_iter().chain(self.named_metrics()).chain(others);
        all.find(|&metric| metric.is_latency() && summary.has(metric))
    }

    /// The horizontal axis of curves.
    pub(crate) fn numeric_axis(&self) -> Option<Parameter> {
        match &self.finding {
            Finding::Effect { axis, .. } | Finding::RatioTrend(axis, _) if axis.is_numeric() => {
                Some(axis.clone())
            }
            _ => Parameter::axis(&self.summary.parameters()).cloned(),
        }
    }

    fn choice(&self) -> Option<&Parameter> {
        match &self.finding {
            Finding::Effect { axis, .. } if !axis.is_numeric() => Some(axis),
            _ => None,
        }
    }

    pub(super) fn moves_only_bandwidth(&self) -> bool {
        let is_still =
            |metric| matches!(sweep::find(self.summary, Some(metric)), Some(Finding::NoEffect { .. }));
        self.named_metrics() == [metric::BANDWIDTH]
            && compared_latencies(self.summary).into_iter().all(is_still)
    }

    /// The metrics that the title is about.
    pub(crate) fn named_metrics(&self) -> Vec<Metric> {
        match self.finding {
            Finding::Unhealthy => self.troubles.iter().map(|trouble| trouble.metric).collect(),
            _ => self.finding.metrics(self.summary),
        }
    }

    /// The metrics of the title, the thresholds and the event.
    pub(crate) fn leading_metrics(&self) -> Vec<Metric> {
        let mut metrics = self.named_metrics();
        metrics.extend(self.limited_metrics());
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
        if summary.ratio_metric == RatioMetric::CatchUpBytes {
            metrics.push(metric::CATCH_UP_BYTES);
        }
        metrics.extend(MAIN_HISTOGRAMS);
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

    /// If the answer is about a choice, each row is compared with the first choice of its own variant.
    pub(crate) fn ratios(&self) -> Ratios {
        let Some(axis) = self.choice() else {
            let rows = self.summary.rows.iter();
            return Ratios {
                choice: None,
                by_row: rows.filter_map(|row| Some((row.name(), row.relative?))).collect(),
            };
        };

        let traffic = |row| Some(Figure::comparable(row, self.summary.ratio_metric.metric())?.value.number);
        let mut by_row = BTreeMap::new();
        for rows in series(self.summary, axis) {
            if rows[0].point.value(&axis.key) == axis.values[0] {
                by_row.extend(
                    rows.iter().filter_map(|row| Some((row.name(), traffic(row)? / traffic(rows[0])?))),
                );
            }
        }
        by_row.retain(|_, ratio| ratio.is_finite());
        Ratios { choice: Some(axis.label(&axis.values[0])), by_row }
    }
}

fn is_noteworthy(summary: &Summary, metric: Metric) -> bool {
    let mut rows = summary.rows.iter().map(|row| &row.metrics);
    match metric {
        // Only nodes with their own processes have comparable costs.
        metric::CPU_PER_NODE | metric::MEMORY_PER_NODE => rows.all(|row| row.has(metric::MEMORY_PER_NODE)),
        metric::BOOT => summary.conditions().iter().any(|cluster| cluster.boots_by_joining()),
        _ => metric.is_featured() && rows.any(|row| row.or_zero(metric) > 0.0),
    }
}
