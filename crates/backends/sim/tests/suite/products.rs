//! Products as people deploy them, compared with the real software.

use rumormill_metrics::VariantResult;

use crate::known_faults::{ONE_ZONE, false_death_pairs, measure_with};

const HARMLESS: &str = r#"kind = "slow", nodes = [2], for = "1s", delay = "1ms""#;

/// The values of a metric with the seeds from 1 on, in ascending order.
fn sorted_runs(
    seeds: u64,
    protocol: &str,
    fault: &str,
    settings: &[&str],
    metric: fn(&VariantResult) -> u64,
) -> Vec<f64> {
    let run = |seed| {
        let seed = format!("seed={seed}");
        metric(&measure_with(protocol, fault, &[settings, &[&seed]].concat())) as f64 / 1e6
    };
    let mut seconds: Vec<_> = (1..=seeds).map(run).collect();
    seconds.sort_by(f64::total_cmp);
    seconds
}

fn sent_by_cause(variant: &VariantResult, cause: &str) -> f64 {
    variant.bandwidth.by_cause_bytes_per_node_per_second.get(cause).copied().unwrap_or_default()
}

/// Real Alertmanager is listed again 1 to 6 s after its start. With the old name, memberlist ignores the new address until it has
/// forgotten the dead member.
#[test]
fn a_replaced_pod_is_listed_again_within_seconds_only_with_a_new_name() {
    let fault = r#"kind = "restart", nodes = [2], for = "5s", address = "new""#;
    let healed = |variant: &VariantResult| variant.faults[0].healed_us.expect("the pod returns");
    for protocol in ["alertmanager", "loki", "mimir", "tempo", "swarm"] {
        let settings = ["cluster.nodes=3", "phases.cool_down=5m"];
        let seconds = sorted_runs(3, protocol, fault, &settings, healed);
        assert!(seconds[2] < 6.0, "{protocol}: {seconds:?}");
    }
    let same_name = ["cluster.nodes=3", "phases.cool_down=5m", "node.randomize_name=false"];
    assert!(sorted_runs(3, "alertmanager", fault, &same_name, healed)[0] > 20.0);
}

