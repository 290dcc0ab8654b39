//! The load test of one variant: which step comes next, and what the finished ones have shown.

use rumormill_coordinator::{Registry, Variant};
use rumormill_protocol::Error;
use rumormill_results::{
    LimitCause, LoadStep, MetricGroup, Point, Problem, Recording, Run, Severity::Warning, StepPurpose,
    Threshold, Verdict, code, metric,
};
use rumormill_scenario::{Mode, Setting};

use crate::{
    LoadTest,
    bottleneck::{Diagnosis, FailedStep, Probe, ScaledResource, invalidated_by, with_scaled_resource},
    evaluate::{self, StepFailure, describe},
    light_load::LightLoad,
    plan::{CONCLUSIVE_WRITES, StepPlan},
    search::{NextStep, RateSearch, StepLength, rounded},
};

/// The maximum number of disturbed steps to repeat, since a busy machine would disturb all of them.
const MAX_RETRIES: usize = 4;

/// A rate is tried only if this multiple of it would fit in memory. That leaves room for the backlog of an
/// overloaded step, and for the diagnosis, which runs at a higher rate.
const RATE_HEADROOM: f64 = 2.0;

/// A step needs more memory than a run on its own, because the earlier steps have fragmented the heap.
const FRAGMENTATION_FACTOR: f64 = 1.25;

pub(crate) struct VariantTest<'a> {
    pub(crate) variant: &'a Variant,
    pub(crate) point: &'a Point,
    pub(crate) changed_settings: Vec<Setting>,
    /// The user's thresholds on a step.
    pub(crate) step_thresholds: Vec<Threshold>,
    /// The user's thresholds on the outcome, such as `sustained >= 200`.
    pub(crate) rate_thresholds: Vec<Threshold>,
    pub(crate) light_load: LightLoad,
    pub(crate) search: RateSearch,
    /// Whether a step ended with an error instead of a result.
    pub(crate) has_failed: bool,
    plan: StepPlan,
    /// Set if memory lowered the highest rate to try.
    memory_limit: Option<LimitCause>,
    /// The verdict of the invalid step that ended the test.
    invalid_step: Option<Verdict>,

    failed_steps: Vec<FailedStep>,
    probes: Vec<Probe>,
    /// One reason for each failed step that a problem of the harness or the machine disturbed.
    disturbances: Vec<String>,
}

/// A step of the search or of the diagnosis.
pub(crate) struct Trial {
    pub(crate) step: NextStep,
    pub(crate) scaled_resource: Option<ScaledResource>,
}

impl<'a> VariantTest<'a> {
    pub(crate) fn new(test: &LoadTest<'_>, variant: &'a Variant, registry: &Registry) -> Self {
        let (rate_thresholds, step_thresholds): (Vec<_>, Vec<_>) =
            test.thresholds_of(variant).cloned().partition(|one| one.metric().group == MetricGroup::Load);
        let is_simulated = variant.case.mode().is_simulated();
        let has_agents = variant.backend.recordable_writes_per_second(&variant.case).is_some();
        let first_rate = variant.case.workload.writes_per_second;
        let plan = StepPlan { case: variant.case.clone(), is_simulated, has_agents };

        let usable_bytes = test.usable_memory_bytes;
        let max_rate = highest_fitting_rate(variant, &plan, test.last_rate(), usable_bytes);

        Self {
            variant,
            point: &variant.point,
            changed_settings: LoadTest::changed_settings(variant, registry),
            light_load: LightLoad::new(max_rate, &step_thresholds),
            step_thresholds,
            rate_thresholds,
            search: RateSearch::new(first_rate, max_rate, is_simulated),
            has_failed: false,
            plan,
            memory_limit: (max_rate < test.last_rate()).then_some(LimitCause::Memory { usable_bytes }),
            invalid_step: None,

            failed_steps: Vec::new(),
            probes: Vec::new(),
            disturbances: Vec::new(),
        }
    }

    /// `None` once both the search and the diagnosis are complete.
    pub(crate) fn next_trial(&self) -> Option<Trial> {
        if self.invalid_step.is_some() {
            return None;
        }

        if let Some(step) = self.light_load.next.or_else(|| self.search.next()) {
            return Some(Trial { step, scaled_resource: None });
        }

        let failed = self.lowest_failed()?;
        let Diagnosis::NeedsProbe(resource, rate) = failed.diagnose(&self.probes) else { return None };
        let step = NextStep { rate, ..failed.step };
        Some(Trial { step, scaled_resource: Some(resource) })
    }

    /// The variant that runs a trial.
    pub(crate) fn variant_for(&self, trial: &Trial) -> Result<Variant, Error> {
        let mut case = self.plan.step_case(trial.step, self.light_load.latency)?;
        if let Some(resource) = trial.scaled_resource {
            case = with_scaled_resource(&case, resource)?;
        }
        Ok(Variant { case, ..self.variant.clone() })
    }

