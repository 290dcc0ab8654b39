//! The summary reports the effects of faults, and no spurious ones.

use rumormill_results::{Row, Statistic, metric};

use crate::{
    measured::Measured,
    support::{run, simulate, summary},
};

/// The only row of a simulation.
fn summarize(scenario: &str, options: &str) -> Row {
    let dir = tempfile::tempdir().expect("a temporary directory");
    simulate(dir.path(), scenario, options);
    summary(&dir.path().join("out")).rows.remove(0)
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

    let row = summarize(scenario, "");
    assert_eq!(row.number(metric::FALSE_POSITIVES), 1.0);
    assert_eq!(row.number(metric::FALSE_POSITIVES_HEALTHY), 0.0);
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
    let views = &run(dir.path(), scenario, &[]).details.membership;
    assert!(views.false_positive_entries > 0);
    assert_eq!(views.stale_generation_entries, 0);

    let recovery = summary(&dir.path().join("out")).rows[0].metrics.get(metric::RECOVERY);
    assert!(
        recovery.is_none_or(|recovery| recovery.is_lower_bound),
        "a split cluster recovered: {recovery:?}"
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

    let row = summarize(scenario, "");
    assert!(row.value(metric::RECOVERY).is_lower_bound, "{row:?}");
    assert_eq!([row.number(metric::RECOVERY), row.number(metric::FALSE_POSITIVES)], [0.01, 0.0]);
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

    let row = summarize(scenario, "");
    assert_eq!(row.number(metric::WRITES), 2.0);
    assert!(row.number(metric::CONVERGENCE.at(Statistic::Max)) >= 19.0, "{row:?}");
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
        let row = summarize(scenario, options);
        for metric in [metric::RECOVERY, metric::RESTART_MISSING] {
            assert!(row.number(metric) > 0.0, "{metric} {options}");
            assert!(!row.value(metric).is_lower_bound, "{metric} {options}");
        }
    }
}
