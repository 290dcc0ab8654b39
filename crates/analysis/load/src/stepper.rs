//! Leads the cluster of one variant from step to step.
//!
//! In virtual time, each step has a new cluster, so no step depends on those before it. Real nodes stay while they recover.

use std::time::Duration;

use rumormill_harness::{Progress, Steps};
use rumormill_metrics::{Problem, Threshold, VariantResult, VerdictStatus};
use rumormill_scenario::Scenario;

use crate::{
    bottleneck::{BrokenStep, Diagnosis, relieved, spoiled_by},
    cause::Cause,
    judge::{Breach, breaches, percentile, row},
    plan::{BootScenario, StepPlan, changes_cluster, priming},
    result::{LoadStep, Probe, Relief, writes_per_second},
    search::{NextStep, RateSearch},
};

/// More steps than any search needs. The number only bounds the life of programs.
const STEPS_MAX: u32 = 64;

/// A test repeats at most this many spoiled steps. On a busy machine, all steps are spoiled.
const REPEATS_MAX: usize = 4;

/// The state of the load test of one variant. It outlives the boots of the cluster.
pub(crate) struct Stepper {
    name: &'static str,
    plan: StepPlan,
    pub(crate) search: RateSearch,
    thresholds: Vec<Threshold>,
    /// The running step. `None` for the first writes after a boot.
    running: Option<Trial>,
    /// The time that a write needs to reach all nodes if the cluster keeps up.
    latency: Duration,
    /// The finished steps in the order of time.
    pub(crate) steps: Vec<LoadStep>,
    /// The metrics of each of those steps.
    pub(crate) results: Vec<VariantResult>,
    /// Whether the last measurement is the last of `steps`, rather than a probe or a disturbed step.
    ended_with_step: bool,
    broken_steps: Vec<BrokenStep>,
    pub(crate) probes: Vec<Probe>,
    /// The steps of each boot.
    pub(crate) boots: Vec<BootScenario>,
    /// The reason of each broken step that the harness has spoiled.
    spoiled_reasons: Vec<String>,
}

/// A step of the search, or a probe.
struct Trial {
    step: NextStep,
    relief: Option<Relief>,
    scenario: Scenario,
}

impl Stepper {
    pub(crate) const fn new(
        name: &'static str,
        plan: StepPlan,
        search: RateSearch,
        thresholds: Vec<Threshold>,
    ) -> Self {
        Self {
            name,
            plan,
            search,
            thresholds,
            running: None,
            latency: Duration::ZERO,
            steps: Vec::new(),
            broken_steps: Vec::new(),
            probes: Vec::new(),
            boots: Vec::new(),
            results: Vec::new(),
            ended_with_step: false,
            spoiled_reasons: Vec::new(),
        }
    }

    /// Whether the search has ended, and its cause is known.
    pub(crate) fn is_finished(&self) -> bool {
        self.next_trial().is_none()
    }

    /// The cluster that the next step needs. `None` if the test has ended.
    pub(crate) fn next_cluster(&self) -> Option<Scenario> {
        let Trial { step, relief, .. } = self.next_trial()?;
        let cluster = self.plan.cluster_scenario(step);
        Some(relief.map(|relief| relieved(&cluster, relief)).unwrap_or(cluster))
    }

    /// The last broken step at the lowest broken rate.
    pub(crate) fn lowest_broken(&self) -> Option<&BrokenStep> {
        let rate = self.search.lowest_broken()?;
        self.broken_steps.iter().rfind(|broken| broken.step.rate == rate)
    }

    /// The reason why that step broke. `None` while probes are missing.
    pub(crate) fn cause(&self) -> Option<Cause> {
        if let Diagnosis::Found(cause) = self.lowest_broken()?.diagnose(&self.probes) {
            Some(cause)
        } else {
            None
        }
    }

    /// The warning about steps that the machine disturbed, if there were any.
    pub(crate) fn disturbance(&self) -> Option<Problem> {
        let steps = self.spoiled_reasons.len();
        let reason = self.spoiled_reasons.last()?.clone();
        Some(Problem::DisturbedSteps { steps: steps as u64, repeated: steps.min(REPEATS_MAX) as u64, reason })
    }

    /// Updates the last step with what a backend adds only when its cluster ends, such as a crashed program.
    pub(crate) fn end_cluster(&mut self, last: VariantResult) {
        if self.ended_with_step
            && let Some(result) = self.results.last_mut()
        {
            *result = last;
        }
    }

