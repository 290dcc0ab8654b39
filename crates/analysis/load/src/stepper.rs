//! Leads the cluster of one variant from step to step.

use std::time::Duration;

use rumormill_harness::{Progress, Steps};
use rumormill_metrics::{Family, Limit, Remark, Shortcut, VariantResult, VerdictStatus};
use rumormill_scenario::Scenario;

use crate::{
    bottleneck::{Diagnosis, diagnose},
    judge::{judge, percentile},
    plan::{BootScenario, StepPlan, changes_cluster},
    result::{LoadStep, rate, writes_per_second},
    search::{NextStep, RateSearch},
};

/// More steps than any search needs. The number only bounds the life of programs.
const STEPS_MAX: u32 = 64;

/// A step of real nodes is disturbed if other programs use more than this share of the cores.
const FOREIGN_SHARE_MAX: f64 = 0.1;

/// A test repeats at most this many steps that were broken and disturbed. On a busy machine, all steps are disturbed.
const REPEATS_MAX: usize = 2;

/// The state of the load test of one variant. It outlives the boots of the cluster.
pub(crate) struct Stepper {
    name: &'static str,
    plan: StepPlan,
    search: RateSearch,
    limits: Vec<Limit>,
    /// The running step. `None` between two boots.
    running: Option<RunningStep>,
    /// The time that a write needs to reach all nodes if the cluster keeps up.
    latency: Duration,
    /// The finished steps in the order of time.
    pub(crate) steps: Vec<LoadStep>,
    /// The bottleneck of the broken step with the lowest rate.
    pub(crate) diagnosis: Option<Diagnosis>,
    /// Whether that step broke a limit of the time that writes need.
    pub(crate) is_too_slow: bool,
    /// The steps of each boot.
    pub(crate) boots: Vec<BootScenario>,
    /// The reasons why kept steps are invalid, such as an incomplete boot.
    pub(crate) invalid_reasons: Vec<Remark>,
    /// The warnings of the last kept step about its values.
    pub(crate) value_warnings: Vec<Remark>,
    /// The shortcuts of real nodes in the step with the most of them.
    pub(crate) shortcuts: Vec<Shortcut>,
    /// The rates after which the cluster did not recover.
    collapses: Vec<f64>,
    /// The largest share of the cores that other programs used in a disturbed step.
    foreign_share: f64,
    /// The number of steps that were broken and disturbed.
    disturbed_steps: usize,
}

struct RunningStep {
    /// `None` for the priming after a boot.
    trial: Option<NextStep>,
    scenario: Scenario,
}

impl Stepper {
    pub(crate) const fn new(
        name: &'static str,
        plan: StepPlan,
        search: RateSearch,
        limits: Vec<Limit>,
    ) -> Self {
        Self {
            name,
            plan,
            search,
            limits,
            running: None,
            latency: Duration::ZERO,
            steps: Vec::new(),
            diagnosis: None,
            is_too_slow: false,
            boots: Vec::new(),
            invalid_reasons: Vec::new(),
            value_warnings: Vec::new(),
            shortcuts: Vec::new(),
            collapses: Vec::new(),
            foreign_share: 0.0,
            disturbed_steps: 0,
        }
    }

    /// Whether the search has ended.
    pub(crate) fn is_finished(&self) -> bool {
        self.search.next(&self.steps).is_none()
    }

    /// The finding that the cluster did not recover, if there is one.
    pub(crate) fn collapse_note(&self) -> Option<String> {
        let mut rates = self.collapses.clone();
        rates.sort_by(f64::total_cmp);
        rates.dedup();
        let rates: Vec<_> = rates.into_iter().map(rate).collect();
        (!rates.is_empty()).then(|| {
            format!(
                "The cluster did not recover from {} writes/s: some writes never reached all nodes. The test booted it again.",
                rumormill_protocol::text::list(&rates)
            )
        })
    }

    /// The warning that other programs have lowered the answer, if they may have.
    pub(crate) fn disturbance_note(&self) -> Option<String> {
        (self.disturbed_steps > REPEATS_MAX).then(|| {
            format!(
                "Other programs used up to {:.0} % of the cores during broken steps, so the answer can be too low. Stop them, and repeat the test.",
                self.foreign_share * 100.0
            )
        })
    }

