//! Offered and delivered writes of simulated clusters.

use std::sync::Arc;

use rumormill_harness::{NoProgress, Variant};
use rumormill_metrics::Throughput;
use rumormill_sim::Sim;

use crate::simulated::registry;

/// Measures 10 nodes for 10 s.
fn measure(settings: &[&str]) -> Throughput {
    let registry = registry();
    let mut builder = registry.builder();
    for setting in ["on=sim", "cluster.nodes=10", "phases.measure=10s"].iter().chain(settings) {
        builder.set(setting).expect("a valid setting");
    }

    let scenario = builder.finish().expect("a valid scenario");
    let factory = registry.named("protocol", &scenario.protocol).expect("a protocol");
    let backend = Sim::from_settings(&scenario.run);
    let measured = Variant::new(scenario, factory, Arc::new(backend))
        .measure(&mut NoProgress)
        .expect("the run succeeds");
    measured.variant.throughput.expect("there are writes")
}

#[test]
fn a_cluster_without_limits_delivers_each_write_to_all_other_nodes() {
    for protocol in ["protocol=all-to-all", "protocol=rumormill"] {
        let throughput = measure(&[protocol, "workload.writes_per_second=50"]);
        assert_eq!((throughput.offered_per_second, throughput.deliveries), (50.0, 500 * 9), "{protocol}");
        assert!((throughput.delivered_per_second - 50.0).abs() < 1.0, "{throughput:?}");
        assert_eq!(
            (throughput.backlog_grows, throughput.dropped_writes, throughput.late_writes),
            (false, 0, 0),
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
    assert!(throughput.backlog_grows, "{throughput:?}");
    assert!((0.8..1.15).contains(&(throughput.delivered_per_second / capacity)), "{throughput:?}");
}

#[test]
fn periodic_sync_supersedes_writes_to_a_single_key() {
    let throughput =
        measure(&["node.sync=digest", "cluster.keys_per_node=1", "workload.writes_per_second=200"]);
    assert!(throughput.superseded_fraction > 0.8, "{throughput:?}");
    assert_eq!(throughput.arrived_fraction, 1.0, "{throughput:?}");
    assert!(!throughput.backlog_grows, "{throughput:?}");
    let expected = throughput.offered_per_second * (1.0 - throughput.superseded_fraction);
    assert!((throughput.delivered_per_second / expected - 1.0).abs() < 0.25, "{throughput:?}");
}
