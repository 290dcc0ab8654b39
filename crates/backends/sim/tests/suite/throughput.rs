//! Offered and delivered writes of simulated clusters.

use std::sync::Arc;

use rumormill_coordinator::{NoProgress, Variant};
use rumormill_results::{Run, metric};
use rumormill_sim::Sim;

use crate::simulated::registry;

/// Measures 10 nodes for 10 s.
fn measure(settings: &[&str]) -> Run {
    let registry = registry();
    let mut builder = registry.builder();
    builder.apply_preset("idle").expect("a preset");
    for setting in ["on=sim", "cluster.nodes=10", "phases.measure=10s"].iter().chain(settings) {
        builder.set(setting).expect("a valid setting");
    }

    let scenario = builder.finish().expect("a valid scenario");
    let factory = registry.named(&scenario.protocol).expect("a protocol");
    let backend = Sim::default();
    Variant::new(scenario, Some(factory), Arc::new(backend))
        .measure(&mut NoProgress)
        .expect("the run succeeds")
}

#[test]
fn a_cluster_without_limits_delivers_each_write_to_all_other_nodes() {
    for protocol in ["protocol=all-to-all", "node.sync=delta-tree"] {
        let throughput = measure(&[protocol, "workload.writes_per_second=50"]);
        assert_eq!(
            (throughput.metrics.or_zero(metric::OFFERED), throughput.samples(metric::DELIVERY).observed),
            (50.0, 500 * 9),
            "{protocol}"
        );
        assert!((throughput.metrics.or_zero(metric::DELIVERED) - 50.0).abs() < 1.0, "{throughput:?}");
        assert_eq!(
            (
                throughput.metrics.count(metric::BACKLOG_GROWS),
                throughput.metrics.count(metric::DROPPED_WRITES),
                throughput.details.late_writes
            ),
            (0, 0, 0),
            "{protocol}"
        );
    }
}

#[test]
fn the_uplink_of_a_server_limits_the_delivered_writes() {
    // The server has 125 kB/s and forwards each write to about 9 nodes.
    let capacity = 125_000.0 / (9.0 * 1_000.0);
    let limits = ["network.rate=1mbit", "workload.write_bytes=1000", "cluster.keys_per_node=1000"];
    // Keep the overload mild and short, because a full queue would disconnect the server.
    let load = ["protocol=central", "workload.writes_per_second=15", "phases.warm_up=0s"];
    let throughput = measure(&[&limits[..], &load].concat());
    assert_eq!(throughput.metrics.count(metric::BACKLOG_GROWS), 1, "{throughput:?}");
    assert!(
        (0.8..1.15).contains(&(throughput.metrics.or_zero(metric::DELIVERED) / capacity)),
        "{throughput:?}"
    );
}

#[test]
fn periodic_sync_supersedes_writes_to_a_single_key() {
    let throughput =
        measure(&["node.sync=digest", "cluster.keys_per_node=1", "workload.writes_per_second=200"]);
    assert!(throughput.metrics.or_zero(metric::SUPERSEDED) > 0.8, "{throughput:?}");
    assert_eq!(throughput.details.arrived_fraction, 1.0, "{throughput:?}");
    assert_eq!(throughput.metrics.count(metric::BACKLOG_GROWS), 0, "{throughput:?}");
    let expected =
        throughput.metrics.or_zero(metric::OFFERED) * (1.0 - throughput.metrics.or_zero(metric::SUPERSEDED));
    assert!((throughput.metrics.or_zero(metric::DELIVERED) / expected - 1.0).abs() < 0.25, "{throughput:?}");
}
