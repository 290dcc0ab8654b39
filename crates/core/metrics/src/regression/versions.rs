//! Decides whether a new version of a program is worse than the old one, while both are measured again and again.
//!
//! The test of each metric is that of [`diff`](super::diff). Each look at the runs has its own share of the false-alarm rate, so the
//! caller can stop after any run.

use rumormill_protocol::Unit;

use super::{
    ComparedMetric, FAMILY_LEVEL, Finding, Kind, MIN_EFFECT, Method, Rules, Samples, Test, is_once_per_run,
    p_value_if_independent, rows, same_course, sides::Sides,
};
use crate::{
    LAG_SATURATED_US, Limit, Metric, MetricSpec, MetricValue, RunResult, Statistic::P50, VariantResult,
    VerdictStatus, bandwidth, churn, convergence, detection,
};

/// A time does not count if the nodes woke up late (p99) by more than this share of it.
const LAG_SHARE_MAX: f64 = 0.05;

/// The metrics that count unless the user chooses others.
const DEFAULT_METRICS: [MetricSpec; 8] = [
    bandwidth::WIRE,
    convergence::T100.at(P50),
    detection::ALL_DEAD.at(P50),
    detection::NO_FALSE_DEATH,
    churn::KNOWN.at(P50),
    convergence::UNCONVERGED,
    detection::UNDETECTED,
    detection::FALSE_POSITIVES,
];

/// The runs continue until a growth of a time by this share would have been noticed. Times vary more than bytes.
const TIME_GROWTH_NOTICED: f64 = 0.25;

/// Like [`TIME_GROWTH_NOTICED`], for times that each run has only once.
const GROWTH_OF_ONE_NOTICED: f64 = 1.0;

/// The p-value up to which more events in the new version, such as false deaths, need more runs. It assumes independent events.
const SUSPICIOUS_P_VALUE: f64 = 0.2;

/// A metric that counts, with its limit.
#[derive(Clone, Debug)]
pub struct CountedMetric {
    metric: Metric,
    /// The growth that the user allows.
    limit: Option<f64>,
}

/// One metric of both versions.
#[derive(Clone, Debug)]
pub struct Growth {
    /// The metric.
    pub metric: Metric,
    /// The growth that is allowed, as a share of the old value.
    pub limit: f64,
    /// The medians of the old and of the new version, or the means of counts. `None` if no usable run has the metric.
    pub values: [Option<MetricValue>; 2],
    /// The growth, as a share of the old value.
    pub growth: Option<f64>,
    /// Two equal versions differ by less than this share of the old value in 95 of 100 comparisons.
    pub noise: Option<f64>,
    /// The answer.
    pub answer: VersionAnswer,
}

/// Whether a metric of the new version is worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersionAnswer {
    /// It grew by more than its limit, and not by chance.
    Worse,
    /// It did not grow, or too little to matter.
    Fine,
    /// It became smaller, and not by chance.
    Better,
    /// More runs are needed.
    Open,
    /// The machine was too busy in all runs of a version.
    NotMeasured,
}

impl CountedMetric {
    /// The metrics that count. Without `only`, these are the usual ones and those of `limits`.
    pub fn new(limits: &[Limit], only: &[Metric]) -> Vec<Self> {
        let default_metrics = DEFAULT_METRICS.into_iter().map(MetricSpec::metric);
        let mut metrics: Vec<Metric> =
            if only.is_empty() { default_metrics.collect() } else { only.to_vec() };
        for limit in limits {
            metrics.retain(|metric| metric != limit.metric());
        }
        let mut counted: Vec<Self> = Vec::new();
        for limit in limits {
            if let Some(allowed) = limit.allowed_growth() {
                counted.push(Self { metric: limit.metric().clone(), limit: Some(allowed) });
            }
        }
        counted.extend(metrics.into_iter().map(|metric| Self { metric, limit: None }));
        counted
    }

    /// The metric, if the user set no limit for it.
    pub const fn without_limit(&self) -> Option<&Metric> {
        if self.limit.is_none() { Some(&self.metric) } else { None }
    }

    /// The growth that the runs must be able to notice.
    fn growth_to_notice(&self) -> f64 {
        self.limit.unwrap_or(match self.metric.unit {
            Unit::Micros if is_once_per_run(&self.metric) => GROWTH_OF_ONE_NOTICED,
            Unit::Micros => TIME_GROWTH_NOTICED,
            _ => MIN_EFFECT,
        })
    }
}

