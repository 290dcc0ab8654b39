//! A sweep's files, and resuming it after a kill.

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use rumormill_results::{Run, RunEntry, Status, Summary, VerdictStatus, metric};

use crate::{
    measured::{Measured, Simulated},
    process::{ChildGuard, clean_command},
    support::{binary, command, output, raw_command, read_json, summary},
};

const FILE: &str = r#"
name = "many"
repetitions = 2
[workload]
writes_per_second = 2.0
[phases]
warm_up = "1s"
measure = "4s"
[matrix]
nodes = [10, 20]
"node.sync" = ["rumor", "digest"]
"#;

/// The contents of each `result.json`, keyed by run directory.
fn results(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let summary = summary(&dir.join("out"));
    let runs = &summary.runs;
    assert_eq!(runs.len(), 8);
    let read = |run: &RunEntry| {
        let directory = run.directory.clone();
        Some((directory.clone(), fs::read(dir.join("out").join(directory).join("result.json")).ok()?))
    };
    runs.iter().filter_map(read).collect()
}

#[test]
fn each_row_has_its_own_results_and_repetitions_alternate() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    fs::write(dir.join("many.toml"), FILE).expect("writable");
    let run = output(dir, "run many.toml --on sim --out out --json --quiet");
    assert_eq!(run.status.code(), Some(0), "{}", String::from_utf8_lossy(&run.stderr));

    let summary: Summary = serde_json::from_slice(&run.stdout).expect("the summary and nothing else");

    let runs = &summary.runs;
    let rows: Vec<_> =
        runs.iter().map(|run| (run.variant.as_str(), run.point.value("cluster.nodes"))).collect();
    assert_eq!(rows[..4], rows[4..], "A B C D, A B C D");
    assert_eq!(rows[1], ("digest", "10".to_owned()));
    let seeds: Vec<_> = runs.iter().map(|run| run.seed).collect();
    assert!(seeds[..4].iter().all(|seed| *seed == 1));
    assert!(seeds[4..].iter().all(|seed| *seed == seeds[4] && *seed != 1));

    for run in runs {
        let path = dir.join("out").join(&run.directory);
        let result: Run = read_json(&path.join("result.json"));
        assert_eq!(result.seed, run.seed);
        assert_eq!(result.conditions.nodes.to_string(), run.point.value("cluster.nodes"));

        let own = path.join("scenario.toml");
        let again = format!("run {} --on sim --json --quiet --out again --overwrite", own.display());
        let again: Summary = serde_json::from_slice(&output(dir, &again).stdout).expect("a result");
        assert_eq!(again.runs[0].event_hash(), result.event_hash(), "the run repeats");
    }
    assert_eq!(summary.status, Status::Ok);

    check_the_summary_files(dir, runs);

    let one_by_one = output(dir, "run many.toml --on sim --out one --json --quiet --jobs 1");
    assert_eq!(one_by_one.status.code(), Some(0), "{}", String::from_utf8_lossy(&one_by_one.stderr));
    assert_eq!(
        metrics(&dir.join("one")),
        metrics(&dir.join("out")),
        "simultaneous runs give the same metrics"
    );

    let noted = &runs[0].directory;
    let whole = &runs[3].directory;
    fs::write(dir.join("out").join(noted).join("notes"), "mine").expect("writable");
    let single = output(dir, "run --preset idle --nodes 10 --seconds 2 --on sim --out out --overwrite");
    assert_eq!(single.status.code(), Some(0), "{}", String::from_utf8_lossy(&single.stderr));
    let there = |name: &str| dir.join("out").join(name).exists();
    assert!(there("delta-r1/result.json"), "other files remain");
    assert!(there(&format!("{noted}/notes")), "other files remain");
    let left = ["histograms/rumor-nodes=10.hlog", whole, &format!("{noted}/result.json")];
    assert!(!left.into_iter().any(there), "nothing of the sweep is left");
}

