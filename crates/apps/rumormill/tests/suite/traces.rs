//! `--trace`, `--from` and `--change`.

use std::fs;

use rumormill_results::metric;

use crate::{
    common::Warnings,
    measured::{Measured, Simulated},
    support::{
        REPOSITORY, assert_snapshot, command, error_message, measure, normalized_stdout, output, result,
        run_directory, summary, with_trace,
    },
};

#[test]
fn inserts_grow_the_state_and_supersede_nothing() {
    let rows = (0..400).map(|write| format!("{}ms,n{},,@{},,100;", 50 * write, write % 4, write / 4));
    let dir = with_trace(&String::from_iter(rows));
    let run = |options: &str| {
        measure(dir.path(), &format!("run --on sim --sync delta --trace trace {options}")).remove(0)
    };

    // Each node adds 500 B/s, so its mean state is that at the middle of the measured phase.
    for (options, writes, state_bytes) in [
        ("", 400.0, 5_000.0),
        ("--duration 10s", 200.0, 2_500.0),
        ("--set phases.warm_up=10s", 200.0, 7_500.0),
        ("--from 10s --set phases.warm_up=3s", 200.0, 7_500.0),
        ("--from 10s --duration 5s", 100.0, 6_250.0),
        ("--nodes 8", 400.0, 2_500.0),
    ] {
        let run = run(options);
        assert_eq!([run.number(metric::WRITES), run.number(metric::SUPERSEDED)], [writes, 0.0], "{options}");
        assert!((run.number(metric::STATE) / state_bytes - 1.0).abs() < 0.02, "{options}: {:?}", run.metrics);
    }
}

#[test]
fn membership_events_alone_keep_the_writes_of_the_scenario() {
    let dir = with_trace("1,a,crash;2,b,leave;3,c,join;4,b,join;5,c,crash;6,c,join");
    let run = &measure(dir.path(), "run --on sim --trace trace --nodes 10 --rate 4 --duration 10s")[0];

    assert_eq!(run.number(metric::OFFERED), 4.0);
    let faults: Vec<_> = run.conditions.faults.iter().map(|(kind, count)| (kind.as_str(), *count)).collect();
    assert_eq!(faults, [("crash", 1), ("join", 2), ("leave", 1), ("restart", 1)]);
}

#[test]
fn a_result_reveals_nothing_of_its_trace_and_needs_it_to_run_again() {
    let dir = with_trace(",secret,,secret,secret;1,a,,k,v;3,secret,,secret,secret");
    let run = |arguments: &str, out: &str| {
        normalized_stdout(&mut command(dir.path(), &format!("run {arguments} --trace trace -q -o {out}")), 0);
        result(&dir.path().join(out))
    };

    let first = run("--on sim", "first");
    let file = run_directory(&dir.path().join("first")).join("result.json");
    assert!(!fs::read_to_string(file).expect("it is saved").contains("secret"));
    assert_eq!(run("first/scenario.toml", "again").event_hash(), first.event_hash());
    assert!(error_message(&output(dir.path(), "run first/scenario.toml")).contains("--trace"));

    fs::copy(format!("{REPOSITORY}/examples/trace.jsonl"), dir.path().join("trace")).expect("writable");
    assert!(error_message(&output(dir.path(), "run first/scenario.toml --trace trace")).contains("SHA-256"));
}

#[test]
fn agents_start_with_the_initial_state() {
    let dir = with_trace(",a,,x,,1000;,b,,y,0123456789");
    output(dir.path(), "run --processes 2 --trace trace --duration 1s -q -o out");

    let run = result(&dir.path().join("out"));
    assert_eq!([run.number(metric::STATE), run.number(metric::LOST_KEYS)], [505.0, 0.0]);
}

#[test]
fn settings_that_contradict_a_trace_are_rejected() {
    let writes = "1,a,,k,v;2,b,,k,v;3,c,crash;4,a,delete,k";
    let mut errors = String::new();
    for (rows, arguments) in [
        (writes, "run --nodes 2"),
        (writes, "run --rate 5"),
        (writes, "run --set phases.warm_up=3s"),
        (writes, "run --set phases.warm_up=5s"),
        (writes, "run --protocol foca"),
        (writes, "run --set fault=[{at='1s',kind='crash',nodes=[0]}]"),
        (writes, "run --set fault=[{at='1s',kind='crash',nodes=1}]"),
        (writes, "load"),
        (writes, "hunt"),
        ("1,a,,k,,70000", "run --nodes 2"),
        ("0,a,,k,v;2days,a,,k,v", "run --nodes 2"),
        ("1,a,crash;2,b,leave", "run"),
        (writes, "run --from 1m"),
        (writes, "run --from 1s --set phases.warm_up=2s"),
        ("1,a,crash;9,b,,k,v", "run --duration 5s"),
    ] {
        let message = error_message(&output(with_trace(rows).path(), &format!("{arguments} --trace trace")));
        errors += &format!("{rows}\n$ rumormill {arguments}\n{message}\n");
    }
    assert_snapshot("errors-traces", &errors);
}

