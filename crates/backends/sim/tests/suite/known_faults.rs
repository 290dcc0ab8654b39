//! Effects of faults that are known from real systems, in virtual time.

use rumormill_metrics::VariantResult;

use crate::simulated::{registry, simulate};

/// A setting with which a result counts pairs of nodes.
pub(crate) const ONE_ZONE: &str = r#"zones=[{name = "all", nodes = "100%"}]"#;

/// The pairs of an observer and a live node that it declared dead, also across a partition. The scenario needs [`ONE_ZONE`].
pub(crate) fn false_death_pairs(variant: &VariantResult) -> u64 {
    variant.detection.by_zone["all"].false_death_pairs.values().sum()
}

/// Measures 12 nodes for 60 s with this fault.
fn measure(protocol: &str, fault: &str) -> VariantResult {
    measure_with(protocol, fault, &[])
}

pub(crate) fn measure_with(protocol: &str, fault: &str, settings: &[&str]) -> VariantResult {
    let mut builder = registry().builder();
    let protocol = format!("protocol={protocol}");
    let fault = format!("fault=[{{at = \"5s\", {fault}}}]");
    let usual = ["on=sim", "cluster.nodes=12", "phases.measure=60s", &protocol, &fault];
    for setting in usual.iter().chain(settings) {
        builder.set(setting).expect("a valid setting");
    }
    simulate(builder).variants.remove(0)
}

