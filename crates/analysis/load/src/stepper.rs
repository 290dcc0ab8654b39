//! Drives one variant's cluster through the steps of a load test.
//!
//! In virtual time, each step boots a fresh cluster, so steps are independent. In real time, the cluster is
//! reused as long as it recovers between steps.

use std::time::Duration;

use rumormill_harness::{Progress, Steps};
use rumormill_metrics::{Problem, Threshold, VariantResult, VerdictStatus};
use rumormill_scenario::Scenario;

use crate::{
    LiveSteps,
    bottleneck::{Diagnosis, FailedStep, invalidated_by, with_scaled_resource},
    cause::LimitCause,
    evaluate::{StepFailure, failures, percentile, row},
    plan::{ReplayScenario, StepPlan, changes_cluster, priming_scenario},
    result::{LoadStep, Probe, ScaledResource, writes_per_second},
    search::{NextStep, RateSearch},
};

/// A generous bound on the step count, used only to limit how long external programs may run.
const STEPS_MAX: u32 = 64;

/// The maximum number of invalidated steps to retry, since a busy machine would invalidate all of them.
const RETRIES_MAX: usize = 4;

/// The load test state for one variant, preserved across cluster boots.
pub(crate) struct StepRunner {
    name: &'static str,
    plan: StepPlan,
    pub(crate) search: RateSearch,
    thresholds: Vec<Threshold>,
    /// The running step, or `None` while a new cluster is being primed.
    running: Option<Trial>,
    /// The convergence latency when the cluster isn't overloaded.
    latency: Duration,
    /// The finished steps in chronological order.
    pub(crate) steps: Vec<LoadStep>,
    live_steps: LiveSteps,
    /// The metrics of each of those steps.
    pub(crate) results: Vec<VariantResult>,
    /// Whether the last measurement is the last of `steps`, rather than a probe or an invalidated step.
    ended_with_step: bool,
    failed_steps: Vec<FailedStep>,
    pub(crate) diagnostic_runs: Vec<Probe>,
    /// One scenario per cluster start, which replays the steps that ran on that cluster.
    pub(crate) replay_scenarios: Vec<ReplayScenario>,
    /// One reason for each failed step that a harness or machine problem invalidated.
    invalidation_reasons: Vec<String>,
}

/// A step of the search, or a probe.
struct Trial {
    step: NextStep,
    scaled_resource: Option<ScaledResource>,
    scenario: Scenario,
}

impl StepRunner {
    pub(crate) const fn new(
        name: &'static str,
        plan: StepPlan,
        search: RateSearch,
        thresholds: Vec<Threshold>,
        live_steps: LiveSteps,
    ) -> Self {
        Self {
            name,
            plan,
            search,
            thresholds,
            running: None,
            latency: Duration::ZERO,
            steps: Vec::new(),
            live_steps,
            failed_steps: Vec::new(),
            diagnostic_runs: Vec::new(),
            replay_scenarios: Vec::new(),
            results: Vec::new(),
            ended_with_step: false,
            invalidation_reasons: Vec::new(),
        }
    }

    /// Whether both the search and the bottleneck diagnosis are complete.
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

    /// The most recent failed step at the lowest failing rate.
    pub(crate) fn lowest_failed(&self) -> Option<&FailedStep> {
        let rate = self.search.lowest_failed()?;
        self.failed_steps.iter().rfind(|failed| failed.step.rate == rate)
    }

    /// Why the lowest failing step failed. `None` if no step failed or more probes are needed.
    pub(crate) fn cause(&self) -> Option<LimitCause> {
        if let Diagnosis::Found(cause) = self.lowest_failed()?.diagnose(&self.diagnostic_runs) {
            Some(cause)
        } else {
            None
        }
    }

