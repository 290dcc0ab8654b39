//! The limits of --threshold in the files of a result, and as JUnit tests.

use std::fs;

use serde_json::{Value, json};

use crate::support::output;

const LIMITS: &str = "--threshold bandwidth<1B/s --threshold bandwidth<1GB/s --junit ci/limits.xml";

#[test]
fn a_broken_limit_stands_in_the_result_and_fails_its_test() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let read = |file: &str| fs::read_to_string(home.path().join(file)).expect("it was written");
    let run = format!("run --on sim --nodes 6 --duration 3s {LIMITS}");
    assert_eq!(output(home.path(), &format!("{run} --out one")).status.code(), Some(1));
    let result: Value = serde_json::from_str(&read("one/result.json")).expect("a result");
    let limits = &result["variants"][0]["limits"];
    assert_eq!(
        (&limits[0]["kept"], &limits[1]),
        (&json!(false), &json!({ "limit": "bandwidth<1GB/s", "kept": true }))
    );
    assert!(read("one/result.md").contains("Limits: **broken**") && read("one/report.html").contains('✗'));
    let counts = || ["<testcase ", "<failure "].map(|tag| read("ci/limits.xml").matches(tag).count());
    assert_eq!(counts(), [2, 1]);

    assert_eq!(output(home.path(), &format!("{run} --repetitions 2 --out two")).status.code(), Some(1));
    assert_eq!(counts(), [4, 2]);
    assert!(read("two/r02/result.json").contains("\"kept\": false"));

    let load =
        "load --on sim --nodes 6 --max-rate 10 --duration 3s --threshold sustained>=20 --junit ci/limits.xml";
    assert_eq!(output(home.path(), load).status.code(), Some(1));
    assert_eq!(counts(), [2, 1]);

    assert_eq!(output(home.path(), "run --on sim --junit ci").status.code(), Some(2));
}
