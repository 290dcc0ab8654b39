//! Runs a scenario in virtual time.

use rumormill_harness::{Registry, Silent};
use rumormill_metrics::RunResult;
use rumormill_scenario::ScenarioBuilder;
use rumormill_sim::simulated;

/// The built-in protocols.
pub(crate) fn registry() -> Registry {
    Registry::new([rumormill_node::all(), rumormill_models::all()])
}

/// Simulates a scenario of one variant.
pub(crate) fn simulate(builder: ScenarioBuilder) -> RunResult {
    let registry = registry();
    let scenario = builder.finish().expect("a valid scenario");
    let experiment = simulated(scenario, &registry).expect("the protocol can run it");
    let (result, _) = experiment.measure(0, &registry, &mut Silent).expect("the run ends");
    result
}
