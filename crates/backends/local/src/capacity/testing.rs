//! Unit test fixtures.

use rumormill_coordinator::Registry;
use rumormill_protocol::Footprint;
use rumormill_scenario::{Case, ScenarioBuilder};

use crate::capacity::{estimate::IDLE_PACKET_FACTOR, packet_cost::PacketCost};

/// A fixed cost of 60 µs per idle packet, so that tests don't depend on the real machine.
pub(crate) const SLOW_MACHINE: PacketCost =
    PacketCost { small_seconds: 60e-6 / IDLE_PACKET_FACTOR, ..PacketCost::REFERENCE };

pub(crate) fn builder(preset: &str) -> ScenarioBuilder {
    let mut builder = Registry::new([rumormill_node::all()]).builder();
    builder.apply_preset(preset).expect("a preset");
    builder.set("clock=real").expect("a clock");
    builder.set("node.sync=delta-tree").expect("a strategy");
    builder
}

pub(crate) fn footprint(case: &Case) -> Footprint {
    let registry = Registry::new([rumormill_node::all()]);
    registry.named(&case.protocol).expect("built-in protocol should exist").footprint(case)
}

/// An idle cluster with these settings.
pub(crate) fn scenario(settings: &[&str]) -> Case {
    let mut builder = builder("idle");
    settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
    builder.finish().expect("a valid scenario")
}
