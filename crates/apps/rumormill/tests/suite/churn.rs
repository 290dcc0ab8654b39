//! Simulated joins, leaves, restarts and clock errors on the command line.

use rumormill_results::{Statistic, metric};

use crate::{
    common::Warnings,
    measured::{Measured, Simulated},
    support::{run, summary},
};

/// All kinds of changes together, on a network with packet loss.
const SCENARIO: &str = r#"
name = "churn"
[cluster]
nodes = 40
keys_per_node = 2
[network]
latency = "5ms"
loss = 0.01
[workload]
writes_per_second = 2.0
joins_per_second = 0.5
leaves_per_second = 0.3
[phases]
measure = "30s"
cool_down = "60s"
[[fault]]
at = "5s"
kind = "join_storm"
nodes = 15
[[fault]]
at = "8s"
kind = "skew"
for = "10s"
drift = 0.4
nodes = 10
[[fault]]
at = "12s"
kind = "skew"
for = "10s"
drift = -0.4
nodes = 10
[[fault]]
at = "10s"
kind = "crash"
nodes = 2
"#;

/// Full-state sync resends the keys of departed nodes until they expire. After three times that long, the mean is
/// within 7% of the plateau.
#[test]
fn churn_drifts_until_departed_nodes_expire() {
    const SCENARIO: &str = r#"
cluster.nodes = 20
node.sync = "full"
workload = { joins_per_second = 0.5, leaves_per_second = 0.5, values = "random" }
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    for (duration, retention, drifts) in
        [("30s", "60s", true), ("45s", "30s", true), ("90s", "30s", false), ("60s", "3s", false)]
    {
        let retention = format!("node.expire_after={retention}");
        run(dir.path(), SCENARIO, &["--duration", duration, "--set", &retention]);
        assert_eq!(summary(&dir.path().join("out")).warns("drift"), drifts, "{duration}, {retention}");
    }
}

/// The second group joins before the first group and the old nodes know each other.
#[test]
fn two_groups_that_join_shortly_after_each_other_find_each_other() {
    const SCENARIO: &str = r#"
name = "crowds"
[cluster]
nodes = 60
keys_per_node = 1
[network]
latency = "10ms"
[phases]
measure = "10s"
cool_down = "60s"
[[fault]]
at = "5s"
kind = "join_storm"
nodes = 1
[[fault]]
at = "7s"
kind = "join_storm"
nodes = 8
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    for seed in ["1", "2", "3"] {
        let membership = run(dir.path(), SCENARIO, &["--seed", seed]).details.membership;
        assert_eq!(membership.alive_entries, 69 * 69, "{membership:?}");
    }
}

/// Without packet loss, a new node can reach every member that it learns about, so there must be no
/// suspicions and no dropped messages.
#[test]
fn a_new_node_learns_the_addresses_of_all_members() {
    const SCENARIO: &str = r#"
name = "newcomers"
[cluster]
nodes = 60
keys_per_node = 1
[phases]
measure = "15s"
cool_down = "30s"
[[fault]]
at = "5s"
kind = "join_storm"
nodes = 20
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    for strategy in ["rumor", "delta-tree"] {
        let variant = run(dir.path(), SCENARIO, &["--sync", strategy]);
        assert_eq!(variant.count(metric::FALSE_SUSPICIONS), 0, "{strategy}");
        assert_eq!(variant.count(metric::DROPPED), 0, "{strategy}");
    }
}

/// With random peers, most messages have to wait for a handshake. The state here is split into five chunks of
/// up to 64 KiB, all of which must be queued.
#[test]
fn a_large_state_reaches_a_new_peer_intact() {
    const SCENARIO: &str = r#"
name = "large-state"
[cluster]
nodes = 10
keys_per_node = 500
[node]
sync = "full"
peers = "uniform"
[network]
latency = "10ms"
[phases]
warm_up = "0s"
measure = "4s"
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    assert_eq!(run(dir.path(), SCENARIO, &[]).count(metric::DROPPED), 0);
}

/// A restarted node must learn about other restarts, and about nodes that died while it was down.
#[test]
fn a_run_ends_when_restarted_nodes_have_caught_up() {
    const SCENARIO: &str = r#"
name = "restarts"
[cluster]
nodes = 40
keys_per_node = 1
[network]
latency = "1ms"
jitter = "40ms"
[phases]
measure = "20s"
cool_down = "60s"
[[fault]]
at = "5s"
kind = "restart"
for = "25s"
nodes = 12
[[fault]]
at = "18s"
kind = "crash"
nodes = 3
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    for seed in ["1", "2", "3"] {
        let membership = run(dir.path(), SCENARIO, &["--seed", seed]).details.membership;
        assert_eq!(membership.alive_entries, 37 * 37, "{membership:?}");
        assert_eq!(membership.stale_generation_entries + membership.undetected_dead_entries, 0);
    }
}

