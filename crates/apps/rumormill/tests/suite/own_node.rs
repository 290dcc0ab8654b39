//! Checks our node's design guarantees in small simulated clusters.

use rumormill_results::{Run, Statistic, metric};

use crate::{measured::Measured, support::run};

fn measure(scenario: &str) -> Run {
    run(tempfile::tempdir().expect("a temporary directory").path(), scenario, &["--sync=delta-tree"])
}

fn mean_bandwidth(variant: &Run) -> f64 {
    variant.number(metric::BANDWIDTH)
}

#[test]
#[ignore = "slow: simulates hundreds of nodes"]
fn a_pause_of_7_s_is_survived_and_a_crash_is_known_after_9_s_at_each_size() {
    for nodes in [3, 30, 300] {
        let mut scenario = format!("cluster.nodes = {nodes}\nphases.measure = '200s'\n");
        for round in 0..10 {
            let at_ms = round * 20_137;
            scenario += &format!("[[fault]]\nat = '{at_ms}ms'\nkind = 'pause'\nnodes = 1\nfor = '7s'\n");
        }
        assert_eq!(measure(&scenario).count(metric::FALSE_POSITIVES), 0, "{nodes} nodes");
    }

    for nodes in [50, 500] {
        let crashes = "[[fault]]\nat = '0s'\nkind = 'crash'\nnodes = 15\nover = '60s'";
        let variant = measure(&format!("cluster.nodes = {nodes}\nphases.measure = '80s'\n{crashes}"));
        let median_us = variant.micros(metric::DETECTION);
        assert!((7_000_000..9_000_000).contains(&median_us), "{nodes} nodes: {median_us} µs");
    }
}

#[test]
fn an_overloaded_cluster_raises_no_suspicions_and_catches_up() {
    // An uplink carries 250 values per second, and an inner node of the tree sends each value three times.
    let variant = measure(
        "cluster = { nodes = 20, keys_per_node = 400 }
        network.rate = '2mbit'
        workload = { writes_per_second = 5, write_bytes = 1000 }
        stage = [{ duration = '20s', writes_per_second = 160 }]
        phases.cool_down = '60s'",
    );

    assert!(variant.micros(metric::CONVERGENCE) > 5_000_000, "the cluster is overloaded");
    assert_eq!(variant.count(metric::FALSE_SUSPICIONS), 0);
    assert_eq!(variant.details.transport.uplink_drops, 0, "no queue overflows");
    assert_eq!(variant.count(metric::UNDELIVERED), 0);
}

#[test]
fn no_node_sends_a_write_much_more_than_three_times() {
    let variant = measure(
        "cluster.nodes = 100
        workload = { writes_per_second = 20, write_bytes = 4000 }
        phases.measure = '10s'",
    );
    let busiest = variant.number(metric::BANDWIDTH_NODE_MAX);
    assert!(busiest < 3.5 * 20.0 * 4_000.0, "{busiest} B/s");
}

#[test]
fn batches_need_fewer_packets_under_load_and_delay_no_single_write() {
    let with = |rate: u32, interval: &str| {
        measure(&format!(
            "cluster.nodes = 20
            node.batch_interval = '{interval}'
            workload = {{ writes_per_second = {rate}, write_bytes = 64 }}
            phases = {{ warm_up = '2s', measure = '5s' }}"
        ))
    };

    let packets = |variant: Run| variant.details.transport.packets_sent;
    assert!(3 * packets(with(500, "20ms")) < packets(with(500, "0s")));
    let slowest = |variant: Run| variant.micros(metric::CONVERGENCE.at(Statistic::Max));
    assert_eq!(slowest(with(5, "20ms")), slowest(with(5, "0s")));
}

#[test]
fn digests_of_nodes_that_have_joined_are_as_short_as_after_a_warm_boot() {
    let bandwidth = |boot: &str| {
        mean_bandwidth(&measure(&format!(
            "cluster = {{ nodes = 100, boot = '{boot}' }}
            node.sync = 'digest'
            workload.writes_per_second = 1
            phases = {{ warm_up = '30s', measure = '30s' }}"
        )))
    };

    let joined = bandwidth("join");
    let warm = bandwidth("warm");
    // Full names would add 16 bytes for each of 100 writers.
    assert!(joined < 1.5 * warm, "{joined} and {warm} B/s");
    assert!(joined < 1_600.0, "{joined} and {warm} B/s");
}
