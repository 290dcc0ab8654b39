//! Test helpers.

use rumormill_node::NodeSettings;
use rumormill_scenario::{Protocols, RUMORMILL, ScenarioBuilder};

pub(crate) fn builder() -> ScenarioBuilder {
    let mut protocols = Protocols::default();
    protocols.add::<NodeSettings>(RUMORMILL);
    let mut builder = ScenarioBuilder::new(protocols);
    builder.apply_preset("idle").expect("a preset");
    builder.set("clock=real").expect("a clock");
    builder
}