    /// A warning about invalidated steps, if there were any.
    pub(crate) fn interference_warning(&self) -> Option<Problem> {
        let steps = self.invalidation_reasons.len();
        let reason = self.invalidation_reasons.last()?.clone();
        Some(Problem::DisturbedSteps { steps: steps as u64, repeated: steps.min(RETRIES_MAX) as u64, reason })
    }

    /// Updates the last step with details that a backend reports only at shutdown, such as a crashed program.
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
        let Diagnosis::NeedsProbe(scaled_resource, rate) = failed.diagnose(&self.diagnostic_runs) else {
            return None;
        };
        let mut scenario = with_scaled_resource(&failed.scenario, scaled_resource);
        scenario.workload.writes_per_second = rate;
        Some(Trial {
            step: NextStep { rate, ..failed.step },
            scaled_resource: Some(scaled_resource),
            scenario,
        })
    }

    /// Records a finished step and returns whether the cluster can be reused.
    fn record(
        &mut self,
        Trial { step, scaled_resource, scenario }: Trial,
        result: &VariantResult,
        progress: &mut dyn Progress,
    ) -> bool {
        let failures = failures(step, result, &self.thresholds);
        let row = row(step, self.replay_scenarios.len() as u32, result, &failures);
        tracing::info!(variant = self.name, problems = ?row.problems, "{}", row.summary());
        progress.notify(&format!("{} at {}", self.label(scaled_resource), row.summary()));

        if let Some(scaled_resource) = scaled_resource {
            // Extra resources only relieve overload, so a probe ignores other failures.
            self.diagnostic_runs.push(Probe {
                scaled_resource,
                offered_per_second: step.rate,
                convergence_p50_us: result.convergence.reach_all_us.including_missing().p50,
                passed: !failures.iter().any(StepFailure::is_overload),
            });
            return false;
        }

        let is_reusable = (row.passed || row.recovery_us.is_some())
            && !(self.plan.is_simulated || changes_cluster(&scenario));
        if !row.passed
            && let Some(reason) = invalidated_by(result)
        {
            progress.notify(&format!("This step is invalid. {reason}"));
            self.invalidation_reasons.push(reason);
            // Leaving the step unrecorded makes the search choose it again.
            if self.invalidation_reasons.len() <= RETRIES_MAX {
                return is_reusable && result.verdict.status != VerdictStatus::Invalid;
            }
        }

        if !row.passed {
            self.failed_steps.push(FailedStep { step, scenario, result: result.clone(), failures });
        } else if !self.plan.is_simulated {
            self.note_latency(result);
        }

        self.search.record(step, &row);
        self.live_steps.add(row.clone());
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
        if let Some(p99) = percentile(&result.convergence.reach_all_us, |summary| summary.p99) {
            self.latency = Duration::from_micros(p99.us);
        }
    }

    /// The low-rate scenario that runs right after a boot.
    fn priming_scenario(&self) -> Scenario {
        let cluster = self.next_cluster().unwrap_or_else(|| self.plan.scenario.clone());
        priming_scenario(&cluster, self.next_trial().map_or(f64::INFINITY, |trial| trial.step.rate))
    }
}

impl Steps for StepRunner {
    fn first(&mut self, progress: &mut dyn Progress) -> Scenario {
        let priming = self.priming_scenario();
        self.replay_scenarios.push(ReplayScenario::new(&priming));
        self.running = None;
        progress.begin(&format!("{}, priming", self.name), 1, 1);
        priming
    }

    fn next(&mut self, finished: &VariantResult, progress: &mut dyn Progress) -> Option<Scenario> {
        self.ended_with_step = false;
        if progress.interrupted() || finished.has_lost_host() {
            return None;
        }

        let trial = self.running.take();
        let scenario = trial.as_ref().map_or_else(|| self.priming_scenario(), |trial| trial.scenario.clone());
        let recovery_us = finished.throughput.and_then(|throughput| throughput.recovery_us);
        self.replay_scenarios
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
        let verb = if trial.step.is_long() && trial.scaled_resource.is_none() { "confirming" } else { "at" };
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
