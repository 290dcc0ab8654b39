//! Unit test fixtures.

use rumormill_coordinator::Registry;
use rumormill_scenario::ScenarioBuilder;

pub(crate) fn builder(preset: &str) -> ScenarioBuilder {
    let mut registry = Registry::new([rumormill_node::all()]);
    registry.declare(crate::declaration("nomad.toml").expect("a built-in recipe"));
    let mut builder = registry.builder();
    builder.apply_preset(preset).expect("a preset");
    builder.set("clock=real").expect("a clock");
    builder
}
