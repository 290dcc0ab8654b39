//! Compares simulated gossipsub nodes with real ones, in virtual time.

use rumormill_metrics::VariantResult;

use crate::simulated::{registry, simulate};

/// Measures gossipsub nodes with links of 50 ms.
fn measure(settings: &[&str]) -> VariantResult {
    let mut builder = registry().builder();
    let common = ["on=sim", "protocol=gossipsub", "network.latency=50ms", "phases.warm_up=5s"];
    for setting in common.iter().chain(settings) {
        builder.set(setting).expect("a valid setting");
    }
    simulate(builder).variants.remove(0)
}

/// Copies per node of 40 messages, as the mean of three seeds.
fn copies(settings: &[&str]) -> f64 {
    let mut sum = 0.0;
    for seed in ["seed=1", "seed=2", "seed=3"] {
        let settings = [settings, &[seed, "workload.writes_per_second=1", "phases.measure=40s"]].concat();
        sum += measure(&settings).bandwidth.copies_per_write.expect("gossipsub counts copies");
    }
    sum / 3.0
}

/// 50 real nodes of rust-libp2p (bench-results/gossipsub).
#[test]
fn nodes_get_as_many_copies_as_those_of_rust_libp2p() {
    let cluster = ["cluster.nodes=50", "cluster.connections=10"];
    for (bytes, loss, real) in [
        ("workload.write_bytes=1000", "network.loss=0", 6.57),
        ("workload.write_bytes=32000", "network.loss=0", 5.74),
        ("workload.write_bytes=32000", "network.loss=0.05", 4.88),
    ] {
        let simulated = copies(&[&cluster[..], &[bytes, loss]].concat());
        assert!((simulated / real - 1.0).abs() < 0.1, "{bytes}, {loss}: {simulated} instead of {real}");
    }
}

/// 24 real nodes of Kubo 0.40.1, which switches `flood_publish` on.
#[test]
fn the_preset_go_libp2p_gives_as_many_copies_as_kubo() {
    let kubo =
        ["cluster.nodes=24", "cluster.connections=8", "node.preset=go-libp2p", "node.flood_publish=true"];
    for (bytes, loss, real) in [
        ("workload.write_bytes=1000", "network.loss=0", 7.4),
        ("workload.write_bytes=32000", "network.loss=0.05", 5.8),
    ] {
        let simulated = copies(&[&kubo[..], &[bytes, loss]].concat());
        assert!((simulated / real - 1.0).abs() < 0.15, "{bytes}, {loss}: {simulated} instead of {real}");
    }
}

/// After a minute, most nodes of the start have left.
#[test]
fn no_write_is_lost_while_nodes_join_and_leave() {
    for seed in ["seed=1", "seed=2"] {
        let variant = measure(&[
            seed,
            "cluster.nodes=40",
            "cluster.connections=4",
            "workload.joins_per_second=1",
            "workload.leaves_per_second=1",
            "workload.writes_per_second=1",
            "phases.measure=2m",
        ]);
        let convergence = &variant.convergence;
        assert!(convergence.writes > 50, "{}", convergence.writes);
        assert_eq!(convergence.unconverged_writes, 0, "{seed}");
    }
}

/// rust-libp2p leaves the connections to Linux, which waits for 15 minutes. Yamux in go-libp2p ends them after 40 s.
#[test]
fn only_go_libp2p_loses_writes_in_a_partition_of_45_s() {
    let lost = |preset| {
        let partition = r#"fault=[{at = "5s", kind = "partition", nodes = "40%", for = "45s"}]"#;
        let settings = [
            preset,
            partition,
            "cluster.nodes=40",
            "workload.writes_per_second=1",
            "phases.measure=60s",
            "phases.cool_down=60s",
        ];
        measure(&settings).convergence.unconverged_writes
    };
    assert_eq!(lost("node.preset=libp2p"), 0);
    assert!(lost("node.preset=go-libp2p") > 10);
}

/// A dial has 10 s in rust-libp2p. It takes 4.5 round trips.
#[test]
fn nodes_connect_at_a_latency_of_400_ms() {
    let settings =
        ["network.latency=400ms", "cluster.boot=join", "cluster.nodes=30", "workload.writes_per_second=1"];
    let variant = measure(&[&settings[..], &["phases.measure=20s"]].concat());
    assert_eq!((variant.boot.nodes_up, variant.convergence.unconverged_writes), (30, 0));
}

/// One block at 25 Mbit/s: flooded to 19 peers, it takes longer than to a mesh of at most 12.
#[test]
fn clients_of_ethereum_do_not_flood() {
    let sent = |flood| {
        let settings = ["cluster.nodes=20", "cluster.connections=19", "node.preset=ethereum", flood];
        let block = [r#"write=[{at = "1s"}]"#, "workload.write_bytes=100000", "phases.measure=10s"];
        measure(&[&settings[..], &block].concat()).bandwidth.copies_per_write
    };
    assert!(sent("seed=1") < sent("node.flood_publish=true"));
}

/// A node gets no messages if all its peers are free riders.
#[test]
fn many_free_riders_cut_off_others() {
    let lost = |group| {
        let settings = ["cluster.nodes=60", "cluster.connections=4", "workload.writes_per_second=1", group];
        let variant = measure(&[&settings[..], &["phases.measure=30s"]].concat());
        variant.convergence.unconverged_writes
    };
    assert_eq!(lost("seed=1"), 0);
    assert!(lost("group=[{nodes = 40, node = {forwards = false}}]") > 0);
}
