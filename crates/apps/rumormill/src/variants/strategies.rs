//! One variant of our node for each sync strategy. All of them get the same workload, faults and interval.

use std::sync::Arc;

use rumormill_harness::{Backend, Error, Registry, Variant};
use rumormill_node::{NodeSettings, SyncStrategy};
use rumormill_protocol::SettingValue;
use rumormill_scenario::Scenario;

/// Creates a variant of our own node for each strategy.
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
    let mut variants = Vec::new();
    for strategy in strategies {
        let setting = ("sync", SettingValue::Name(strategy.name()));
        let scenario = scenario.with_node_settings(&[setting], registry.protocols())?;
        variants.push(Variant::new(scenario, factory, Arc::clone(backend)));
    }
    Ok(variants)
}
