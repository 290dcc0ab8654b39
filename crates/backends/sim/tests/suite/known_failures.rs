//! Reproduces failure modes that are known from real systems.

use rumormill_results::{Run, metric};

use crate::simulated::{registry, simulate};

/// Puts all nodes in one zone, which enables the per-zone pair counts.
pub(crate) const ONE_ZONE: &str = r#"zones=[{name = "all", nodes = "100%"}]"#;

/// Counts (observer, live node) pairs where the node was declared dead, even across a partition.
/// Requires [`ONE_ZONE`].
pub(crate) fn false_positive_pairs(variant: &Run) -> u64 {
    variant.details.zones["all"].false_positives.values().sum()
}

/// Measures 12 nodes for 60 s with this fault.
fn measure(protocol: &str, fault: &str) -> Run {
    measure_with(protocol, fault, &[])
}

fn measure_with(protocol: &str, fault: &str, settings: &[&str]) -> Run {
    let mut builder = registry().builder();
    builder.apply_preset("idle").expect("a preset");
    let protocol = format!("protocol={protocol}");
    let fault = format!("fault=[{{at = \"5s\", {fault}}}]");
    let baseline = ["on=sim", "cluster.nodes=12", "phases.measure=60s", &protocol, &fault];
    for setting in baseline.iter().chain(settings) {
        builder.set(setting).expect("a valid setting");
    }
    simulate(builder)
}

/// Serf doesn't treat a graceful leave as a failure, and lets the agent rejoin.
#[test]
fn a_graceful_leave_is_not_a_failure_and_allows_a_rejoin() {
    for protocol in ["rumormill", "memberlist"] {
        let variant = measure(protocol, r#"kind = "leave", for = "20s", nodes = [3, 7]"#);
        let membership = &variant.details.membership;
        assert_eq!(
            (variant.metrics.count(metric::FAILURES), variant.metrics.count(metric::FALSE_POSITIVES)),
            (0, 0),
            "{protocol}"
        );
        assert_eq!((membership.observers, membership.alive_entries), (12, 144), "{protocol}");
        assert!(variant.details.faults[0].healed_us.is_some(), "{protocol}");
    }
}

/// memberlist falls back to a TCP ping. If only that one is acked, it warns about a misconfigured
/// network instead of suspecting the node.
#[test]
fn memberlist_raises_no_suspicion_if_a_firewall_blocks_udp() {
    let probes_indirectly =
        |variant: &Run| variant.metrics.or_zero(metric::BANDWIDTH_FOR.of_type("indirect")) > 0.0;
    let variant = measure("memberlist", r#"kind = "filter", for = "40s", nodes = [3], max_udp_bytes = 0"#);
    assert_eq!(
        (variant.metrics.count(metric::FALSE_SUSPICIONS), variant.metrics.count(metric::FALSE_POSITIVES)),
        (0, 0)
    );
    assert!(probes_indirectly(&variant), "pings over UDP fail");

    // memberlist limits its UDP packets to 1400 bytes.
    let variant = measure("memberlist", r#"kind = "filter", for = "40s", nodes = [3], max_udp_bytes = 1400"#);
    assert!(!probes_indirectly(&variant));

    let variant = measure("memberlist", r#"kind = "partition", for = "40s", nodes = [3]"#);
    assert_eq!(variant.details.faults[0].declared_dead, 1);
}

/// memberlist forgets dead members, so something has to reconnect to them or rejoin. Serf reconnects
/// every 30 s.
#[test]
fn a_partition_of_five_minutes_heals_only_if_nodes_reconnect() {
    for (setting, heals) in [
        ("node.preset=lan", false),
        ("node.rejoin_interval=1m", true),
        ("node.reconnect_interval=10s", true),
        ("node.preset=serf", true),
    ] {
        let settings = ["phases.measure=6m", "phases.cool_down=2m", setting];
        let variant = measure_with("memberlist", r#"kind = "partition", for = "5m", nodes = 6"#, &settings);
        assert_eq!(variant.details.faults[0].healed_us.is_some(), heals, "{setting}");
    }
}

/// The generation tag saturates at 9 restarts, which must not look like an undetected restart.
#[test]
fn all_nodes_know_a_node_after_its_twelfth_restart() {
    let fault = r#"kind = "restart", nodes = [2], for = "2s", every = "10s", repeat_for = "115s""#;
    for preset in ["node.preset=lan", "node.preset=consul"] {
        let variant = measure_with("memberlist", fault, &["cluster.nodes=4", "phases.measure=4m", preset]);
        assert_eq!(variant.details.membership.stale_generation_entries, 0, "{preset}");
        assert_eq!(variant.details.membership.alive_entries, 16, "{preset}");
    }
}

/// The kernel resets the connections of a killed process and refuses new ones, whereas a dead host
/// stays silent.
#[test]
fn only_a_live_host_refuses_connections_to_a_killed_process() {
    let failed_dials = |host| {
        let fault = format!(r#"kind = "crash", nodes = [3], host = "{host}""#);
        measure_with("cassandra", &fault, &["phases.measure=10s", "phases.cool_down=1s"])
            .details
            .transport
            .handshakes_failed
    };
    assert_eq!(failed_dials("down"), 0);
    assert!(failed_dials("up") > 0);
}

/// This is the case that SWIM's indirect probes are designed for.
#[test]
fn a_single_failed_link_causes_no_false_positives() {
    let fault = r#"kind = "partition", for = "40s", between = [[3], [7]], direction = "out""#;
    for protocol in ["rumormill", "memberlist"] {
        assert_eq!(measure(protocol, fault).metrics.count(metric::FALSE_POSITIVES), 0, "{protocol}");
    }
}

/// The node's acks are lost, and so are its refutations.
#[test]
fn a_node_that_cannot_send_is_declared_dead_by_all_others() {
    let fault = r#"kind = "partition", for = "40s", nodes = [3], direction = "out""#;
    for protocol in ["rumormill", "memberlist"] {
        assert!(false_positive_pairs(&measure_with(protocol, fault, &[ONE_ZONE])) >= 11, "{protocol}");
    }
}

/// Serf's documentation requires the same key on all agents. Without a keyring, an agent has only one key.
#[test]
fn a_slow_key_rotation_causes_false_positives() {
    for protocol in ["rumormill", "memberlist"] {
        let change = |over| {
            let variant = measure(protocol, &format!(r#"kind = "rekey", nodes = "100%", over = "{over}""#));
            (variant.metrics.count(metric::FALSE_POSITIVES), variant.details.membership.alive_entries)
        };
        assert_eq!(change("1s"), (0, 144), "{protocol}");
        assert!(change("40s").0 > 0, "{protocol}");
    }
}
