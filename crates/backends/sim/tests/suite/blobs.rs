//! Questions of blockchains in virtual time: writes of one proposer, groups with their own topics, and the size of meshes.

use rumormill_metrics::VariantResult;

use crate::simulated::{registry, simulate};

fn measure(text: &str) -> VariantResult {
    let mut builder = registry().builder();
    builder.overlay(text).expect("valid keys");
    builder.set("on=sim").expect("a backend");
    simulate(builder).variants.remove(0)
}

/// 12 blobs of 128 KiB for each of 8 peers are 101 Mbit, which take 4.03 s at 25 Mbit/s.
#[test]
fn a_proposer_sends_all_its_blobs_over_one_uplink() {
    let variant = measure(
        r#"
        protocol = "gossipsub"
        write = [{ at = "0s", node = 7, count = 12, bytes = 131072 }]
        cluster = { nodes = 9, connections = 8 }
        network = { rate = "25mbit", latency = "50ms" }
        node = { flood_publish = true, idontwant_threshold = 0 }
        "#,
    );
    let times = &variant.convergence.t100_us;
    assert_eq!((variant.convergence.writes, variant.convergence.unconverged_writes), (12, 0));
    assert!((4_030_000..5_000_000).contains(&times.max), "{times:?}");
}

#[test]
fn all_protocols_spread_the_writes_of_one_node() {
    for protocol in registry().names() {
        let variant = measure(&format!(
            r#"
            protocol = "{protocol}"
            write = [{{ at = "1s", node = 3, count = 12, bytes = 200 }}]
            cluster = {{ nodes = 8, keys_per_node = 2 }}
            "#
        ));
        let convergence = &variant.convergence;
        assert_eq!((convergence.writes, convergence.unconverged_writes), (12, 0), "{protocol}");
    }
}

/// The file has all writes, so another seed changes only who makes them.
#[test]
fn fixed_writes_do_not_make_the_bytes_random() {
    let variant = measure(
        r#"
        protocol = "gossipsub"
        write = [{ at = "0s" }, { at = "12s" }, { at = "24s" }, { at = "36s" }, { at = "48s" }, { at = "60s" }]
        cluster = { nodes = 60, connections = 10 }
        workload = { write_bytes = 100000 }
        phases = { measure = "72s" }
        "#,
    );
    let difference = variant.seed_differences["bandwidth.wire_bytes_per_node_per_second.mean"];
    assert!(difference < 0.2, "{difference}");
}

/// 128 columns go to 3 super nodes with all topics, and to few others.
#[test]
fn super_nodes_get_all_columns_and_the_mesh_is_measured() {
    let variant = measure(
        r#"
        protocol = "gossipsub"
        write = [{ at = "0s", node = 0, count = 128, bytes = 2000 }]
        group = [{ nodes = 3, subscribers = 1.0, connections = 30 }]
        cluster = { nodes = 40, connections = 15 }
        workload = { topics = 128, subscribers = 0.0625 }
        "#,
    );
    assert_eq!((variant.convergence.writes, variant.convergence.unconverged_writes), (128, 0));
    // Each of the other 36 nodes has 8 of the columns.
    assert_eq!(variant.convergence.awaited_pairs, 3 * 128 + 36 * 8);
    assert!(variant.bandwidth.mesh_peers.is_some_and(|peers| (1.0..12.0).contains(&peers)));
}

/// After a partition, TCP sends the waiting writes in one burst. It must not count as traffic without faults.
#[test]
fn the_repair_after_a_partition_is_no_traffic_without_faults() {
    let write: String = (0..120).map(|second| format!("{{ at = \"{second}s\" }},")).collect();
    let common = format!(
        r#"
        protocol = "gossipsub"
        write = [{write}]
        cluster = {{ nodes = 40, connections = 6 }}
        network = {{ latency = "50ms" }}
        workload = {{ write_bytes = 2000 }}
        phases = {{ warm_up = "20s", measure = "2m" }}
        "#
    );
    let usual = measure(&common).bandwidth.wire_bytes_per_node_per_second.mean;
    let cut = r#"fault = [{ kind = "partition", nodes = "40%", at = "10s", for = "30s" }]"#;
    let bandwidth = measure(&format!("{cut}\n{common}")).bandwidth;
    let rate = bandwidth.undisturbed_wire_bytes_per_node_per_second.expect("most parts have no fault");
    assert!((rate / usual - 1.0).abs() < 0.15, "{rate} instead of {usual}");
}