#[test]
#[ignore = "slow: simulates many runs"]
fn results_do_not_depend_on_threads() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (fidelity, numbers) in [("message", &["1", "2", "3"][..]), ("quic", &["1", "2"])] {
        let mut hashes = Vec::new();
        for threads in numbers {
            let variant = run(dir.path(), SCENARIO, &["--fidelity", fidelity, "--threads", threads]);
            hashes.push(variant.event_hash().to_owned());

            let membership = &variant.details.membership;
            assert!(variant.details.joined_nodes > 15, "{variant:?}");
            assert!(variant.details.departed_nodes > 3, "{variant:?}");
            assert_eq!(membership.unknown_entries + membership.undetected_dead_entries, 0);
            assert_eq!(membership.alive_entries, membership.observers.pow(2), "{membership:?}");
            assert_eq!(variant.count(metric::UNDELIVERED), 0);
            assert_eq!(variant.count(metric::UNDETECTED), 0);
        }

        assert!(hashes.windows(2).all(|two| two[0] == two[1]), "{fidelity}: {hashes:?}");
    }
}

/// A join storm doubles the cluster. With both fidelities, all nodes must know each other within seconds.
#[test]
fn a_join_storm_heals_with_both_fidelities() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let storm = "name = \"storm\"\n[cluster]\nnodes = 30\n\
                 [phases]\nmeasure = \"20s\"\ncool_down = \"60s\"\n[[fault]]\n\
                 at = \"2s\"\nkind = \"join_storm\"\nnodes = 30\n";

    let healed = ["message", "quic"].map(|fidelity| {
        let variant = run(dir.path(), storm, &["--fidelity", fidelity]);
        assert_eq!(
            (
                variant.samples(metric::JOIN_PROPAGATION).observed,
                variant.samples(metric::JOIN_DISCOVERY).observed
            ),
            (30, 30)
        );
        assert_eq!(variant.details.membership.alive_entries, 3_600);

        let healed = variant.details.faults[0].healed_us.expect("it healed");
        // Old and new nodes must know each other.
        assert!(
            healed >= variant.micros(metric::JOIN_PROPAGATION.at(Statistic::Max)).saturating_sub(1_000),
            "{variant:?}"
        );
        healed
    });
    assert!(healed.iter().all(|&us| us < 15_000_000), "{healed:?}");
}

/// A node that is told to leave while paused must leave gracefully once it resumes.
#[test]
fn a_paused_node_leaves_after_its_pause() {
    const SCENARIO: &str = r#"
name = "late-leave"
[cluster]
nodes = 10
[phases]
warm_up = "2s"
measure = "20s"
cool_down = "30s"
[[fault]]
at = "4s"
kind = "pause"
for = "1s"
nodes = [5]
[[fault]]
at = "4500ms"
kind = "leave"
nodes = [5]
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    let last_us = run(dir.path(), SCENARIO, &[]).micros(metric::LEAVE_PROPAGATION.at(Statistic::Max));
    assert!((500_000..1_000_000).contains(&last_us), "{last_us}");
}

/// Node 7 restarts while it is partitioned and the others consider it dead.
#[test]
fn a_partition_heals_when_all_know_the_node_that_restarted_in_it() {
    const SCENARIO: &str = r#"
name = "restart-in-partition"
[cluster]
nodes = 10
[phases]
measure = "70s"
cool_down = "60s"
[[fault]]
at = "5s"
kind = "partition"
for = "60s"
nodes = [7]
[[fault]]
at = "20s"
kind = "restart"
for = "5s"
nodes = [7]
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    let variant = run(dir.path(), SCENARIO, &[]);
    // The node can join only after the partition, which ends 40 s after the restart.
    let partition = variant.details.faults[0].healed_us.expect("it healed");
    let restart = variant.details.faults[1].healed_us.expect("it healed");
    assert!(partition > 0, "{:?}", variant.details.faults);
    assert_eq!(restart, partition + 40_000_000, "{:?}", variant.details.faults);
}

/// Nodes are down for 2 minutes, and each protocol needs some time to declare them dead.
#[test]
fn restart_missing_time_spans_detection_to_rejoin() {
    const SCENARIO: &str = r#"
name = "upgrade"
[cluster]
nodes = 20
[phases]
measure = "30s"
cool_down = "5m"
[[fault]]
at = "5s"
kind = "restart"
for = "2m"
nodes = 4
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    for protocol in ["memberlist", "rumormill", "foca", "cassandra", "all-to-all"] {
        let churn = run(dir.path(), SCENARIO, &["--protocol", protocol]);
        assert_eq!(churn.samples(metric::RESTART_MISSING).observed, 4, "{protocol}: {churn:?}");

        // Detection takes less than half of the 2-minute downtime, and rejoining a few seconds.
        assert!(churn.number(metric::RESTART_MISSING) > 60.0, "{protocol}: {churn:?}");
        assert!(churn.number(metric::RESTART_MISSING.at(Statistic::Max)) < 129.5, "{protocol}: {churn:?}");
    }

    let leave = ["--protocol", "memberlist", "--set", "node.preset=consul", "--set", "fault.kind=leave"];
    let churn = run(dir.path(), SCENARIO, &leave);
    let missing = [metric::RESTART_MISSING.at(Statistic::Mean), metric::RESTART_MISSING.at(Statistic::Max)]
        .map(|metric| churn.micros(metric));
    assert!(missing.iter().all(|us| us.abs_diff(120_000_000) < 2_000_000), "{churn:?}");
}

