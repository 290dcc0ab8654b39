//! Strategies, protocols and backends as axes of one matrix, over one default scenario.

use std::{fs, path::Path};

use rumormill_results::Summary;
use serde_json::json;

use crate::{
    common::Warnings,
    measured::Simulated,
    support::{command, error_message, normalized_stdout, output, summary},
};

fn measure(dir: &Path, arguments: &str) -> Summary {
    normalized_stdout(&mut command(dir, &format!("{arguments} -n 5 -d 2s -q --overwrite --out out")), 0);
    summary(&dir.join("out"))
}

fn variants(summary: &Summary) -> Vec<&str> {
    summary.rows.iter().map(|row| row.variant.as_str()).collect()
}

fn event_hashes(summary: &Summary) -> Vec<&str> {
    summary.runs.iter().map(Simulated::event_hash).collect()
}

fn printed(file: &str, arguments: &str) -> toml::Table {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("file.toml"), file).expect("writable");
    let printed = output(dir.path(), &format!("{arguments} --print"));
    assert!(printed.status.success(), "{printed:?}");
    toml::from_slice(&printed.stdout).expect("TOML")
}

#[test]
fn an_axis_collapses_for_a_protocol_that_lacks_its_key() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    let compared = measure(dir, "compare --protocol rumormill,foca --sync full,delta --on sim");
    assert_eq!(variants(&compared), ["full", "delta", "foca"]);

    let swept = measure(dir, "run --protocol foca,rumormill --sync delta --set node.fanout=1,2 --on sim");
    let points: Vec<_> = swept.rows.iter().map(|row| &row.point).collect();
    assert_eq!(json!(points), json!([{}, {"node.fanout": 1}, {"node.fanout": 2}]));
    assert_eq!(swept.runs[0].event_hash(), compared.runs[2].event_hash());
    assert_eq!(swept.runs[1].event_hash(), compared.runs[1].event_hash());
    assert!(!swept.warns("settings-without-effect"));

    let csv = fs::read_to_string(dir.join("out/summary.csv")).expect("it was saved");
    let labels: Vec<_> = csv.lines().map(|line| Vec::from_iter(line.split(',').take(2)).join(",")).collect();
    assert_eq!(labels, ["node.fanout,variant", ",foca", "1,delta", "2,delta"]);

    let repeated = measure(dir, "run out/scenario.toml");
    assert_eq!(event_hashes(&repeated), event_hashes(&swept));
}

#[test]
fn each_strategy_is_compared_across_backends() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let summary = measure(dir.path(), "compare --on sim,local --sync digest,delta");
    assert_eq!(variants(&summary), ["digest", "delta", "digest", "delta"]);
    assert_eq!(summary.rows[1].differences[0].reference, "delta on=local");
}

#[test]
fn compare_adds_strategies_unless_the_user_chose_what_to_compare() {
    let strategies = |file, options| {
        let scenario = printed(file, &format!("compare file.toml {options}"));
        scenario.get("matrix").and_then(|matrix| Some(matrix.get("node.sync")?.as_array()?.len()))
    };

    assert_eq!(strategies("", "--on sim --nodes 5,10"), Some(4));
    let complete = printed("", "run").to_string();
    assert_eq!(strategies(&complete, ""), Some(4));
    assert_eq!(strategies("node.sync = 'full'", ""), None);
    for options in ["--sync delta", "--protocol rumormill", "--library true", "--on sim,local"] {
        assert_eq!(strategies("", options), None, "{options}");
    }
}

#[test]
fn a_file_changes_only_the_keys_that_it_names() {
    assert_eq!(printed("", "run file.toml"), printed("", "run"));
    assert_eq!(printed("", "run --workload services"), printed("", "run"));
    assert_eq!(printed("workload.writes_per_second = 1", "run file.toml"), printed("", "run --rate 1"));

    let fixed = printed("write = [{ at = '1s' }]", "run file.toml");
    assert_eq!(fixed["workload"]["writes_per_second"].as_float(), Some(0.0));
    assert_eq!(fixed["phases"]["crash_round"].as_bool(), Some(true));
}

#[test]
fn a_sweep_needs_a_case_that_reads_its_key() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dry_run = |arguments: &str| output(dir.path(), &format!("{arguments} --on sim --dry-run"));

    for (arguments, hint) in [
        ("run --sync delta-tree --interval 250ms,1s", "full, digest, delta, delta-push, merkle and iblt"),
        ("load --sync delta --set node.children=2,4", "--sync delta-tree"),
        ("run --set network.loss_burst=1,4", "keys network.loss_burst"),
        ("run --protocol foca --state-size 1kB,2kB", "keys cluster.state_bytes"),
    ] {
        let message = error_message(&dry_run(arguments));
        assert!(message.contains(hint), "{arguments}: {message}");
    }

    for arguments in [
        "compare --set node.sync_interval=250ms,1s",
        "run --set network.loss=0,1% --set network.loss_burst=1,4",
    ] {
        assert!(dry_run(arguments).status.success(), "{arguments}");
    }
}

#[test]
fn a_collapsed_row_does_not_escape_the_gates() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let code = |arguments: &str| output(directory.path(), arguments).status.code();
    let sweep = "run --on sim -n 8 -d 5s --repetitions 3 --sync delta --set node.fanout=1,2";
    let gate = "--threshold undelivered{fanout=2}<=0";

    // foca's broadcasts can't keep up with the default workload.
    assert_eq!(code(&format!("{sweep} {gate} --protocol rumormill,foca --out both")), Some(1));
    assert_eq!(code(&format!("{sweep} {gate} --out alone")), Some(0));
    assert_eq!(
        code(&format!("{sweep} --protocol rumormill,foca --threshold undelivered{{fanout=3}}<=0")),
        Some(2)
    );

    assert_eq!(code("diff both both"), Some(0));
    assert_eq!(code("diff both alone"), Some(1));
    assert_eq!(code("diff both --across protocol=rumormill,foca --threshold undelivered<=0"), Some(1));
    assert_eq!(code("hunt both/scenario.toml"), Some(2));
}

#[test]
fn one_choice_never_overrides_another() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for options in [
        "--protocol rumormill,foca --set protocol=central",
        "--state-size 1kB,2kB --set cluster.keys_per_node=1,4",
    ] {
        let message = error_message(&output(dir.path(), &format!("run {options} --print")));
        assert!(message.contains("cannot be used with"), "{options}: {message}");
    }
}
