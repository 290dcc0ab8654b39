//! Threshold outcomes in result files and JUnit reports.

use std::fs;

use crate::support::{output, summary};

const THRESHOLDS: &str = "--threshold bandwidth<1B/s --threshold bandwidth<1GB/s --junit ci/junit.xml";

#[test]
fn a_failed_threshold_is_saved_and_fails_its_test() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let read = |file: &str| fs::read_to_string(dir.path().join(file)).expect("it was written");
    let run = format!("run --on sim --nodes 6 --duration 3s {THRESHOLDS}");
    assert_eq!(output(dir.path(), &format!("{run} --out one")).status.code(), Some(1));
    let passed = |out: &str| [0, 1].map(|index| summary(&dir.path().join(out)).thresholds[index].passed);
    assert_eq!(passed("one"), [false, true]);
    assert!(read("one/summary.md").contains("FAIL"));
    assert!(read("one/report.html").contains('✗'));
    let counts = || ["<testcase ", "<failure "].map(|tag| read("ci/junit.xml").matches(tag).count());
    assert_eq!(counts(), [2, 1]);

    assert_eq!(output(dir.path(), &format!("{run} --repetitions 2 --out two")).status.code(), Some(1));
    assert_eq!(counts(), [2, 1], "thresholds apply to the aggregate of both runs");
    assert_eq!(passed("two"), [false, true]);

    let load =
        "load --on sim --nodes 6 --max-rate 10 --duration 3s --threshold sustained>=20 --junit ci/junit.xml";
    assert_eq!(output(dir.path(), load).status.code(), Some(1));
    assert_eq!(counts(), [2, 1]);

    assert_eq!(output(dir.path(), "run --on sim --junit ci").status.code(), Some(2));
}
