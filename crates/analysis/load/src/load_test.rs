//! Validates a load test and runs it for each variant.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use rumormill_harness::{Error, Experiment, Progress, Registry, Variant};
use rumormill_metrics::{MetricGroup, Problem, Threshold, Verdict};
use rumormill_protocol::Unit;
use rumormill_report::summary::{Invocation, Point, Status, ThresholdResult, merge_warnings, redact_setting};
use rumormill_scenario::{Scenario, WRITES_PER_SECOND_MAX, changed_settings};
use rumormill_sweep::SweepProgress;

use crate::{
    LiveSteps, LoadThresholds, VariantLoad,
    conclusion::{Conclusion, conclude},
    plan::{ReplayScenario, StepPlan, changes_cluster},
    result::{LoadResult, rate},
    search::{RATE_MIN, RateSearch},
    stepper::StepRunner,
};

/// Settings that don't affect the sustained rate, and so are omitted from the result.
const UNLISTED_SETTINGS: [&str; 4] =
    ["phases.crash_rounds=", "workload.writes_per_second=", "phases.warm_up=", "phases.cool_down="];

/// The load test for one sweep point. The scenario's write rate is the starting rate, and its measured phase
/// sets the duration of a long step.
pub struct LoadTest {
    /// The scenario and its variants.
    pub experiment: Experiment,
    /// The values of the swept parameters.
    pub point: Point,
    /// The thresholds of all rows.
    pub thresholds: LoadThresholds,
    /// The highest rate to try, in writes per second. Defaults to the maximum that a scenario allows.
    pub max_rate: Option<f64>,
    /// The keys returned by [`add_defaults`](crate::add_defaults), which are never reported as unused.
    pub defaulted_keys: Vec<&'static str>,
}

/// The finished steps of a load test.
pub struct LoadOutcome {
    /// The result.
    pub result: LoadResult,
    /// The replay scenarios as TOML, indexed by variant and boot.
    pub replay_scenarios: Vec<Vec<String>>,
    /// The error that ended a variant early.
    pub failure: Option<Error>,
    /// The warnings of each row.
    verdicts: Vec<Verdict>,
}

