//! `rumormill epidemic`.

use std::fs;

use serde_json::json;

use crate::{
    common::Json,
    support::{assert_errors, assert_snapshot, output},
};

fn epidemic(options: &str) -> String {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let output = output(dir.path(), &format!("epidemic {options}"));
    assert!(output.status.success(), "{output:?}");
    assert_eq!(fs::read_dir(dir.path()).expect("readable").count(), 0, "nothing is saved");
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn push_pull_needs_the_rounds_of_the_exact_markov_chain() {
    let rows = Json::parse(epidemic("--nodes 2,1k --spread push-pull --json"));

    // Two nodes call each other in the first round, and both calls transfer the rumor.
    assert_eq!(rows[0], json!({ "nodes": 2, "rounds": 1.0, "residue": 0.0, "traffic": 1.0 }));
    let rounds = rows[1]["rounds"].number();
    assert!((rounds / 9.16 - 1.0).abs() < 0.02, "{rounds}");
}

#[test]
fn every_option_changes_the_result_and_nothing_else_does() {
    let run = |option| epidemic(&format!("--nodes 200 --stop feedback-coin --json {option}"));
    let base = run("");

    assert_eq!(run(""), base);
    for option in ["--fanout 2", "--spread pull", "--calls poisson", "-k 2", "--repetitions 9", "--seed 2"] {
        assert_ne!(run(option), base, "{option}");
    }
}

#[test]
fn the_table_shows_the_theory_where_there_is_one() {
    let options =
        ["--nodes 10,1k", "--nodes 1k --stop blind-coin -k 2", "--nodes 1k --spread pull --fanout 2"];
    assert_snapshot("epidemic", &options.map(epidemic).join("\n"));
}

#[test]
fn contradictory_options_are_rejected() {
    assert_errors(
        "epidemic",
        &[
            ("epidemic --nodes 1", "--nodes"),
            ("epidemic --nodes 10,000", "--nodes"),
            ("epidemic --nodes 11M", "--nodes"),
            ("epidemic --nodes 1k,5 --fanout 5", "--fanout"),
            ("epidemic --nodes 2M --fanout 1k", "--fanout"),
            ("epidemic -k 2", "--stop"),
            ("epidemic --stop soon", "blind-coin"),
            ("epidemic --repetitions 0", "--repetitions"),
        ],
    );
}
