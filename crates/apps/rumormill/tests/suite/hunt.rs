//! `hunt` ends with a find, clean, or undecided.

use std::{fs, path::Path};

use serde_json::Value;

use crate::support::{command, words};

/// No search of these tests needs this time.
const BUDGET: &str = "--budget 30m";

fn hunt(home: &Path, options: &str, code: i32) -> String {
    words(&mut command(home, &format!("hunt --quiet --out found {options}")), code)
}

#[test]
fn a_search_is_clean_only_after_its_whole_plan() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let search = "--protocol all-to-all --nodes 4 --faults slow --invariants agreement";
    let early = hunt(home.path(), &format!("{search} --budget 1ms"), 3);
    assert!(early.starts_with("Undecided.") && !early.contains("Nothing found"), "{early}");
    assert!(early.contains("random combinations") && early.contains("needs about --budget "), "{early}");
    let whole = hunt(home.path(), &format!("{search} {BUDGET}"), 0);
    assert!(whole.starts_with("Nothing found"), "{whole}");
}

#[test]
fn the_number_of_threads_does_not_change_the_find() {
    let find = |jobs: u32| {
        let home = tempfile::tempdir().expect("a temporary directory");
        hunt(home.path(), &format!("--protocol central --nodes 4 --faults crash {BUDGET} --jobs {jobs}"), 1)
    };
    assert_eq!(find(1), find(3));
}

/// memberlist has false positives after short outages, and stays split after longer ones.
#[test]
fn a_lasting_split_comes_before_a_short_false_positive_and_is_explained() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let options = "--protocol memberlist --nodes 5 --faults partition --invariants false-positives,agreement";
    let text = hunt(home.path(), &format!("{options} {BUDGET}"), 1);
    let (first, also) = text.split_once("Also: ").expect(&text);
    assert!(first.contains("live nodes lose each other for good"), "{text}");
    assert!(also.contains("declare a healthy node dead for about "), "{text}");
    let kept = fs::read_to_string(home.path().join("found/smallest/finding.json")).expect("a record");
    let kept: Value = serde_json::from_str(&kept).expect("JSON");
    assert_eq!([&kept["invariant"], &kept["anomaly"]["kind"]], ["agreement", "split"]);
    let explanation = words(&mut command(home.path(), "explain found/smallest"), 0);
    assert!(explanation.starts_with(&format!("n{} was up", kept["anomaly"]["node"])), "{explanation}");
}

/// A library whose nodes do nothing. `on_pause` is a command of its shell.
fn library(on_pause: &str) -> String {
    format!(
        r#"sh -c 'echo lacks dead; while read -r what time rest; do case $what in
            pause) {on_pause} ;;
            run) echo "at ${{frozen:-$time}}"; last=$time ;;
        esac; done'"#
    )
}

fn hunt_library(on_pause: &str) -> (String, String) {
    let home = tempfile::tempdir().expect("a temporary directory");
    let options = "hunt --quiet --out found --nodes 3 --faults pause --invariants false-positives,writes";
    let text = words(command(home.path(), options).arg("--library").arg(library(on_pause)), 1);
    (text, fs::read_to_string(home.path().join("found/smallest.toml")).expect("a scenario"))
}

#[test]
fn a_library_that_crashes_is_a_find() {
    let (text, scenario) = hunt_library("kill -FPE $$");
    assert!(
        text.starts_with("If one node stands still for 1 s, the library crashes (SIGFPE): 20 of 20"),
        "{text}"
    );
    assert!(scenario.contains(r#"kind = "pause""#), "{scenario}");
}

/// A busy machine can make one run look like a hang.
#[test]
fn a_hang_that_does_not_repeat_is_no_find() {
    let (text, _) = hunt_library("mkdir hung 2>/dev/null && frozen=$last");
    assert!(text.contains("the library kept running"), "{text}");
}

#[test]
fn a_library_that_hangs_twice_at_the_same_time_is_a_find() {
    let (text, _) = hunt_library("frozen=$last");
    assert!(text.starts_with("If one node stands still for 30 s, the library hangs."), "{text}");
}
