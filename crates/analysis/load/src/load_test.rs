//! Runs the load test of each variant.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use rumormill_harness::{Error, Experiment, Progress, Registry, Variant};
use rumormill_metrics::{Family, Problem, Threshold, Verdict};
use rumormill_protocol::Unit;
use rumormill_report::summary::{Invocation, Point, Status, ThresholdResult, merge_warnings, redact_setting};
use rumormill_scenario::{Scenario, WRITES_PER_SECOND_MAX, changed};

use crate::{
    LoadThresholds, VariantLoad,
    conclusion::{Conclusion, conclude},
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

/// The load test of one sweep point. The rate of its scenario is the first rate, and the measured phase is the long step.
pub struct LoadTest {
    /// The scenario and its variants.
    pub experiment: Experiment,
    /// The values of the swept parameters.
    pub point: Point,
    /// The thresholds of all rows.
    pub thresholds: LoadThresholds,
    /// The last rate in writes per second. `None` means the highest rate that a scenario can have.
    pub max_rate: Option<f64>,
}

/// The finished steps of a load test.
pub struct LoadOutcome {
    /// The result.
    pub result: LoadResult,
    /// For each variant of the result, the scenario file of each boot.
    pub boots: Vec<Vec<String>>,
    /// The error that ended a variant early.
    pub failure: Option<Error>,
    /// The warnings of each row.
    verdicts: Vec<Verdict>,
}

impl LoadOutcome {
    /// An outcome without rows, for a sweep that begins with `first`.
    pub fn new(first: &LoadTest, invocation: Invocation, registry: &Registry) -> Self {
        let Scenario { name, run, cluster, workload, .. } = &first.experiment.scenario;
        let result = LoadResult {
            invocation,
            scenario: name.clone(),
            status: Status::Ok,
            seed: run.seed,
            nodes: cluster.nodes as u64,
            write_bytes: workload.write_bytes as u64,
            step_thresholds: BTreeSet::new(),
            thresholds: Vec::new(),
            warnings: Vec::new(),
            changed_settings: first.changed_settings(registry),
            finished: true,
            variants: Vec::new(),
        };
        Self { result, boots: Vec::new(), failure: None, verdicts: Vec::new() }
    }

    fn add(&mut self, Conclusion { row, verdict, checks }: Conclusion, thresholds: &LoadThresholds) {
        let result = &mut self.result;
        result.status = result.status.max(row.status);
        result.finished = result.status != Status::Invalid;
        result.variants.push(row);
        result.step_thresholds.extend(thresholds.step.iter().map(Threshold::to_string));

        for (threshold, check) in checks {
            match result.thresholds.iter_mut().find(|known| known.threshold == threshold) {
                Some(known) => {
                    known.passed &= check.passed;
                    known.checks.push(check);
                }
                None => result.thresholds.push(ThresholdResult::new(&threshold, vec![check])),
            }
        }

        self.verdicts.push(verdict);
        let rows: Vec<_> = result.variants.iter().map(VariantLoad::label).zip(&self.verdicts).collect();
        result.warnings = merge_warnings(&rows);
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
    /// If the rates contradict each other, the scenario has stages, a threshold needs a fault, or a variant cannot write.
    pub fn check(&self) -> Result<(), Error> {
        let scenario = &self.experiment.scenario;
        let first_rate = scenario.workload.writes_per_second;
        let max_rate = self.last_rate();
        let needs_fault = |threshold: &&Threshold| {
            threshold.metric().unit == Unit::Micros
                && matches!(threshold.metric().family, Family::Detection | Family::Faults | Family::Churn)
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
            && let Some(threshold) = self.thresholds.step.iter().find(needs_fault)
        {
            format!(
                "the threshold \"{threshold}\" bounds a time after a fault, but the scenario has no fault: add --preset \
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

    /// Tests one variant after the other, and adds its row to `outcome`. After an interruption or an error, a row has
    /// the steps that finished before.
    pub fn run(&self, outcome: &mut LoadOutcome, registry: &Registry, progress: &mut dyn Progress) {
        let changed_settings = self.changed_settings(registry);
        outcome.result.changed_settings.retain(|setting| changed_settings.contains(setting));

        for variant in &self.experiment.variants {
            let thresholds = self.thresholds.select(&self.point, variant.name);
            let is_simulated = variant.backend.name().has_virtual_time();
            // The saved scenarios of the steps only replay them, so they get no thresholds.
            let plan = StepPlan {
                scenario: Scenario { thresholds: Vec::new(), ..variant.scenario.clone() },
                is_simulated,
            };
            let search = RateSearch::new(
                self.experiment.scenario.workload.writes_per_second,
                self.last_rate(),
                is_simulated,
            );

            let stepper =
                Arc::new(Mutex::new(Stepper::new(variant.name, plan, search, thresholds.step.clone())));
            let ended = step_through(variant, &stepper, progress);
            let stepper = stepper.lock().expect("no thread panics with this lock");

            let mut problems = Vec::from_iter(self.experiment.no_effect_warning(registry));
            match ended {
                Ok(()) | Err(Error::Interrupted) if stepper.is_finished() => {}
                Ok(()) | Err(Error::Interrupted) => problems.push(Problem::Interrupted),
                Err(error) => {
                    problems.push(Problem::RunFailed);
                    outcome.failure.get_or_insert(error);
                }
            }

            outcome.add(
                conclude(variant, &self.point, &changed_settings, &thresholds, &stepper, problems),
                &thresholds,
            );
            outcome.boots.push(stepper.boots.iter().filter_map(BootScenario::to_toml).collect());
        }
    }

    fn changed_settings(&self, registry: &Registry) -> Vec<String> {
        let mut settings = changed(&self.experiment.scenario_toml(), registry.protocols());
        settings.retain(|setting| !WITHOUT_EFFECT.iter().any(|key| setting.starts_with(key)));
        settings.iter().map(|setting| redact_setting(setting)).collect()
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
                last.variant.verdict.reasons.iter().map(|reason| reason.text.as_str()).collect();
            return Err(Error::Failed(reasons.join(" ")));
        }
        stepper.lock().expect("no thread panics with this lock").end_cluster(last.variant);
    }
    Ok(())
}
