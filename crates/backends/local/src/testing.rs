//! Scenarios with rumormill's own node, for tests.

use rumormill_harness::Registry;
use rumormill_protocol::Footprint;
use rumormill_scenario::{Draft, Scenario};

/// A draft with the keys of a preset.
pub(crate) fn draft(preset: &str) -> Draft {
    let mut draft = Registry::new([rumormill_node::all()]).draft();
    draft.lay_preset(preset).expect("a preset");
    draft
}

pub(crate) fn footprint(scenario: &Scenario) -> Footprint {
    let registry = Registry::new([rumormill_node::all()]);
    registry.named("protocol", &scenario.protocol).expect("our own node").footprint(scenario)
}
