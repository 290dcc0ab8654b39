//! Tests the presets `join`, `new-node`, `outage` and `partition`.

use std::path::Path;

use serde_json::Value;

use crate::support::{command, measure, micros, normalized_stdout, summary};

const COMPARE: &str = "compare --on sim --sync full,delta --repetitions 1";

fn summarize(dir: &Path, arguments: &str) -> Value {
    normalized_stdout(&mut command(dir, &format!("{arguments} --quiet --overwrite --out out")), 0);
    summary(&dir.join("out"))
}

fn metric(summary: &Value, name: &str) -> [f64; 2] {
    [0, 1].map(|row| summary["rows"][row]["metrics"][name].as_f64().expect("the metric was measured"))
}

#[test]
#[ignore = "slow: runs several comparisons"]
fn ratios_compare_catch_up_bytes_whatever_the_duration() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    for (preset, tripled) in [("new-node", "15s"), ("outage", "2m"), ("partition", "2m")] {
        let arguments = format!("{COMPARE} --preset {preset} --nodes 6");
        let short = summarize(dir, &arguments);
        let [full, delta] = metric(&short, "catch-up-bytes-p50");
        let ratio = short["headline"]["ratio"].as_f64().expect("a headline");
        assert!((ratio * delta / full - 1.0).abs() < 0.01, "{preset}: {ratio} vs. {full} / {delta}");
        assert_eq!(short["rows"][0]["relative"], ratio, "{preset}");

        let long = summarize(dir, &format!("{arguments} --duration {tripled}"));
        for name in ["catch-up-p50", "catch-up-bytes-p50"] {
            assert_eq!(metric(&long, name), metric(&short, name), "{preset}: {name}");
        }
        assert_eq!(summarize(dir, "compare out/scenario.toml")["headline"], long["headline"], "{preset}");
    }
}

#[test]
fn ratios_compare_bandwidth_unless_every_point_is_a_single_catch_up() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (options, expected) in [
        ("--nodes 2,5", "catch-up-bytes-p50"),
        ("--nodes 5 --rate 0,5", "catch-up-bytes-p50"),
        ("--nodes 5 --rate 0,5 --set fault.nodes=2", "bandwidth-mean"),
    ] {
        let summary = summarize(dir.path(), &format!("{COMPARE} --preset new-node {options}"));
        assert_eq!(summary["ratio_metric"], expected, "{options}");
    }
}

#[test]
fn a_simulated_node_fetches_thousands_of_keys_as_fast_as_a_real_one() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let arguments = "compare --on sim,local --preset new-node -n 3 --state-size 300kB --repetitions 1";
    let summary = summarize(dir.path(), arguments);
    for name in ["catch-up-p50", "catch-up-bytes-p50"] {
        let [simulated, real] = metric(&summary, name);
        assert!((simulated / real - 1.0).abs() < 0.2, "{name}: {simulated} vs. {real}");
    }
}

#[test]
fn the_rate_determines_how_many_writes_a_node_misses() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let sweep = "run --on sim --sync delta --repetitions 1 --preset outage --nodes 6 --rate 1,100";
    let summary = summarize(dir.path(), sweep);
    assert_eq!([0, 1].map(|row| summary["rows"][row]["samples"]["writes"].as_u64()), [Some(10), Some(1_000)]);

    let [few, many] = metric(&summary, "catch-up-bytes-p50");
    assert!(few < many, "{few} vs. {many}");
}

#[test]
fn small_clusters_form_within_a_second() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = "run --preset join --on sim --nodes 3,10 --duration 2s --repetitions 5";
    for variant in measure(dir.path(), line) {
        assert!(variant["metrics"]["boot"].as_f64().expect("a time") <= 1.0, "{}", variant["metrics"]);
    }
}

/// Sending 20 × 20 kB at 1 Mbit/s takes 3.2 s.
#[test]
fn a_node_joins_the_tree_within_twice_the_transfer_time() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = "run --preset new-node --on sim --nodes 20 --state-size 20kB --values random \
        --set network.rate=1mbit --repetitions 3";
    for variant in measure(dir.path(), line) {
        let time_us = micros(&variant["metrics"]["catch-up-max"]);
        assert!(time_us < 6_400_000, "{time_us}");
    }
}
