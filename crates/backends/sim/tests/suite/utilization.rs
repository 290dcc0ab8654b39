//! CPU and link utilization of simulated nodes.

use std::sync::Arc;

use rumormill_coordinator::{NoProgress, Variant};
use rumormill_results::{Metric, Run, metric};
use rumormill_sim::Sim;

use crate::simulated::registry;

/// The four transports of the simulator.
const TRANSPORTS: [&[&str]; 4] = [
    &["protocol=all-to-all", "fidelity=message"],
    &["protocol=all-to-all", "fidelity=quic"],
    &["protocol=memberlist"],
    &["protocol=cassandra"],
];

/// Measures 10 nodes for 5 s.
fn measure_on(shards: usize, settings: &[&str], more: &[&str]) -> Run {
    let registry = registry();
    let mut builder = registry.builder();
    builder.apply_preset("idle").expect("a preset");
    let baseline = ["on=sim", "cluster.nodes=10", "phases.measure=5s", "workload.writes_per_second=20"];
    for setting in baseline.iter().chain(settings).chain(more) {
        builder.set(setting).expect("a valid setting");
    }

    let scenario = builder.finish().expect("a valid scenario");
    let factory = registry.named(&scenario.protocol).expect("a protocol");
    let backend = Sim { shards: Some(shards), ..Sim::default() };
    Variant::new(scenario, Some(factory), Arc::new(backend))
        .measure(&mut NoProgress)
        .expect("the run succeeds")
}

fn measure(settings: &[&str], more: &[&str]) -> Run {
    measure_on(1, settings, more)
}

const RESOURCES: [Metric; 3] = [metric::UPLINK, metric::DOWNLINK, metric::NODE_CPU];

#[test]
fn a_scenario_without_limits_has_no_busiest_node() {
    let utilization = measure(&[], &[]);
    assert_eq!(RESOURCES.map(|resource| utilization.metrics.get(resource)), [None; 3]);
    assert!(utilization.details.transport.packets_per_second_max > 0.0);
}

#[test]
fn sent_and_received_packets_both_cost_cpu_time() {
    for transport in TRANSPORTS {
        let variant = measure(transport, &["cluster.cpu_per_packet=1ms"]);
        let cpu = variant.metrics.or_zero(metric::NODE_CPU);
        let expected = variant.details.transport.packets_per_second_max * 0.001;
        assert!((cpu / expected - 1.0).abs() < 0.03, "{transport:?}: {cpu:?} instead of {expected}");
        assert_eq!(variant.details.transport.cpu_drops, 0, "{transport:?}");
    }
}

#[test]
fn the_server_of_central_is_the_busiest_node() {
    let limits = ["cluster.cpu_per_packet=1ms", "network.rate=1mbit", "network.downlink_rate=1mbit"];
    let variant = measure(&["protocol=central"], &limits);
    for resource in RESOURCES {
        assert_eq!(variant.details.busiest_nodes[&resource.name()], 0, "{variant:?}");
    }
    let expected = variant.metrics.or_zero(metric::BANDWIDTH_NODE_MAX) * 8.0 / 1e6;
    assert!((variant.metrics.or_zero(metric::UPLINK) - expected).abs() < 1e-6);
}

#[test]
fn cross_zone_links_have_separate_utilization() {
    let zones = r#"zones=[{name="a", nodes="50%"}, {name="b", nodes="50%"}]"#;
    let path = r#"network.between=[{zones=["a", "b"], rate="100kbit"}]"#;
    let variant = measure(&["protocol=all-to-all", "network.rate=1gbit"], &[zones, path]);
    // Each node sends 2 writes per second to 5 nodes of the other zone, and each takes about 200 B.
    assert!((0.16..0.6).contains(&variant.metrics.or_zero(metric::UPLINK)));
}

#[test]
fn an_overloaded_cpu_drops_the_same_packets_for_any_shard_count() {
    let faults = r#"fault=[{kind="pause", at="1s", for="1s", nodes=[3]},
        {kind="restart", at="2s", for="500ms", nodes=[4]}]"#;
    for transport in TRANSPORTS {
        let mut more = vec![
            "cluster.cpu_per_packet=20ms",
            "network.downlink_rate=1mbit",
            "workload.writes_per_second=100",
            faults,
        ];
        if transport.contains(&"protocol=cassandra") {
            // Cassandra batches a second of writes, so only large ones need many packets.
            more.push("workload.write_bytes=2000");
        }

        let variant = measure(transport, &more);
        assert!(variant.metrics.or_zero(metric::NODE_CPU) > 0.9, "{transport:?}: {variant:?}");
        assert!(variant.details.transport.cpu_drops > 0, "{transport:?}: {variant:?}");
        assert_eq!(measure_on(3, transport, &more).event_hash, variant.event_hash, "{transport:?}");
    }
}
