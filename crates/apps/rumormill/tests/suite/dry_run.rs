//! `--dry-run`.

use std::{fs, path::Path};

use rumormill_results::{Unit, metric};

use crate::{
    measured::Measured,
    support::{command, raw_command, summary},
};

/// The exit code and output of a dry run, which must leave no trace.
fn dry_run(line: &str) -> (Option<i32>, String) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let recipe = "version = 'touch RAN'\nstart = 'touch RAN'\nready = 'up'";
    fs::write(dir.path().join("recipe.toml"), recipe).expect("writable");

    let output = raw_command(dir.path(), line).arg("--dry-run").output().expect("the binary runs");
    assert_eq!(fs::read_dir(dir.path()).expect("readable").count(), 1, "`{line}` created files");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn fact<'a>(text: &'a str, label: &str) -> &'a str {
    text.lines()
        .find_map(|line| line.strip_prefix(label))
        .unwrap_or_else(|| panic!("no {label} in {text}"))
        .trim()
}

#[test]
fn every_backend_shows_its_runs_and_needs_and_starts_nothing() {
    let mut cases = vec![
        ("run -n 20", "3 runs", "20 per run"),
        ("run -n 20 --processes 2 --force", "1 run", "20 per run"),
        ("compare -n 10,30 --repetitions 2 --out out --junit junit.xml", "16 runs", "30 per run"),
        ("compare --on sim -n 400", "4 runs", "0 per run"),
        ("run --library >RAN", "3 runs", "0 per run"),
        ("run -n 200 --hosts a,b", "1 run", "per host"),
        ("load -n 5,10 --force --junit junit.xml", "2 load tests", "10 per run"),
    ];
    if cfg!(all(feature = "programs", target_os = "linux")) {
        cases.push(("run --program recipe.toml -n 3", "1 run", "0 per run"));
    }

    for (line, runs, ports) in cases {
        let (code, text) = dry_run(line);
        assert_eq!(code, Some(0), "{line}: {text}");
        assert!(fact(&text, "runs").starts_with(runs), "{line}: {text}");
        assert!(fact(&text, "ports").ends_with(ports), "{line}: {text}");
    }
}

#[test]
fn the_conditions_are_those_of_the_result() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = "run --preset crash --on sim -n 10 --rate 2 --set network.loss=1% --set node.neighbors=4";
    let result = raw_command(dir.path(), line).output().expect("the binary runs");
    let result = String::from_utf8_lossy(&result.stdout).replace("\n          ", " ");

    let (_, planned) = dry_run(line);
    for label in ["cluster", "network", "workload", "events", "settings"] {
        // Only the result knows what zstd saved.
        assert_eq!(Some(fact(&planned, label)), fact(&result, label).split("; zstd").next());
    }
}

#[test]
fn the_memory_estimate_matches_the_saved_runs_of_large_clusters() {
    let saved = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../bench-results");
    for (result, options) in [
        ("real-10000", "--nodes 10k"),
        ("real-10000-per-node", "--nodes 10k --rate 1/min/node -d 10s"),
        ("sim-100000/delta", "--on sim --nodes 100k -d 10s"),
    ] {
        let peak_bytes = summary(&saved.join(result)).rows[0].number(metric::HARNESS_MEMORY);

        // The needs are printed whether or not this machine can meet them.
        let (_, text) = dry_run(&format!("run {options}"));
        let estimate = fact(&text, "memory").trim_start_matches("about ").trim_end_matches(" per run");
        let ratio = Unit::Bytes.parse(estimate).expect("a size") / peak_bytes;
        assert!((0.7..1.3).contains(&ratio), "{estimate} for {peak_bytes} B");
    }
}

#[test]
fn only_huge_full_state_runs_get_a_warning_about_their_cost() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (options, warns) in
        [("100k --sync full", true), ("100k --sync digest", false), ("10k --sync full", false)]
    {
        let line = format!("run --on sim --force --dry-run --nodes {options}");
        let output = command(dir.path(), &line).output().expect("the binary starts");
        let text = [output.stdout, output.stderr].concat();
        assert_eq!(String::from_utf8_lossy(&text).contains("hours"), warns, "{options}");
    }
}

#[test]
fn a_cluster_that_cannot_fit_is_described_and_rejected() {
    let (code, text) = dry_run("run --nodes 100k --sync full --clock real");
    assert_eq!(code, Some(2), "{text}");
    assert_eq!(fact(&text, "ports"), "100,000 per run");
}

#[test]
fn an_output_directory_that_the_run_would_refuse_is_rejected() {
    let out = tempfile::tempdir().expect("a temporary directory");
    fs::write(out.path().join("notes"), "").expect("writable");
    for command in ["run", "load"] {
        assert_eq!(dry_run(&format!("{command} --on sim --out {}", out.path().display())).0, Some(2));
    }
}
