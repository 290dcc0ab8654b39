//! Libraries that declare `keeps state`, and the CPU time and memory of other people's code.

use std::{path::Path, process::Command};

use rumormill_results::{LimitCause, Run, VerdictStatus, metric};

use crate::{
    common::Warnings,
    measured::Measured,
    support::{error_message, normalized_stdout, output, raw_command, result, summary},
};

fn with_store(dir: &Path, bug: &str, arguments: &str) -> Command {
    with_wrapped_store(dir, "", bug, arguments)
}

fn with_wrapped_store(dir: &Path, wrapper: &str, bug: &str, arguments: &str) -> Command {
    let manifest = env!("CARGO_MANIFEST_DIR");
    let mut command = raw_command(dir, arguments);
    command.args(["--library", &format!("{wrapper}python3 -B '{manifest}/tests/suite/store.py' {bug}")]);
    command.env("PYTHONPATH", format!("{manifest}/../../../examples/library"));
    command
}

fn measure(bug: &str, options: &str) -> Run {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let arguments = format!("run --nodes 5 --duration 20s --runs 1 --quiet --out out {options}");
    with_store(dir.path(), bug, &arguments).output().expect("the binary runs");
    result(&dir.path().join("out"))
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn a_store_starts_with_its_state_or_the_run_is_invalid() {
    // Each node sends five nodes' state twice per second.
    let idle = measure("none", "--rate 0 --state-size 20kB --value-size 1kB");
    assert!((2e5..2.3e5).contains(&idle.number(metric::BANDWIDTH)), "{:?}", idle.metrics);

    let deaf = measure("deaf", "--rate 0");
    assert!(
        deaf.verdict.status == VerdictStatus::Invalid && deaf.warns("incomplete-state"),
        "{:?}",
        deaf.verdict
    );
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn a_load_test_with_an_invalid_step_is_invalid() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let arguments = "load -n 3 --state-size 4kB --max-rate 10";
    let text = normalized_stdout(&mut with_store(dir.path(), "deaf", arguments), 3);
    assert!(text.contains("incomplete-state") && text.contains("INVALID"), "{text}");
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn only_an_overwrite_excuses_a_missing_write() {
    let restart = "--set fault=[{at='19s',kind='restart',nodes=[3],for='500ms'}]";
    for (bug, options, loses_writes) in [
        ("none", "--rate 100", false),
        ("none", restart, false),
        ("undeclared", "", true),
        ("stale", "", true),
        ("no-history", restart, true),
    ] {
        let run = measure(bug, options);
        assert_eq!(run.number(metric::UNDELIVERED) > 0.0, loses_writes, "{bug} {options}: {:?}", run.metrics);
    }

    let dir = tempfile::tempdir().expect("a temporary directory");
    normalized_stdout(&mut with_store(dir.path(), "none", "check"), 0);
    assert!(
        normalized_stdout(&mut with_store(dir.path(), "undeclared", "check"), 1).contains("`keeps state`")
    );
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn a_restarted_node_must_recover_the_initial_keys() {
    let options = "--rate 0 --set fault=[{at='5s',kind='restart',nodes=[3],for='2s'}]";
    for (bug, lost_keys) in [("none", None), ("no-history", Some(40.0)), ("no-own", Some(8.0))] {
        assert_eq!(measure(bug, options).metrics.number(metric::LOST_KEYS), lost_keys, "{bug}");
    }
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn losing_keys_in_a_restart_fails_and_its_fix_passes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let options = "-n 4 -d 10s --rate 2 --value-size 16B --state-size 1kB --threshold convergence-p99<=30s \
        --set fault=[{at='5s',kind='restart',nodes=[3],for='2s'}] --overwrite";
    for (measure, only) in [("run", "--only lost-keys"), ("load --max-rate 2", "")] {
        for (bug, code) in [("no-history", 1), ("none", 0)] {
            normalized_stdout(
                &mut with_store(dir.path(), bug, &format!("{measure} {options} --out {bug}")),
                code,
            );
        }
        normalized_stdout(&mut raw_command(dir.path(), "diff no-history none --min-effect 1000%"), 0);
        normalized_stdout(&mut raw_command(dir.path(), &format!("diff none no-history {only}")), 1);
    }
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn a_store_without_membership_can_join_and_catch_up() {
    let joined = measure("none", "--preset join");
    assert!(joined.verdict.status.is_valid() && !joined.metrics.has(metric::BOOT), "{:?}", joined.verdict);

    // A new node sends its first request within a second, and the answer has all 40 keys of 128 B.
    let restart = "--set fault=[{at='5s',kind='restart',nodes=[3],for='2s'}]";
    for options in ["--preset restart", restart, &format!("{restart} --rate 0")] {
        let run = measure("none", options);
        assert!(run.verdict.status.is_valid(), "{options}: {:?}", run.verdict);
        assert!((0.002..3.0).contains(&run.number(metric::CATCH_UP)), "{options}");
        assert!(run.number(metric::CATCH_UP_BYTES) > 40.0 * 128.0, "{options}");
    }
    assert!(measure("no-history", &format!("{restart} --rate 0")).value(metric::CATCH_UP).is_lower_bound);
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn a_growing_history_warns_however_long_the_warm_up_is() {
    for warm_up in ["5s", "50s", "250s", "2500s"] {
        for (bug, drifts) in [("hoards", true), ("none", false)] {
            let dir = tempfile::tempdir().expect("a temporary directory");
            let line =
                format!("run -n 3 --rate 2 -d 20s --runs 1 --set phases.warm_up={warm_up} --quiet --out out");
            normalized_stdout(&mut with_store(dir.path(), bug, &line), 0);
            assert_eq!(summary(&dir.path().join("out")).warns("drift"), drifts, "{bug} after {warm_up}");
        }
    }
}

/// A library's state stops growing at 4,096 keys.
#[test]
#[ignore = "requires Python; run by .ci/run"]
fn superseded_writes_do_not_count_as_throughput_of_a_growing_state() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = "load -n 3 --value-size 8B --rate 100 -d 10s --set node.interval=4 --set network.rate=1gbit \
        --threshold convergence-p99<=30s --quiet --out out";
    normalized_stdout(&mut with_store(dir.path(), "none", line), 0);

    let summary = summary(&dir.path().join("out"));
    let test = &summary.load_tests()[0];
    assert_eq!(test.cause, Some(LimitCause::Superseded), "{test:#?}");
    assert!(summary.reported_step(test).expect("a step").number(metric::SUPERSEDED) <= 0.05, "{test:#?}");
}

#[test]
fn a_setting_cannot_add_lines_to_an_adapters_input() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    std::fs::write(dir.path().join("s.toml"), r#"node.mode = "a\nstop 0""#).expect("writable");
    assert!(error_message(&output(dir.path(), "run s.toml --library true")).contains("one-line"));
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn a_misspelled_setting_is_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let rejected =
        with_store(dir.path(), "none", "run --set node.intervall=1,2").output().expect("the binary runs");
    assert!(error_message(&rejected).contains("period, interval"));
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn cpu_and_memory_are_those_of_the_adapter() {
    // Each node spins for 5 ms of CPU time per second, and the five share 100 MB.
    let run = measure("heavy", "");
    assert!((0.005..0.02).contains(&run.number(metric::CPU_PER_NODE)), "{:?}", run.metrics);
    assert!((20e6..30e6).contains(&run.number(metric::MEMORY_PER_NODE)), "{:?}", run.metrics);

    let dir = tempfile::tempdir().expect("a temporary directory");
    for bug in ["none", "heavy"] {
        let arguments = format!("run --nodes 5 --duration 20s --runs 3 --quiet --out {bug}");
        assert!(normalized_stdout(&mut with_store(dir.path(), bug, &arguments), 0).contains("CPU"));
    }
    assert!(
        normalized_stdout(&mut raw_command(dir.path(), "diff none heavy"), 1).contains("memory-per-node")
    );
}

/// `timeout` starts a process group of its own.
#[test]
#[ignore = "requires Python; run by .ci/run"]
fn the_cpu_time_of_a_wrapper_includes_its_descendants() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    std::fs::write(dir.path().join("wrapper.sh"), "timeout 600 \"$@\"\nexit\n").expect("writable");
    let arguments = "run --nodes 5 --duration 20s --runs 1 --quiet --out out";
    normalized_stdout(&mut with_wrapped_store(dir.path(), "sh wrapper.sh ", "heavy", arguments), 0);

    let run = result(&dir.path().join("out"));
    assert!((0.005..0.02).contains(&run.number(metric::CPU_PER_NODE)), "{:?}", run.metrics);
}

#[test]
fn a_threshold_on_an_unmeasured_cost_is_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for options in ["--on sim --threshold cpu-per-node<1s", "--threshold memory-per-node<1GB"] {
        assert!(error_message(&output(dir.path(), &format!("run {options}"))).contains("not measured"));
    }
}

#[test]
#[cfg(all(feature = "programs", target_os = "linux"))]
fn a_hostile_setting_runs_nothing() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let recipe =
        "version = 'touch ran'\nstart = 'true'\nready = 'up'\nnode.mode = 'a'\nfiles.conf = '{node.mode}'";
    std::fs::write(dir.path().join("mine.toml"), recipe).expect("writable");

    for value in ["$(touch ran)", "a b", "a\nb", "-x", "../a", ""] {
        std::fs::write(dir.path().join("s.toml"), format!("node.mode = {value:?}")).expect("writable");
        assert!(error_message(&output(dir.path(), "run s.toml --program mine.toml")).contains("node.mode"));
        assert!(!dir.path().join("ran").exists());
    }
}
