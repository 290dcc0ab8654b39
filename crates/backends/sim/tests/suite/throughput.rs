//! Offered and delivered writes of simulated clusters.

use std::sync::Arc;

use rumormill_harness::{Silent, Variant};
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
    let measured =
        Variant::new(scenario, factory, Arc::new(backend)).measure(&mut Silent).expect("the run ends");
    measured.variant.throughput.expect("there are writes")
}

#[test]
fn a_cluster_without_limits_delivers_each_write_to_all_other_nodes() {
    for protocol in ["protocol=all-to-all", "protocol=rumormill"] {
        let found = measure(&[protocol, "workload.writes_per_second=50"]);
        assert_eq!((found.offered_per_second, found.deliveries), (50.0, 500 * 9), "{protocol}");
        assert!((found.delivered_per_second - 50.0).abs() < 1.0, "{found:?}");
        assert_eq!(
            (found.backlog_grows, found.dropped_writes, found.late_writes),
            (false, 0, 0),
            "{protocol}"
        );
    }
}

#[test]
fn the_uplink_of_a_server_limits_the_delivered_writes() {
    // The server sends 125 kB/s, and each write to about 9 nodes.
    let capacity = 125_000.0 / (9.0 * 1_000.0);
    let limits = ["network.rate=1mbit", "workload.write_bytes=1000", "cluster.keys_per_node=1000"];
    // With a full queue, the nodes would lose the server. So the overload is small and short.
    let load = ["protocol=central", "workload.writes_per_second=15", "phases.warm_up=0s"];
    let found = measure(&[&limits[..], &load].concat());
    assert!(
        found.backlog_grows && (0.8..1.15).contains(&(found.delivered_per_second / capacity)),
        "{found:?}"
    );
}

#[test]
fn rounds_skip_the_writes_to_a_single_key() {
    let found = measure(&["node.sync=digest", "cluster.keys_per_node=1", "workload.writes_per_second=200"]);
    assert!(
        found.superseded_fraction > 0.8 && found.arrived_fraction == 1.0 && !found.backlog_grows,
        "{found:?}"
    );
    let expected = found.offered_per_second * (1.0 - found.superseded_fraction);
    assert!((found.delivered_per_second / expected - 1.0).abs() < 0.25, "{found:?}");
}
