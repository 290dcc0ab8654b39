//! Runs a scenario in virtual time.

use rumormill_harness::{NoProgress, Registry};
use rumormill_results::Run;
use rumormill_scenario::ScenarioBuilder;
use rumormill_sim::build_experiment;

/// The built-in protocols.
pub(crate) fn registry() -> Registry {
    Registry::new([rumormill_node::all(), rumormill_models::all()])
}

/// Simulates a single-variant scenario.
pub(crate) fn simulate(builder: ScenarioBuilder) -> Run {
    let registry = registry();
    let scenario = builder.finish().expect("a valid scenario");
    let experiment = build_experiment(scenario, &registry).expect("the protocol can run it");
    experiment.measure(0, &registry, &mut NoProgress).expect("the run succeeds")
}
