//! The limits that protocols state for their connections.

use std::time::Duration;

use rumormill_protocol::LinkConfig;
use rumormill_scenario::{BackendKind, Scenario};

use crate::simulated::registry;

fn limits(scenario: &Scenario, backend: BackendKind) -> LinkConfig {
    let registry = registry();
    let factory = registry.named("protocol", &scenario.protocol).expect("a protocol");
    factory.limits(scenario, backend).expect("any number of nodes fits")
}

#[test]
fn connections_stay_open_between_two_probes() {
    // With the preset "wan", a node probes each of its 8 partners at least once in 80 s.
    for (preset, linger) in [("lan", Duration::from_secs(32)), ("wan", Duration::from_secs(160))] {
        let mut builder = registry().builder();
        builder.set(&format!("node.preset={preset}")).expect("a valid setting");
        let scenario = builder.finish().expect("a valid scenario");
        let links = limits(&scenario, BackendKind::Local);
        assert_eq!(links.linger, linger, "{preset}");
    }
}
