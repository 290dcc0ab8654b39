//! Runs the load test of each variant.

use std::sync::{Arc, Mutex};

use rumormill_harness::{Error, Experiment, Progress, Registry, Variant, environment};
use rumormill_metrics::{Family, Limit};
use rumormill_protocol::Unit;
use rumormill_report::Conditions;
use rumormill_scenario::{Scenario, WRITES_PER_SECOND_MAX, changed};

use crate::{
    answer::answer,
    plan::{BootScenario, StepPlan, changes_cluster},
    result::{LoadResult, rate},
    search::{RATE_MIN, RateSearch},
    stepper::Stepper,
};

/// Settings that do not change the answer of a test, so its result does not list them.
const WITHOUT_EFFECT: [&str; 4] =
    ["phases.crash_rounds=", "workload.writes_per_second=", "phases.warm_up=", "phases.cool_down="];

/// A typical answer in writes per second, and the time of all steps as a number of long steps at this rate.
const TYPICAL_RATE: f64 = 400.0;
const TYPICAL_LONG_STEPS: f64 = 7.0;

/// A load test. The rate of its scenario is the first rate, and the measured phase is the long step.
pub struct LoadTest {
    /// The scenario and its variants.
    pub experiment: Experiment,
    /// The limits that each step has to keep.
    pub limits: Vec<Limit>,
    /// The last rate in writes per second. `None` means the highest rate that a scenario can have.
    pub max_rate: Option<f64>,
    /// Sentences for the result, such as those of [`add_defaults`](crate::add_defaults).
    pub notes: Vec<String>,
    /// The command line of the test without its limits. An answer repeats it if another limit is needed.
    pub command: String,
}

/// The finished steps of a load test.
pub struct LoadOutcome {
    /// The result.
    pub result: LoadResult,
    /// For each variant of the result, the scenario file of each boot.
    pub boots: Vec<Vec<String>>,
    /// The error that ended a variant early.
    pub failure: Option<Error>,
}

impl LoadOutcome {
    /// Adds the outcome of another cell.
    pub fn append(&mut self, other: Self) {
        let result = &mut self.result;
        result.finished &= other.result.finished;
        result.conditions.narrow(&other.result.conditions);
        result.changed_settings.retain(|setting| other.result.changed_settings.contains(setting));
        result.notes.retain(|note| other.result.notes.contains(note));
        result.variants.extend(other.result.variants);
        self.boots.extend(other.boots);
        self.failure = self.failure.take().or(other.failure);
    }
}

impl LoadTest {
    /// The estimated time of the test on the wall clock, in seconds. It assumes a typical answer.
    pub fn wall_seconds(&self) -> f64 {
        let mut typical = self.experiment.clone();
        for variant in &mut typical.variants {
            variant.scenario.workload.writes_per_second = self.last_rate().min(TYPICAL_RATE);
        }
        TYPICAL_LONG_STEPS * typical.wall_seconds().iter().sum::<f64>()
    }

    /// Checks the test before anything starts.
    ///
    /// # Errors
    /// If the rates contradict each other, the scenario has stages, a limit needs a fault, or a variant cannot write.
    pub fn check(&self) -> Result<(), Error> {
        let scenario = &self.experiment.scenario;
        let first_rate = scenario.workload.writes_per_second;
        let max_rate = self.last_rate();
        let needs_fault = |limit: &&Limit| {
            limit.metric().unit == Unit::Micros
                && matches!(limit.metric().family, Family::Detection | Family::Faults | Family::Churn)
        };
        let problem = if !scenario.stages.is_empty() {
            "the scenario has [[stage]] tables, but load chooses its own rates: remove them, or use run"
                .to_owned()
        } else if first_rate < RATE_MIN {
            format!("--rate is {first_rate}, so a step has too few writes: give at least {RATE_MIN}")
        } else if !(first_rate..=WRITES_PER_SECOND_MAX).contains(&max_rate) {
            format!(
                "--max-rate is {}: give a rate from the first rate of {} (--rate) to {}",
                rate(max_rate),
                rate(first_rate),
                rate(WRITES_PER_SECOND_MAX)
            )
        } else if !changes_cluster(scenario)
            && let Some(limit) = self.limits.iter().find(needs_fault)
        {
            format!(
                "--require \"{limit}\" limits the time after a fault, but the scenario has no fault: add --preset \
                 crash, or leave it out"
            )
        } else if scenario.workload.hot_keys > 0 {
            "workload.hot_keys limits the number of writes, so load cannot raise the rate: leave it out, or use run".to_owned()
        } else if let Some(variant) =
            self.experiment.variants.iter().find(|variant| !variant.scenario.has_writes())
        {
            format!("{} cannot make writes, so it has no load test: choose another one", variant.name)
        } else {
            return Ok(());
        };
        Err(Error::BadInput(problem))
    }

