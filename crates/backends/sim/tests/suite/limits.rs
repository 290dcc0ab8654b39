//! The limits that protocols state for their connections.

use std::time::Duration;

use rumormill_models::{Post, Rpc};
use rumormill_protocol::{Dot, LinkConfig, NodeId, Wire};
use rumormill_scenario::{Scenario, WorldKind};

use crate::simulated::registry;

fn limits(scenario: &Scenario, backend: WorldKind) -> LinkConfig {
    let registry = registry();
    let factory = registry.named("protocol", &scenario.protocol).expect("a protocol");
    factory.limits(scenario, backend).expect("any number of nodes fits")
}

#[test]
fn connections_stay_open_between_two_probes() {
    // With the preset "wan", a node probes each of its 8 partners once in 40 s.
    for (preset, linger) in [("lan", LinkConfig::default().linger), ("wan", Duration::from_secs(80))] {
        let mut draft = registry().draft();
        draft.set(&format!("node.preset={preset}")).expect("a valid setting");
        let scenario = draft.finish().expect("a valid scenario");
        let links = limits(&scenario, WorldKind::Local);
        assert_eq!(links.linger, linger, "{preset}");
    }
}

#[test]
fn the_longest_write_of_gossipsub_fits_into_a_message() {
    let mut draft = registry().draft();
    draft.set("protocol=gossipsub").expect("a protocol");
    let scenario = draft.finish().expect("a valid scenario");
    let id = Dot { writer: NodeId(1), counter: 1 };
    let bytes = scenario.node.traits.write_bytes_max.expect("it has a limit") as u32;
    let longest = Rpc::Publish(Post { id, topic: 0, bytes }).sizes().payload;
    let links = limits(&scenario, WorldKind::Sim);
    assert!((10 << 20..=links.message_bytes).contains(&longest));
}
