//! The answer to the question that a command asked.
//!
//! ```text
//! Summary ─► Answer ─► title, main chart, first columns
//! ```
//!
//! An [`Answer`] holds rows, metrics and values. [`Answer::new`] lists the rules that choose one, `comparison` has
//! those for several rows, `view` decides what to show, and `wording` has the sentences. Whether two rows differ is
//! up to [`significance`](rumormill_results::significance).

mod comparison;
mod event;
mod figure;
mod shown_run;
mod trouble;
mod view;
mod wording;

use itertools::Itertools;
use rumormill_results::{
    Check, Hub, Metric, MetricGroup, Parameter, Row, Status, Summary, SummaryKind, Threshold,
    ThresholdResult, metric,
};

pub use self::{
    comparison::{Claim, MAX_CONTRASTED_VARIANTS, Ratio},
    figure::{Change, Figure},
    shown_run::ShownRun,
    wording::{
        description,
        diff::{DiffAnswer, contrast},
    },
};
pub(crate) use self::{figure::is_clear_winner, view::View};
use trouble::Trouble;

/// What a result says, and what went wrong on the way.
#[derive(Debug)]
pub struct Answer<'a> {
    pub(crate) summary: &'a Summary,
    /// What the title leads with.
    pub finding: Finding<'a>,
    /// The worst come first.
    troubles: Vec<Trouble<'a>>,
    /// The largest hub of the rows that the finding is about.
    hub: Option<Hub<'a>>,
}