    /// Tests one variant after the other. After an interruption or an error, the outcome has the steps that finished before.
    pub fn run(&self, registry: &Registry, progress: &mut dyn Progress) -> LoadOutcome {
        let mut outcome =
            LoadOutcome { result: self.empty_result(registry), boots: Vec::new(), failure: None };
        for variant in &self.experiment.variants {
            let is_simulated = variant.backend.name().has_virtual_time();
            let plan = StepPlan { scenario: variant.scenario.clone(), is_simulated };
            let search = RateSearch::new(
                self.experiment.scenario.workload.writes_per_second,
                self.last_rate(),
                is_simulated,
            );
            let stepper = Arc::new(Mutex::new(Stepper::new(variant.name, plan, search, self.limits.clone())));
            let ended = step_through(variant, &stepper, progress);
            let stepper = stepper.lock().expect("no thread panics with this lock");
            let mut tested = answer(variant, &stepper, &self.command);
            match ended {
                Ok(()) | Err(Error::Interrupted) => {}
                Err(error) => {
                    tested.notes.push(format!("The test failed: {error}."));
                    outcome.failure = Some(error);
                }
            }
            outcome.result.finished &= stepper.is_finished();
            outcome.result.variants.push(tested);
            outcome.boots.push(stepper.boots.iter().filter_map(BootScenario::to_toml).collect());
            if progress.interrupted() {
                break;
            }
        }
        outcome.result.finished &= outcome.result.variants.len() == self.experiment.variants.len();
        outcome
    }

    /// The scenario file that repeats the test. With several variants, it has only their common settings.
    pub fn scenario_toml(&self) -> String {
        let settings = match &self.experiment.variants[..] {
            // The variant has the warm-up and the interval that were actually used.
            [only] => only.scenario.to_toml(),
            _ => self.experiment.scenario.to_common_toml(),
        };
        format!(
            "# The scenario of a load test, with its first rate. `rumormill run` measures another one with --rate.\n{settings}"
        )
    }

    fn last_rate(&self) -> f64 {
        self.max_rate.unwrap_or(WRITES_PER_SECOND_MAX)
    }

    fn empty_result(&self, registry: &Registry) -> LoadResult {
        let Scenario { name, run, cluster, workload, .. } = &self.experiment.scenario;
        let mut changed_settings = changed(&self.experiment.scenario_toml(), registry.protocols());
        changed_settings.retain(|setting| !WITHOUT_EFFECT.iter().any(|key| setting.starts_with(key)));
        let backends: Vec<_> =
            self.experiment.variants.iter().map(|variant| (variant.backend.name(), None)).collect();
        let environment = environment();
        let mut notes = self.notes.clone();
        notes.extend(self.experiment.no_effect_warning(registry).map(|warning| warning.to_string()));
        LoadResult {
            conditions: Conditions::new(
                &self.experiment.scenario_toml(),
                &changed_settings,
                &backends,
                &environment,
            ),
            tool: concat!("rumormill ", env!("CARGO_PKG_VERSION")).to_owned(),
            scenario: name.clone(),
            seed: run.seed,
            nodes: cluster.nodes as u64,
            write_bytes: workload.write_bytes as u64,
            limits: self.limits.iter().map(Limit::to_string).collect(),
            changed_settings,
            notes,
            finished: true,
            variants: Vec::new(),
            environment,
        }
    }
}

/// Boots the cluster of a variant as often as its steps need.
fn step_through(
    variant: &Variant,
    stepper: &Arc<Mutex<Stepper>>,
    progress: &mut dyn Progress,
) -> Result<(), Error> {
    let next_cluster = || stepper.lock().expect("no thread panics with this lock").next_cluster();
    while let Some(scenario) = next_cluster()
        && !progress.interrupted()
    {
        let stepped = Variant { scenario, steps: Some(Arc::clone(stepper) as _), ..variant.clone() };
        progress.begin(variant.name, 1, 1);
        let last = stepped.measure(progress)?;
        if last.variant.has_lost_host() && !progress.interrupted() {
            let reasons: Vec<_> =
                last.variant.verdict.reasons.iter().map(|reason| reason.text.trim_end_matches('.')).collect();
            return Err(Error::Failed(reasons.join(". ")));
        }
        if !progress.interrupted() {
            // A backend adds its own problems only at the end, such as a program that has crashed.
            stepper.lock().expect("no thread panics with this lock").note_verdict(&last.variant);
        }
    }
    Ok(())
}
