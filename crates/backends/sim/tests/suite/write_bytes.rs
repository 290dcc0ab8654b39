//! The bytes and the time of a write, compared with real Redis, Valkey and Alertmanager (`bench-results/writes`).

use std::{fs, path::Path};

use rumormill_metrics::VariantResult;

use crate::simulated::{registry, simulate};

fn read_kept(name: &str) -> String {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../bench-results/writes");
    fs::read_to_string(directory.join(name)).expect("a kept file")
}

fn measure(protocol: &str, settings: &[&str]) -> VariantResult {
    let mut builder = registry().builder();
    builder.overlay(&read_kept(&format!("{protocol}.toml"))).expect("a valid scenario");
    for setting in settings {
        builder.set(setting).expect("a valid setting");
    }
    simulate(builder).variants.remove(0)
}

fn sent_bytes(variant: &VariantResult) -> f64 {
    variant.bandwidth.cluster_wire_bytes_per_second.expect("nodes send") * variant.measured_seconds
}

#[test]
fn the_bytes_of_a_write_are_within_a_quarter_of_those_of_real_servers() {
    let table = read_kept("bytes.csv");
    let rows: Vec<Vec<&str>> = table.lines().skip(1).map(|line| line.split(',').collect()).collect();
    assert_eq!(rows.len(), 9, "three products with three sizes");
    for row in rows {
        let [protocol, _, _, write_bytes, real_bytes, _] = row[..] else { panic!("six columns: {row:?}") };
        let idle = measure(protocol, &["workload.writes_per_second=0"]);
        let loaded = measure(protocol, &[&format!("workload.write_bytes={write_bytes}")]);
        let bytes = (sent_bytes(&loaded) - sent_bytes(&idle)) / loaded.convergence.writes as f64;
        let share = bytes / real_bytes.parse::<f64>().expect("a number");
        assert!((0.75..=1.25).contains(&share), "{row:?}: {bytes}");
    }
}

/// At 20 writes/s, the median write needs 6 ms among three real servers. A short entry waits for a round of gossip, every 200 ms.
#[test]
fn alertmanager_sends_only_entries_above_700_bytes_immediately() {
    for (write_bytes, is_direct) in [(600, false), (720, true), (2_000, true), (10_000, true)] {
        let size = format!("workload.write_bytes={write_bytes}");
        let convergence = measure("alertmanager", &["workload.writes_per_second=20", &size]).convergence;
        let median_us = convergence.t100_us.p50;
        assert_eq!(median_us < 10_000, is_direct, "{write_bytes}: {median_us}");
        assert_eq!(convergence.refused_writes, 0, "{write_bytes}");
    }
}

/// Receivers do not pass on a long entry, so only the next push/pull brings it to a peer that was cut off from its writer.
#[test]
fn a_long_entry_that_a_peer_of_alertmanager_misses_comes_with_a_push_pull() {
    let settings = [
        "workload.write_bytes=2000",
        "node.push_pull_interval=60s",
        "phases.cool_down=3m",
        r#"fault=[{at = "0s", kind = "partition", between = [[0], [1]], for = "29s"}]"#,
    ];
    let convergence = measure("alertmanager", &settings).convergence;
    assert!(convergence.t100_us.max > 10_000_000 && convergence.unconverged_writes == 0, "{convergence:?}");
}
