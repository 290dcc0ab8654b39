//! Describes and validates a load test.

use rumormill_coordinator::{Registry, Variant};
use rumormill_protocol::{Error, Features};
use rumormill_results::{GrowingState, MetricGroup, Origin, Threshold, metric, units::write_rate};
use rumormill_scenario::{MAX_WRITES_PER_SECOND, Setting, changed_settings, key, without_secrets};

use crate::{light_load::limits_convergence, plan::changes_cluster, search::MIN_RATE, state};

/// Settings that the search replaces, and so are omitted from the result.
const UNLISTED_SETTINGS: [&str; 3] = [key::CRASH_ROUND.path, key::WRITES_PER_SECOND.path, key::WARM_UP.path];

/// The load tests of a command.
pub struct LoadTest<'a> {
    /// What to test. A scenario's write rate is the starting rate, and its measured phase sets the duration
    /// of a long step.
    pub variants: &'a [Variant],
    /// The thresholds of all rows.
    pub thresholds: Vec<Threshold>,
    /// The highest rate to try, in writes per second. Defaults to the maximum that a scenario allows.
    pub max_rate: Option<f64>,
    /// Whether the user or a named workload set the size of the state. Otherwise, it grows with the rate.
    pub has_fixed_state: bool,
}

impl LoadTest<'_> {
    /// Validates the test before anything starts.
    ///
    /// # Errors
    /// If the rate range is invalid, the scenario has stages or hot keys, a threshold needs a fault that the
    /// scenario doesn't have, faults need a threshold, or a variant doesn't support writes.
    pub fn check(&self) -> Result<(), Error> {
        self.variants.iter().try_for_each(|variant| self.check_variant(variant))
    }

    fn check_variant(&self, variant: &Variant) -> Result<(), Error> {
        let case = &variant.case;
        let first_rate = case.workload.writes_per_second;
        let max_rate = self.last_rate();
        let needs_fault = |threshold: &&Threshold| {
            threshold.metric().group == MetricGroup::CatchUp
                || threshold.metric().is_latency()
                    && matches!(threshold.metric().group, MetricGroup::Detection | MetricGroup::Churn)
        };

        Err(if !case.stages.is_empty() {
            Error::input("`load` chooses its own rates and cannot use `[[stage]]` tables")
                .hint("remove them, or use `rumormill run`")
        } else if !case.has_writes() {
            Error::input(format!("cannot load test `{}` because it does not support writes", variant.name))
                .hint("choose another protocol")
        } else if (case.unsupported() | case.skipped()).contains(Features::DELETES) {
            let problem = format!("is set, but `{}` does not support deletes", case.protocol);
            Error::conflict("workload.delete_fraction", problem, "set it to 0, or choose another protocol")
        } else if first_rate < MIN_RATE {
            Error::input(format!("invalid value {first_rate} for `--rate`"))
                .hint(format!("expected at least {MIN_RATE}, so that each step has enough writes"))
        } else if !(first_rate..=MAX_WRITES_PER_SECOND).contains(&max_rate) {
            Error::input(format!("invalid value {} for `--max-rate`", write_rate(max_rate))).hint(format!(
                "expected a rate between {} (`--rate`) and {}",
                write_rate(first_rate),
                write_rate(MAX_WRITES_PER_SECOND)
            ))
        } else if !changes_cluster(case)
            && let Some(threshold) = self.thresholds.iter().find(needs_fault)
        {
            let preset = if threshold.metric().group == MetricGroup::CatchUp { "new-node" } else { "crash" };
            Error::input(format!("threshold `{threshold}` needs a fault, but the scenario has none"))
                .hint(format!("add `--preset {preset}`, or remove the threshold"))
        } else if let Some(threshold) = self.thresholds.iter().find(|threshold| is_backward(threshold)) {
            Error::input(format!("invalid threshold `{threshold}`"))
                .hint("expected a minimum rate, such as 'sustained >= 200'")
        } else if case.workload.hot_keys > 0 {
            Error::input("`workload.hot_keys` limits the write rate, so `load` cannot raise it")
                .hint("remove the key, or use `rumormill run`")
        } else if !case.is_stable() && !self.thresholds_of(variant).any(limits_convergence) {
            Error::input("`load` needs a convergence threshold, because the scenario has faults or churn")
                .hint("they delay writes at any rate, so allow for that, as in `--threshold 'convergence-p99 <= 10s'`")
        } else {
            return Ok(());
        })
    }

    /// The variants as they run in a long step at the starting rate.
    ///
    /// # Errors
    /// If the state of that step is invalid.
    pub fn first_steps(&self) -> Result<Vec<Variant>, Error> {
        let first_step = |variant: &Variant| {
            let Some(state) = self.growing_state(variant) else { return Ok(variant.clone()) };
            let keys = state::keys_per_node(state, &variant.case, variant.case.workload.writes_per_second);
            let case = variant.case.derive(|step| step.cluster.keys_per_node = keys)?;
            Ok(Variant { case, ..variant.clone() })
        };
        self.variants.iter().map(first_step).collect()
    }

    pub(crate) fn growing_state(&self, variant: &Variant) -> Option<GrowingState> {
        let has_external_code = self.variants.iter().any(|variant| variant.case.subject().is_external());
        (!self.has_fixed_state).then(|| state::growing_state(&variant.case, has_external_code))
    }

    pub(crate) fn changed_settings(&self, variant: &Variant, registry: &Registry) -> Vec<Setting> {
        let origin = Origin {
            scenario_toml: without_secrets(variant.case.to_toml()),
            changed_settings: changed_settings(&variant.case, registry.protocols()),
            ..Origin::default()
        };
        let mut settings = origin.public_settings();
        settings.retain(|setting| !UNLISTED_SETTINGS.contains(&setting.key.as_str()));
        settings.retain(|setting| self.has_fixed_state || setting.key != key::KEYS_PER_NODE.path);
        settings
    }

    /// The thresholds that apply to a variant.
    pub(crate) fn thresholds_of(&self, variant: &Variant) -> impl Iterator<Item = &Threshold> {
        self.thresholds.iter().filter(|one| variant.point.is_selected(&variant.name, one.selector()))
    }

    pub(crate) fn last_rate(&self) -> f64 {
        self.max_rate.unwrap_or(MAX_WRITES_PER_SECOND)
    }
}

/// Whether a threshold puts an upper bound on a rate that the test maximizes.
fn is_backward(threshold: &Threshold) -> bool {
    let metric = threshold.metric();
    [metric::SUSTAINED, metric::HIGHEST_PASSING].contains(&metric) && !threshold.tolerates(metric)
}
