//! Zones through the command line, in virtual time.

use std::fs;

use serde_json::Value;

use crate::{
    process::clean_command,
    support::{binary, count, micros, result, run},
};

/// Half of the mean round trips that IBM Cloud measured between Dallas, Washington and Frankfurt, in
/// microseconds.
const LATENCIES_US: [(&str, &str, u64); 3] = [("a", "b", 16_000), ("b", "c", 49_000), ("a", "c", 61_500)];

fn all(value: &Value) -> impl Iterator<Item = u64> {
    value.as_object().into_iter().flat_map(|row| row.values()).map(count)
}

#[test]
fn zone_latencies_apply_and_all_traffic_is_attributed_to_zone_pairs() {
    const SCENARIO: &str = r#"
name = "regions"
topology = "three-regions"
[cluster]
nodes = 15
[workload]
writes_per_second = 20.0
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    for fidelity in ["message", "quic"] {
        let options = ["--seconds", "20", "--fidelity", fidelity, "--protocol", "all-to-all"];
        let variant = run(dir.path(), SCENARIO, &options);
        for (one, other, latency_us) in LATENCIES_US {
            for (from, to) in [(one, other), (other, one)] {
                // Every write comes straight from its writer.
                let median_us = micros(&variant["details"]["zones"][to]["delivery_seconds"][from]);
                assert!(median_us.abs_diff(latency_us) * 100 <= latency_us, "{from} to {to}: {median_us} µs");
            }
        }

        let rows = variant["details"]["zones"].as_object().expect("a matrix");
        let sum: u64 = rows.values().flat_map(|zone| all(&zone["sent_bytes"])).sum();
        assert_eq!(sum, count(&variant["metrics"]["bandwidth-total"]));
        let inside: u64 = rows.iter().map(|(zone, row)| count(&row["sent_bytes"][zone])).sum();
        let across = sum - inside;

        let seconds = variant["conditions"]["measured_seconds"].as_f64().expect("a number");
        let rate = variant["metrics"]["bandwidth-cross-zone"].as_f64().expect("a rate");
        assert_eq!((rate * seconds).round() as u64, across);
    }
}

/// The saved scenario reproduces the run without the files that the original referred to.
#[test]
fn saved_scenario_runs_without_its_input_files() {
    const SCENARIO: &str = r#"
name = "tables"
on = "sim"
network.matrix = "tables/latencies.csv"
workload.writes_per_second = 5.0
cluster.nodes = 30
phases.measure = "10s"
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    let tables = dir.path().join("there/tables");
    fs::create_dir_all(&tables).expect("writable");
    let write = |name: &str, text: &str| fs::write(tables.join(name), text).expect("writable");
    write("latencies.csv", "ms round trip,us,eu\nus,1,80\neu,80,1\n");
    fs::write(dir.path().join("there/scenario.toml"), SCENARIO).expect("writable");

    let run = |scenario: &str, out: &str| -> Value {
        let mut command = clean_command(binary());
        command.current_dir(dir.path()).args([
            "run",
            scenario,
            "--repetitions",
            "1",
            "--quiet",
            "--out",
            out,
        ]);
        let output = command.output().expect("the binary runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        result(&dir.path().join(out))
    };

    let first = run("there/scenario.toml", "first");
    fs::remove_dir_all(tables).expect("the path exists");
    let again = run("first/scenario.toml", "again");
    assert_eq!(first["event_hash"], again["event_hash"]);

    let zone = &first["details"]["zones"]["eu"];
    assert!(micros(&zone["delivery_seconds"]["us"]) >= 40_000, "half of the round trip: {zone}");
    // All nodes of the other region have a write after the one-way latency at the earliest.
    let whole_us = micros(&zone["metrics"]["convergence-max"]);
    assert!(whole_us >= 40_000, "{whole_us} µs");
}

#[test]
fn zones_that_both_reach_a_third_stay_alive_for_each_other() {
    const SCENARIO: &str = r#"
name = "two-of-three"
topology = "three-regions"
[cluster]
nodes = 30
[phases]
measure = "80s"
[[fault]]
at = "10s"
kind = "partition"
for = "60s"
between = ["zone:a", "zone:b"]
"#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    for options in [&[][..], &["--sync", "rumor"]] {
        let detection = run(dir.path(), SCENARIO, options)["metrics"].take();
        assert_eq!(count(&detection["false-positives"]), 0, "{options:?}: {detection}");
    }

    // If zone c is cut off, zones a and b declare its nodes dead, and zone c declares their nodes dead.
    let cut_off = SCENARIO.replace("between = [\"zone:a\", \"zone:b\"]", "nodes = \"zone:c\"");
    let by_zone = run(dir.path(), &cut_off, &[])["details"]["zones"].take();
    for (observer, members) in [("a", ["c"].as_slice()), ("b", &["c"]), ("c", &["a", "b"])] {
        let dead = by_zone[observer]["false_positives"].as_object().expect("false positives by zone");
        assert!(dead.keys().eq(members), "{observer} declared dead: {dead:?}");
    }
}
