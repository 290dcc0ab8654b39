//! Unit test fixtures.

use rumormill_harness::Registry;
use rumormill_scenario::ScenarioBuilder;

pub(crate) fn builder(preset: &str) -> ScenarioBuilder {
    let mut builder = Registry::new([rumormill_node::all()]).builder();
    builder.apply_preset(preset).expect("a preset");
    builder.set("clock=real").expect("a clock");
    builder
}
