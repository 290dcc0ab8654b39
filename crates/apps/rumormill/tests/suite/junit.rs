//! Thresholds in the files of a result, and as JUnit tests.

use std::fs;

use crate::support::{output, summary};

const THRESHOLDS: &str = "--threshold bandwidth<1B/s --threshold bandwidth<1GB/s --junit ci/junit.xml";

#[test]
fn a_failed_threshold_is_saved_and_fails_its_test() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let read = |file: &str| fs::read_to_string(home.path().join(file)).expect("it was written");
    let run = format!("run --on sim --nodes 6 --duration 3s {THRESHOLDS}");
    assert_eq!(output(home.path(), &format!("{run} --out one")).status.code(), Some(1));
    let passed =
        |out: &str| [0, 1].map(|index| summary(&home.path().join(out))["thresholds"][index]["passed"].take());
    assert_eq!(passed("one"), [false, true]);
    assert!(read("one/summary.md").contains("FAIL") && read("one/report.html").contains('✗'));
    let counts = || ["<testcase ", "<failure "].map(|tag| read("ci/junit.xml").matches(tag).count());
    assert_eq!(counts(), [2, 1]);

    assert_eq!(output(home.path(), &format!("{run} --repetitions 2 --out two")).status.code(), Some(1));
    assert_eq!(counts(), [2, 1], "thresholds judge the aggregate of both runs");
    assert_eq!(passed("two"), [false, true]);

    let load =
        "load --on sim --nodes 6 --max-rate 10 --duration 3s --threshold sustained>=20 --junit ci/junit.xml";
    assert_eq!(output(home.path(), load).status.code(), Some(1));
    assert_eq!(counts(), [2, 1]);

    assert_eq!(output(home.path(), "run --on sim --junit ci").status.code(), Some(2));
}
