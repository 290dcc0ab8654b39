//! Scenario construction for benchmarks.

use rumormill_coordinator::Registry;
use rumormill_scenario::{Case, Phases, RUMORMILL, key};

/// Our own node and the models of other libraries.
pub fn registry() -> Registry {
    Registry::new([rumormill_node::all(), rumormill_alternatives::all()])
}

/// Builds a preset without latency, and with overrides such as `cluster.nodes=100`. Unless they say
/// otherwise, values are random, our node runs `delta-tree`, and the `crash` preset crashes only 1% of the nodes.
///
/// # Panics
/// Panics if the scenario is invalid.
pub fn scenario(preset: &str, settings: &[&str]) -> Case {
    let mut builder = registry().builder();
    builder.apply_preset(preset).expect("the preset exists");
    if preset == "crash" {
        builder.set("fault.nodes=1%").expect("the preset has one fault");
    }
    for setting in ["clock=real", "workload.values=random", "network.latency=0s"].iter().chain(settings) {
        builder.set(setting).expect("the setting exists");
    }
    if builder.protocol_names() == [RUMORMILL] {
        builder.default_to(key::SYNC, "delta-tree").expect("the strategy exists");
    }
    // The work of a benchmark must not change with the estimate of a strategy's warm-up.
    builder.default_to(key::WARM_UP, Phases::default().warm_up).expect("the default is valid");
    builder.finish().expect("the scenario is valid")
}
