//! Memory estimates.

use rumormill_coordinator::{check_memory, memory_bytes};
use rumormill_protocol::Footprint;
use rumormill_scenario::Case;

use crate::simulated::registry;

fn footprint(case: &Case) -> Footprint {
    registry().named(&case.protocol).expect("a protocol").footprint(case)
}

fn scenario(preset: &str, toml: &str) -> Case {
    let mut builder = registry().builder();
    builder.apply_preset(preset).expect("a preset");
    builder.overlay(toml).expect("valid settings");
    builder.set("on=sim").expect("a backend");
    builder.finish().expect("a valid scenario")
}

/// The estimate relative to a measurement in MB.
fn ratio(preset: &str, toml: &str, measured: f64) -> f64 {
    let case = scenario(preset, toml);
    memory_bytes(&case, &footprint(&case), 1) / (measured * 1e6)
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
        let ratio = ratio("idle", &format!("protocol = '{protocol}'\ncluster.nodes = {nodes}"), measured);
        assert!((0.95..1.3).contains(&ratio), "{protocol}, {nodes} nodes: {ratio}");
    }
}

/// Peak memory in MB, with whichever of `delta` and `delta-tree` needed more.
#[test]
fn the_estimate_covers_large_states() {
    for (preset, nodes, keys, value_bytes, measured) in [
        ("idle", 10, 65_536, 128, 243.0),
        ("writes", 100, 1_000, 128, 123.0),
        ("join", 50, 600, 128, 229.0),
        ("restart", 160, 391, 128, 687.0),
        ("new-node", 10, 7_812, 128, 147.0),
        ("new-node", 80, 2_000, 128, 215.0),
        ("new-node", 20, 500, 8_000, 427.0),
        ("partition", 40, 2_000, 128, 274.0),
        ("partition", 100, 1_000, 128, 389.0),
    ] {
        let cluster = format!("nodes = {nodes}, keys_per_node = {keys}, value_bytes = {value_bytes}");
        let ratio = ratio(preset, &format!("cluster = {{ {cluster} }}"), measured);
        assert!((0.9..1.7).contains(&ratio), "{preset}, {cluster}: {ratio}");
    }
}

/// Peak memory in MB, with 10 writes/s.
#[test]
fn the_estimate_covers_faults_of_many_nodes() {
    for (nodes, fault, measured) in [
        (2_000, "kind = 'partition', nodes = '50%', for = '30s'", 720.0),
        (3_000, "kind = 'partition', nodes = '10%', for = '20s'", 563.0),
        (2_000, "kind = 'pause', nodes = '30%', for = '20s'", 583.0),
        (2_000, "kind = 'restart', nodes = '30%'", 389.0),
        (3_000, "kind = 'crash', nodes = '50%'", 490.0),
        (2_000, "kind = 'join_storm', nodes = 400", 397.0),
    ] {
        let toml = format!(
            "fidelity = 'message'\ncluster.nodes = {nodes}\nphases.measure = '40s'\nfault = [{{ at = '1s', {fault} }}]"
        );
        let ratio = ratio("writes", &toml, measured);
        assert!((0.85..2.0).contains(&ratio), "{nodes} nodes, {fault}: {ratio}");
    }
}

/// Peak memory of `run --on sim --preset NAME`, in MB.
#[test]
fn the_estimate_covers_the_presets() {
    for (preset, nodes, fidelity, measured) in [
        ("partition", 1_300, "quic", 892.0),
        ("partition", 3_000, "message", 1_187.0),
        ("partition", 10_000, "message", 10_069.0),
        ("join", 3_000, "message", 460.0),
        ("join-storm", 1_300, "message", 579.0),
        ("join-storm", 10_000, "message", 9_987.0),
        ("join", 10_000, "message", 3_480.0),
        ("crash", 10_000, "message", 2_109.0),
        ("writes", 10_000, "message", 619.0),
        ("gate", 10_000, "message", 606.0),
        ("churn", 10_000, "message", 669.0),
        ("versions", 10_000, "quic", 1_986.0),
        ("new-node", 10_000, "quic", 1_788.0),
        ("outage", 10_000, "quic", 1_947.0),
        ("restart", 1_300, "message", 388.0),
        ("restart", 10_000, "message", 4_965.0),
        ("rolling-restart", 1_300, "message", 517.0),
        ("rolling-restart", 10_000, "message", 7_172.0),
    ] {
        let ratio = ratio(preset, &format!("fidelity = '{fidelity}'\ncluster.nodes = {nodes}"), measured);
        assert!((0.85..2.0).contains(&ratio), "{preset}, {nodes} nodes: {ratio}");
    }
}

#[test]
fn the_memory_error_suggests_a_cluster_size_that_fits() {
    for (protocol, fits) in [("memberlist", 34_000), ("rumormill", 640_000)] {
        let check = |nodes: usize| {
            let case = scenario("idle", &format!("protocol = '{protocol}'\ncluster.nodes = {nodes}"));
            check_memory(&case, &footprint(&case), 1, 16e9)
        };

        let message = check(1_000_000).expect_err("capacity should be exceeded").to_string();
        assert!(message.contains(&format!(" {fits} ")), "{message}");
        assert_eq!(check(fits), Ok(()));
    }
}