/// The summary files match the results, and can be regenerated from `summary.json` alone.
fn check_the_summary_files(dir: &Path, runs: &[RunEntry]) {
    const NAMES: [&str; 5] = ["summary.json", "runs.csv", "report.html", "summary.md", "summary.csv"];
    let out = dir.join("out");
    let read = || NAMES.map(|name| fs::read_to_string(out.join(name)).expect("the path exists"));
    let made = read();
    for (run, line) in runs.iter().zip(made[1].lines().skip(1)) {
        let result: Run = read_json(&out.join(&run.directory).join("result.json"));
        let measured = result.number(metric::BANDWIDTH);
        assert_eq!(run.number(metric::BANDWIDTH), measured);
        assert!(line.contains(&format!(",{},{measured},", run.event_hash())), "{line}");
    }

    NAMES[1..].iter().for_each(|name| fs::remove_file(out.join(name)).expect("the path exists"));
    let again = output(dir, "report out");
    assert_eq!(again.status.code(), Some(0), "{}", String::from_utf8_lossy(&again.stderr));
    assert!(read() == made, "the regenerated files differ");

    let plot = output(dir, "report out --plot p.svg");
    assert_eq!(plot.status.code(), Some(0), "{}", String::from_utf8_lossy(&plot.stderr));
    assert!(fs::read_to_string(dir.join("p.svg")).expect("the path exists").starts_with("<svg "));

    let deleted = &runs[1].directory;
    fs::remove_dir_all(out.join(deleted)).expect("the path exists");
    assert_eq!(output(dir, "report out").status.code(), Some(0));
    assert!(read() == made, "the summary keeps the metrics of a deleted run");
}

#[test]
#[ignore = "slow: needs runs that last long enough to interrupt"]
fn a_killed_matrix_keeps_finished_runs_and_resumes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    fs::write(dir.join("many.toml"), FILE.replace("\"4s\"", "\"60s\"").replace("[10, 20]", "[60, 80]"))
        .expect("writable");
    let mut run = command(dir, "run many.toml --on sim --out out --quiet");
    let mut run = ChildGuard::spawn(run.stdout(Stdio::null()).stderr(Stdio::null()));

    let started_at = Instant::now();
    while !dir.join("out/summary.json").exists() || results(dir).len() < 2 {
        assert!(started_at.elapsed() < Duration::from_secs(120), "no run has finished");
        thread::sleep(Duration::from_millis(5));
    }
    run.kill().expect("it runs");
    run.wait().expect("the process was spawned");

    let finished = results(dir);
    assert!((2..8).contains(&finished.len()), "{}", finished.len());
    for result in finished.values() {
        let result: Run = serde_json::from_slice(result).expect("the file is complete JSON");
        assert_eq!(result.verdict.status, VerdictStatus::Valid);
    }

    let rejected = output(dir, "run many.toml --on sim --out out");
    assert_eq!(rejected.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&rejected.stderr).contains("--resume"));

    let resumed = output(dir, "run many.toml --on sim --out out --resume");
    assert_eq!(resumed.status.code(), Some(0), "{}", String::from_utf8_lossy(&resumed.stderr));
    let printed = String::from_utf8_lossy(&resumed.stderr).into_owned();
    let measured = printed.lines().filter(|line| line.starts_with('[')).count();
    assert_eq!(measured, 8 - finished.len(), "{printed}");

    let all = results(dir);
    assert_eq!(all.len(), 8);
    let metrics = fs::read_to_string(dir.join("out/runs.csv")).expect("the path exists");
    assert_eq!(metrics.lines().count(), 1 + 8, "{metrics}");
    assert!(finished.iter().all(|(directory, result)| all[directory] == *result), "what was finished stays");
}

/// Resumes a small simulation in `out`, and returns the number of runs that it measured.
fn resume(dir: &Path, options: &str) -> usize {
    let line = format!("run --preset writes --on sim --duration 3s --resume --out out {options}");
    measured_runs(&mut raw_command(dir, &line))
}

fn measured_runs(command: &mut Command) -> usize {
    let ended = command.output().expect("the binary runs");
    let log = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success(), "{log}");
    log.lines().filter(|line| line.starts_with('[')).count()
}

#[test]
fn resuming_measures_only_what_an_extension_adds() {
    let [dir, fresh] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    let whole = "--nodes 4,6 --sync delta,delta-tree --repetitions 4";

    assert_eq!(resume(dir.path(), "--nodes 6"), 3);
    assert_eq!(resume(dir.path(), "--nodes 4,6 --threshold convergence<9s"), 3);
    assert_eq!(resume(dir.path(), whole), 10);
    assert_eq!(resume(fresh.path(), whole), 16);

    let [resumed, fresh] = [&dir, &fresh].map(|dir| dir.path().join("out"));
    assert_eq!(metrics(&resumed), metrics(&fresh));
    for folder in ["", "histograms"] {
        let entries = |out: &Path| fs::read_dir(out.join(folder)).expect("it exists").count();
        assert_eq!(entries(&resumed), entries(&fresh), "nothing stale is left");
    }
}

