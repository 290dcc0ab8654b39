//! The node stays fast in a troubled cluster, and dead data doesn't inflate a ratio.

use std::fs;

use rumormill_results::{Metric, Statistic, Summary, metric};

use crate::{
    common::Warnings,
    measured::Measured,
    support::{command, normalized_stdout, summary},
};

/// Runs a command on a simulated scenario, and returns its summary.
fn measure(arguments: &str, scenario: &str) -> Summary {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("case.toml"), scenario).expect("writable");
    let fidelity = if scenario.contains("fidelity") { "" } else { "--fidelity message" };
    let line = format!("{arguments} case.toml --on sim {fidelity} --quiet --out out");
    normalized_stdout(&mut command(dir.path(), &line), 0);
    summary(&dir.path().join("out"))
}

fn measure_metric(sync: &str, scenario: &str, metric: Metric) -> f64 {
    let summary = measure(&format!("run --sync {sync} --repetitions 3"), scenario);
    summary.rows[0].number(metric)
}

/// Lazy repair would take at least a gossip interval, which is 200 ms.
#[test]
fn joins_and_leaves_do_not_interrupt_the_tree() {
    let churn = "cluster.nodes = 50\nworkload = { joins_per_second = 1, leaves_per_second = 1 }";
    let seconds = measure_metric("delta-tree", churn, metric::CONVERGENCE.at(Statistic::P90));
    assert!(seconds < 0.1, "{seconds}");
}

#[test]
#[ignore = "slow: simulates several rolling restarts"]
fn the_tree_bypasses_a_crashed_node_within_a_protocol_period() {
    let restarts = "workload.measured_nodes = 'healthy'\nnetwork.latency = '10ms'\nphases.measure = '60s'
        fault = [{ at = '0s', kind = 'restart', nodes = 20, over = '60s', for = '10s' }]";
    let seconds = measure_metric("delta-tree", restarts, metric::CONVERGENCE_P99);
    assert!(seconds < 1.0, "{seconds}");
}

/// The slow uplinks carry 1.6 copies of each write.
#[test]
#[ignore = "slow: simulates saturated links"]
fn stragglers_delay_the_tree_less_than_periodic_rounds_would() {
    let stragglers = "workload = { values = 'random', write_bytes = 1000 }\nphases.measure = '60s'
        network = { latency = '10ms', rate = '100mbit' }\ngroup = [{ nodes = 10, uplink_rate = '150kbit' }]";
    let [tree, rounds] =
        ["delta-tree", "delta"].map(|sync| measure_metric(sync, stragglers, metric::CONVERGENCE_P99));
    assert!(tree < rounds, "{tree} and {rounds}");
}

#[test]
fn the_tree_is_not_rebuilt_during_a_burst() {
    let writes = (0..280).map(|write| format!("{{ at = '{}s', node = {} }},", write / 70 * 40, write % 35));
    let bursts =
        format!("cluster.nodes = 35\nphases.measure = '130s'\nwrite = [{}]", String::from_iter(writes));
    let duplicates = measure_metric("delta-tree", &bursts, metric::DUPLICATES);
    assert!(duplicates < 0.05, "{duplicates}");
}

/// The cluster needs 2 kbit/s, but a node's first handshakes fill its link for three seconds.
#[test]
fn an_idle_cluster_starts_on_slow_links() {
    for fidelity in ["message", "quic"] {
        let slow = format!(
            "fidelity = '{fidelity}'\ncluster.nodes = 20\nnetwork.rate = '48kbit'\nworkload.writes_per_second = 0
            phases = {{ measure = '2m', crash_round = false }}"
        );
        let row = &measure("run --repetitions 3", &slow).rows[0];
        assert_eq!(row.count(metric::FALSE_POSITIVES), 0, "{fidelity}");
        let bandwidth = row.number(metric::BANDWIDTH);
        assert!(bandwidth < 400.0, "{fidelity}: {bandwidth}");
    }
}

/// Settled nodes choose their neighbors at most every five seconds. A seed accepts 256 connections at a time.
#[test]
fn a_forming_cluster_does_not_wait_as_long_as_a_settled_one() {
    for nodes in [17, 100, 300] {
        let scenario = format!(
            "cluster = {{ nodes = {nodes}, boot = 'join', seeds = 1, keys_per_node = 1 }}
            workload.writes_per_second = 0\nphases = {{ measure = '1s', crash_round = false }}"
        );
        let seconds = measure_metric("delta", &scenario, metric::BOOT);
        assert!(seconds < 3.0, "{nodes} nodes: {seconds}");
    }
}

#[test]
fn a_ratio_is_withheld_if_most_of_the_state_is_dead() {
    let register = |writers| {
        format!(
            "cluster.keys_per_node = 0\nphases.warm_up = '20s'\nworkload = {{ hot_keys = 1, writes_per_second = 0.2, round_robin = true, writers = {writers} }}"
        )
    };
    let crash = |nodes| format!("fault = [{{ at = '1s', kind = 'crash', nodes = {nodes} }}]");

    for (scenario, is_dead) in
        [(register(10), true), (register(1), false), (crash(6), true), (crash(4), false)]
    {
        let summary = measure("compare --nodes 10 --sync full,delta --repetitions 1", &scenario);
        assert_eq!(summary.warns("dead-data"), is_dead, "{scenario}");
        assert_eq!(summary.headline.is_some(), !is_dead, "{scenario}");
    }
}
