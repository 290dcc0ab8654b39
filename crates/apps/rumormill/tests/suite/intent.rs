//! No default changes the experiment that the user asked for, and ambiguous input is rejected.

use std::fs;

use rumormill::{Statistic, metric, standard_registry};
use rumormill_scenario::{Scenario, presets};

use crate::{
    measured::Simulated,
    support::{assert_errors, command, error_message, normalized_stdout, output, page_and_run, with_trace},
};

/// Two writes per second from four nodes.
fn steady_writes(seconds: u32) -> String {
    (0..2 * seconds).map(|write| format!("{}ms,n{},,k,,100;", 500 * write, write % 4)).collect()
}

#[test]
fn the_default_duration_covers_the_recovery_and_a_shorter_one_says_so() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let rack =
        "run --on sim -n 15 --state-size 20kB --set fault=[{at='10s',kind='restart',nodes=5,for='1m'}]";
    let peak = metric::BANDWIDTH.at(Statistic::Max);

    let (page, whole) = page_and_run(dir.path(), rack, 0);
    assert_eq!(whole.conditions.measured_seconds, 100.0);
    assert!(!page.contains("the measurement ends"), "{page}");

    let (page, part) = page_and_run(dir.path(), &format!("{rack} -d 35s"), 0);
    assert!(page.contains("ends 35 s before the last fault does"), "{page}");
    assert!(whole.metrics.or_zero(peak) > 5.0 * part.metrics.number(peak).expect("a peak"));

    let (page, _) = page_and_run(dir.path(), &format!("{rack} -d 71s"), 0);
    assert!(page.contains("ends 1 s after the last fault"), "{page}");
}

#[test]
fn the_default_duration_covers_the_recovery_from_a_fault_log() {
    let dir = with_trace("5,a,crash;50,a,join");
    let (_, run) = page_and_run(dir.path(), "run --on sim -n 5 --trace trace", 0);
    assert_eq!(run.conditions.measured_seconds, 80.0);
}

#[test]
fn presets_use_the_default_values() {
    for name in presets() {
        let mut builder = standard_registry().builder();
        builder.apply_preset(name).expect("a preset");
        assert_eq!(
            builder.finish().expect("valid").workload.values,
            Scenario::default().workload.values,
            "{name}"
        );
    }
}

#[test]
fn the_restart_preset_scales_with_the_cluster() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (_, run) = page_and_run(dir.path(), "run --on sim --preset restart -n 40", 0);
    assert_eq!(run.conditions.faults["restart"], 4);
}

#[test]
fn loss_needs_a_percent_sign() {
    assert_errors(
        "loss",
        &[("run --loss 0.5", "`0.5%`"), ("compare --loss 0,1%,5", "`5%`"), ("load --loss 1", "`1%`")],
    );

    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = normalized_stdout(&mut command(dir.path(), "run --loss 0,0.5% --print"), 0);
    assert!(file.contains("[0.0, 0.005]"), "{file}");
}

#[test]
fn a_growing_cluster_needs_a_total_rate() {
    let dir =
        with_trace(&String::from_iter((0..10).map(|node| format!("{},n{node},join;", u8::from(node > 1)))));
    let message = error_message(&output(dir.path(), "run --on sim --trace trace --rate 1/node"));
    assert!(message.contains("from 2 to 10 nodes") && message.contains("`--rate 10`"), "{message}");
    normalized_stdout(&mut command(dir.path(), "run --preset join-storm --rate 1/node --print"), 0);

    // Two nodes for one second and ten for seven seconds are nine on average.
    let (page, _) = page_and_run(dir.path(), "run --on sim --trace trace --rate 18 -d 8s", 0);
    assert!(page.contains("2 to 10 nodes") && page.contains("(2/s per live node)"), "{page}");
}

#[test]
fn rows_after_the_window_change_nothing() {
    let [plain, longer] = ["", "30,late,,k,v;31,other,crash"].map(|rest| {
        let dir = with_trace(&(steady_writes(20) + rest));
        page_and_run(dir.path(), "run --on sim --trace trace --from 10s -d 10s", 0).1
    });
    assert_eq!(longer.conditions.nodes, 4);
    assert_eq!(longer.event_hash(), plain.event_hash());

    let sweep = "run --on sim --trace trace --set phases.measure=5s,15s";
    let message = error_message(&output(with_trace(&steady_writes(20)).path(), sweep));
    assert!(message.contains("can't be swept"), "{message}");
}

#[test]
fn a_trace_without_a_snapshot_always_says_so() {
    for snapshot in ["", ",n0,,k,,100;"] {
        let dir = with_trace(&format!("{snapshot}{}", steady_writes(50)));
        for window in ["", "--from 40s", "--set phases.warm_up=10s"] {
            let (page, _) = page_and_run(dir.path(), &format!("run --on sim --trace trace {window}"), 0);
            assert_eq!(page.contains("only the keys it wrote are counted"), snapshot.is_empty(), "{page}");
        }
    }
}

#[test]
fn a_duration_may_outlast_a_trace_only_by_a_drain() {
    let dir = with_trace(&steady_writes(120));
    let message = error_message(&output(dir.path(), "run --on sim --trace trace --from 1m -d 5m"));
    assert!(message.contains("only 2m long") && message.contains("lower it to 1m"), "{message}");
    page_and_run(dir.path(), "run --on sim --trace trace --from 1m -d 80s", 0);
}

#[test]
fn a_title_says_if_a_late_fault_adds_idle_time_to_a_trace() {
    let dir = with_trace(&steady_writes(60));
    for (at, is_idle) in [(10, false), (89, true)] {
        let line = format!(
            "compare --on sim --trace trace --sync full,delta --set fault=[{{at='{at}s',kind='slow',delay='1ms',nodes=1,for='1s'}}]"
        );
        let page = normalized_stdout(&mut command(dir.path(), &line), 0);
        assert_eq!(page.contains("That includes 60 s without writes"), is_idle, "{page}");
    }
}

#[test]
fn timestamps_without_a_zone_are_utc() {
    for later in ["12:00:03", "12:00:03.250", "12:00:03+00", "14:00:03+02", "07:00:03-05:00"] {
        let dir = with_trace(&format!("2026-01-31T12:00:00Z,a,,k,v;2026-01-31 {later},b,,k,v"));
        let (_, run) = page_and_run(dir.path(), "run --on sim --trace trace", 0);
        assert_eq!(run.conditions.measured_seconds, 4.0, "{later}");
    }
}

#[test]
fn a_renamed_summary_is_read_without_the_runs_next_to_it() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let stdout = |line: &str, code| normalized_stdout(&mut command(dir.path(), line), code);
    stdout("run --on sim -n 8 -d 10s --runs 3 -q -o old", 0);
    stdout("run --on sim -n 8 -d 10s --runs 3 -q -o new --interval 100ms", 0);
    fs::copy(dir.path().join("old/summary.json"), dir.path().join("new/baseline.json")).expect("writable");

    let page = stdout("report new/baseline.json", 0);
    assert!(page.contains("every 1 s") && !page.contains("report.html"), "{page}");
    stdout("diff new/baseline.json old", 0);
    stdout("diff new/baseline.json new", 1);
}
