//! Any threshold makes lost data fail, and an earlier JUnit report never stands in for a failed command.

use std::{fs, path::Path};

use rumormill_results::{Status, SummaryKind, metric};
use tempfile::TempDir;

use crate::{
    measured::Measured,
    support::{command, normalized_stdout, output, summary},
};

/// foca doesn't repair the writes that a partition has kept from a node, and our own node does.
const SPLIT: &str = r#"
    on = "sim"
    cluster.nodes = 10
    fault = [{ at = "5s", kind = "partition", nodes = 3, for = "20s" }]"#;

fn dir() -> TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("split.toml"), SPLIT).expect("writable");
    dir
}

#[track_caller]
fn run(dir: &Path, options: &str, code: i32) -> String {
    let line = format!("run split.toml --quiet --overwrite --out out {options}");
    normalized_stdout(&mut command(dir, &line), code)
}

#[test]
fn undelivered_writes_fail_any_threshold_unless_they_have_their_own() {
    let directory = dir();
    let dir = directory.path();
    run(dir, "--protocol foca", 0);
    let lost = summary(&dir.join("out")).rows[0].count(metric::UNDELIVERED);
    assert!(lost > 0);

    let gated = "--protocol foca --threshold bandwidth<1MB/s --junit junit.xml";
    let failures = || fs::read_to_string(dir.join("junit.xml")).expect("saved").matches("<failure ").count();
    let text = run(dir, gated, 1);
    assert!(text.contains(&format!("✗ undelivered <= 0: {lost} (implied")), "{text}");
    assert_eq!(failures(), 1);
    assert!(normalized_stdout(&mut command(dir, "report out"), 0).contains("(implied"));

    run(dir, &format!("{gated} --threshold undelivered<{lost}"), 1);
    assert_eq!(failures(), 1);
    run(dir, &format!("{gated} --threshold undelivered<={lost}"), 0);
    assert_eq!(failures(), 0);
}

#[test]
fn a_selector_neither_hides_nor_allows_the_losses_of_another_row() {
    let directory = dir();
    let dir = directory.path();
    let both = "--protocol foca,rumormill";
    for threshold in ["bandwidth{variant=delta}<1MB/s", "undelivered{variant=delta}<=1000"] {
        run(dir, &format!("{both} --threshold {threshold}"), 1);
        let statuses: Vec<_> = summary(&dir.join("out")).rows.iter().map(|row| row.status).collect();
        assert_eq!(statuses, [Status::Fail, Status::Pass]);
    }
    run(dir, &format!("{both} --threshold undelivered{{variant=foca}}<=1000"), 0);
}

#[test]
fn diff_tolerates_old_losses_only_with_relative_thresholds() {
    let directory = dir();
    let dir = directory.path();
    run(dir, "--protocol foca", 0);
    fs::rename(dir.join("out"), dir.join("lossy")).expect("writable");
    run(dir, "--protocol memberlist", 0);

    for (arguments, code) in [
        ("lossy lossy --threshold bandwidth<=+10%", 0),
        ("lossy lossy --threshold bandwidth<1MB/s", 1),
        ("lossy lossy --threshold bandwidth<1MB/s --threshold undelivered<=+0%", 0),
        ("out lossy --only bandwidth --threshold bandwidth<=+900%", 1),
        ("out lossy --only false-positives", 1),
        ("out lossy --only false-positives --threshold undelivered<=1000", 0),
    ] {
        normalized_stdout(&mut command(dir, &format!("diff {arguments} --markdown")), code);
    }
}

#[test]
fn a_row_without_a_baseline_may_lose_nothing() {
    let directory = dir();
    let dir = directory.path();
    run(dir, "--sync delta,digest", 0);
    fs::rename(dir.join("out"), dir.join("old")).expect("writable");
    run(dir, "--sync delta,digest --protocol rumormill,foca", 0);

    for (options, code) in [
        ("", 1),
        ("--only bandwidth", 1),
        ("--threshold undelivered<=0", 1),
        ("--threshold undelivered<=+900%", 1),
        ("--threshold undelivered>=0", 1),
        ("--threshold undelivered{variant=delta}<=1000", 1),
        ("--threshold undelivered{variant=foca}<=1000", 0),
        ("--threshold undelivered<=1000 --threshold bandwidth{variant=foca}<1B/s", 1),
        ("--threshold undelivered<=1000 --threshold bandwidth{variant=foca}<=+10%", 4),
    ] {
        normalized_stdout(&mut command(dir, &format!("diff old out --markdown {options}")), code);
    }
}