/// The main statement of an answer.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a result has only one")]
pub enum Finding<'a> {
    /// The result is invalid, or was stopped.
    Incomplete,
    /// The title of a [`DiffAnswer`], which the summary of a `diff` has saved.
    Conclusion(&'a str),
    /// The rates that a load test sustained.
    SustainedRates,
    /// The settings that pass at the lowest cost.
    BestSetting {
        /// The cost of the cheapest row that passes.
        best: Figure<'a>,
        /// From that row to the next cheapest that passes.
        next: Option<Change<'a>>,
    },
    /// No healthy row of a search for settings passes.
    NoSetting,
    /// The first threshold that a valid row fails, with the worst such row.
    FailedThreshold(&'a ThresholdResult, &'a Check),
    /// No row is healthy, so the troubles are the answer.
    Unhealthy,
    /// The figure that times the event of a single row, or else its bandwidth.
    Single(Figure<'a>),
    /// The lowest and the highest ratio of full-state to delta gossip, which are the same outside a sweep.
    Ratio([Ratio<'a>; 2]),
    /// Two variants, or two values of a parameter.
    Contrast {
        /// The parameter, unless variants are contrasted.
        axis: Option<Parameter>,
        /// One or two metrics of the same rows.
        claims: Vec<Claim<'a>>,
    },
    /// One or two metrics, each from its lowest row to its highest, with no cause and no winner.
    Range(Vec<Change<'a>>),
    /// Nothing can be claimed, so the title only says what was measured.
    Description,
}

impl<'a> Answer<'a> {
    /// Applies the first rule that fits.
    pub fn new(summary: &'a Summary) -> Self {
        let mut healthy = valid_rows(summary);
        healthy.retain(|row| row.is_healthy());

        let finding = match summary.kind {
            SummaryKind::Diff => summary.conclusion.as_deref().map(Finding::Conclusion),
            _ if !summary.is_conclusive() => Some(Finding::Incomplete),
            SummaryKind::Load(_) => missed_rate(summary).or(Some(Finding::SustainedRates)),
            SummaryKind::Runs => best_setting(summary, &healthy)
                .or_else(|| failed_threshold(summary, |_| true))
                .or_else(|| match healthy[..] {
                    [] => (!summary.checked_rows().is_empty()).then_some(Finding::Unhealthy),
                    [row] => single(summary, row),
                    _ => comparison::ratio(summary, &healthy)
                        .or_else(|| comparison::find(summary, &healthy, &[])),
                }),
        };
        Self::with_finding(summary, finding)
    }

    /// The answer for a chart of these metrics, which is about the one that changes the most.
    pub fn about(summary: &'a Summary, metrics: &[Metric]) -> Self {
        let usual = Self::new(summary);
        let named = usual.named_metrics();
        let is_answered = !named.is_empty() && named.iter().all(|own| metrics.contains(own));
        if metrics.is_empty() || is_answered || !summary.is_conclusive() || summary.is_load_test() {
            return usual;
        }

        let finding = match &valid_rows(summary)[..] {
            [row] => Figure::of(row, metrics[0]).map(Finding::Single),
            rows => comparison::find(summary, rows, metrics),
        };
        Self::with_finding(summary, finding)
    }

    /// The answer for a page that has no title, so that its notices leave nothing out.
    pub(crate) const fn untitled(summary: &'a Summary) -> Self {
        Self { summary, finding: Finding::Description, troubles: Vec::new(), hub: None }
    }

    fn with_finding(summary: &'a Summary, finding: Option<Finding<'a>>) -> Self {
        let finding = finding.unwrap_or(Finding::Description);
        let rows = if let Finding::BestSetting { best, .. } = &finding {
            vec![best.row]
        } else {
            valid_rows(summary)
        };
        let busiest = Figure::ascending(rows, metric::BANDWIDTH_NODE_MAX);
        let hub = busiest.iter().rev().find_map(|figure| summary.hub(figure.row));
        Self { summary, troubles: trouble::find(summary, &finding), finding, hub }
    }

    /// Whether the title reports that something went wrong.
    pub const fn has_trouble(&self) -> bool {
        !self.troubles.is_empty()
    }

    /// The metrics that the title is about.
    pub(crate) fn named_metrics(&self) -> Vec<Metric> {
        match &self.finding {
            Finding::BestSetting { best: figure, .. } | Finding::Single(figure) => vec![figure.metric],
            Finding::FailedThreshold(result, _) => Vec::from_iter(result.parsed().map(Threshold::metric)),
            Finding::Unhealthy => self.troubles.iter().map(|trouble| trouble.metric).collect(),
            Finding::Ratio(_) => vec![self.summary.ratio_metric.metric()],
            Finding::Contrast { claims, .. } => claims.iter().flatten().map(Change::metric).dedup().collect(),
            Finding::Range(changes) => changes.iter().map(Change::metric).collect(),
            Finding::Incomplete
            | Finding::Conclusion(_)
            | Finding::SustainedRates
            | Finding::NoSetting
            | Finding::Description => Vec::new(),
        }
    }
}

/// A failed threshold on the rate that a load test found.
fn missed_rate(summary: &Summary) -> Option<Finding<'_>> {
    if summary.load_tests().iter().all(|test| test.sustained == 0.0) {
        return None;
    }
    failed_threshold(summary, |result| {
        result.parsed().is_some_and(|threshold| threshold.metric().group == MetricGroup::Load)
    })
}

fn best_setting<'a>(summary: &'a Summary, healthy: &[&'a Row]) -> Option<Finding<'a>> {
    summary.cheapest_passing.as_ref()?;
    let passing = healthy.iter().copied().filter(|row| row.status == Status::Pass);
    let (cheapest, others): (Vec<_>, Vec<_>) = passing.partition(|row| summary.is_cheapest(row));
    let Some(row) = cheapest.first() else {
        // If every row passes, their health is all that is wrong.
        return summary.rows.iter().any(|row| row.status == Status::Fail).then_some(Finding::NoSetting);
    };

    let best = Figure::of(row, summary.ratio_metric.metric())?;
    let others = Figure::ascending(others, best.metric);
    let next =
        others.first().and_then(|next| Change::between(summary, [row, next.row], best.metric, others.len()));
    Some(Finding::BestSetting { best, next })
}

/// An invalid row fails every threshold, but that says nothing about its figures.
fn failed_threshold(summary: &Summary, is_wanted: fn(&ThresholdResult) -> bool) -> Option<Finding<'_>> {
    let invalid = summary.rows.iter().filter(|row| !summary.status.is_valid() && !row.status.is_valid());
    let invalid: Vec<_> = invalid.map(Row::name).collect();
    summary.thresholds.iter().filter(|result| is_wanted(result)).find_map(|result| {
        let check = result.worst_failure(|check| !invalid.contains(&check.row))?;
        Some(Finding::FailedThreshold(result, check))
    })
}

fn single<'a>(summary: &Summary, row: &'a Row) -> Option<Finding<'a>> {
    let timing = event::metric(summary).and_then(|metric| Figure::of(row, metric));
    timing.or_else(|| Figure::of(row, metric::BANDWIDTH)).map(Finding::Single)
}

fn valid_rows(summary: &Summary) -> Vec<&Row> {
    summary.checked_rows().into_iter().filter(|row| row.status.is_valid()).collect()
}