#[test]
fn resume_reruns_changed_inputs_and_keeps_earlier_runs() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    fs::write(dir.join("values"), "a\nb\n").expect("writable");

    for options in ["", "--seed 2", "--set network.loss=1%", "--fidelity quic", "--values values"] {
        assert_eq!(resume(dir, &format!("--nodes 4 {options}")), 3, "{options}");
    }
    fs::write(dir.join("values"), "c\nd\n").expect("writable");
    assert_eq!(resume(dir, "--nodes 4 --values values"), 3);
    assert_eq!(resume(dir, "--nodes 4"), 0);

    let other_build = format!(
        "cp '{}' other && echo >> other && ./other run out/scenario.toml --resume --out out",
        binary()
    );
    if cfg!(target_os = "linux") {
        assert_eq!(measured_runs(clean_command("sh").current_dir(dir).args(["-c", &other_build])), 3);
    }
}

#[test]
fn a_run_with_a_missing_or_truncated_file_is_measured_again() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    assert_eq!(resume(dir, "--nodes 4"), 3);

    for name in ["result.json", "series.csv", "histograms.hlog"] {
        let [first, second] = ["r1", "r2"].map(|run| dir.join(format!("out/delta-{run}/{name}")));
        fs::remove_file(first).expect("it exists");
        let content = fs::read(&second).expect("it exists");
        fs::write(second, &content[..content.len() / 2]).expect("writable");
        assert_eq!(resume(dir, "--nodes 4"), 2, "{name}");
    }
}

#[test]
fn resume_sets_unreadable_results_aside() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    assert_eq!(resume(dir, "--nodes 4"), 3);

    let results = [("delta-r1", r#"{"schema_version": 3}"#), ("delta-r2", "{")];
    for (run, content) in results {
        fs::write(dir.join(format!("out/{run}/result.json")), content).expect("writable");
    }
    assert_eq!(resume(dir, "--nodes 4"), 2);

    for (run, content) in results {
        let moved = dir.join(format!("out/unused/{run}.1"));
        assert_eq!(fs::read_to_string(moved.join("result.json")).expect("it was moved"), content);
        assert!(moved.join("series.csv").is_file());
    }
}

#[test]
fn a_failed_threshold_causes_exit_code_1() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let code_of = |command: &str, threshold: &str| {
        let mut arguments: Vec<_> = command.split(' ').collect();
        arguments.extend(["--threshold", threshold]);
        let run = clean_command(binary()).args(arguments).current_dir(dir.path()).output();
        let run = run.expect("the program runs");
        (run.status.code(), String::from_utf8_lossy(&run.stdout).into_owned())
    };
    let code = |threshold: &str| {
        code_of(
            "run --preset crash --nodes 10 --seconds 6 --on sim --quiet --out crash --overwrite",
            threshold,
        )
    };

    assert_eq!(code("detection-p99 <= 60s").0, Some(0));
    // One crash is too few for a comparison, but not for a threshold.
    assert_eq!(code_of("diff crash crash", "detection-p99 <= 60s").0, Some(0));
    assert_eq!(code_of("diff crash crash", "detection-p99 <= 1ms").0, Some(1));

    let (failed, text) = code("bandwidth <= 10 B/s");
    assert_eq!(failed, Some(1), "{text}");
    assert!(text.contains("✗ bandwidth <= 10 B/s"), "{text}");
    assert_eq!(code("wier <= 10 B/s").0, Some(2));
    let twice = "run --preset idle --nodes 5 --seconds 2 --on sim --quiet --repetitions 2 --out twice";
    assert_eq!(code_of(twice, "bandwidth <= 10 B/s").0, Some(1));
}

/// The metrics of all runs, except the machine-dependent ones.
fn metrics(directory: &Path) -> Vec<Vec<String>> {
    let table = fs::read_to_string(directory.join("runs.csv")).expect("there are metrics");
    let rows: Vec<Vec<_>> = table.lines().map(|line| line.split(',').map(str::to_owned).collect()).collect();
    let machine_columns = ["harness-cpu", "harness-memory"];
    let columns: Vec<_> =
        (0..rows[0].len()).filter(|column| !machine_columns.contains(&rows[0][*column].as_str())).collect();
    assert!(columns.len() > 10);
    assert!(columns.len() < rows[0].len());
    rows.iter().map(|row| columns.iter().map(|&column| row[column].clone()).collect()).collect()
}
