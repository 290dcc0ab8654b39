//! The comparison of full state with deltas, with real and simulated nodes.

use std::{fs, process::Command};

use serde_json::Value;

use crate::support::{BINARY, share_machine};

#[test]
fn real_nodes_have_the_same_writes_and_crashes_in_all_variants() {
    let _machine = share_machine();
    let home = tempfile::tempdir().expect("a temporary directory");
    let output = Command::new(BINARY)
        .current_dir(home.path())
        .args(["compare", "--nodes", "6", "--seconds", "3", "--json", "--quiet", "--out", "result"])
        .args(["--set", "node.full_interval=200ms"])
        .output()
        .expect("the binary runs");
    let complaint = String::from_utf8_lossy(&output.stderr);
    let result: Value =
        serde_json::from_slice(&output.stdout).expect("standard output is the result and nothing else");
    assert_eq!(output.status.code(), Some(0), "{complaint}");
    assert_eq!(complaint, "");

    assert_eq!(
        (&result["schema_version"], &result["backend"], &result["seed"]),
        (&2.into(), &"local".into(), &1.into())
    );
    let variants = result["variants"].as_array().expect("a list");
    let names: Vec<_> = variants.iter().map(|variant| variant["name"].as_str().expect("a name")).collect();
    assert_eq!(names, ["full", "digest", "delta", "delta-tree"]);
    for variant in variants {
        assert_eq!(variant["nodes"], 6);
        assert_eq!(variant["clock"], "stepped");
        assert_eq!(variant["detection"]["failures"], 3);
        assert_eq!(variant["convergence"]["writes"], 30);
        let samples = &variant["bandwidth"]["sent_bytes_per_second"];
        let sampled_bytes = number(&samples["count"]) * number(&samples["mean"]);
        assert!(
            is_near(sampled_bytes, number(&variant["bandwidth"]["reported_wire_bytes"]), 0.01),
            "{samples}"
        );
        let layers = &variant["bandwidth"]["layers_bytes_per_node_per_second"];
        let layer = |name: &str| layers[name].as_f64().expect("a number");
        assert!(
            0.0 < layer("compressed") && layer("compressed") < layer("quic") && layer("quic") < layer("wire")
        );
        let causes = variant["bandwidth"]["by_cause_bytes_per_node_per_second"].as_object().expect("a table");
        let sum: f64 = causes.values().map(|bytes| bytes.as_f64().expect("a number")).sum();
        assert!(
            (sum - layer("wire")).abs() < 1e-6 * sum,
            "causes add up to {sum}, the wire carried {}",
            layer("wire")
        );
    }

    let saved = fs::read(home.path().join("result/result.json")).expect("the result is saved");
    assert_eq!(saved, output.stdout);
    let scenario =
        fs::read_to_string(home.path().join("result/scenario.toml")).expect("the scenario is saved");
    assert!(scenario.starts_with("# ") && scenario.contains("nodes = 6"), "{scenario}");
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or_else(|| panic!("a number: {value}"))
}

fn is_near(value: f64, expected: f64, share: f64) -> bool {
    (value - expected).abs() <= share * expected
}

/// The variants of a simulated comparison.
fn simulated(options: &str) -> Vec<Value> {
    let home = tempfile::tempdir().expect("a temporary directory");
    let output = Command::new(BINARY)
        .current_dir(home.path())
        .args(["compare", "--on", "sim", "--json", "--quiet"])
        .args(options.split_whitespace())
        .output()
        .expect("the binary runs");
    assert!(output.status.success(), "{options}: {}", String::from_utf8_lossy(&output.stderr));
    let result: Value = serde_json::from_slice(&output.stdout).expect("a result as JSON");
    result["variants"].as_array().expect("a list").clone()
}

fn bandwidth(variant: &Value) -> f64 {
    number(&variant["bandwidth"]["wire_bytes_per_node_per_second"]["mean"])
}

#[test]
fn deltas_converge_like_full_state_because_they_have_its_schedule() {
    let [full, delta, tree] = &simulated("--variants full,delta,delta-tree")[..] else {
        panic!("three variants")
    };
    let convergence_us = |variant: &Value| number(&variant["convergence"]["t100_us"]["p50"]);
    assert!(
        is_near(convergence_us(delta), convergence_us(full), 0.2),
        "{} {}",
        convergence_us(delta),
        convergence_us(full)
    );
    // Push needs log2 n + ln n rounds if all nodes send together (Pittel, 1987), and a little less if they do not.
    assert!((8e6..12e6).contains(&convergence_us(delta)), "{}", convergence_us(delta));
    assert!(convergence_us(tree) < 20e3);
    // 100 nodes have 8 values of 128 B each, and zstd shortens them.
    let uncompressed = bandwidth(full) / (1.0 - number(&full["bandwidth"]["zstd_saved_share"]));
    assert!(is_near(uncompressed, 102_400.0, 0.15), "{uncompressed}");
    // A write crosses each of the 4 links per node about once, unless a later write replaces it first.
    let copies = 1.0 + number(&delta["bandwidth"]["duplicates_per_write"]);
    assert!((3.25..4.5).contains(&copies), "{copies}");
}

#[test]
fn the_ratio_depends_neither_on_the_seed_nor_on_a_longer_warm_up() {
    let usual = simulated("");
    for options in ["--seed 2", "--seed 3", "--set phases.warm_up=60s"] {
        for (other, usual) in simulated(options).iter().zip(&usual) {
            assert!(
                is_near(bandwidth(other), bandwidth(usual), 0.1),
                "{options}, {}: {}",
                usual["name"],
                bandwidth(other)
            );
        }
    }
}

#[test]
fn a_digest_after_a_warm_boot_has_the_entropy_of_an_hour_of_writes() {
    let [digest] = &simulated(
        "--variants digest --nodes 1000 --set workload.writes_per_second=0 --set fault=[] --seconds 3 --set cluster.age=1h",
    )[..] else {
        panic!("one variant")
    };
    let bytes = number(&digest["bandwidth"]["by_cause_bytes_per_node_per_second"]["digest"]);
    // Each version has a Poisson distribution with the mean 3.6, and so an entropy of 2.9 bits. Without compression it takes 2 bytes.
    assert!((1_000.0 * 2.9 / 8.0..1_000.0).contains(&bytes), "{bytes}");
    assert!(number(&digest["bandwidth"]["zstd_saved_share"]) > 0.4);
}
