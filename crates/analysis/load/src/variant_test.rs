//! The load test of one variant: which step comes next, and what the finished ones have shown.

use rumormill_coordinator::{Registry, Settling, Variant};
use rumormill_protocol::Error;
use rumormill_results::{
    Busiest, LimitCause, LoadStep, Metric, MetricGroup, Point, Problem, Recording, Resource, Run,
    Severity::Warning, StepPurpose, Threshold, Verdict, metric,
};
use rumormill_scenario::Setting;

use crate::{
    LoadTest,
    bottleneck::{
        Diagnosis, FailedStep, Probe, ScaledResource, busiest, invalidated_by, with_scaled_resource,
    },
    evaluate::{self, StepFailure, describe},
    light_load::{LightLoad, limits_convergence},
    network::NetworkLosses,
    plan::{CONCLUSIVE_WRITES, StepPlan},
    search::{NextStep, RateSearch},
};

/// The maximum number of disturbed steps to repeat, since a busy machine would disturb all of them.
const MAX_RETRIES: usize = 4;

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
    pub(crate) plan: StepPlan,
    /// The verdict of the invalid step that ended the test.
    invalid_step: Option<Verdict>,

    /// The rate and the result of each step of the search that passed.
    passed_steps: Vec<(f64, Run)>,
    failed_steps: Vec<FailedStep>,
    /// The rate of each step of the search that didn't fit, with the reason.
    oversized_steps: Vec<(f64, String)>,
    probes: Vec<Probe>,
    has_oversized_probe: bool,
    /// Whether the search stopped raising the rate, because the traffic had stopped growing.
    has_plateau: bool,
    network: NetworkLosses,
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
        let max_rate = test.last_rate();
        let growing_state = test.growing_state(variant);

        Self {
            variant,
            point: &variant.point,
            changed_settings: test.changed_settings(variant, registry),
            light_load: LightLoad::new(max_rate, &step_thresholds),
            step_thresholds,
            rate_thresholds,
            search: RateSearch::new(first_rate, max_rate, is_simulated),
            has_failed: false,
            plan: StepPlan { case: variant.case.clone(), is_simulated, has_agents, growing_state },
            invalid_step: None,

            passed_steps: Vec::new(),
            failed_steps: Vec::new(),
            oversized_steps: Vec::new(),
            probes: Vec::new(),
            has_oversized_probe: false,
            has_plateau: false,
            network: NetworkLosses::default(),
            disturbances: Vec::new(),
        }
    }

    /// `None` once both the search and the diagnosis are complete.
    pub(crate) fn next_trial(&self) -> Option<Trial> {
        if self.invalid_step.is_some() || self.has_oversized_probe {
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
        let mut case = match self.light_load.next {
            Some(_) => self.plan.calibration_case(trial.step, self.light_load.latency)?,
            None => self.plan.step_case(trial.step, self.light_load.latency)?,
        };
        if let Some(resource) = trial.scaled_resource {
            case = with_scaled_resource(&case, resource)?;
        }

        // The traffic of the boot could fail a threshold on bandwidth, but not one on convergence.
        let only_times_writes = self.step_thresholds.iter().all(limits_convergence);
        let settling = if only_times_writes { self.plan.settling(trial.step) } else { Settling::UntilSteady };
        Ok(Variant { case, settling, may_overload: true, ..self.variant.clone() })
    }

    /// Records that a trial doesn't fit on the machine or the hosts, which makes its rate a ceiling for the search.
    ///
    /// # Errors
    /// Returns `shortage` if there is no lower rate to fall back on.
    pub(crate) fn record_oversized(&mut self, trial: &Trial, shortage: Error) -> Result<(), Error> {
        let can_continue = if trial.scaled_resource.is_some() {
            self.has_oversized_probe = true;
            true
        } else if self.light_load.next.is_some() {
            self.light_load.back_off(trial.step, &self.plan);
            self.light_load.next.is_some()
        } else {
            let problems = vec![shortage.message.clone()];
            self.search.record(trial.step, &LoadStep { problems, ..LoadStep::default() });
            self.oversized_steps.push((trial.step.rate, shortage.message.clone()));
            self.search.next().is_some() || self.search.sustained().is_some()
        };
        if can_continue { Ok(()) } else { Err(shortage) }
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

        let has_kept_up = failures.iter().all(|failure| matches!(failure, StepFailure::Invalid { .. }));
        self.network.record(step.rate, run, has_kept_up);

        // Leaving a step unrecorded makes it the next one again.
        let may_be_distorted = !outcome.has_passed() || is_light_load && LightLoad::is_slow(run);
        if run.verdict.unfinished || may_be_distorted && self.is_worth_repeating(run) {
            return LoadStep { purpose: StepPurpose::Discarded, ..outcome };
        }

        // Overload can't invalidate a simulation, so a pass at another rate would only hide the problem.
        let invalid_simulation =
            Some(&run.verdict).filter(|verdict| self.plan.is_simulated && !verdict.status.is_valid());
        if let Some(verdict) = invalid_simulation.or_else(|| self.network.unavoidable_loss()) {
            self.invalid_step = Some(verdict.clone());
            self.search.record(step, &outcome);
            return outcome;
        }

        if is_light_load {
            self.light_load.record(step, run, outcome.has_passed(), &self.plan);
            if self.light_load.has_overloaded && self.light_load.has_kept_up {
                self.search.start_at_most_at(step.rate);
            }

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

        let result = Run { recording: Recording::default(), ..run.clone() };
        if outcome.has_passed() {
            if self.is_plateau(step.rate, run) {
                self.has_plateau = true;
                self.search.stop_at(step.rate);
            }
            self.passed_steps.push((step.rate, result));
        } else {
            // However few the writes, a smaller state takes less to send.
            if evaluate::has_busy_resource(run) && self.plan.can_shrink_state(step.rate) {
                self.search.continue_below(step.rate);
            }
            self.failed_steps.push(FailedStep { step, result, failures });
        }
        self.search.record(step, &outcome);
        outcome
    }

    /// Whether a fixed state keeps the traffic from growing beyond this rate.
    fn is_plateau(&self, rate: f64, run: &Run) -> bool {
        let slower = self.passed_steps.iter().rfind(|(earlier, _)| 2.0 * earlier <= rate);
        self.plan.growing_state.is_none()
            && self.search.lowest_failed().is_none()
            && slower.is_some_and(|(_, slower)| evaluate::has_leveled_off(slower, run))
    }

    fn failures(&self, step: NextStep, run: &Run) -> Vec<StepFailure> {
        let mut failures =
            evaluate::failures(self.variant.case.subject().kind, step, run, &self.all_step_thresholds());
        // With a fixed state, overwrites are part of the workload.
        if self.plan.growing_state.is_some() {
            failures.extend(evaluate::superseded(run, self.plan.has_enough_keys(step.rate)));
        }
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
        if NetworkLosses::affect(failed) {
            return self.network.is_retrying();
        }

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
        let Some(rate) = self.search.lowest_failed() else {
            return self.has_plateau.then_some(LimitCause::Plateau);
        };
        let Some(failed) = self.lowest_failed() else {
            let (_, reason) = self.oversized_steps.iter().rfind(|(oversized, _)| *oversized == rate)?;
            return Some(LimitCause::Capacity { rate, reason: reason.clone() });
        };

        let cause = match failed.diagnose(&self.probes) {
            Diagnosis::Found(cause) => cause,
            Diagnosis::NeedsProbe(..) => self.has_oversized_probe.then_some(LimitCause::Unknown)?,
        };
        Some(match (cause, self.network.full_link()) {
            // Flow control can turn a full link into latency before it loses anything.
            (cause, Some(link)) if cause == LimitCause::Unknown || NetworkLosses::affect(&failed.result) => {
                link.clone()
            }
            // An overloaded cluster may thrash and leave the resource idle, so quote a step that passed.
            (LimitCause::Resource { resource, busiest, is_confirmed }, _) => LimitCause::Resource {
                resource,
                busiest: self.busiest_passing(resource).or(busiest),
                is_confirmed,
            },
            (cause, _) => cause,
        })
    }

    /// The use of a resource in the last step at the highest passing rate, which is the one that the table shows.
    fn busiest_passing(&self, resource: Resource) -> Option<Busiest> {
        let highest = self.search.highest_passing(self.search.sustained()?);
        let (rate, run) = self.passed_steps.iter().rfind(|(rate, _)| *rate == highest)?;
        busiest(run, *rate, resource)
    }

    /// The highest value of a metric in a step that passed.
    pub(crate) fn peak(&self, metric: Metric) -> Option<f64> {
        self.passed_steps.iter().filter_map(|(_, run)| run.metrics.number(metric)).reduce(f64::max)
    }

    /// The problems of the test as a whole. It counts as stopped until it has finished.
    pub(crate) fn verdict(&self) -> Verdict {
        let constant_loss = self.network.constant_loss().filter(|_| self.next_trial().is_none());
        if let Some(verdict) = self.invalid_step.as_ref().or(constant_loss) {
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
