//! The answer to the question that a command asked.
//!
//! ```text
//! Summary ─► Answer ─► title, main chart, first columns
//! ```
//!
//! An [`Answer`] holds rows, metrics and values. [`Answer::new`] lists the rules that choose one, `figure` decides
//! what is beyond the noise, `view` what to show, and `wording` has the sentences.

mod comparison;
mod event;
mod figure;
mod sweep;
mod trouble;
mod view;
mod wording;

use rumormill_results::{
    Check, Headline, Metric, MetricGroup, Parameter, Row, Status, Summary, SummaryKind, ThresholdResult,
    format::distinct, metric,
};

pub(crate) use self::{figure::is_clear_winner, sweep::series, view::View};
pub use self::{
    figure::{Change, Figure},
    wording::description,
};
use trouble::Trouble;

/// What a result says, and what went wrong on the way.
#[derive(Debug)]
pub struct Answer<'a> {
    pub(crate) summary: &'a Summary,
    /// What the title leads with.
    pub finding: Finding<'a>,
    /// The worst come first.
    troubles: Vec<Trouble<'a>>,
}

/// The main statement of an answer.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a result has only one")]
pub enum Finding<'a> {
    /// The result is invalid, or was stopped.
    Incomplete,
    /// The rates that a load test sustained.
    SustainedRates,
    /// The settings that pass for the least bandwidth.
    BestSetting {
        /// The bandwidth of the cheapest row that passes.
        best: Figure<'a>,
        /// The next cheapest, if it is within the noise.
        rival: Option<&'a Row>,
    },
    /// No healthy row of a search for settings passes.
    NoSetting,
    /// The first failed check of the first failed threshold.
    FailedThreshold(&'a ThresholdResult, &'a Check),
    /// No row is healthy, so the troubles are the answer.
    Unhealthy,
    /// The rows of `full` at the ends of a numeric parameter, which have its ratio to `delta`.
    RatioTrend(Parameter, [&'a Row; 2]),
    /// The largest effect of a parameter.
    Effect {
        /// The parameter.
        axis: Parameter,
        /// From the smaller number or the earlier choice to the other.
        change: Change<'a>,
        /// The same choice for the other of `full` and `delta`, if it moves in the same direction.
        parallel: Option<Change<'a>>,
        /// Another metric of the same rows, which moves the other way.
        opposite: Option<Change<'a>>,
    },
    /// No parameter moves these metrics beyond the noise.
    NoEffect {
        /// The metrics that could be compared.
        metrics: Vec<Metric>,
        /// The lowest and the highest value of the first one, for the variant in which they are furthest apart.
        extremes: [Figure<'a>; 2],
    },
    /// The traffic of full-state gossip as a multiple of delta gossip's.
    Ratio(&'a Headline),
    /// One variant beats another.
    Lead {
        /// From the loser to the winner.
        lead: Change<'a>,
        /// Their traffic, if the lead is in latency and the traffic differs too.
        traffic: Option<Change<'a>>,
    },
    /// The lowest and the highest value of a metric, which may be within the noise.
    Range([Figure<'a>; 2]),
    /// The figure that times the faults, churn or boot of a single row.
    Event(Figure<'a>),
    /// The bandwidth of a single row, or whichever metric was asked for.
    Single(Figure<'a>),
    /// Nothing can be claimed, so the title only says what was measured.
    Description,
}

impl<'a> Answer<'a> {
    /// Applies the first rule that fits.
    pub fn new(summary: &'a Summary) -> Self {
        let finding = match summary.kind {
            _ if !summary.status.is_valid() => Some(Finding::Incomplete),
            SummaryKind::Load(_) => missed_rate(summary).or(Some(Finding::SustainedRates)),
            SummaryKind::Diff => failed_threshold(&summary.thresholds),
            SummaryKind::Runs => best_setting(summary)
                .or_else(|| failed_threshold(&summary.thresholds))
                .or_else(|| unhealthy(summary))
                .or_else(|| sweep::find(summary, None))
                .or_else(|| comparison::find(summary))
                .or_else(|| single(summary)),
        };
        Self::with_finding(summary, finding)
    }

    /// The answer for a chart of one metric.
    pub fn about(summary: &'a Summary, metric: Metric) -> Self {
        let usual = Self::new(summary);
        if !summary.status.is_valid() || usual.named_metrics().first() == Some(&metric) {
            return usual;
        }

        let finding = match &summary.rows[..] {
            [row] => Figure::of(row, metric).map(Finding::Single),
            rows => sweep::find(summary, Some(metric))
                .or_else(|| Figure::extremes(rows, metric).map(Finding::Range)),
        };
        Self::with_finding(summary, finding)
    }

    fn with_finding(summary: &'a Summary, finding: Option<Finding<'a>>) -> Self {
        let finding = finding.unwrap_or(Finding::Description);
        Self { summary, troubles: trouble::find(summary, &finding), finding }
    }

    /// Whether the title reports that something went wrong.
    pub const fn has_trouble(&self) -> bool {
        !self.troubles.is_empty()
    }
}

/// A failed threshold on the rate that a load test found.
fn missed_rate(summary: &Summary) -> Option<Finding<'_>> {
    if summary.load_tests().iter().all(|test| test.sustained == 0.0) {
        return None;
    }
    failed_threshold(summary.thresholds.iter().filter(|result| {
        result.parsed().is_some_and(|threshold| threshold.metric().group == MetricGroup::Load)
    }))
}

fn best_setting(summary: &Summary) -> Option<Finding<'_>> {
    summary.cheapest_passing.as_ref()?;
    let passing = summary.rows.iter().filter(|row| row.status == Status::Pass && row.is_healthy());
    let (cheapest, others): (Vec<_>, Vec<_>) = passing.partition(|row| summary.is_cheapest(row));
    let Some(row) = cheapest.first() else { return Some(Finding::NoSetting) };

    let next = Figure::extremes(others, metric::BANDWIDTH).map(|[lowest, _]| lowest);
    let best = Figure::of(row, metric::BANDWIDTH)?;
    let rival = next.filter(|next| !best.is_clearly_below(next)).map(|next| next.row);
    Some(Finding::BestSetting { best, rival })
}

fn failed_threshold<'a>(results: impl IntoIterator<Item = &'a ThresholdResult>) -> Option<Finding<'a>> {
    let result = results.into_iter().find(|result| !result.passed)?;
    Some(Finding::FailedThreshold(result, result.checks.iter().find(|check| !check.passed)?))
}

fn unhealthy(summary: &Summary) -> Option<Finding<'_>> {
    (!summary.checked_rows().is_empty() && healthy_rows(summary).is_empty()).then_some(Finding::Unhealthy)
}

/// The event or the cost of the only healthy row.
fn single(summary: &Summary) -> Option<Finding<'_>> {
    let [row] = healthy_rows(summary)[..] else { return None };
    let timing = event::metric(summary).and_then(|metric| Figure::of(row, metric));
    timing.map(Finding::Event).or_else(|| Figure::of(row, metric::BANDWIDTH).map(Finding::Single))
}

fn healthy_rows(summary: &Summary) -> Vec<&Row> {
    summary.checked_rows().into_iter().filter(|row| row.is_healthy()).collect()
}

/// The metrics by which rows are compared, starting with the traffic.
pub fn compared_metrics(summary: &Summary) -> Vec<Metric> {
    let mut metrics = vec![summary.ratio_metric.metric()];
    metrics.extend(event::metric(summary));
    metrics.extend([metric::CONVERGENCE, metric::DETECTION]);
    distinct(metrics.into_iter().filter(|&metric| summary.has(metric)))
}