/// Compares all runs so far, each with one variant. `look` counts the calls for these versions, from 1. Leaves out metrics that no
/// run has.
pub fn growths(counted: &[CountedMetric], old: &[RunResult], new: &[RunResult], look: usize) -> Vec<Growth> {
    let method = if same_course(old, new) { Method::Exact } else { Method::Statistical };
    let allowed = |metric: &Metric| {
        let limits = counted.iter().filter(|entry| entry.metric == *metric).filter_map(|entry| entry.limit);
        limits.min_by(f64::total_cmp).unwrap_or(MIN_EFFECT)
    };
    let mut growths = Vec::new();
    let mut places = Vec::new();
    let mut tests = Vec::new();
    for CountedMetric { metric, .. } in counted {
        if !old.iter().chain(new).any(|run| with_metric(metric, run).is_some()) {
            continue;
        }
        let sides = usable_runs(metric, Sides { old, new });
        let has_runs = sides.iter().all(|side| !side.is_empty());
        let samples = has_runs.then(|| Samples::new(metric.clone(), sides.as_ref().map(Vec::as_slice)));
        if let Some(samples) = samples.flatten() {
            let is_suspicious = matches!(&samples.kind, Kind::Count(cases) if p_value_if_independent(cases) <= SUSPICIOUS_P_VALUE);
            places.push((growths.len(), is_suspicious));
            tests.push(Test::new("", "", samples));
        }
        growths.push(Growth {
            metric: metric.clone(),
            limit: allowed(metric),
            values: [None; 2],
            growth: None,
            noise: None,
            answer: VersionAnswer::NotMeasured,
        });
    }
    // Look n uses 1 / (n (n + 1)) of the significance level. These shares add up to 1 over all looks.
    let rules = Rules { method, level: FAMILY_LEVEL / (look * (look + 1)) as f64, min_effect: &allowed };
    let rows = rows(tests, &rules, Sides { old: old.len(), new: new.len() });
    for ((place, is_suspicious), row) in places.into_iter().zip(rows) {
        let noticed = counted
            .iter()
            .find(|entry| entry.metric == row.metric)
            .map_or(MIN_EFFECT, CountedMetric::growth_to_notice);
        growths[place].fill(&row, noticed, is_suspicious);
    }
    growths
}

/// Whether the runs have an answer for any metric, and measured any time. A busy machine can prevent both.
pub fn can_answer(growths: &[Growth]) -> bool {
    let mut times = growths.iter().filter(|growth| growth.metric.unit == Unit::Micros).peekable();
    let has_times = times.peek().is_none() || times.any(|time| time.answer != VersionAnswer::NotMeasured);
    has_times
        && growths.iter().any(|growth| {
            matches!(growth.answer, VersionAnswer::Worse | VersionAnswer::Fine | VersionAnswer::Better)
        })
}

impl Growth {
    fn fill(&mut self, row: &ComparedMetric, noticed: f64, is_suspicious: bool) {
        let value = |value, is_bound| Some(MetricValue { value, is_bound, includes_missing: false });
        self.values = [value(row.old, row.old_is_bound), value(row.new, row.new_is_bound)];
        self.growth = row.change;
        self.noise = row.noise;
        let would_be_noticed = match row.change.zip(row.noise) {
            Some((change, noise)) => change + noise <= noticed,
            None => row.new <= row.old || self.metric.unit == Unit::Count && !is_suspicious,
        };
        self.answer = match row.finding {
            Finding::Worse => VersionAnswer::Worse,
            Finding::Better => VersionAnswer::Better,
            Finding::Same | Finding::Small | Finding::Outweighed => VersionAnswer::Fine,
            // Both versions were still waiting when the runs ended.
            _ if row.old_is_bound && row.new_is_bound || would_be_noticed => VersionAnswer::Fine,
            _ => VersionAnswer::Open,
        };
    }
}

/// The runs that count for a metric. If all runs have different seeds, a run counts only with its counterpart.
fn usable_runs<'a>(
    metric: &Metric,
    runs: Sides<&'a [RunResult]>,
) -> Sides<Vec<(&'a RunResult, &'a VariantResult)>> {
    let in_pairs = runs.old.windows(2).any(|runs| runs[0].seed != runs[1].seed);
    let mut sides = Sides { old: Vec::new(), new: Vec::new() };
    for index in 0..runs.old.len().max(runs.new.len()) {
        let pair = runs.map(|runs| {
            let run = runs.get(index)?;
            Some((run, with_metric(metric, run).filter(|variant| !is_disturbed(metric, variant))?))
        });
        if in_pairs && pair.iter().any(Option::is_none) {
            continue;
        }
        sides.old.extend(pair.old);
        sides.new.extend(pair.new);
    }
    sides
}

/// The variant of a valid run, if it has the metric.
fn with_metric<'a>(metric: &Metric, run: &'a RunResult) -> Option<&'a VariantResult> {
    let is_valid = run.verdict.status != VerdictStatus::Invalid;
    run.variants.first().filter(|variant| is_valid && metric.get(variant).is_some())
}

/// Whether a busy machine may have changed the metric. It hardly changes bytes, lost writes and unnoticed crashes.
fn is_disturbed(metric: &Metric, variant: &VariantResult) -> bool {
    let lag = variant.scheduler_lag_us.p99;
    match metric.unit {
        Unit::Micros => metric.value(variant).is_some_and(|time| lag as f64 > LAG_SHARE_MAX * time),
        _ => metric.is_false_alarm() && lag > LAG_SATURATED_US,
    }
}

#[cfg(test)]
mod tests;