/// docker/libnetwork#2134: all seed nodes restart together, and find only each other.
#[test]
fn seed_nodes_that_restart_together_form_a_second_cluster() {
    const SCENARIO: &str = r#"
name = "seeds"
protocol = "memberlist"
[cluster]
nodes = 6
seeds = [0, 1, 2]
[node]
reconnect_interval = "1day"
[phases]
measure = "30s"
cool_down = "5m"
[[fault]]
at = "5s"
kind = "restart"
for = "1m"
nodes = [0, 1, 2]
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    let views = |options: &[&str]| {
        let variant = run(dir.path(), SCENARIO, options);
        (
            variant.details.membership.alive_entries,
            variant.conditions.caveats.iter().any(|caveat| caveat.contains("others stand in")),
        )
    };
    assert_eq!(views(&[]), (18, false), "each node knows its own three");
    assert_eq!(views(&["--set", "cluster.seeds=3"]), (36, true), "others have replaced the seed nodes");
}

/// Nodes 0 to 3 restart together and have forgotten the term of the last leader, which node 4 remembers.
#[test]
fn after_most_nodes_restarted_there_is_one_election_and_all_follow() {
    const SCENARIO: &str = r#"
name = "majority-restarts"
[cluster]
nodes = 5
[node]
election = "majority"
[phases]
measure = "60s"
[[fault]]
at = "5s"
kind = "restart"
for = "20s"
nodes = [0, 1, 2, 3]
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    for seed in 1..=10 {
        let election = run(dir.path(), SCENARIO, &["--seed", &seed.to_string()]);
        assert_eq!(election.count(metric::ELECTIONS), 1, "seed {seed}: {election:?}");
        let without = election.micros(metric::LEADERLESS);
        let until_all = election.micros(metric::ELECTION_LATENCY.at(Statistic::Max));
        // The new leader asks the others again after a quarter of its lease of 4 s.
        assert!(until_all < without + 1_200_000, "seed {seed}: {election:?}");
    }
}

/// Several peers reply to the same digest, and some replies arrive late with stale data.
#[test]
fn a_write_that_reached_all_nodes_is_not_undelivered() {
    const SCENARIO: &str = r#"
name = "slow-cassandra"
protocol = "cassandra"
[cluster]
nodes = 16
[workload]
writes_per_second = 0.5
[phases]
measure = "121s"
cool_down = "5m"
[[fault]]
at = "1s"
kind = "slow"
nodes = 3
for = "60s"
delay = "3s"
direction = "in"
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    let result = run(dir.path(), SCENARIO, &["--seed", "1"]);
    assert_eq!(result.samples[metric::DELIVERY.base_name].missing, 0);
    assert_eq!(result.number(metric::UNDELIVERED), 0.0);
}

/// Two nodes hold 1 MB of state. One restarts and has to fetch it all over a 1 Mbit/s link.
#[test]
fn catch_up_after_restart_is_limited_by_link_rate() {
    const SCENARIO: &str = r#"
name = "restart-with-data"
[cluster]
nodes = 2
keys_per_node = 100
value_bytes = 5000
[network]
rate = "1mbit"
[phases]
measure = "10s"
cool_down = "60s"
[[fault]]
at = "2s"
kind = "restart"
nodes = [1]
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    for options in [["--fidelity", "message"], ["--fidelity", "quic"], ["--protocol", "all-to-all"]] {
        let time_us = run(dir.path(), SCENARIO, &options).micros(metric::CATCH_UP.at(Statistic::Max));
        assert!((8_000_000..13_000_000).contains(&time_us), "{options:?}: {time_us}");
    }

    let foca = run(dir.path(), SCENARIO, &["--protocol", "foca"]);
    assert_eq!(foca.metrics.number(metric::CATCH_UP), None, "foca keeps no state");
}

/// Two nodes cannot reach each other, but a third one reaches both.
#[test]
fn a_partition_between_two_nodes_causes_no_suspicion() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for nodes in [3, 5] {
        let scenario = format!(
            "name = \"between\"\n[cluster]\nnodes = {nodes}\n\
             [phases]\nmeasure = \"250s\"\n[[fault]]\nat = \"5s\"\n\
             kind = \"partition\"\nfor = \"4m\"\nbetween = [[1], [2]]\n"
        );
        let detection = run(dir.path(), &scenario, &[]);
        assert_eq!(detection.count(metric::FALSE_SUSPICIONS), 0, "{nodes} nodes: {detection:?}");
    }
}
