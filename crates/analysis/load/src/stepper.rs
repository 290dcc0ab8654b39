//! Leads the cluster of one variant from step to step.
//!
//! In virtual time, each step has a new cluster, so no step depends on those before it. Real nodes stay while they recover.

use std::time::Duration;

use rumormill_harness::{Progress, Steps};
use rumormill_metrics::{Problem, Threshold, VariantResult, VerdictStatus};
use rumormill_scenario::Scenario;

use crate::{
    bottleneck::{Diagnosis, FailedStep, invalidated_by, with_scaled_resource},
    cause::Cause,
    evaluate::{StepFailure, failures, percentile, row},
    plan::{BootScenario, StepPlan, changes_cluster, priming},
    result::{LoadStep, Probe, ScaledResource, writes_per_second},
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
    failed_steps: Vec<FailedStep>,
    pub(crate) probes: Vec<Probe>,
    /// The steps of each boot.
    pub(crate) boots: Vec<BootScenario>,
    /// The reason of each broken step that the harness has spoiled.
    spoiled_reasons: Vec<String>,
}

/// A step of the search, or a probe.
struct Trial {
    step: NextStep,
    scaled_resource: Option<ScaledResource>,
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
            failed_steps: Vec::new(),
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
        let Trial { step, scaled_resource, .. } = self.next_trial()?;
        let cluster = self.plan.cluster_scenario(step);
        Some(
            scaled_resource
                .map(|scaled_resource| with_scaled_resource(&cluster, scaled_resource))
                .unwrap_or(cluster),
        )
    }

    /// The last broken step at the lowest broken rate.
    pub(crate) fn lowest_failed(&self) -> Option<&FailedStep> {
        let rate = self.search.lowest_failed()?;
        self.failed_steps.iter().rfind(|failed| failed.step.rate == rate)
    }

    /// The reason why that step broke. `None` while probes are missing.
    pub(crate) fn cause(&self) -> Option<Cause> {
        if let Diagnosis::Found(cause) = self.lowest_failed()?.diagnose(&self.probes) {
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
            return Some(Trial {
                step,
                scaled_resource: None,
                scenario: self.plan.step_scenario(step, self.latency),
            });
        }
        let failed = self.lowest_failed()?;
        let Diagnosis::Needs(scaled_resource, rate) = failed.diagnose(&self.probes) else { return None };
        let mut scenario = with_scaled_resource(&failed.scenario, scaled_resource);
        scenario.workload.writes_per_second = rate;
        Some(Trial {
            step: NextStep { rate, ..failed.step },
            scaled_resource: Some(scaled_resource),
            scenario,
        })
    }

    /// Records a finished step. Returns whether the cluster can take another one.
    fn record(
        &mut self,
        Trial { step, scaled_resource, scenario }: Trial,
        result: &VariantResult,
        progress: &mut dyn Progress,
    ) -> bool {
        let failures = failures(step, result, &self.thresholds);
        let row = row(step, self.boots.len() as u32, result, &failures);
        tracing::info!(variant = self.name, problems = ?row.problems, "{}", row.summary());
        progress.notify(&format!("{} at {}", self.label(scaled_resource), row.summary()));
        if let Some(scaled_resource) = scaled_resource {
            // More resources help only against overload, so the probe ignores other breaches.
            self.probes.push(Probe {
                scaled_resource,
                offered_per_second: step.rate,
                convergence_p50_us: result.convergence.t100_us.including_missing().p50,
                passed: !failures.iter().any(StepFailure::is_overload),
            });
            return false;
        }
        let is_reusable = (row.passed || row.recovery_us.is_some())
            && !(self.plan.is_simulated || changes_cluster(&scenario));
        if !row.passed
            && let Some(reason) = invalidated_by(result)
        {
            progress.notify(&format!("This step is spoiled. {reason}"));
            self.spoiled_reasons.push(reason);
            if self.spoiled_reasons.len() <= REPEATS_MAX {
                return is_reusable && result.verdict.status != VerdictStatus::Invalid;
            }
        }
        if !row.passed {
            self.failed_steps.push(FailedStep { step, scenario, result: result.clone(), failures });
        } else if !self.plan.is_simulated {
            self.note_latency(result);
        }
        self.search.record(step, &row);
        self.steps.push(row);
        self.results.push(result.clone());
        self.ended_with_step = true;
        is_reusable
    }

    fn label(&self, scaled_resource: Option<ScaledResource>) -> String {
        scaled_resource.map_or_else(
            || self.name.to_owned(),
            |scaled_resource| format!("{} with {scaled_resource}", self.name),
        )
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
        let verb = if trial.step.is_long() && trial.scaled_resource.is_none() { "confirms" } else { "at" };
        progress.begin(
            &format!("{} {verb} {}", self.label(trial.scaled_resource), writes_per_second(trial.step.rate)),
            1,
            1,
        );
        Some(self.running.insert(trial).scenario.clone())
    }

    fn duration_max(&self) -> Duration {
        self.plan.step_duration_max() * STEPS_MAX
    }
}
