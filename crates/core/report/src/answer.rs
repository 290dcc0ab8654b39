//! The answer to the question that a command asked.
//!
//! ```text
//! Summary ─► Answer ─► title, main chart, first columns
//! ```
//!
//! An [`Answer`] holds rows, metrics and values. [`Answer::new`] lists the rules that choose one, `figure` decides
//! what is beyond the noise, `supplement` what to add, `view` what to show, and `wording` has the sentences.

mod comparison;
mod event;
mod figure;
mod supplement;
mod sweep;
mod trouble;
mod view;
mod wording;

use itertools::Itertools;
use rumormill_results::{
    Check, Headline, Metric, MetricGroup, Parameter, Row, Status, Summary, SummaryKind, Threshold,
    ThresholdResult, metric,
};

pub(crate) use self::{figure::is_clear_winner, sweep::series, view::View};
pub use self::{
    figure::{Change, Figure},
    supplement::Supplement,
    wording::description,
};
use trouble::Trouble;

/// What a result says, and what went wrong on the way.
#[derive(Debug)]
pub struct Answer<'a> {
    pub(crate) summary: &'a Summary,
    /// What the title leads with.
    pub finding: Finding<'a>,
    /// What the finding alone would seem to deny or forget.
    pub supplement: Option<Supplement<'a>>,
    /// The worst come first.
    troubles: Vec<Trouble<'a>>,
}

/// The main statement of an answer.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a result has only one")]
pub enum Finding<'a> {
    /// The result is invalid, or was stopped.
    Incomplete,
    /// What `diff` concluded from the runs, which its summary doesn't have.
    Conclusion(&'a str),
    /// The rates that a load test sustained.
    SustainedRates,
    /// The settings that pass for the least bandwidth.
    BestSetting {
        /// The bandwidth of the cheapest row that passes.
        best: Figure<'a>,
        /// The others that pass and are within its noise, starting with the cheapest.
        rivals: Vec<&'a Row>,
    },
    /// No healthy row of a search for settings passes.
    NoSetting,
    /// The first failed check of the first failed threshold.
    FailedThreshold(&'a ThresholdResult, &'a Check),
    /// Too few rows are healthy to say anything else, so the troubles are the answer.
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
            SummaryKind::Diff => summary.conclusion.as_deref().map(Finding::Conclusion),
            _ if !summary.status.is_valid() => Some(Finding::Incomplete),
            SummaryKind::Load(_) => missed_rate(summary).or(Some(Finding::SustainedRates)),
            SummaryKind::Runs => best_setting(summary)
                .or_else(|| failed_threshold(&summary.thresholds))
                .or_else(|| unhealthy(summary))
                .or_else(|| sweep::find(summary, None))
                .or_else(|| comparison::find(summary))
                .or_else(|| broken_sweep(summary))
                .or_else(|| single(summary)),
        };

        let answer = Self::with_finding(summary, finding);
        Self { supplement: supplement::find(summary, &answer.finding), ..answer }
    }

    /// The answer for a chart of these metrics, which is about the first that has something to show.
    pub fn about(summary: &'a Summary, metrics: &[Metric]) -> Self {
        let usual = Self::new(summary);
        let Some(&first) = metrics.first() else { return usual };
        if !summary.status.is_valid()
            || usual.named_metrics().first().is_some_and(|own| metrics.contains(own))
        {
            return usual;
        }

        let mut effects = metrics.iter().filter_map(|&metric| sweep::find(summary, Some(metric)));
        let finding = match &summary.rows[..] {
            [row] => Figure::of(row, first).map(Finding::Single),
            rows => effects
                .find(|finding| !matches!(finding, Finding::NoEffect { .. }))
                .or_else(|| sweep::find(summary, Some(first)))
                .or_else(|| Figure::extremes(rows, first).map(Finding::Range)),
        };
        Self::with_finding(summary, finding)
    }

    fn with_finding(summary: &'a Summary, finding: Option<Finding<'a>>) -> Self {
        let finding = finding.unwrap_or(Finding::Description);
        Self { summary, troubles: trouble::find(summary, &finding), finding, supplement: None }
    }

    /// Whether the title reports that something went wrong.
    pub const fn has_trouble(&self) -> bool {
        !self.troubles.is_empty()
    }
}

impl Finding<'_> {
    /// The metrics that it is about.
    fn metrics(&self, summary: &Summary) -> Vec<Metric> {
        match self {
            Self::BestSetting { best: figure, .. }
            | Self::NoEffect { extremes: [figure, _], .. }
            | Self::Range([figure, _])
            | Self::Event(figure)
            | Self::Single(figure) => vec![figure.metric],
            Self::Effect { change: first, opposite: second, .. }
            | Self::Lead { lead: first, traffic: second } => {
                [first].into_iter().chain(second).map(Change::metric).collect()
            }
            Self::FailedThreshold(result, _) => Vec::from_iter(result.parsed().map(Threshold::metric)),
            Self::Ratio(_) | Self::RatioTrend(..) => vec![summary.ratio_metric.metric()],
            Self::Incomplete
            | Self::Conclusion(_)
            | Self::SustainedRates
            | Self::NoSetting
            | Self::Unhealthy
            | Self::Description => Vec::new(),
        }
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
    let (cheapest, mut rivals): (Vec<_>, Vec<_>) = passing.partition(|row| summary.is_cheapest(row));
    let Some(row) = cheapest.first() else {
        // If every row passes, their health is all that is wrong.
        return (summary.status != Status::Pass).then_some(Finding::NoSetting);
    };

    let best = Figure::of(row, metric::BANDWIDTH)?;
    rivals.retain(|row| Figure::of(row, best.metric).is_some_and(|rival| !best.is_clearly_below(&rival)));
    rivals.sort_by(|left, right| {
        left.metrics.or_zero(best.metric).total_cmp(&right.metrics.or_zero(best.metric))
    });
    Some(Finding::BestSetting { best, rivals })
}

fn failed_threshold<'a>(results: impl IntoIterator<Item = &'a ThresholdResult>) -> Option<Finding<'a>> {
    let result = results.into_iter().find(|result| !result.passed)?;
    Some(Finding::FailedThreshold(result, result.checks.iter().find(|check| !check.passed)?))
}

fn unhealthy(summary: &Summary) -> Option<Finding<'_>> {
    (!summary.checked_rows().is_empty() && healthy_rows(summary).is_empty()).then_some(Finding::Unhealthy)
}

/// A sweep whose only clear effect is that some rows aren't healthy.
fn broken_sweep(summary: &Summary) -> Option<Finding<'_>> {
    let is_broken = summary.is_sweep() && summary.checked_rows().iter().any(|row| !row.is_healthy());
    is_broken.then_some(Finding::Unhealthy)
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
    let traffic = Some(summary.ratio_metric.metric()).filter(|&metric| summary.has(metric));
    traffic.into_iter().chain(compared_latencies(summary)).collect()
}

/// Starts with the event's.
fn compared_latencies(summary: &Summary) -> Vec<Metric> {
    let all = event::metric(summary).into_iter().chain([metric::CONVERGENCE, metric::DETECTION]);
    all.filter(|&metric| summary.has(metric)).unique().collect_vec()
}
