//! The results in `bench-results/` still describe the program. If one doesn't, run
//! `scripts/regenerate-results.sh NAME`.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::Mutex,
    thread,
};

use rumormill_results::{Conditions, Row, Run, RunEntry, Status, Summary, metric};
use rumormill_scenario::BackendKind;

use crate::{
    measured::{Measured, Simulated},
    support::{REPOSITORY, raw_command, read_json, summary},
};

const MAX_NODES: u64 = 1_000;

#[test]
#[ignore = "slow: simulates up to 1,000 nodes"]
fn the_smallest_cluster_of_each_simulated_variant_repeats() {
    let mut replays = Vec::new();
    for directory in directories_with(&["summary.json", "scenario.toml"]) {
        let saved = summary(&directory);
        let file = fs::read_to_string(directory.join("scenario.toml")).expect("readable");
        let mut scenario: toml::Table = file.parse().expect("TOML");
        let has_strategies = scenario.remove("matrix").is_some_and(|axes| axes.get("node.sync").is_some());

        for row in smallest_rows(&saved) {
            let is_in_row = |run: &&RunEntry| run.variant == row.variant && run.point == row.point;
            let run = saved.runs.iter().find(is_in_row).expect("a run");

            let fidelity = conditions(row).fidelity.as_deref().expect("a simulation has a fidelity");
            let mut options = vec![format!("--seed={}", run.seed), format!("--fidelity={fidelity}")];
            for (key, value) in run.point.pairs() {
                options.push(format!("--set={key}={value}"));
            }
            if has_strategies {
                options.push(format!("--sync={}", row.variant));
            }
            replays.push((directory.clone(), scenario.to_string(), options, run.clone()));
        }
    }

    let replays = Mutex::new(replays);
    let next = || replays.lock().expect("not poisoned").pop();
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some((directory, scenario, options, run)) = next() {
                    assert_repeats(&directory, &scenario, &options, &run);
                }
            });
        }
    });
}

#[test]
#[ignore = "slow: simulates up to 1,000 nodes"]
fn single_simulations_repeat() {
    for directory in directories_with(&["result.json"]) {
        let saved: Run = read_json(&directory.join("result.json"));
        if is_small_simulation(&saved.conditions) && saved.labels.protocol != "library" {
            assert_repeats(&directory, &saved.origin.scenario_toml, &[], &saved);
        }
    }
}

#[test]
#[ignore = "slow: runs the default comparison on real nodes"]
fn the_comparison_in_the_readme_repeats() {
    // Stepped runs usually repeat exactly, but real sockets don't guarantee it.
    const TOLERANCE: f64 = 0.005;

    let dir = tempfile::tempdir().expect("a temporary directory");
    let saved = summary(&Path::new(REPOSITORY).join("bench-results/compare"));
    let measured = measure(dir.path(), "compare", &[]);
    assert_eq!(measured.status, Status::Ok);

    for (index, old) in saved.rows.iter().enumerate() {
        for metric in [metric::BANDWIDTH, metric::CONVERGENCE, metric::CONVERGENCE_P99, metric::DETECTION] {
            let ratio = measured.rows[index].number(metric) / old.number(metric);
            assert!((ratio - 1.0).abs() <= TOLERANCE, "{metric} of {} changed by {ratio}", old.variant);
        }
    }
}

pub(crate) fn directories_with(files: &[&str]) -> Vec<PathBuf> {
    let mut pending = vec![Path::new(REPOSITORY).join("bench-results")];
    let mut found = Vec::new();
    while let Some(directory) = pending.pop() {
        pending.extend(fs::read_dir(&directory).into_iter().flatten().flatten().map(|entry| entry.path()));
        if files.iter().all(|file| directory.join(file).exists()) {
            found.push(directory);
        }
    }
    assert!(!found.is_empty(), "no saved result has {files:?}");
    found
}

fn conditions(row: &Row) -> &Conditions {
    row.conditions.as_ref().expect("a saved row has run")
}

fn is_small_simulation(conditions: &Conditions) -> bool {
    conditions.backend == BackendKind::Sim && conditions.nodes <= MAX_NODES
}

fn smallest_rows(summary: &Summary) -> Vec<&Row> {
    let mut rows: Vec<_> = summary.rows.iter().collect();
    rows.sort_by_key(|row| conditions(row).nodes);

    let mut variants = BTreeSet::new();
    rows.retain(|row| is_small_simulation(conditions(row)) && variants.insert(&row.variant));
    rows
}

fn assert_repeats(directory: &Path, scenario: &str, options: &[String], saved: &(impl Measured + Simulated)) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("scenario.toml"), scenario).expect("writable");
    let run = &measure(dir.path(), "run scenario.toml --on sim --repetitions 1", options).runs[0];

    assert_eq!(run.event_hash(), saved.event_hash(), "{} {options:?}", directory.display());
    let ratio = run.number(metric::BANDWIDTH) / saved.number(metric::BANDWIDTH);
    assert!((ratio - 1.0).abs() < 1e-9, "{} {options:?}: bandwidth changed by {ratio}", directory.display());
}

fn measure(dir: &Path, arguments: &str, options: &[String]) -> Summary {
    let output =
        raw_command(dir, arguments).args(options).args(["-q", "--out=out"]).output().expect("it runs");
    assert!(matches!(output.status.code(), Some(0 | 1)), "{options:?}: {output:?}");
    summary(&dir.join("out"))
}