#[test]
fn the_conditions_give_the_fraction_that_really_changed() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let runs = measure(dir.path(), "run --on sim --nodes 5 --duration 3s --value-size 200B --change 5%,95%");
    let [small, large] =
        [0, 1].map(|run| runs[run].conditions.workload.changed_fraction.expect("a fraction"));

    assert_eq!(small, 0.05);
    assert!((0.4..0.8).contains(&large), "field names and punctuation stay: {large}");
}

#[test]
fn a_crash_after_a_rolling_restart_is_still_judged() {
    let restarts = (0..4).map(|node| format!("{0},{node},crash;{0}.5,{node},join;", 3 * node));
    let dir = with_trace(&(String::from_iter(restarts) + "20,3,crash"));
    let runs = measure(dir.path(), "run --on sim --trace trace --set node.suspicion_mult=4,100");

    assert!((5.0..20.0).contains(&runs[0].number(metric::DETECTION)));
    assert!(!runs[0].warns("not-converged"));
    assert_eq!([0, 1].map(|run| runs[run].number(metric::UNDETECTED)), [0.0, 1.0]);
}

#[test]
fn a_crash_is_detected_by_nodes_that_restart_later() {
    let restarts = (1..6).map(|node| format!("{0},{node},crash;{0}.5,{node},join;", 20 + 3 * node));
    let dir = with_trace(&format!("1,0,crash;{}2days,1,crash", String::from_iter(restarts)));
    let [before, after] = ["20s", "50s"].map(|duration| {
        measure(dir.path(), &format!("run --on sim --trace trace --rate 0 --duration {duration}")).remove(0)
    });

    assert_eq!(before.conditions.nodes, 6, "five nodes are only named after the cut");
    assert_eq!(after.number(metric::DETECTION), before.number(metric::DETECTION));
}

#[test]
fn a_late_burst_gives_a_lower_bound_until_the_suggested_duration_covers_it() {
    let burst = (0..50).map(|write| format!("9.9,{},,{write},,500;", write % 10));
    let dir = with_trace(&format!("0,0,,first,v;{}", String::from_iter(burst)));
    let run = |options: &str, code| {
        let line = "compare --on sim --repetitions 3 --sync full,delta --trace trace --threshold bandwidth<1MB/s --overwrite -o out";
        let text = normalized_stdout(&mut command(dir.path(), &format!("{line} {options}")), code);
        (text, summary(&dir.path().join("out")).rows[0].relative)
    };

    let (text, ratio) = run("", 1);
    assert!(ratio.is_none() && text.contains("Begin the trace with a snapshot"), "{text}");
    assert!(normalized_stdout(&mut command(dir.path(), "diff out out"), 4).contains("only a lower bound"));

    let suggestion = text.split("Try --duration ").nth(1).and_then(|rest| rest.split('.').next());
    let (text, ratio) = run(&format!("--duration {}", suggestion.expect("a hint")), 0);
    assert!(ratio.is_some(), "{text}");
}

#[test]
fn the_first_write_of_a_warm_cluster_finds_a_tree() {
    let dir = with_trace("0,a,,k,,50000");
    for backend in ["sim", "local"] {
        let line = format!("run --on {backend} -n 30 -d 5s --sync delta-tree --values random --trace trace");
        let sent = 5.0 * measure(dir.path(), &line)[0].number(metric::BANDWIDTH_CLUSTER);
        assert!((1.0..1.3).contains(&(sent / (29.0 * 50_000.0))), "{backend}: {sent} B");
    }
}

#[test]
fn a_crash_that_outlives_all_of_its_observers_passes_no_gate() {
    let restarts = (2..5).map(|node| format!("2{node},{node},crash;2{node}.1,{node},join;"));
    let dir = with_trace(&format!("1,0,crash;21,1,crash;{}", String::from_iter(restarts)));
    let line = "run --on sim --trace trace --rate 0 --duration 90s --threshold detection-max<20s";
    normalized_stdout(&mut command(dir.path(), line), 1);
}

#[test]
fn skipping_the_start_of_a_trace_costs_the_same_as_replaying_it() {
    let rows = (0..2_400).map(|write| format!("{}ms,{},,{},,16;", 50 * write, write % 7, write % 23));
    let dir = with_trace(&String::from_iter(rows));
    let [skipped, replayed] = ["--from 90s", "--set phases.warm_up=90s"].map(|option| {
        let run = &measure(dir.path(), &format!("run --on sim --sync full --trace trace {option}"))[0];
        run.number(metric::BANDWIDTH)
    });
    assert!((skipped / replayed - 1.0).abs() < 0.05, "{skipped} B/s instead of {replayed} B/s");
}
