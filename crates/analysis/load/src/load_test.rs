//! Describes and validates a load test.

use rumormill_harness::{Error, Experiment, Registry};
use rumormill_results::{MetricGroup, Point, Threshold, format::write_rate, metric, redact_setting};
use rumormill_scenario::{WRITES_PER_SECOND_MAX, changed_settings};

use crate::{plan::changes_cluster, search::RATE_MIN};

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
    pub thresholds: Vec<Threshold>,
    /// The highest rate to try, in writes per second. Defaults to the maximum that a scenario allows.
    pub max_rate: Option<f64>,
    /// The keys returned by [`add_defaults`](crate::add_defaults), which are never reported as unused.
    pub defaulted_keys: Vec<&'static str>,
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
                || threshold.metric().is_latency()
                    && matches!(threshold.metric().group, MetricGroup::Detection | MetricGroup::Churn)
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
                write_rate(max_rate),
                write_rate(first_rate),
                write_rate(WRITES_PER_SECOND_MAX)
            )
        } else if !changes_cluster(scenario)
            && let Some(threshold) = self.thresholds.iter().find(needs_fault)
        {
            let preset = if threshold.metric().group == MetricGroup::CatchUp { "new-node" } else { "crash" };
            format!(
                "threshold `{threshold}` needs a fault, but the scenario has none\n\
                 hint: add `--preset {preset}`, or remove the threshold"
            )
        } else if let Some(threshold) = self.thresholds.iter().find(|threshold| is_backward(threshold)) {
            format!(
                "invalid threshold `{threshold}`\nhint: expected a minimum rate, such as 'sustained >= 200'"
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

    pub(crate) fn changed_settings(&self, registry: &Registry) -> Vec<String> {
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

    pub(crate) fn last_rate(&self) -> f64 {
        self.max_rate.unwrap_or(WRITES_PER_SECOND_MAX)
    }
}

/// Whether a threshold puts an upper bound on a rate that the test maximizes.
fn is_backward(threshold: &Threshold) -> bool {
    let metric = threshold.metric();
    [metric::SUSTAINED, metric::HIGHEST_PASSING].contains(&metric) && !threshold.tolerates(metric)
}