    /// Records the result of a trial. `index` is that of this test in the summary.
    pub(crate) fn record(&mut self, index: usize, trial: &Trial, run: &Run) -> LoadStep {
        let Trial { step, scaled_resource } = *trial;
        let is_light_load = self.light_load.next.is_some();

        // The default limit is still unknown at the light load.
        let mut failures = if is_light_load {
            evaluate::failures(self.variant.case.subject().kind, step, run, &[])
        } else {
            self.failures(step, run)
        };
        if failures.is_empty() && step.is_long() && scaled_resource.is_none() {
            failures.extend(self.check_sample_size(trial));
        }
        let outcome = describe(index, step, run, &failures);

        if run.verdict.has(code::OUT_OF_MEMORY) {
            self.invalid_step = Some(run.verdict.clone());
        }

        // Leaving a step unrecorded makes it the next one again.
        let may_be_distorted = !outcome.has_passed() || is_light_load && LightLoad::is_slow(run);
        if run.verdict.unfinished || may_be_distorted && self.is_worth_repeating(run) {
            return LoadStep { purpose: StepPurpose::Discarded, ..outcome };
        }

        // Overload can't invalidate a simulation, so a pass at another rate would only hide the problem.
        if self.plan.is_simulated && !run.verdict.status.is_valid() {
            self.invalid_step = Some(run.verdict.clone());
            self.search.record(step, &outcome);
            return outcome;
        }

        if is_light_load {
            self.light_load.record(step, run, outcome.has_passed());

            // Usually this is also the first step of the search.
            let starts_search = self.light_load.next.is_none()
                && self.search.next().is_some_and(|first| first.rate == step.rate)
                && self.failures(step, run).is_empty();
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

    fn failures(&self, step: NextStep, run: &Run) -> Vec<StepFailure> {
        let mut failures =
            evaluate::failures(self.variant.case.subject().kind, step, run, &self.all_step_thresholds());
        if failures.is_empty() {
            failures.extend(evaluate::missing_samples(run, &self.step_thresholds));
        }
        failures
    }

    /// Real time, faults and churn limit the length of a step, so a lower rate may merely hide the losses of a
    /// higher one.
    fn check_sample_size(&self, trial: &Trial) -> Option<StepFailure> {
        let case = self.plan.step_case(trial.step, self.light_load.latency).ok()?;
        let writes = (trial.step.rate * case.phases.measure.as_secs_f64()).round();
        if writes >= CONCLUSIVE_WRITES {
            return None;
        }

        let lossy = self.failed_steps.iter().find(|failed| failed.has_losses_too_rare_for(writes))?;
        Some(StepFailure::TooFewWrites { lossy_rate: lossy.step.rate })
    }

    fn is_worth_repeating(&mut self, failed: &Run) -> bool {
        let Some(reason) = invalidated_by(failed) else { return false };
        self.disturbances.push(reason);
        self.disturbances.len() <= MAX_RETRIES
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

    /// What limits the rate. `None` if `--max-rate` does, or if the test is incomplete.
    pub(crate) fn cause(&self) -> Option<LimitCause> {
        let Some(failed) = self.lowest_failed() else {
            return self.search.sustained().and(self.memory_limit.clone());
        };
        match failed.diagnose(&self.probes) {
            Diagnosis::Found(cause) => Some(cause),
            Diagnosis::NeedsProbe(..) => None,
        }
    }

    /// The problems of the test as a whole. It counts as stopped until it has finished.
    pub(crate) fn verdict(&self) -> Verdict {
        if let Some(verdict) = &self.invalid_step {
            return verdict.clone();
        }

        let ending = if self.has_failed { Problem::run_failed() } else { Problem::interrupted() };
        let steps = self.disturbances.len();
        let disturbed = self.disturbances.last().map(|reason| {
            let repeated = steps.min(MAX_RETRIES);
            let text = format!(
                "The machine affected {steps} of the failed steps ({repeated} retried). {reason} Stop \
                 other programs and rerun."
            );
            Problem::new(Warning, "background-load", text)
        });
        [self.next_trial().map(|_| ending), disturbed].into_iter().flatten().collect()
    }
}

/// The highest rate up to `max_rate` at which a step of any length fits in memory, to within 10%. It is at least
/// the starting rate, which the backend has already checked.
fn highest_fitting_rate(variant: &Variant, plan: &StepPlan, max_rate: f64, usable_bytes: f64) -> f64 {
    // Each agent checks the memory of its own host.
    if variant.case.mode() == Mode::Hosts {
        return max_rate;
    }

    let fits = |rate: f64| {
        let step = NextStep { rate: rate * RATE_HEADROOM, length: StepLength::Long, repetition: 0 };
        let needs = plan.step_case(step, None).map(|case| Variant { case, ..variant.clone() }.needs());
        needs
            .unwrap_or_default()
            .memory_bytes
            .is_none_or(|bytes| bytes * FRAGMENTATION_FACTOR <= usable_bytes)
    };
    let first_rate = variant.case.workload.writes_per_second;
    let mut rate = max_rate;
    while rate > first_rate && !fits(rate) {
        rate = rounded(rate * 0.9);
    }
    rate.max(first_rate)
}
