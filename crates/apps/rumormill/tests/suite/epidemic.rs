//! Epidemic scenarios on the command line: metrics, files and error messages.

use std::{fs, path::Path, process::Output};

use serde_json::Value;

use crate::support::{self, run_directory};

fn run(dir: &Path, options: &str) -> Output {
    support::output(dir, &format!("run {options} --quiet"))
}

fn measured(dir: &Path, options: &str) -> Value {
    let output = run(dir, &format!("--preset epidemic --nodes 1000 --overwrite --out out {options}"));
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    support::result(&dir.join("out"))
}

fn number(value: &Value) -> f64 {
    value.as_f64().expect("a number")
}

#[test]
fn push_and_push_pull_match_the_exact_markov_chain() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (spread, exactly) in [("push", 18.038), ("push-pull", 9.151)] {
        let options = format!("--set spread={spread} --set repetitions=400");
        let result = measured(dir.path(), &options);
        assert_eq!(result["verdict"]["status"], "valid");

        let epidemic = &result["epidemic"];
        assert_eq!(epidemic["repetitions"], 400);
        let rounds = &epidemic["rounds_to_100"];
        let off = (number(&rounds["mean"]) - exactly).abs();
        assert!(off < 4.0 * number(&rounds["standard_error"]), "{spread}: {rounds}");
        assert!((number(&epidemic["theory"]["rounds_to_100"]) - exactly).abs() < 0.2);
        assert_eq!(number(&epidemic["residue"]), 0.0);
        assert_eq!(epidemic["copies_per_node"], epidemic["traffic"]);
        assert_eq!(result.get("variants"), None, "there is no cluster to measure");

        // The mean time is the sum of the uninformed fraction over all rounds. The source does not count.
        let curve: Vec<_> =
            epidemic["known_by_round"].as_array().expect("a list").iter().map(number).collect();
        let mean = curve.iter().map(|known| 1.0 - known).sum::<f64>() * 1_000.0 / 999.0;
        assert!((mean - number(&epidemic["rounds_to_learn"]["mean"])).abs() < 1e-9, "{mean}");

        let table = fs::read_to_string(run_directory(&dir.path().join("out")).join("rounds.csv"))
            .expect("it is written");
        assert_eq!(table.lines().count(), 1 + curve.len());
    }
}

#[test]
fn rumor_mongering_reports_its_residue() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let options = "--set stop=feedback-counter --set k=2 --set repetitions=300";
    let result = measured(dir.path(), options);
    let epidemic = &result["epidemic"];
    let residue = number(&epidemic["residue"]);
    assert!((residue - 0.037).abs() < 0.003, "{residue}");
    assert!((number(&epidemic["traffic"]) - 3.3).abs() < 0.06);
    assert!((number(&epidemic["theory"]["residue_predicted_from_traffic"]) - residue).abs() < 0.003);
    assert_eq!(epidemic["rounds_to_50"]["reached"], 300);
    assert_eq!(epidemic["rounds_to_100"]["reached"], 0);
}

#[test]
fn the_same_seed_and_the_saved_scenario_repeat_the_result() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let result = |options: &str, out: &str| {
        let output = run(dir.path(), &format!("{options} --out {out}"));
        assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
        fs::read(run_directory(&dir.path().join(out)).join("result.json")).expect("the result is saved")
    };

    let options =
        "--preset epidemic --nodes 500 --set calls=periodic --set stop=blind-coin --set k=3 --seed 4";
    let first = result(options, "first");
    assert_eq!(first, result(options, "again"));
    assert_eq!(first, result("first/scenario.toml", "file"));
    assert_ne!(first, result(&options.replace("--seed 4", "--seed 5"), "other"));
}

#[test]
fn options_for_clusters_are_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (options, part) in [
        ("--preset epidemic --on local", "--on local"),
        ("--preset epidemic --on sim --fidelity quic", "fidelity"),
        ("--preset epidemic --protocol central", "protocol"),
        ("--preset epidemic --seconds 5", "phases.measure"),
        ("--preset epidemic --nodes 10 --set fanout=10", "fanout"),
        ("--preset idle --set fanout=2", "fanout"),
    ] {
        let message = support::error_message(&run(dir.path(), options));
        assert!(message.contains(part), "{options}: {message}");
    }

    let printed = run(dir.path(), "--preset epidemic --on sim --print");
    assert!(String::from_utf8_lossy(&printed.stdout).contains("spread = \"push\""));
}