/// Alertmanager keeps trying the address of the old name. Its death is no death of the new pod.
#[test]
fn the_old_name_of_a_pod_stays_behind_as_a_dead_member() {
    for address in ["new", "same"] {
        let fault = format!(r#"kind = "restart", nodes = [2], for = "1s", address = "{address}""#);
        let variant = measure_with("alertmanager", &fault, &["phases.measure=2m"]);
        assert!(sent_by_cause(&variant, "indirect") > 0.0, "probes of the old name fail");
        assert_eq!((variant.detection.false_deaths, variant.membership.alive_pairs), (0, 144), "{address}");
        // Nobody accepts a connection at an address that is gone.
        assert_eq!(sent_by_cause(&variant, "reconnect") > 0.0, address == "same");
    }
}

/// The tag `life` counts only 9 restarts.
#[test]
fn a_pod_in_a_crash_loop_is_known_after_each_start() {
    let fault = r#"kind = "restart", nodes = [2], for = "2s", every = "4s", during = "50s", address = "new""#;
    let variant = measure_with("alertmanager", fault, &["cluster.nodes=4", "phases.measure=2m"]);
    assert_eq!((variant.detection.false_deaths, variant.membership.alive_pairs), (0, 16));
}

/// The tag `life` counts only 9 restarts, which must not look like a restart that nobody noticed.
#[test]
fn all_nodes_know_a_node_after_its_twelfth_restart() {
    let fault = r#"kind = "restart", nodes = [2], for = "2s", every = "10s", during = "115s""#;
    for protocol in ["alertmanager", "consul"] {
        let variant = measure_with(protocol, fault, &["cluster.nodes=4", "phases.measure=4m"]);
        assert_eq!(
            (variant.membership.old_life_pairs, variant.membership.alive_pairs),
            (0, 16),
            "{protocol}"
        );
    }
}

/// moby's `purgeReincarnation` removes the old name from the failed nodes, which are the only ones that `reconnectNode` tries.
#[test]
fn docker_swarm_does_not_reconnect_to_the_old_name_of_a_restarted_node() {
    let reconnects = |fault| sent_by_cause(&measure_with("swarm", fault, &[]), "reconnect");
    assert_eq!(reconnects(r#"kind = "restart", nodes = [2], for = "1s""#), 0.0);
    assert!(reconnects(r#"kind = "partition", nodes = [2], for = "20s""#) > 0.0);
}

/// Every 15 s, Alertmanager joins each `--cluster.peer` that is no member (`refresh` in `cluster/cluster.go`).
/// A reconnect cannot heal this split, because the pods have new names and addresses.
#[test]
fn alertmanager_joins_only_the_peers_that_it_misses() {
    let faults = r#"kind = "partition", nodes = [2, 3], for = "3m"},
        {at = "60s", kind = "restart", nodes = [0, 1, 2, 3], over = "60s", for = "5s", address = "new""#;
    for seed in 1..=6 {
        let seed = format!("seed={seed}");
        let settings =
            ["cluster.nodes=4", "cluster.seeds=4", "phases.measure=4m", "phases.cool_down=5m", &seed];
        assert_eq!(measure_with("alertmanager", faults, &settings).membership.alive_pairs, 16, "{seed}");
    }
    let crash_of_no_peer = r#"kind = "crash", nodes = [7]"#;
    assert_eq!(sent_by_cause(&measure_with("alertmanager", crash_of_no_peer, &[]), "meet"), 0.0);
}

/// Weaviate joins again every 30 s while it has fewer members than `RAFT_BOOTSTRAP_EXPECT` (weaviate/weaviate#10698).
#[test]
fn weaviate_joins_again_only_while_members_are_missing() {
    let run = |fault, expected| {
        measure_with(
            "weaviate",
            fault,
            &["cluster.nodes=3", "phases.measure=3m", "phases.cool_down=2m", expected],
        )
    };
    let partition = r#"kind = "partition", nodes = [2], for = "2m""#;
    let healed_us = run(partition, "node.expected_members=0").faults[0].healed_us;
    // A push/pull follows the join, and makes the nodes refute their deaths.
    assert!(healed_us.is_some_and(|healed_us| healed_us < 65_000_000), "{healed_us:?}");
    assert_eq!(run(partition, "node.expected_members=1").faults[0].healed_us, None);
    assert_eq!(sent_by_cause(&run(HARMLESS, "node.expected_members=0"), "meet"), 0.0);
}

/// The digests of 40 chitchat nodes have about 1,800 bytes.
/// Their first fragment fills a packet of 1,500 bytes (RFC 791, RFC 8200).
#[test]
fn a_path_with_a_small_mtu_drops_fragmented_datagrams() {
    for (ip, longest, is_cut) in [(4, 1_400, true), (6, 1_400, true), (4, 1_472, false)] {
        let fault = format!(r#"kind = "filter", nodes = "0-19", longest = {longest}, for = "30s""#);
        let ip = format!("network.ip={ip}");
        let settings = ["cluster.nodes=40", "phases.warm_up=20s", "phases.measure=36s", ONE_ZONE, &ip];
        let pairs = false_death_pairs(&measure_with("chitchat", &fault, &settings));
        assert_eq!(pairs >= 2 * 20 * 20, is_cut, "{ip}, {longest}: {pairs}");
    }
}

/// The means of 12 runs of Valkey 9.1.0, and of 24 and 12 runs of Redis 7.2.11. `scripts/compare-failovers.py` makes such runs.
#[test]
fn shards_lack_a_primary_for_as_long_as_with_real_servers() {
    const RUNS: u64 = 20;
    for (protocol, timeout, host, real) in [
        ("valkey", 15, "down", 18.3),
        ("valkey", 15, "up", 21.4),
        ("redis", 2, "down", 4.0),
        ("redis", 2, "up", 3.9),
    ] {
        let fault = format!(r#"kind = "crash", nodes = [0], host = "{host}""#);
        let timeout = format!("node.node_timeout={timeout}s");
        let settings = ["cluster.nodes=6", "phases.measure=30s", &timeout];
        let unserved =
            |variant: &VariantResult| variant.shards.as_ref().expect("there are shards").unserved_us.max;
        let mean = sorted_runs(RUNS, protocol, &fault, &settings, unserved).iter().sum::<f64>() / RUNS as f64;
        assert!((mean / real - 1.0).abs() < 0.08, "{protocol}, host {host}: {mean}");
    }
}

/// The kernel closes the connections of a killed process, and refuses new ones. With a silent host, idle connections stay open.
#[test]
fn peers_of_gossipsub_lose_their_connections_to_a_killed_process() {
    let failed_dials = |host| {
        let fault = format!(r#"kind = "crash", nodes = [3], host = "{host}""#);
        measure_with("gossipsub", &fault, &["phases.measure=10s", "phases.cool_down=1s"])
            .transport
            .handshakes_failed
    };
    assert_eq!(failed_dials("down"), 0);
    assert!(failed_dials("up") > 0);
}

/// The real values are those of dskit's own code, with `--preset idle --library` and `examples/library/go/dskit`.
#[test]
fn idle_pods_of_loki_send_as_much_as_those_with_dskit() {
    for (nodes, real) in [(6, 6_091.0), (12, 20_758.0), (30, 44_659.0)] {
        let nodes = format!("cluster.nodes={nodes}");
        let variant = measure_with("loki", HARMLESS, &[&nodes, "phases.measure=30s"]);
        let sent = variant.bandwidth.wire_bytes_per_node_per_second.mean;
        assert!((sent / real - 1.0).abs() < 0.3, "{nodes}: {sent}");
    }
}

#[test]
fn published_messages_reach_all_valkey_nodes_after_a_boot_by_joining() {
    let variant = measure_with("valkey", HARMLESS, &["cluster.boot=join", "workload.writes_per_second=1"]);
    assert_eq!(variant.boot.nodes_up, 12);
    assert_eq!((variant.convergence.writes, variant.convergence.unconverged_writes), (60, 0));
}