/// A Serf agent that says goodbye is no failure, and becomes a member again when it joins.
#[test]
fn a_node_that_leaves_for_some_time_is_no_failure_and_is_known_again() {
    for protocol in ["rumormill", "memberlist"] {
        let variant = measure(protocol, r#"kind = "leave", for = "20s", nodes = [3, 7]"#);
        let detection = &variant.detection;
        let membership = &variant.membership;
        assert_eq!((detection.failures, detection.false_deaths), (0, 0), "{protocol}");
        assert_eq!((membership.observers, membership.alive_pairs), (12, 144), "{protocol}");
        assert!(variant.faults[0].healed_us.is_some(), "{protocol}");
    }
}

/// memberlist also pings a silent node over TCP. If only this ping is answered, Serf warns of a wrong network
/// configuration and does not suspect the node.
#[test]
fn memberlist_suspects_nobody_if_a_firewall_passes_only_tcp() {
    let asks_others = |variant: &VariantResult| {
        variant.bandwidth.by_cause_bytes_per_node_per_second.get("indirect").is_some_and(|bytes| *bytes > 0.0)
    };
    let variant = measure("memberlist", r#"kind = "filter", for = "40s", nodes = [3], longest = 0"#);
    assert_eq!((variant.detection.false_suspicions, variant.detection.false_deaths), (0, 0));
    assert!(asks_others(&variant), "pings over UDP fail");
    // memberlist limits its UDP packets to 1400 bytes.
    let variant = measure("memberlist", r#"kind = "filter", for = "40s", nodes = [3], longest = 1400"#);
    assert!(!asks_others(&variant));
    let variant = measure("memberlist", r#"kind = "partition", for = "40s", nodes = [3]"#);
    assert_eq!(variant.faults[0].declared_dead, 1);
}

/// Docker's own code lost names of healthy nodes for up to 39 s before moby/moby#53142, and for up to 0.5 s since then.
#[test]
fn healthy_services_of_docker_swarm_are_missing_for_less_than_a_second_since_the_repair() {
    for (services, expected_us) in [("hidden", 1..1_000_000), ("deleted", 5_000_000..70_000_000)] {
        let mut longest_us = 0;
        for seed in 1..=8 {
            let seed = format!("seed={seed}");
            let services = format!("node.services={services}");
            let settings = ["phases.measure=3m", &seed, &services];
            let variant = measure_with("swarm", r#"kind = "partition", for = "30s", nodes = 1"#, &settings);
            let deaths = variant.detection.deaths_in_reach.filter(|deaths| deaths.healthy > 0);
            longest_us = longest_us.max(deaths.map_or(0, |deaths| deaths.longest_us));
        }
        assert!(expected_us.contains(&longest_us), "{services}: {longest_us}");
    }
}

/// dskit opens a TCP connection for each packet, and allows 10 MiB in it (`tcp_transport.go`).
#[test]
fn loki_sends_everything_over_tcp_also_long_writes() {
    let settings = ["workload.write_bytes=1000000", r#"write=[{at="2s"}]"#];
    let variant = measure_with("loki", r#"kind = "crash", nodes = [3]"#, &settings);
    let bandwidth = &variant.bandwidth;
    let tcp = bandwidth.tcp_bytes_per_node_per_second.expect("there are TCP packets");
    assert!((tcp / bandwidth.wire_bytes_per_node_per_second.mean - 1.0).abs() < 0.01, "{tcp}");
    assert_eq!((variant.convergence.writes, variant.convergence.unconverged_writes), (1, 0));
    assert_eq!(variant.detection.undetected, 0);
}

/// memberlist forgets dead members. Serf reconnects to one of them every 30 s,
/// Alertmanager to all of them every 10 s, and Grafana's dskit joins again if `rejoin_interval` is set.
/// Docker Swarm and MetalLB look for missing members themselves.
#[test]
fn a_partition_of_five_minutes_heals_only_if_nodes_reconnect() {
    for (protocol, rejoin, heals) in [
        ("memberlist", "node.rejoin_interval=0s", false),
        ("memberlist", "node.rejoin_interval=1m", true),
        ("alertmanager", "node.rejoin_interval=0s", true),
        ("serf", "node.rejoin_interval=0s", true),
        ("loki", "node.rejoin_interval=0s", false),
        ("swarm", "node.rejoin_interval=0s", true),
        ("weaviate", "node.rejoin_interval=0s", false),
        ("weaviate", "node.rejoin_interval=30s", true),
        ("metallb", "node.rejoin_interval=0s", true),
    ] {
        let settings = ["phases.measure=6m", "phases.cool_down=2m", "node.ring_heartbeat_period=0s", rejoin];
        let variant = measure_with(protocol, r#"kind = "partition", for = "5m", nodes = 6"#, &settings);
        assert_eq!(variant.faults[0].healed_us.is_some(), heals, "{protocol}, {rejoin}");
    }
}

/// Indirect probes are in SWIM for this case: the link fails, but the node lives.
#[test]
fn nobody_dies_if_one_node_does_not_reach_one_other() {
    let fault = r#"kind = "partition", for = "40s", between = [[3], [7]], direction = "out""#;
    for protocol in ["rumormill", "memberlist"] {
        assert_eq!(measure(protocol, fault).detection.false_deaths, 0, "{protocol}");
    }
}

/// Its acks are lost, and so are its refutations.
#[test]
fn all_others_declare_a_node_dead_that_receives_but_cannot_send() {
    let fault = r#"kind = "partition", for = "40s", nodes = [3], direction = "out""#;
    for protocol in ["rumormill", "memberlist"] {
        assert!(false_death_pairs(&measure_with(protocol, fault, &[ONE_ZONE])) >= 11, "{protocol}");
    }
}

/// Serf's documentation requires the same key on all agents. Without a keyring, an agent has only one key.
#[test]
fn nodes_with_different_keys_declare_each_other_dead_if_the_change_takes_long() {
    for protocol in ["rumormill", "memberlist"] {
        let change = |over| {
            let variant = measure(protocol, &format!(r#"kind = "rekey", nodes = "100%", over = "{over}""#));
            (variant.detection.false_deaths, variant.membership.alive_pairs)
        };
        assert_eq!(change("1s"), (0, 144), "{protocol}");
        assert!(change("40s").0 > 0, "{protocol}");
    }
}
