//! The summary reports the effects of faults, and no spurious ones.

use serde_json::Value;

use crate::support::{count, run, simulate, summary};

fn summarize(scenario: &str, options: &str) -> Value {
    let dir = tempfile::tempdir().expect("a temporary directory");
    simulate(dir.path(), scenario, options);
    summary(&dir.path().join("out"))
}

fn metric(summary: &Value, name: &str) -> f64 {
    summary["rows"][0]["metrics"][name].as_f64().unwrap_or_else(|| panic!("no {name} in {summary}"))
}

fn is_lower_bound(summary: &Value, name: &str) -> bool {
    summary["rows"][0]["lower_bounds"].as_array().is_some_and(|names| names.contains(&name.into()))
}

#[test]
fn a_long_pause_causes_a_false_positive_and_a_short_partition_does_not() {
    let scenario = r#"
        protocol = "central"
        cluster.nodes = 5
        phases = { measure = "80s", cool_down = "30s" }
        fault = [
            { at = "5s", kind = "partition", nodes = [4], for = "7s" },
            { at = "40s", kind = "pause", nodes = [0], for = "30s" },
        ]
    "#;

    let summary = summarize(scenario, "");
    assert_eq!(metric(&summary, "false-positives"), 1.0);
    assert_eq!(metric(&summary, "false-positives-healthy"), 0.0);
}

#[test]
fn later_partition_does_not_undo_restart_propagation() {
    let scenario = r#"
        protocol = "memberlist"
        node.preset = "serf"
        cluster.nodes = 4
        phases = { measure = "90s", cool_down = "0s" }
        fault = [
            { at = "10s", kind = "restart", nodes = [2], for = "1s" },
            { at = "45s", kind = "partition", nodes = [0], for = "45s", direction = "in" },
        ]
    "#;

    let dir = tempfile::tempdir().expect("a temporary directory");
    let views = &run(dir.path(), scenario, &[])["details"]["membership"];
    assert!(count(&views["false_positive_entries"]) > 0);
    assert_eq!(views["stale_generation_entries"], 0);

    let summary = summary(&dir.path().join("out"));
    let recovery = &summary["rows"][0]["metrics"]["recovery"];
    assert!(
        recovery.is_null() || is_lower_bound(&summary, "recovery"),
        "a split cluster recovered in {recovery} s"
    );
}

#[test]
fn unfinished_recovery_is_reported_as_a_lower_bound() {
    let scenario = r#"
        protocol = "memberlist"
        cluster.nodes = 13
        phases = { measure = "15s", cool_down = "2s" }
        fault = [{ at = "5s", kind = "leave", nodes = [3], for = "11990ms" }]
    "#;

    let summary = summarize(scenario, "");
    assert!(is_lower_bound(&summary, "recovery"), "{summary}");
    assert_eq!([metric(&summary, "recovery"), metric(&summary, "false-positives")], [0.01, 0.0]);
}

/// The first write has to wait for the end of the partition, 19 s later.
#[test]
fn the_slowest_of_few_writes_is_the_maximum() {
    let scenario = r#"
        protocol = "cassandra"
        cluster.nodes = 4
        phases.measure = "60s"
        write = [{ at = "6s", node = 0 }, { at = "50s", node = 0 }]
        fault = [{ at = "5s", kind = "partition", nodes = [3], for = "20s" }]
    "#;

    let summary = summarize(scenario, "");
    assert_eq!(metric(&summary, "writes"), 2.0);
    assert!(metric(&summary, "convergence-max") >= 19.0, "{summary}");
}

#[test]
fn several_runs_have_the_same_metrics_as_one() {
    let scenario = r#"
        protocol = "memberlist"
        cluster.nodes = 3
        phases = { measure = "40s", cool_down = "2m" }
        fault = [{ at = "5s", kind = "restart", nodes = [2], for = "20s" }]
    "#;

    for options in ["", "--repetitions 3"] {
        let summary = summarize(scenario, options);
        for name in ["recovery", "restart-missing-p50"] {
            assert!(metric(&summary, name) > 0.0, "{name} {options}");
            assert!(!is_lower_bound(&summary, name), "{name} {options}");
        }
    }
}