    fn next_trial(&self) -> Option<Trial> {
        if let Some(step) = self.search.next() {
            return Some(Trial { step, relief: None, scenario: self.plan.step_scenario(step, self.latency) });
        }
        let broken = self.lowest_broken()?;
        let Diagnosis::Needs(relief, rate) = broken.diagnose(&self.probes) else { return None };
        let mut scenario = relieved(&broken.scenario, relief);
        scenario.workload.writes_per_second = rate;
        Some(Trial { step: NextStep { rate, ..broken.step }, relief: Some(relief), scenario })
    }

    /// Records a finished step. Returns whether the cluster can take another one.
    fn record(
        &mut self,
        Trial { step, relief, scenario }: Trial,
        result: &VariantResult,
        progress: &mut dyn Progress,
    ) -> bool {
        let breaches = breaches(step, result, &self.thresholds);
        let row = row(step, self.boots.len() as u32, result, &breaches);
        tracing::info!(variant = self.name, problems = ?row.problems, "{}", row.summary());
        progress.say(&format!("{} at {}", self.label(relief), row.summary()));
        if let Some(relief) = relief {
            // More resources help only against overload, so the probe ignores other breaches.
            self.probes.push(Probe {
                relief,
                offered_per_second: step.rate,
                convergence_p50_us: result.convergence.t100_us.including_missing().p50,
                kept: !breaches.iter().any(Breach::is_overload),
            });
            return false;
        }
        let is_reusable = (row.kept || row.recovery_us.is_some())
            && !(self.plan.is_simulated || changes_cluster(&scenario));
        if !row.kept
            && let Some(reason) = spoiled_by(result)
        {
            progress.say(&format!("This step is spoiled. {reason}"));
            self.spoiled_reasons.push(reason);
            if self.spoiled_reasons.len() <= REPEATS_MAX {
                return is_reusable && result.verdict.status != VerdictStatus::Invalid;
            }
        }
        if !row.kept {
            self.broken_steps.push(BrokenStep { step, scenario, result: result.clone(), breaches });
        } else if !self.plan.is_simulated {
            self.note_latency(result);
        }
        self.search.record(step, &row);
        self.steps.push(row);
        self.results.push(result.clone());
        self.ended_with_step = true;
        is_reusable
    }

    fn label(&self, relief: Option<Relief>) -> String {
        relief.map_or_else(|| self.name.to_owned(), |relief| format!("{} with {relief}", self.name))
    }

    fn note_latency(&mut self, result: &VariantResult) {
        if let Some(p99) = percentile(&result.convergence.t100_us, |summary| summary.p99) {
            self.latency = Duration::from_micros(p99.us);
        }
    }

    /// The first writes after a boot.
    fn priming(&self) -> Scenario {
        let cluster = self.next_cluster().unwrap_or_else(|| self.plan.scenario.clone());
        priming(&cluster, self.next_trial().map_or(f64::INFINITY, |trial| trial.step.rate))
    }
}

impl Steps for Stepper {
    fn first(&mut self, progress: &mut dyn Progress) -> Scenario {
        let priming = self.priming();
        self.boots.push(BootScenario::new(&priming));
        self.running = None;
        progress.begin(&format!("{}, first writes", self.name), 1, 1);
        priming
    }

    fn next(&mut self, finished: &VariantResult, progress: &mut dyn Progress) -> Option<Scenario> {
        self.ended_with_step = false;
        if progress.interrupted() || finished.has_lost_host() {
            return None;
        }
        let trial = self.running.take();
        let scenario = trial.as_ref().map_or_else(|| self.priming(), |trial| trial.scenario.clone());
        let recovery_us = finished.throughput.and_then(|throughput| throughput.recovery_us);
        self.boots
            .last_mut()?
            .add(&scenario, recovery_us.map_or(scenario.phases.cool_down, Duration::from_micros));
        match trial {
            Some(trial) => {
                let is_reusable = self.record(trial, finished, progress);
                if !is_reusable {
                    return None;
                }
            }
            None if self.steps.is_empty() || self.plan.is_simulated => self.note_latency(finished),
            None => {}
        }
        let trial = self.next_trial()?;
        let verb = if trial.step.is_long() && trial.relief.is_none() { "confirms" } else { "at" };
        progress.begin(
            &format!("{} {verb} {}", self.label(trial.relief), writes_per_second(trial.step.rate)),
            1,
            1,
        );
        Some(self.running.insert(trial).scenario.clone())
    }

    fn duration_max(&self) -> Duration {
        self.plan.step_duration_max() * STEPS_MAX
    }
}
