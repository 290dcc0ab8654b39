//! Thresholds and `diff` fail closed: lost data, a vanished metric or a missing row never passes by default.

mod baselines;
mod causes;
mod losses;
mod noise;

use std::{fs, path::Path, process::Command};

use rumormill_results::{Metric, metric};
use tempfile::TempDir;

use crate::{
    common::Warnings,
    measured::Measured,
    support::{
        REPOSITORY, command, error_message, normalized_stdout, output, over_idle, raw_command, summary,
    },
};

fn dir() -> TempDir {
    tempfile::tempdir().expect("a temporary directory")
}

fn run(dir: &Path, arguments: &str, code: i32) -> String {
    normalized_stdout(&mut raw_command(dir, &format!("{arguments} --quiet --overwrite")), code)
}

/// Simulates `regress.py` with this bug, and saves the result under the bug's name.
fn run_library(dir: &Path, bug: &str, options: &str, code: i32) -> String {
    normalized_stdout(&mut library_command(dir, bug, options), code)
}

fn library_command(dir: &Path, bug: &str, options: &str) -> Command {
    let manifest = env!("CARGO_MANIFEST_DIR");
    let mut run = raw_command(dir, &format!("run --nodes 10 --quiet --overwrite --out {bug} {options}"));
    run.args(["--library", &format!("python3 -B '{manifest}/tests/suite/regress.py' {bug}")])
        .env("PYTHONPATH", format!("{manifest}/../../../examples/library"));
    run
}

/// Runs a diff that must fail, and returns its conclusion.
#[track_caller]
fn failed_diff(dir: &Path, arguments: &str) -> String {
    let comment = output(dir, &format!("diff {arguments} --markdown"));
    let text = String::from_utf8_lossy(&comment.stdout);
    assert_eq!(comment.status.code(), Some(1), "{text}{}", String::from_utf8_lossy(&comment.stderr));
    text.lines().next().expect("a heading").to_owned()
}

