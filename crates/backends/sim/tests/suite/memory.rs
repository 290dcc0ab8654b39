//! Memory estimates.

use rumormill_coordinator::NodeFactory;
use rumormill_scenario::Case;
use rumormill_sim::Sim;

use crate::simulated::registry;

fn factory(protocol: &str) -> NodeFactory {
    registry().named(protocol).expect("a protocol").clone()
}

fn scenario(settings: &[&str]) -> (Case, Sim) {
    let mut builder = registry().builder();
    builder.apply_preset("idle").expect("a preset");
    settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
    builder.set("on=sim").expect("a backend");
    let scenario = builder.finish().expect("a valid scenario");
    let sim = Sim::default();
    (scenario, sim)
}

/// Peak memory of `run --on sim --preset idle`, measured in MB.
#[test]
fn the_estimate_matches_measurements() {
    for (protocol, nodes, measured) in [
        ("rumormill", 10_000, 240.0),
        ("rumormill", 30_000, 643.0),
        ("central", 30_000, 478.0),
        ("memberlist", 5_000, 402.0),
        ("memberlist", 14_000, 2_611.0),
        ("cassandra", 800, 89.0),
        ("foca", 800, 87.0),
        ("all-to-all", 400, 478.0),
    ] {
        let settings = [format!("protocol={protocol}"), format!("cluster.nodes={nodes}"), "on=sim".into()];
        let (scenario, sim) = scenario(&settings.each_ref().map(String::as_str));
        let ratio = sim.memory_bytes(&scenario, &factory(protocol)) / (measured * 1e6);
        assert!((0.95..1.3).contains(&ratio), "{protocol}, {nodes} nodes: {ratio}");
    }
}

/// Peak memory in MB, with whichever of `delta` and `delta-tree` needed more.
#[test]
fn the_estimate_covers_large_states() {
    for (preset, nodes, keys, value_bytes, measured) in [
        ("idle", 10, 65_536, 128, 243.0),
        ("writes", 100, 1_000, 128, 123.0),
        ("join", 50, 600, 128, 280.0),
        ("new-node", 10, 7_812, 128, 147.0),
        ("new-node", 80, 2_000, 128, 215.0),
        ("new-node", 20, 500, 8_000, 427.0),
        ("partition", 40, 2_000, 128, 274.0),
        ("partition", 100, 1_000, 128, 389.0),
    ] {
        let mut builder = registry().builder();
        builder.apply_preset(preset).expect("a preset");
        let cluster = format!("nodes = {nodes}, keys_per_node = {keys}, value_bytes = {value_bytes}");
        builder.overlay(&format!("on = 'sim'\ncluster = {{ {cluster} }}")).expect("valid settings");
        builder.set("on=sim").expect("a backend");
        let scenario = builder.finish().expect("a valid scenario");

        let estimate = Sim::default().memory_bytes(&scenario, &factory("rumormill"));
        let ratio = estimate / (measured * 1e6);
        assert!((0.95..1.7).contains(&ratio), "{preset}, {cluster}: {ratio}");
    }
}

#[test]
fn the_memory_error_suggests_a_cluster_size_that_fits() {
    for (protocol, fits) in [("memberlist", 34_000), ("rumormill", 640_000)] {
        let (scenario, sim) = scenario(&[&format!("protocol={protocol}"), "cluster.nodes=1000000", "on=sim"]);
        let message = sim
            .check_memory(&scenario, &factory(protocol), 16e9)
            .expect_err("capacity should be exceeded")
            .to_string();
        assert!(message.contains(&format!(" {fits} ")), "{message}");

        let scenario = scenario.derive(|settings| settings.cluster.nodes = fits).expect("a valid size");
        assert_eq!(sim.check_memory(&scenario, &factory(protocol), 16e9), Ok(()));
    }
}
