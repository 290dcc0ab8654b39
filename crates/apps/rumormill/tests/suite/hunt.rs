//! Tests `rumormill hunt`, which searches for the smallest fault that breaks a cluster. A search finds one,
//! finds none (clean), or is undecided.

use std::{fs, path::Path};

use expect_test::expect;
use serde_json::Value;

use crate::{
    common::Json,
    support::{command, mask_numbers, normalized_stdout},
};

/// Far more time than any of these searches needs.
const BUDGET: &str = "--budget 30m";

fn hunt(dir: &Path, options: &str, code: i32) -> Json {
    let json =
        normalized_stdout(&mut command(dir, &format!("hunt --quiet --json --out found {options}")), code);
    Json::parse(json)
}

fn hunt_text(dir: &Path, options: &str, code: i32) -> String {
    normalized_stdout(&mut command(dir, &format!("hunt --quiet --out text {options}")), code)
}

#[test]
#[ignore = "slow: runs two whole searches"]
fn search_is_clean_only_if_all_planned_runs_finish() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let search = "--protocol all-to-all --nodes 3 --faults slow --invariants agreement";
    let early = hunt(dir.path(), &format!("{search} --budget 1ms"), 3);
    assert_eq!(early["verdict"], "undecided");
    assert!(!early["untried"][0].text().is_empty(), "{early:#}");
    assert!(early["needed_seconds"].number() >= 0.0, "{early:#}");

    let whole = hunt(dir.path(), &format!("{search} {BUDGET}"), 0);
    assert_eq!(whole["verdict"], "clean");
    assert_eq!(whole["untried"], Value::Null);

    // The rest of this text depends on how far the search got.
    let early = hunt_text(dir.path(), &format!("{search} --budget 1ms"), 3);
    expect!["Undecided."].assert_eq(early.split(' ').next().expect("a word"));
    assert!(early.contains("--budget "), "{early}");

    let whole = hunt_text(dir.path(), &format!("{search} {BUDGET}"), 0);
    expect![[r#"
        The search completed and found no violations. In all runs, the cluster healed. Tested: # runs with #
        distinct faults (slow) lasting up to # s. Each run had at most # of them, affecting up to # nodes.
    "#]]
    .assert_eq(&mask_numbers(&whole));
}

#[test]
#[ignore = "slow: runs two whole searches"]
fn the_number_of_threads_does_not_change_the_finding() {
    let find = |jobs: u32| {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let search = format!("--protocol central --nodes 4 --faults crash {BUDGET} --jobs {jobs}");
        normalized_stdout(&mut command(dir.path(), &format!("hunt --quiet --out found {search}")), 1)
    };
    assert_eq!(find(1), find(3));
}

/// memberlist has false positives after short outages, and stays split after longer ones.
#[test]
#[ignore = "slow: runs two whole searches"]
fn permanent_split_outranks_false_positive_and_is_explained() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let options = "--protocol memberlist --nodes 5 --faults partition --invariants false-positives,agreement";
    let report = hunt(dir.path(), &format!("{options} {BUDGET}"), 1);
    assert_eq!(
        [0, 1].map(|index| report["findings"][index]["invariant"].text()),
        ["agreement", "false-positives"]
    );

    let text = hunt_text(dir.path(), &format!("{options} {BUDGET}"), 1);
    expect![[r#"
        If one node is offline for # s, the cluster stays split permanently # of # seeds). duration # s # s
        # s # s # s # s # s of # seeds # # # # # # # The same happens if one node cannot send for # s, or if
        one node cannot receive for # s. Also: If one node is offline for # s, healthy nodes declare a
        healthy node dead for about # ms # of # seeds). Tested: # runs with # distinct faults (partition)
        lasting up to # min. Each run had at most # of them, affecting up to # nodes. In the saved run: #
        was up, but # live nodes such as # considered it dead until the end. Rerun: rumormill run
        text/smallest.toml Timeline: text/smallest/report.html
    "#]]
    .assert_eq(&mask_numbers(&text));

    for file in ["report.html", "events.csv"] {
        assert!(dir.path().join("found/smallest").join(file).exists(), "{file}");
    }
}

/// A library whose nodes do nothing except run the shell command `on_pause` when paused.
fn library(on_pause: &str) -> String {
    format!(
        r#"sh -c 'echo lacks dead; while read -r what time rest; do case $what in
            pause) {on_pause} ;;
            run) echo "at ${{frozen:-$time}}"; last=$time ;;
        esac; done'"#
    )
}

fn hunt_library(on_pause: &str) -> (Json, String) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let options =
        "hunt --quiet --json --out found --nodes 3 --faults pause --invariants false-positives,writes";
    let text = normalized_stdout(command(dir.path(), options).arg("--library").arg(library(on_pause)), 1);
    let scenario = fs::read_to_string(dir.path().join("found/smallest.toml")).expect("a scenario");
    (Json::parse(text), scenario)
}

#[test]
#[ignore = "slow: runs a whole search"]
fn a_library_that_crashes_is_a_finding() {
    let (report, scenario) = hunt_library("kill -FPE $$");
    let finding = &report["findings"][0];
    assert_eq!(finding["invariant"], "library");
    expect!["If one node pauses for 1 s, the library crashes (SIGFPE) (20 of 20 seeds)."]
        .assert_eq(finding["description"].text());
    assert!(scenario.contains(r#"kind = "pause""#), "{scenario}");
}

/// A busy machine can make one run look like a hang.
#[test]
#[ignore = "slow: runs a whole search"]
fn a_hang_that_does_not_repeat_is_not_a_finding() {
    let (report, _) = hunt_library("mkdir hung 2>/dev/null && frozen=$last");
    assert!(report["held_invariants"].items().iter().any(|name| name.text() == "library"), "{report:#}");
}

#[test]
fn a_library_that_hangs_twice_at_the_same_time_is_a_finding() {
    let (report, _) = hunt_library("frozen=$last");
    let finding = &report["findings"][0];
    assert_eq!(finding["invariant"], "library");
    expect!["If one node pauses for 30 s, the library hangs."].assert_eq(finding["description"].text());
}
