//! The load test of one variant: which step comes next, and what the finished ones have shown.

use rumormill_harness::{Registry, Variant};
use rumormill_results::{
    LimitCause, LoadStep, MetricGroup, Point, Problem, Recording, Run, StepPurpose, Threshold, Verdict,
    metric,
};
use rumormill_scenario::Scenario;

use crate::{
    LoadTest,
    bottleneck::{Diagnosis, FailedStep, Probe, ScaledResource, invalidated_by, with_scaled_resource},
    evaluate::{self, StepFailure, describe},
    light_load::LightLoad,
    plan::{CONCLUSIVE_WRITES, StepPlan},
    search::{NextStep, RateSearch},
};

/// The maximum number of disturbed steps to repeat, since a busy machine would disturb all of them.
const RETRIES_MAX: usize = 4;

pub(crate) struct VariantTest<'a> {
    pub(crate) variant: &'a Variant,
    pub(crate) point: &'a Point,
    pub(crate) changed_settings: Vec<String>,
    /// The user's thresholds on a step.
    pub(crate) step_thresholds: Vec<Threshold>,
    /// The user's thresholds on the outcome, such as `sustained >= 200`.
    pub(crate) rate_thresholds: Vec<Threshold>,
    pub(crate) light_load: LightLoad,
    pub(crate) search: RateSearch,
    /// Whether a step ended with an error instead of a result.
    pub(crate) has_failed: bool,
    plan: StepPlan,

    failed_steps: Vec<FailedStep>,
    probes: Vec<Probe>,
    /// One reason for each failed step that a problem of the harness or the machine disturbed.
    disturbances: Vec<String>,
}

/// A step that is ready to run.
pub(crate) struct Trial {
    pub(crate) step: NextStep,
    pub(crate) scaled_resource: Option<ScaledResource>,
    pub(crate) scenario: Scenario,
}

impl<'a> VariantTest<'a> {
    pub(crate) fn new(test: &LoadTest<'_>, variant: &'a Variant, registry: &Registry) -> Self {
        let selected =
            test.thresholds.iter().filter(|one| variant.point.is_selected(variant.name, one.selector()));
        let (rate_thresholds, step_thresholds): (Vec<_>, Vec<_>) =
            selected.cloned().partition(|one| one.metric().group == MetricGroup::Load);
        let is_simulated = variant.backend.name().has_virtual_time();
        let has_agents = variant.backend.recordable_writes_per_second(&variant.scenario).is_some();
        let first_rate = variant.scenario.workload.writes_per_second;

        Self {
            variant,
            point: &variant.point,
            changed_settings: LoadTest::changed_settings(variant, registry),
            light_load: LightLoad::new(test.last_rate(), &step_thresholds),
            step_thresholds,
            rate_thresholds,
            search: RateSearch::new(first_rate, test.last_rate(), is_simulated),
            has_failed: false,
            plan: StepPlan { scenario: variant.scenario.clone(), is_simulated, has_agents },

            failed_steps: Vec::new(),
            probes: Vec::new(),
            disturbances: Vec::new(),
        }
    }

    /// `None` once both the search and the diagnosis are complete.
    pub(crate) fn next_trial(&self) -> Option<Trial> {
        let scenario = |step| self.plan.step_scenario(step, self.light_load.latency);
        if let Some(step) = self.light_load.next.or_else(|| self.search.next()) {
            return Some(Trial { step, scaled_resource: None, scenario: scenario(step) });
        }

        let failed = self.lowest_failed()?;
        let Diagnosis::NeedsProbe(resource, rate) = failed.diagnose(&self.probes) else { return None };
        let step = NextStep { rate, ..failed.step };
        Some(Trial {
            step,
            scaled_resource: Some(resource),
            scenario: with_scaled_resource(&scenario(step), resource),
        })
    }

