//! Measures the convergence latency at a light load, which sets the length of the steps and their default limit.

use std::time::Duration;

use rumormill_results::{LoadResult, MetricGroup, Run, Statistic, Threshold, metric};

use crate::{
    plan::{FIRST_RATE, MIN_LATENCIES, StepPlan},
    search::{MIN_RATE, NextStep, StepLength, rounded},
    state::rewrite_seconds_for,
};

const MIN_LIMIT_SECONDS: f64 = 1.0;

/// A short step with a higher p99 is too close to the minimum limit to rely on.
const FAST: Duration = Duration::from_millis(250);

/// A load isn't light if it uses more of a link or a CPU, because queueing then makes the p99 depend on the seed.
const MAX_UTILIZATION: f64 = 0.33;
/// If no load is that light, this much use still means that the p99 is that of a backlog.
const SATURATED_UTILIZATION: f64 = 0.9;
/// A rate that fails is divided by this, until it is below 1 write/s and the state can't shrink any further.
const BACKOFF_FACTOR: f64 = 4.0;

#[derive(Clone, Copy)]
pub(crate) struct LightLoad {
    /// `None` once the latency is known.
    pub(crate) next: Option<NextStep>,
    /// The p99 convergence latency of the last step.
    pub(crate) latency: Option<Duration>,
    /// Whether the cluster kept up in the last step, so that `latency` is its own and not that of a backlog.
    pub(crate) has_kept_up: bool,
    /// Whether any step was too much for the cluster or the machine.
    pub(crate) has_overloaded: bool,
    /// The p99 that steps may have, or `None` if the user has a threshold on convergence.
    pub(crate) limit_seconds: Option<f64>,
    /// The limit before it was shared with other variants.
    pub(crate) own_limit_seconds: Option<f64>,
}

impl LightLoad {
    pub(crate) fn new(max_rate: f64, thresholds: &[Threshold]) -> Self {
        let has_own_limit = thresholds.iter().any(limits_convergence);
        Self {
            next: Some(NextStep { rate: FIRST_RATE.min(max_rate), length: StepLength::Short, repetition: 0 }),
            latency: None,
            has_kept_up: false,
            has_overloaded: false,
            own_limit_seconds: None,
            limit_seconds: (!has_own_limit).then_some(MIN_LIMIT_SECONDS),
        }
    }

    /// Whether a step's latency may affect the limit.
    pub(crate) fn is_slow(run: &Run) -> bool {
        run.metrics.or_zero(metric::CONVERGENCE.at(Statistic::P99)) > FAST.as_secs_f64()
    }

    /// Records the outcome of [`next`](Self::next).
    pub(crate) fn record(&mut self, step: NextStep, run: &Run, has_kept_up: bool, plan: &StepPlan) {
        let p99 = run.metrics.get(metric::CONVERGENCE.at(Statistic::P99)).unwrap_or_default();
        self.latency = Some(Duration::from_millis((p99.number * 1e3).ceil() as u64));
        self.has_kept_up = has_kept_up && !p99.is_lower_bound;
        self.next = None;

        // A slow protocol can seem to fall behind in a step that is too short for it.
        let is_overloaded =
            !has_kept_up && run.conditions.measured_seconds >= p99.number * f64::from(MIN_LATENCIES);
        let needs_longer_step =
            step.length == StepLength::Short && Self::is_slow(run) && self.limit_seconds.is_some();
        let lighter = lighter(step, plan);
        let is_too_busy = |limit| self.sets_assumption(p99.number, plan) && peak_utilization(run) > limit;
        if self.has_kept_up && lighter.is_some() && is_too_busy(MAX_UTILIZATION) {
            self.next = lighter;
        } else if self.has_kept_up && is_too_busy(SATURATED_UTILIZATION) {
            self.has_kept_up = false;
            self.back_off(step, plan);
        } else if needs_longer_step && !is_overloaded {
            self.next = Some(NextStep { length: StepLength::Medium, ..step });
        } else if !self.has_kept_up {
            self.back_off(step, plan);
        } else {
            self.raise_limit(LoadResult::limit_for(p99.number));
        }
        self.own_limit_seconds = self.limit_seconds;
    }

    /// Records that [`next`](Self::next) was too much.
    pub(crate) fn back_off(&mut self, step: NextStep, plan: &StepPlan) {
        self.has_overloaded = true;
        self.next = lighter(step, plan);
    }

    /// Whether this p99 would raise the limit, or the size of the state.
    fn sets_assumption(&self, p99_seconds: f64, plan: &StepPlan) -> bool {
        self.limit_seconds.is_some_and(|limit| LoadResult::limit_for(p99_seconds) > limit)
            || plan
                .growing_state
                .is_some_and(|state| rewrite_seconds_for(p99_seconds) > state.rewrite_seconds)
    }

    pub(crate) fn raise_limit(&mut self, seconds: f64) {
        self.limit_seconds = self.limit_seconds.map(|limit| limit.max(seconds));
    }

    /// The limit as a threshold.
    pub(crate) fn threshold(&self) -> Option<Threshold> {
        let text = format!("convergence-p99 <= {}s", self.limit_seconds?);
        Some(Threshold::parse(&text, false).expect("the limit is a finite number"))
    }
}

fn peak_utilization(run: &Run) -> f64 {
    let resources = [metric::UPLINK, metric::DOWNLINK, metric::NODE_CPU];
    resources.into_iter().map(|resource| run.metrics.or_zero(resource)).fold(0.0, f64::max)
}

/// The step at the next lower rate, if that is worth trying.
fn lighter(step: NextStep, plan: &StepPlan) -> Option<NextStep> {
    let rate = rounded(step.rate / BACKOFF_FACTOR).max(MIN_RATE);
    let is_lighter = step.rate >= 1.0 || rate < step.rate && plan.can_shrink_state(step.rate);
    is_lighter.then_some(NextStep { rate, ..step })
}

/// Whether a threshold replaces the default limit.
pub(crate) fn limits_convergence(threshold: &Threshold) -> bool {
    let metric = threshold.metric();
    metric.group == MetricGroup::Convergence && metric.is_latency() && threshold.tolerates(metric)
}