impl LoadOutcome {
    /// Creates an empty outcome for a sweep that starts with `first`.
    pub fn new(first: &LoadTest, invocation: Invocation, registry: &Registry) -> Self {
        let Scenario { name, run, cluster, workload, .. } = &first.experiment.scenario;
        let result = LoadResult {
            schema_version: LoadResult::SCHEMA_VERSION,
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
        Self { result, replay_scenarios: Vec::new(), failure: None, verdicts: Vec::new() }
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
    /// Validates the test before anything starts.
    ///
    /// # Errors
    /// If the rate range is invalid, the scenario has stages or hot keys, a threshold needs a fault that the
    /// scenario doesn't have, or a variant doesn't support writes.
    pub fn check(&self) -> Result<(), Error> {
        let scenario = &self.experiment.scenario;
        let first_rate = scenario.workload.writes_per_second;
        let max_rate = self.last_rate();
        let needs_fault = |threshold: &&Threshold| {
            threshold.metric().group == MetricGroup::CatchUp
                || threshold.metric().unit == Unit::Micros
                    && matches!(
                        threshold.metric().group,
                        MetricGroup::Detection | MetricGroup::Faults | MetricGroup::Churn
                    )
        };

        let problem = if !scenario.stages.is_empty() {
            "`load` chooses its own rates and cannot use `[[stage]]` tables\n\
             hint: remove them, or use `rumormill run`"
                .to_owned()
        } else if first_rate < RATE_MIN {
            format!(
                "invalid value {first_rate} for `--rate`\n\
                 hint: expected at least {RATE_MIN}, so that each step has enough writes"
            )
        } else if !(first_rate..=WRITES_PER_SECOND_MAX).contains(&max_rate) {
            format!(
                "invalid value {} for `--max-rate`\nhint: expected a rate between {} (`--rate`) and {}",
                rate(max_rate),
                rate(first_rate),
                rate(WRITES_PER_SECOND_MAX)
            )
        } else if !changes_cluster(scenario)
            && let Some(threshold) = self.thresholds.step.iter().find(needs_fault)
        {
            let preset = if threshold.metric().group == MetricGroup::CatchUp { "new-node" } else { "crash" };
            format!(
                "threshold `{threshold}` needs a fault, but the scenario has none\n\
                 hint: add `--preset {preset}`, or remove the threshold"
            )
        } else if scenario.workload.hot_keys > 0 {
            "`workload.hot_keys` limits the write rate, so `load` cannot raise it\n\
             hint: remove the key, or use `rumormill run`"
                .to_owned()
        } else if let Some(variant) =
            self.experiment.variants.iter().find(|variant| !variant.scenario.has_writes())
        {
            format!(
                "cannot load test `{}` because it does not support writes\nhint: choose another protocol",
                variant.name
            )
        } else {
            return Ok(());
        };
        Err(Error::BadInput(problem))
    }

    /// Tests the variants sequentially and appends their rows to `outcome`. After an interruption or error, a
    /// row contains the steps completed so far.
    pub fn run(
        &self,
        outcome: &mut LoadOutcome,
        live_steps: &LiveSteps,
        registry: &Registry,
        progress: &mut dyn SweepProgress,
    ) {
        let changed_settings = self.changed_settings(registry);
        outcome.result.changed_settings.retain(|setting| changed_settings.contains(setting));

        for variant in &self.experiment.variants {
            let thresholds = self.thresholds.select(&self.point, variant.name);
            let is_simulated = variant.backend.name().has_virtual_time();
            // Step scenarios are saved only for replay, so they carry no thresholds.
            let plan = StepPlan {
                scenario: Scenario { thresholds: Vec::new(), ..variant.scenario.clone() },
                is_simulated,
            };
            let search = RateSearch::new(
                self.experiment.scenario.workload.writes_per_second,
                self.last_rate(),
                is_simulated,
            );

            let label = self.point.row_name(variant.name);
            progress.begin_run(variant.name, &label);
            live_steps.begin_row(label, &thresholds.step);

            let stepper =
                StepRunner::new(variant.name, plan, search, thresholds.step.clone(), live_steps.clone());
            let stepper = Arc::new(Mutex::new(stepper));
            let ended = step_through(variant, &stepper, progress);
            let stepper = stepper.lock().expect("lock should not be poisoned");

            let mut problems =
                Vec::from_iter(self.experiment.unused_settings_warning(registry, &self.defaulted_keys));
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
            outcome
                .replay_scenarios
                .push(stepper.replay_scenarios.iter().filter_map(ReplayScenario::to_toml).collect());
        }
    }

    fn changed_settings(&self, registry: &Registry) -> Vec<String> {
        let mut settings = changed_settings(&self.experiment.scenario_toml(), registry.protocols());
        settings.retain(|setting| !UNLISTED_SETTINGS.iter().any(|key| setting.starts_with(key)));
        settings.iter().map(|setting| redact_setting(setting)).collect()
    }

    /// A scenario file that reproduces the test. With several variants, it has only their common settings.
    pub fn scenario_toml(&self) -> String {
        let settings = match &self.experiment.variants[..] {
            // The variant has the warm-up and the interval that were actually used.
            [only] => only.scenario.to_toml(),
            _ => self.experiment.scenario.to_common_toml(),
        };
        format!(
            "# A load test scenario at its starting rate. Use `rumormill run --rate` to measure other \
             rates.\n{settings}"
        )
    }

    fn last_rate(&self) -> f64 {
        self.max_rate.unwrap_or(WRITES_PER_SECOND_MAX)
    }
}

/// Runs a variant's steps, booting a new cluster whenever one is needed.
fn step_through(
    variant: &Variant,
    stepper: &Arc<Mutex<StepRunner>>,
    progress: &mut dyn Progress,
) -> Result<(), Error> {
    let next_cluster = || stepper.lock().expect("lock should not be poisoned").next_cluster();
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
        stepper.lock().expect("lock should not be poisoned").end_cluster(last.variant);
    }
    Ok(())
}
