//! Scenario construction for benchmarks.

use rumormill_harness::Registry;
use rumormill_scenario::Scenario;

/// Our own node and the models of other libraries.
pub fn registry() -> Registry {
    Registry::new([rumormill_node::all(), rumormill_models::all()])
}

/// Builds a preset without latency, and with overrides such as `cluster.nodes=100`.
///
/// # Panics
/// Panics if the scenario is invalid.
pub fn scenario(preset: &str, settings: &[&str]) -> Scenario {
    let mut builder = registry().builder();
    builder.apply_preset(preset).expect("the preset exists");
    for setting in ["clock=real"].iter().chain(settings) {
        builder.set(setting).expect("the setting exists");
    }
    builder.finish().expect("the scenario is valid")
}
