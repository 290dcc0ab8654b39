//! `diff` with a baseline of an earlier method version.

use std::{fs, path::Path};

use serde_json::Value;
use tempfile::TempDir;

use crate::{
    common::Json,
    support::{normalized_stdout, output, raw_command, read_json},
};

/// Measures `new`, and saves the summary of `old_options` as a baseline of method 1.
fn with_baseline(options: &str, old_options: &str) -> TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (out, extra) in [("new", ""), ("old", old_options)] {
        let line = format!("run --on sim -d 5s --quiet --out {out} {options} {extra}");
        normalized_stdout(&mut raw_command(dir.path(), &line), 0);
    }

    let mut summary: Value = read_json(&dir.path().join("old/summary.json"));
    for row in summary["rows"].as_array_mut().expect("rows") {
        row["setup"]["method_version"] = 1.into();
        let conditions = row["conditions"].as_object_mut().expect("conditions");
        conditions.retain(|name, _| name != "revisions" && name != "is_default_fidelity");
    }
    fs::write(dir.path().join("old.json"), summary.to_string()).expect("writable");
    dir
}

fn diff(dir: &Path, options: &str, code: i32) -> String {
    normalized_stdout(&mut raw_command(dir, &format!("diff old.json new {options}")), code)
}

#[test]
fn only_redefined_metrics_are_left_out_and_named() {
    let dir = with_baseline("-n 10", "");
    let text = diff(dir.path(), "", 0);
    assert!(
        text.contains("No regression. detection-mean wasn't compared, because the baseline has an earlier"),
        "{text}"
    );

    let json = Json::parse(output(dir.path(), "diff old.json new --json").stdout);
    let compared: Vec<_> = json["diff"]["rows"].items().iter().map(|row| row["metric"].text()).collect();
    assert!(compared.contains(&"convergence-mean") && !compared.contains(&"detection-mean"), "{compared:?}");

    diff(dir.path(), "--threshold detection<=20s", 0);
    for options in ["--threshold detection<=+10%", "--only detection-mean"] {
        let text = diff(dir.path(), options, 4);
        assert!(text.contains("earlier definition") && text.contains("To renew the baseline"), "{text}");
    }
}

#[test]
fn percentiles_of_bandwidth_are_redefined_only_if_nodes_come_or_go() {
    for (options, code) in [("-n 10 --runs 1", 0), ("-n 10 --runs 1 --preset churn", 4)] {
        diff(with_baseline(options, "").path(), "--threshold bandwidth-p50<=+5%", code);
    }
}

#[test]
fn a_changed_model_or_default_fidelity_is_named_with_the_remedy() {
    for (options, old_options, reason) in [
        ("-n 5 --protocol memberlist", "", "the memberlist model changed in method 2"),
        ("-n 30 --sync rumor --rate 1", "--set phases.warm_up=5s", "the default warm-up changed in method 2"),
        ("-n 5 --protocol cassandra --loss 2%", "", "the TCP model changed in method 2"),
        (
            "-n 5 --sync delta-tree --loss 2%",
            "--fidelity message",
            "the default fidelity changed from message to quic",
        ),
    ] {
        let text = diff(with_baseline(options, old_options).path(), "", 4);
        assert!(text.contains(&format!("Not comparable: {reason}.")), "{text}");
        assert!(text.contains("To renew the baseline"), "{text}");
    }

    for options in [
        "--protocol memberlist --rate 0",
        "--protocol memberlist --set node.serf=true",
        "--protocol cassandra",
    ] {
        diff(with_baseline(&format!("-n 5 {options}"), "").path(), "", 0);
    }
}