    /// Keeps the warnings about values and the reasons of an invalid result, if the last step is kept. Overload alone explains the reasons
    /// of a broken step.
    pub(crate) fn note_verdict(&mut self, result: &VariantResult) {
        let is_kept = self.steps.last().is_some_and(|step| step.kept);
        if is_kept {
            self.value_warnings =
                result.verdict.warnings.iter().filter(|warning| warning.is_about_values()).cloned().collect();
        }
        if !is_kept || result.verdict.status != VerdictStatus::Invalid {
            return;
        }
        for reason in &result.verdict.reasons {
            if !self.invalid_reasons.contains(reason) {
                self.invalid_reasons.push(reason.clone());
            }
        }
    }

    /// Notes whether other programs disturbed a broken step. Returns whether the step gets another try.
    fn grant_repeat(&mut self, result: &VariantResult) -> bool {
        let is_real = result.backend.is_some_and(|backend| !backend.has_virtual_time());
        let Some(share) = result.load.foreign_share.filter(|share| is_real && *share > FOREIGN_SHARE_MAX)
        else {
            return false;
        };
        self.foreign_share = self.foreign_share.max(share);
        self.disturbed_steps += 1;
        self.disturbed_steps <= REPEATS_MAX
    }

    fn begin(
        &mut self,
        trial: Option<NextStep>,
        scenario: Scenario,
        progress: &mut dyn Progress,
    ) -> Scenario {
        let label = match trial {
            None => format!("{}, first writes", self.name),
            Some(trial) if trial.is_long() => {
                format!("{} confirms {}", self.name, writes_per_second(trial.rate))
            }
            Some(trial) => format!("{} at {}", self.name, writes_per_second(trial.rate)),
        };
        progress.begin(&label, 1, 1);
        self.running = Some(RunningStep { trial, scenario: scenario.clone() });
        scenario
    }

    /// Records a finished step. Returns whether the cluster can take another one.
    fn record(&mut self, trial: NextStep, result: &VariantResult, progress: &mut dyn Progress) -> bool {
        let step = judge(trial, self.boots.len() as u32, result, &self.limits);
        tracing::info!(variant = self.name, problems = ?step.problems, "{}", step.summary());
        progress.say(&format!("{} at {}", self.name, step.summary()));
        let has_recovered = step.kept || step.recovery_us.is_some();
        if !step.kept && self.grant_repeat(result) {
            progress.say("Other programs used the cores during this step, so it does not count.");
            return has_recovered;
        }
        if step.kept {
            self.note_latency(result);
        } else {
            // The search only tries rates below the lowest broken one.
            self.diagnosis = Some(diagnose(result));
            let mut write_limits =
                self.limits.iter().filter(|limit| limit.metric().family == Family::Convergence);
            self.is_too_slow = write_limits.any(|limit| limit.problem_with(result).is_some());
        }
        self.steps.push(step);
        if result.shortcuts.len() > self.shortcuts.len() {
            self.shortcuts.clone_from(&result.shortcuts);
        }
        self.note_verdict(result);
        if !has_recovered && !self.is_finished() {
            self.collapses.push(trial.rate);
        }
        has_recovered
    }

    fn note_latency(&mut self, result: &VariantResult) {
        if let Some(p99) = percentile(&result.convergence.t100_us, |summary| summary.p99) {
            self.latency = Duration::from_micros(p99.us);
        }
    }
}

impl Steps for Stepper {
    fn first(&mut self, progress: &mut dyn Progress) -> Scenario {
        self.boots.push(BootScenario::new(&self.plan.scenario));
        self.begin(None, self.plan.priming(), progress)
    }

    fn next(&mut self, finished: &VariantResult, progress: &mut dyn Progress) -> Option<Scenario> {
        let RunningStep { trial, scenario } = self.running.take()?;
        if progress.interrupted() {
            return None;
        }
        let recovery_us = finished.throughput.and_then(|throughput| throughput.recovery_us);
        let pause = recovery_us.map_or(scenario.phases.cool_down, Duration::from_micros);
        self.boots.last_mut()?.add(&scenario, pause);
        match trial {
            None if self.steps.is_empty() => self.note_latency(finished),
            None => {}
            Some(trial) => {
                let has_recovered = self.record(trial, finished, progress);
                if !has_recovered || changes_cluster(&scenario) || scenario.node.traits.accumulates_writes {
                    return None;
                }
            }
        }
        let trial = self.search.next(&self.steps)?;
        let scenario = self.plan.step(self.steps.len() + 1, trial, self.latency);
        Some(self.begin(Some(trial), scenario, progress))
    }

    fn duration_max(&self) -> Duration {
        let phases = &self.plan.step(0, NextStep::long(1.0), Duration::from_secs(3_600)).phases;
        (phases.warm_up + phases.measure + phases.cool_down) * STEPS_MAX
    }
}
