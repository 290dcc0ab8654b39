//! Runs a scenario in virtual time.

use rumormill_coordinator::{NoProgress, Registry};
use rumormill_results::Run;
use rumormill_scenario::ScenarioBuilder;
use rumormill_sim::build_variant;

/// The built-in protocols.
pub(crate) fn registry() -> Registry {
    Registry::new([rumormill_node::all(), rumormill_alternatives::all()])
}

/// Simulates a single-variant scenario.
pub(crate) fn simulate(mut builder: ScenarioBuilder) -> Run {
    let registry = registry();
    builder.set("on=sim").expect("a backend");
    let scenario = builder.finish().expect("a valid scenario");
    let variant = build_variant(scenario, &registry).expect("the protocol can run it");
    variant.measure_with_origin(&registry, &mut NoProgress).expect("the run succeeds")
}
