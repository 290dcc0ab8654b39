//! Zones through the command line, in virtual time.

use std::fs;

use rumormill_results::{Run, Statistic, metric};

use crate::{
    measured::{Measured, Simulated},
    process::clean_command,
    support::{binary, result, run},
};

/// Half of the mean round trips that IBM Cloud measured between Dallas, Washington and Frankfurt, in
/// microseconds.
const LATENCIES_US: [(&str, &str, u64); 3] = [("a", "b", 16_000), ("b", "c", 49_000), ("a", "c", 61_500)];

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
                let median_us = (variant.details.zones[to].delivery_seconds[from] * 1e6).round() as u64;
                assert!(median_us.abs_diff(latency_us) * 100 <= latency_us, "{from} to {to}: {median_us} µs");
            }
        }

        let rows = &variant.details.zones;
        let sum: u64 = rows.values().flat_map(|zone| zone.sent_bytes.values()).sum();
        assert_eq!(sum, variant.count(metric::BANDWIDTH_TOTAL));
        let inside: u64 = rows.iter().map(|(zone, row)| row.sent_bytes[zone]).sum();
        let across = sum - inside;

        let seconds = variant.conditions.measured_seconds;
        let rate = variant.number(metric::BANDWIDTH_CROSS_ZONE);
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

    let run = |scenario: &str, out: &str| -> Run {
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
    assert_eq!(first.event_hash(), again.event_hash());

    let zone = &first.details.zones["eu"];
    assert!(zone.delivery_seconds["us"] >= 0.04, "half of the round trip: {zone:?}");
    // All nodes of the other region have a write after the one-way latency at the earliest.
    let whole_us = zone.micros(metric::CONVERGENCE.at(Statistic::Max));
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
        let variant = run(dir.path(), SCENARIO, options);
        assert_eq!(variant.count(metric::FALSE_POSITIVES), 0, "{options:?}: {variant:?}");
    }

    // If zone c is cut off, zones a and b declare its nodes dead, and zone c declares their nodes dead.
    let cut_off = SCENARIO.replace("between = [\"zone:a\", \"zone:b\"]", "nodes = \"zone:c\"");
    let by_zone = run(dir.path(), &cut_off, &[]).details.zones;
    for (observer, members) in [("a", ["c"].as_slice()), ("b", &["c"]), ("c", &["a", "b"])] {
        let dead = &by_zone[observer].false_positives;
        assert!(dead.keys().eq(members), "{observer} declared dead: {dead:?}");
    }
}
