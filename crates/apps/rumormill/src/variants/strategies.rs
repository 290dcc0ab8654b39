//! One variant of our node for each sync strategy. All of them get the same workload, faults and interval.

use std::{sync::Arc, time::Duration};

use rumormill_harness::{Backend, Error, Registry, Variant};
use rumormill_metrics::Problem;
use rumormill_node::{NodeSettings, SyncStrategy};
use rumormill_protocol::SettingValue;
use rumormill_scenario::Scenario;

/// The largest value of `node.sync_interval`.
const INTERVAL_MAX: Duration = Duration::from_secs(24 * 3_600);

/// Creates a variant of our own node for each strategy.
///
/// If the backend cannot keep up with one periodic variant, all periodic variants get a longer interval.
///
/// # Errors
/// If the scenario has another protocol, or a setting that one of the strategies rejects.
pub(super) fn variants(
    strategies: &[SyncStrategy],
    scenario: &Scenario,
    backend: &Arc<dyn Backend>,
    registry: &Registry,
) -> Result<Vec<Variant>, Error> {
    if !scenario.node.is::<NodeSettings>() {
        let problem = format!(
            "the `{}` protocol has no sync strategies to compare\n\
             hint: use `compare --protocols` to compare it with other protocols",
            scenario.protocol
        );
        return Err(Error::BadInput(problem));
    }

    let factory = registry.named("protocol", &scenario.protocol)?;
    let requested_interval = node_settings(scenario).sync_interval;
    let mut adjustments = Vec::new();
    for &strategy in strategies {
        let scenario = with_strategy(scenario, strategy, requested_interval, registry)?;
        adjustments.extend(backend.interval_adjustment(&Variant::new(
            scenario,
            factory,
            Arc::clone(backend),
        )));
    }

    // If no valid interval is long enough, leave it to the backend's capacity check to reject the run.
    adjustments.retain(|adjustment| Duration::from_micros(adjustment.used_interval_us) <= INTERVAL_MAX);
    let interval_adjustment = adjustments.into_iter().max_by_key(|adjustment| adjustment.used_interval_us);

    let mut variants = Vec::new();
    for &strategy in strategies {
        let interval_adjustment = if strategy.is_periodic() { interval_adjustment } else { None };
        let interval = interval_adjustment
            .map_or(requested_interval, |adjustment| Duration::from_micros(adjustment.used_interval_us));
        let scenario = with_strategy(scenario, strategy, interval, registry)?;
        variants.push(Variant {
            interval_adjustment,
            warnings: interval_adjustment.into_iter().map(Problem::SyncIntervalRaised).collect(),
            ..Variant::new(scenario, factory, Arc::clone(backend))
        });
    }
    Ok(variants)
}

fn node_settings(scenario: &Scenario) -> NodeSettings {
    scenario.node.read()
}

fn with_strategy(
    scenario: &Scenario,
    strategy: SyncStrategy,
    interval: Duration,
    registry: &Registry,
) -> Result<Scenario, Error> {
    let mut settings = vec![("sync", SettingValue::Name(strategy.name()))];
    if interval != node_settings(scenario).sync_interval {
        settings.push(("sync_interval", SettingValue::Duration(interval)));
    }
    Ok(scenario.with_node_settings(&settings, registry.protocols())?)
}
