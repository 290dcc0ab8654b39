//! Connection limits declared by protocols.

use std::time::Duration;

use rumormill_protocol::PoolConfig;
use rumormill_scenario::Case;

use crate::simulated::registry;

fn limits(scenario: &Case) -> PoolConfig {
    let registry = registry();
    let factory = registry.named(&scenario.protocol).expect("a protocol");
    factory.limits(scenario).expect("any number of nodes fits")
}

#[test]
fn connections_stay_open_between_two_probes() {
    // With the `wan` preset, a node probes each of its 8 neighbors at least every 80 s.
    for (preset, idle_timeout) in [("lan", Duration::from_secs(32)), ("wan", Duration::from_secs(160))] {
        let mut builder = registry().builder();
        builder.apply_preset("idle").expect("a preset");
        builder.set(&format!("node.preset={preset}")).expect("a valid setting");
        let scenario = builder.finish().expect("a valid scenario");
        let links = limits(&scenario);
        assert_eq!(links.idle_timeout, idle_timeout, "{preset}");
    }
}