#[test]
fn a_threshold_covers_a_row_that_lacks_a_swept_key_at_every_point() {
    let directory = dir();
    let dir = directory.path();
    run(dir, "--protocol rumormill,foca --fanout 1,2", 0);
    let across = "diff out --across variant=delta,foca --only undelivered";
    let text = normalized_stdout(&mut command(dir, across), 1);
    assert!(text.contains("Undelivered writes regressed from 0"), "{text}");
    normalized_stdout(&mut command(dir, &format!("{across} --threshold undelivered<=1000")), 0);
}

/// The loss is in a step of the search, rather than in the one at the sustained rate.
#[test]
fn a_load_test_without_a_baseline_may_lose_nothing_in_any_step_that_passed() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let load = "load --on sim -n 3 -d 3s --max-rate 10 --state-size 1kB --threshold convergence<1m -q";
    for (out, sync) in [("old", "delta"), ("new", "delta,digest")] {
        normalized_stdout(&mut command(dir, &format!("{load} --sync {sync} --out {out}")), 0);
    }
    normalized_stdout(&mut command(dir, "diff old new"), 0);

    let mut new = summary(&dir.join("new"));
    let mut tests = new.load_tests().to_vec();
    tests[1].errors.insert(metric::UNDELIVERED.name(), 1);
    new.kind = SummaryKind::Load(tests);
    fs::write(dir.join("lossy.json"), serde_json::to_vec(&new).expect("plain data")).expect("writable");
    let text = normalized_stdout(&mut command(dir, "diff old lossy.json"), 1);
    assert!(text.contains("1 undelivered write") && !text.contains("no lost writes"), "{text}");
}

#[test]
fn a_failed_threshold_outweighs_a_different_scenario() {
    let directory = dir();
    let dir = directory.path();
    run(dir, "--nodes 11", 0);
    fs::rename(dir.join("out"), dir.join("old")).expect("writable");
    run(dir, "", 0);
    for (threshold, code) in [("bandwidth<1MB/s", 4), ("bandwidth<1B/s", 1)] {
        let text =
            normalized_stdout(&mut command(dir, &format!("diff old out --threshold {threshold}")), code);
        assert!(text.contains("Not comparable"), "{text}");
    }
}

#[test]
fn a_count_of_errors_can_not_pass_if_no_row_could_have_had_any() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    for (options, threshold, code) in [
        ("--rate 0", "undelivered<=0", 1),
        ("--rate 0", "lost-writes<=0", 1),
        ("--rate 0,5", "undelivered<=0", 0),
        ("--rate 0,5", "undelivered{writes_per_second=0}<=0", 1),
        ("--rate 0", "bandwidth<1MB/s", 0),
        ("--set phases.crash_round=false", "undetected<=0", 1),
        ("--set phases.crash_round=true", "undetected<=0", 0),
    ] {
        for start in [&format!("run --on sim -n 5 -d 5s -q --overwrite --out out {options}"), "diff out out"]
        {
            let text =
                normalized_stdout(&mut command(dir, &format!("{start} --threshold {threshold}")), code);
            assert_eq!(text.contains("because nothing measured it"), code == 1, "{text}");
        }
    }
}

/// The writes are still queued at the end, so the bandwidth is a lower bound, but the link limits it too.
#[test]
fn run_and_diff_both_know_that_a_node_can_not_exceed_its_link() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let overloaded = "run --on sim -n 5 -d 10s --rate 20 --value-size 1kB --values random -q --out out \
        --set cluster.keys_per_node=200 --set network.rate=100kbit";
    for start in [overloaded, "diff out out"] {
        let text =
            normalized_stdout(&mut command(dir.path(), &format!("{start} --threshold bandwidth<=20kB/s")), 0);
        assert!(text.contains("✓ bandwidth<=20kB/s: > "), "{text}");
    }
}

#[test]
fn a_failed_command_removes_the_earlier_junit_report() {
    let directory = dir();
    let dir = directory.path();
    // The first library fails before it has declared anything, and the second in the run.
    fs::write(dir.join("early.sh"), "exit 1").expect("writable");
    fs::write(
        dir.join("late.sh"),
        "while read -r what time; do case $what in run) [ $time = 0 ] || exit 1; echo at 0;; esac; done",
    )
    .expect("writable");

    for (name, library) in [("run", "early"), ("run", "late"), ("load", "late")] {
        run(dir, "--rate 0 --threshold bandwidth<1MB/s --junit junit.xml", 0);
        assert_eq!(output(dir, "run --nodes none --junit junit.xml").status.code(), Some(2));
        assert!(output(dir, "run --on sim --dry-run --junit junit.xml").status.success());
        assert!(dir.join("junit.xml").exists(), "bad input and a dry run destroy nothing");

        let mut failing = command(dir, &format!("{name} --nodes 3 --junit junit.xml --library"));
        normalized_stdout(failing.arg(format!("sh {library}.sh")), 5);
        assert!(!dir.join("junit.xml").exists(), "{name} {library}");
    }
}