/// A metric's value in each run of a result.
fn per_run(out: &Path, metric: Metric) -> Vec<f64> {
    summary(out).runs.iter().map(|run| run.number(metric)).collect()
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn data_loss_in_a_single_run_is_a_regression() {
    let directory = dir();
    let dir = directory.path();
    run_library(dir, "none", "--repetitions 3", 0);

    for (bug, metric) in [("lose", metric::UNDELIVERED), ("corrupt", metric::DIVERGED)] {
        run_library(dir, bug, "--repetitions 6", 0);
        let counts = per_run(&dir.join(bug), metric);
        assert!(counts.contains(&0.0) && counts.iter().any(|count| *count > 0.0), "{counts:?}");
        assert_eq!(summary(&dir.join(bug)).warns("diverged"), bug == "corrupt");

        let title = failed_diff(dir, &format!("none {bug}"));
        assert!(title.contains(&metric.counted(counts.iter().sum::<f64>() as u64)), "{title}");
        // CPU time depends on the machine, and lost data is checked anyway.
        normalized_stdout(&mut command(dir, &format!("diff {bug} none --only bandwidth")), 0);
    }

    failed_diff(dir, "none lose --threshold undelivered>=0");

    // Even if there are too few runs for a test, and a threshold lets the comparison go ahead.
    run_library(dir, "lose-many", "--repetitions 1", 0);
    assert!(failed_diff(dir, "none lose-many --threshold bandwidth<=+10%").contains("undelivered"));
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn a_vanished_metric_fails_the_diff() {
    let directory = dir();
    let dir = directory.path();
    run_library(dir, "none", "", 0);

    for (bug, metric) in [("mute", "undelivered"), ("blind", "undetected"), ("unchecked", "diverged")] {
        run_library(dir, bug, "", 0);
        let title = failed_diff(dir, &format!("none {bug}"));
        assert!(title.split_once("Vanished").is_some_and(|(_, names)| names.contains(metric)), "{title}");
    }
    normalized_stdout(&mut command(dir, "diff unchecked none"), 0);
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn a_slow_tail_is_a_regression() {
    let directory = dir();
    let dir = directory.path();
    for bug in ["none", "tail"] {
        run_library(dir, bug, "--repetitions 5", 0);
    }
    assert!(failed_diff(dir, "none tail --only convergence-p99").contains("Convergence p99 regressed"));
    assert!(normalized_stdout(&mut command(dir, "diff none tail"), 1).contains("✗ convergence-p99"));
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn missing_samples_fail_a_latency_threshold_unless_they_have_their_own() {
    let directory = dir();
    let dir = directory.path();
    let crashes = r#"--set fault=[{at="1s",kind="crash",nodes=[0,1,2]}]"#;

    for (bug, faults, latency, missing) in
        [("lose-many", "", "convergence", "undelivered"), ("overlook", crashes, "detection", "undetected")]
    {
        let options = format!("--repetitions 1 {faults} --threshold {latency}<=10s");
        let text = run_library(dir, bug, &options, 1);
        let outcome =
            text.split(&format!("✗ {latency}<=10s")).nth(1).and_then(|rest| rest.split(" At ").next());
        assert!(outcome.is_some_and(|outcome| outcome.contains(missing)), "{text}");
        failed_diff(dir, &format!("{bug} {bug} --threshold {latency}<=10s"));
        normalized_stdout(&mut command(dir, &format!("diff {bug} {bug} --threshold {latency}<=+10%")), 0);

        run_library(dir, bug, &format!("{options} --threshold {missing}<=1000"), 0);
    }
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn a_rolling_restart_does_not_hide_lost_writes() {
    let directory = dir();
    let dir = directory.path();
    let scenario = r#"
        stage = [{ duration = "5s", writes_per_second = 20 }, { duration = "30s", writes_per_second = 0 }]
        fault = [
            { at = "8s", kind = "restart", nodes = "0-4", for = "2s" },
            { at = "11s", kind = "restart", nodes = "5-9", for = "2s" },
        ]"#;
    fs::write(dir.join("deploy.toml"), over_idle(scenario)).expect("writable");

    let options = "deploy.toml --repetitions 1 --threshold undelivered<=0";
    run_library(dir, "none", options, 0);
    run_library(dir, "lose-many", options, 1);
}

#[test]
fn a_protocol_that_needs_no_catch_up_passes_the_diff() {
    let directory = dir();
    let dir = directory.path();
    let pause = r#"--set fault=[{at="5s",kind="pause",nodes=3,for="200ms"}]"#;
    for sync in ["full", "delta-tree"] {
        run(dir, &format!("run --on sim -n 10 -d 15s --rate 0.5 {pause} --sync {sync} --out {sync}"), 0);
    }

    let has_catch_up = |out| summary(&dir.join(out)).rows[0].metrics.has(metric::CATCH_UP);
    assert!(has_catch_up("full") && !has_catch_up("delta-tree"));
    normalized_stdout(&mut command(dir, "diff full delta-tree"), 0);
}

#[test]
fn a_vanished_row_fails_the_diff() {
    let directory = dir();
    let dir = directory.path();
    let load =
        "load --max-rate 10 --value-size 16B --state-size 4kB --duration 3s --threshold convergence<1m";

    for measure in ["run --duration 5s", load] {
        for (out, sync) in
            [("both", "delta,delta-tree"), ("one", "delta-tree"), ("other", "digest,delta-tree")]
        {
            let name = measure.split(' ').next().expect("a command");
            run(dir, &format!("{measure} --on sim --nodes 5 --sync {sync} --out {name}/{out}"), 0);
        }
    }

    for name in ["run", "load"] {
        for new in ["one", "other"] {
            let title = failed_diff(dir, &format!("{name}/both {name}/{new}"));
            assert!(title.contains("Vanished from the new result: the row delta"), "{title}");
        }
        normalized_stdout(&mut command(dir, &format!("diff {name}/one {name}/both")), 0);
    }
}

#[test]
fn lower_throughput_is_a_regression() {
    let directory = dir();
    let dir = directory.path();
    let options = "run --on sim --nodes 5 --sync delta --duration 5s --set phases.warm_up=1s";
    run(dir, &format!("{options} --set node.sync_interval=100ms --out fast"), 0);
    run(dir, &format!("{options} --set node.sync_interval=10s --out slow"), 0);

    assert!(failed_diff(dir, "fast slow --only delivered").contains("Delivered write rate regressed"));
    normalized_stdout(&mut command(dir, "diff slow fast --only delivered"), 0);

    for (option, expected) in [("--only offered", "neither direction"), ("--min-effect 5", "5%")] {
        let message = error_message(&output(dir, &format!("diff fast slow {option}")));
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn a_threshold_does_not_vouch_for_another_metric_with_too_few_runs() {
    let directory = dir();
    let dir = directory.path();
    let options = "run --on sim --nodes 5 --sync delta --duration 10s --repetitions 2";
    run(dir, &format!("{options} --out fast"), 0);
    run(dir, &format!("{options} --set node.sync_interval=4s --out slow"), 0);

    for (threshold, code) in [("bandwidth<=+10%", 4), ("bandwidth<1B/s", 1), ("convergence-mean<1m", 0)] {
        let diff = format!("diff fast slow --only convergence-mean --threshold {threshold}");
        normalized_stdout(&mut command(dir, &diff), code);
    }
}

#[test]
fn a_tolerated_regression_is_not_called_no_regression() {
    let directory = dir();
    let dir = directory.path();
    for compression in ["zstd", "none"] {
        let options = "run --on sim --nodes 5 --sync full --duration 5s";
        run(dir, &format!("{options} --set node.compression={compression} --out {compression}"), 0);
    }

    assert!(failed_diff(dir, "zstd none").contains("Bandwidth regressed"));
    let text = normalized_stdout(&mut command(dir, "diff zstd none --threshold bandwidth<=+900%"), 0);
    assert!(text.contains("WORSE") && text.contains("Bandwidth got worse"), "{text}");
    assert!(!text.contains("No regression"), "{text}");
}

#[test]
fn a_worst_case_comes_from_the_worst_run() {
    let directory = dir();
    let dir = directory.path();
    let partition = r#"fault = [{ at = "1s", kind = "partition", nodes = 3, for = "20s" }]"#;
    fs::write(dir.join("partition.toml"), over_idle(partition)).expect("writable");
    let options = "run partition.toml --on sim --nodes 10 --repetitions 4 --out out";

    run(dir, options, 0);
    let times = per_run(&dir.join("out"), metric::RECOVERY);
    let worst = times.iter().copied().fold(0.0, f64::max);
    let mean = times.iter().sum::<f64>() / times.len() as f64;
    assert!(mean < worst, "{times:?}");
    assert_eq!(summary(&dir.join("out")).rows[0].number(metric::RECOVERY), worst);

    run(dir, &format!("{options} --threshold recovery<{}s", f64::midpoint(mean, worst)), 1);
}

/// Copies a result's `summary.json`, and nothing else, to `NAME-summary`.
fn copy_summary(dir: &Path, name: &str) {
    let copy = dir.join(format!("{name}-summary"));
    fs::create_dir_all(&copy).expect("writable");
    fs::copy(dir.join(name).join("summary.json"), copy.join("summary.json")).expect("it was saved");
}

#[test]
fn a_summary_alone_is_judged_like_the_whole_result() {
    let directory = dir();
    let dir = directory.path();
    let common = "run --on sim -n 6 -d 5s --sync delta --set fault=[{at='1s',kind='pause',nodes=1,for='1s'}]";
    run(dir, &format!("{common} --out old"), 0);
    copy_summary(dir, "old");

    for (options, code) in [
        ("", 0),
        ("--set node.sync_interval=4s", 1),
        ("--set fault.1.for=2s", 4),
        ("--set network.latency=0s", 4),
    ] {
        run(dir, &format!("{common} {options} --out new"), 0);
        copy_summary(dir, "new");
        for sides in ["old new", "old-summary new", "old new-summary", "old-summary new-summary"] {
            normalized_stdout(&mut raw_command(dir, &format!("diff {sides} --markdown")), code);
        }
    }

    let mut saved =
        raw_command(Path::new(REPOSITORY), "diff bench-results/compare bench-results/compare --markdown");
    assert!(normalized_stdout(&mut saved, 0).contains("detection-mean"));
}

/// A report abbreviates this many links to their number.
#[test]
fn another_latency_between_zones_is_not_comparable() {
    let directory = dir();
    let dir = directory.path();
    let matrix = "ms,a,b,c,d,e\na,1,X,X,X,X\nb,X,1,X,X,X\nc,X,X,1,X,X\nd,X,X,X,1,X\ne,X,X,X,X,1\n";
    for measure in ["run --runs 1", "load --max-rate 10"] {
        for ms in ["10", "80"] {
            fs::write(dir.join("zones.csv"), matrix.replace('X', ms)).expect("writable");
            let options = "--on sim --fidelity message -n 5 --value-size 16B --state-size 1kB \
                --set network.matrix=zones.csv";
            run(dir, &format!("{measure} {options} --out {ms}"), 0);
        }
        assert!(normalized_stdout(&mut command(dir, "diff 10 80"), 4).contains("network.between"));
    }
}

#[test]
#[ignore = "slow: simulates many runs"]
fn three_runs_show_a_regression_in_what_a_preset_measures() {
    let directory = dir();
    let dir = directory.path();
    for (options, slower, metric) in [
        ("--preset versions", "suspicion_mult=6", "detection-mean"),
        ("--preset churn --protocol memberlist -n 24 --rate 0", "gossip_interval=3s", "join-propagation-p50"),
        ("--preset join --protocol memberlist -n 24 --rate 0", "gossip_interval=3s", "boot"),
    ] {
        run(dir, &format!("run --on sim {options} --out old"), 0);
        run(dir, &format!("run --on sim {options} --set node.{slower} --out new"), 0);
        let text = normalized_stdout(&mut command(dir, "diff old new"), 1);
        assert!(text.contains(&format!("✗ {metric}")), "{text}");
    }
}