    /// Records the result of a trial. `index` is that of this test in the summary.
    pub(crate) fn record(&mut self, index: usize, trial: &Trial, run: &Run) -> LoadStep {
        let Trial { step, scaled_resource, .. } = *trial;
        let is_light_load = self.light_load.next.is_some();

        // The default limit is still unknown at the light load.
        let thresholds = if is_light_load { Vec::new() } else { self.all_step_thresholds() };
        let mut failures = evaluate::failures(step, run, &thresholds);
        if failures.is_empty() && step.is_long() && scaled_resource.is_none() {
            failures.extend(self.check_sample_size(trial));
        }
        let outcome = describe(index, step, run, &failures);

        // Leaving a step unrecorded makes it the next one again.
        let may_be_distorted = !outcome.has_passed() || is_light_load && LightLoad::is_slow(run);
        if run.verdict.unfinished || may_be_distorted && self.is_worth_repeating(run) {
            return LoadStep { purpose: StepPurpose::Discarded, ..outcome };
        }

        if is_light_load {
            self.light_load.record(step, run, outcome.has_passed());

            // Usually this is also the first step of the search.
            let starts_search = self.light_load.next.is_none()
                && self.search.next().is_some_and(|first| first.rate == step.rate)
                && evaluate::failures(step, run, &self.all_step_thresholds()).is_empty();
            if !starts_search {
                return LoadStep { purpose: StepPurpose::LightLoad, ..outcome };
            }
        }

        if let Some(scaled_resource) = scaled_resource {
            // Extra resources only relieve overload, so a probe ignores other failures.
            let passed = !failures.iter().any(StepFailure::is_overload);
            self.probes.push(Probe {
                scaled_resource,
                passed,
                median_seconds: run.metrics.or_zero(metric::CONVERGENCE),
            });
            return LoadStep { purpose: StepPurpose::Diagnosis, ..outcome };
        }

        if !outcome.has_passed() {
            let result = Run { recording: Recording::default(), ..run.clone() };
            self.failed_steps.push(FailedStep { step, result, failures });
        }
        self.search.record(step, &outcome);
        outcome
    }

    /// Real time and churn limit the length of a step, so a lower rate may merely hide the losses of a higher one.
    fn check_sample_size(&self, trial: &Trial) -> Option<StepFailure> {
        let writes = (trial.step.rate * trial.scenario.phases.measure.as_secs_f64()).round();
        if writes >= CONCLUSIVE_WRITES {
            return None;
        }

        let lossy = self.failed_steps.iter().find(|failed| failed.has_losses_too_rare_for(writes))?;
        Some(StepFailure::TooFewWrites { lossy_rate: lossy.step.rate })
    }

    fn is_worth_repeating(&mut self, failed: &Run) -> bool {
        let Some(reason) = invalidated_by(failed) else { return false };
        self.disturbances.push(reason);
        self.disturbances.len() <= RETRIES_MAX
    }

    /// What a step must meet, including the default limit.
    pub(crate) fn all_step_thresholds(&self) -> Vec<Threshold> {
        self.step_thresholds.iter().cloned().chain(self.light_load.threshold()).collect()
    }

    /// The most recent failed step at the lowest failing rate.
    fn lowest_failed(&self) -> Option<&FailedStep> {
        let rate = self.search.lowest_failed()?;
        self.failed_steps.iter().rfind(|failed| failed.step.rate == rate)
    }

    /// Why the lowest failing step failed. `None` if no step failed or more probes are needed.
    pub(crate) fn cause(&self) -> Option<LimitCause> {
        match self.lowest_failed()?.diagnose(&self.probes) {
            Diagnosis::Found(cause) => Some(cause),
            Diagnosis::NeedsProbe(..) => None,
        }
    }

    /// The problems of the test as a whole. It is valid once it has finished.
    pub(crate) fn verdict(&self) -> Verdict {
        let ending = if self.has_failed { Problem::RunFailed } else { Problem::Interrupted };
        let steps = self.disturbances.len();
        let disturbed = self.disturbances.last().map(|reason| Problem::DisturbedSteps {
            steps: steps as u64,
            repeated: steps.min(RETRIES_MAX) as u64,
            reason: reason.clone(),
        });
        [self.next_trial().map(|_| ending), disturbed].into_iter().flatten().collect()
    }
}
