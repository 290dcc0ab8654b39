//! Scenarios with rumormill's own node, for tests.

use rumormill_harness::Registry;
use rumormill_protocol::Footprint;
use rumormill_scenario::{Scenario, ScenarioBuilder};

use crate::{PacketCost, estimate::PACKET_FACTOR};

/// A machine on which a packet of idle nodes takes 60 µs. Tests never measure the real one.
pub(crate) const SLOW_MACHINE: PacketCost =
    PacketCost { small_seconds: 60e-6 / PACKET_FACTOR, ..PacketCost::REFERENCE };

/// A builder with the keys of a preset.
pub(crate) fn builder(preset: &str) -> ScenarioBuilder {
    let mut builder = Registry::new([rumormill_node::all()]).builder();
    builder.apply_preset(preset).expect("a preset");
    builder
}

pub(crate) fn footprint(scenario: &Scenario) -> Footprint {
    let registry = Registry::new([rumormill_node::all()]);
    registry.named("protocol", &scenario.protocol).expect("our own node").footprint(scenario)
}
