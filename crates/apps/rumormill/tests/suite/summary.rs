//! The summary in the terminal and in the result directory. `UPDATE_EXPECT=1` updates the snapshots.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
    process::Output,
    time::Instant,
};

use rumormill_report::{Detail, Layout};
use rumormill_results::{Report, Status, Summary};
use tempfile::TempDir;

use crate::{
    common::Json,
    support::{assert_snapshot, command, output, raw_command},
};

const TINY: &str = "--on sim --nodes 5 --duration 5s";

/// A library that boots normally and exits on its first write.
const DYING_LIBRARY: &str = "
import os, rumormill

class Node(rumormill.Node):
    def write(self, key, value):
        os._exit(7)

rumormill.run(Node, lacks=['suspected', 'dead'])
";

fn dir() -> TempDir {
    tempfile::tempdir().expect("a temporary directory")
}

#[track_caller]
fn stdout(output: &Output, code: i32) -> String {
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(code), "{text}{}", String::from_utf8_lossy(&output.stderr));
    text.into_owned()
}

/// Runs a command, checks its exit code, and returns its standard output.
#[track_caller]
fn run(dir: &TempDir, arguments: &str, code: i32) -> String {
    stdout(&output(dir.path(), arguments), code)
}

fn read(dir: &TempDir, name: &str) -> String {
    fs::read_to_string(dir.path().join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

fn parse_summary(text: &str) -> Summary {
    serde_json::from_str(text).expect("a summary")
}

fn records(table: &str) -> Vec<BTreeMap<String, String>> {
    csv::Reader::from_reader(table.as_bytes()).deserialize().collect::<Result<_, _>>().expect("valid CSV")
}

fn entries(directory: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(directory).expect("a directory");
    entries.map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned()).collect()
}

/// The first word of the last line.
fn status(text: &str) -> Option<&str> {
    text.lines().last()?.split(' ').next()
}

fn assert_fits(text: &str) {
    assert!(text.lines().all(|line| line.chars().count() <= 80), "wider than 80 columns:\n{text}");
}

/// Checks a command's output against its snapshot, and that `report` repeats it. Returns the number of lines.
fn check_summary(name: &str, arguments: &str, code: i32) -> usize {
    let dir = dir();
    let text = run(&dir, &format!("{arguments} --on sim --out out"), code);
    assert_snapshot(name, &text);
    assert_fits(&text);

    let page = read(&dir, "out/report.html");
    fs::remove_file(dir.path().join("out/report.html")).expect("removable");
    assert_eq!(run(&dir, "report out", 0), text);
    assert!(read(&dir, "out/report.html") == page, "the regenerated page differs");
    text.lines().count()
}

#[test]
fn a_run_with_all_histograms_fits_in_45_lines() {
    assert!(check_summary("run", "run --preset crash --nodes 20 --rate 20 --sync delta", 0) <= 45);
}

#[test]
fn a_comparison_fits_in_24_lines() {
    assert!(check_summary("compare", "compare --nodes 10", 0) <= 24);
}

#[test]
fn a_sweep_over_one_parameter_matches_its_snapshot() {
    check_summary(
        "sweep-one",
        "run --nodes 5,10,20 --duration 5s --repetitions 2 --threshold convergence<5s",
        0,
    );
}

#[test]
fn a_sweep_over_two_parameters_matches_its_snapshot() {
    let arguments =
        "compare --sync full,delta --nodes 5,10 --rate 1,20 --duration 10s --threshold bandwidth<4kB/s";
    check_summary("sweep-two", arguments, 1);
}

#[test]
fn a_load_test_matches_its_snapshot() {
    let arguments = "load --nodes 3 --duration 5s --set network.rate=250kbit --set cluster.keys_per_node=200";
    check_summary("load", arguments, 0);
}

#[test]
fn a_diff_matches_its_snapshot() {
    let dir = dir();
    run(&dir, &format!("run {TINY} --repetitions 3 --out old"), 0);
    run(&dir, &format!("run {TINY} --repetitions 3 --set node.protocol_period=200ms --out new"), 0);
    let text = run(&dir, "diff old new --out out", 1);
    assert_fits(&text);
    assert_snapshot("diff", &text);
}

#[test]
fn a_failed_threshold_fails_in_every_output_and_again_from_the_saved_scenario() {
    for (verb, threshold, result) in [
        ("run", "bandwidth<1B/s", "summary.json"),
        ("compare", "bandwidth{variant=delta}<1B/s", "summary.json"),
        ("load --max-rate 20", "sustained>=1000", "summary.json"),
    ] {
        let dir = dir();
        let text =
            run(&dir, &format!("{verb} {TINY} --threshold {threshold} --junit junit.xml --out out"), 1);
        assert_eq!(status(&text), Some("FAIL"), "{text}");
        assert!(read(&dir, "out/report.html").contains(r#"class="bad" id="status">FAIL<"#), "{verb}");
        assert!(
            read(&dir, "out/summary.md").lines().next().is_some_and(|line| line.ends_with(": FAIL")),
            "{verb}"
        );
        assert_eq!(read(&dir, "junit.xml").matches(r#"<failure message="FAIL "#).count(), 1, "{verb}");

        let first = parse_summary(&read(&dir, &format!("out/{result}")));
        let again = parse_summary(&run(&dir, &format!("{verb} out/scenario.toml --json"), 1));
        assert_eq!([first.status, again.status], [Status::Fail; 2]);
        assert_eq!(first.thresholds, again.thresholds);
    }
}

#[test]
fn runs_comparisons_and_sweeps_share_one_directory_layout() {
    for (arguments, rows, repetitions) in [
        ("run --sync delta --nodes 5", &["delta"][..], 1),
        ("compare --sync full,delta --nodes 5", &["full", "delta"], 1),
        ("run --sync delta --nodes 5,6", &["delta-nodes=5", "delta-nodes=6"], 2),
    ] {
        let dir = dir();
        let out = dir.path().join("out");
        let text =
            run(&dir, &format!("{arguments} --on sim -d 5s --repetitions {repetitions} --json --out out"), 0);
        assert_eq!(text, read(&dir, "out/summary.json"));

        let shared = [
            "histograms",
            "histograms.csv",
            "metrics.prom",
            "report.html",
            "runs.csv",
            "scenario.toml",
            "summary.csv",
            "summary.json",
            "summary.md",
        ];
        let mut expected = BTreeSet::from(shared.map(str::to_owned));
        for row in rows {
            expected.extend((1..=repetitions).map(|repetition| format!("{row}-r{repetition}")));
        }
        assert_eq!(entries(&out), expected);
        assert!(rows.iter().all(|row| out.join(format!("histograms/{row}.hlog")).is_file()));

        for run in parse_summary(&text).runs {
            let files = entries(&out.join(run.directory));
            for name in ["result.json", "scenario.toml", "series.csv", "histograms.hlog"] {
                assert!(files.contains(name), "{name} is not in {files:?}");
            }
        }
    }
}

#[test]
fn both_csv_files_have_the_same_metrics_and_agree_with_the_json() {
    let dir = dir();
    let arguments = "compare --sync full,delta --on sim --nodes 5,6 -d 5s --repetitions 2 --json --out out";
    let summary = Json::parse(run(&dir, arguments, 0));
    let [rows, runs] = ["out/summary.csv", "out/runs.csv"].map(|name| read(&dir, name));

    let header = rows.lines().next().expect("a header");
    let metrics = header.strip_prefix("cluster.nodes,variant,").and_then(|rest| rest.strip_suffix(",status"));
    let metrics = metrics.unwrap_or_else(|| panic!("{header}"));
    assert!(runs.starts_with(&format!("cluster.nodes,variant,seed,event_hash,{metrics},status\n")));
    for name in ["bandwidth-mean", "convergence-p99", "superseded", "undelivered", "false-positives"] {
        assert!(metrics.split(',').any(|column| column == name), "{name}");
    }

    for (table, key, count) in [(&rows, "rows", 4), (&runs, "runs", 8)] {
        let records = records(table);
        assert_eq!(records.len(), count);
        for (index, record) in records.iter().enumerate() {
            let entry = &summary[key][index];
            assert_eq!(entry["variant"], record["variant"]);
            assert_eq!(entry["point"]["cluster.nodes"], Json::parse(&record["cluster.nodes"]));
            assert_eq!(record["status"], "OK");
            for name in metrics.split(',') {
                let saved = entry["metrics"].get(name).map(Json::number);
                assert_eq!(record[name].parse().ok(), saved, "{name} in {key}");
            }
            if key == "runs" {
                let directory = entry["directory"].text();
                let result = Json::parse(read(&dir, &format!("out/{directory}/result.json")));
                assert_eq!(result["seed"], Json::parse(&record["seed"]));
                assert_eq!(result["event_hash"], record["event_hash"]);
            }
        }
    }
}

#[test]
fn report_without_a_directory_lists_each_result_with_its_status_and_title() {
    let dir = dir();
    let results = [("--seed 7", 0), ("--threshold bandwidth<1B/s", 1)]
        .map(|(option, code)| parse_summary(&run(&dir, &format!("run {TINY} --json {option}"), code)));

    let text = run(&dir, "report", 0);
    assert!(entries(&dir.path().join("runs")).iter().all(|name| text.contains(name)), "{text}");
    for summary in results {
        let report = Report { summary, ..Report::default() };
        let Layout { status, title, .. } = Layout::new(&report, Detail::Summary);
        assert!(
            text.lines().any(|line| line.contains(&format!("  {status}  ")) && line.ends_with(&title)),
            "{text}"
        );
    }
}

#[test]
fn report_does_not_name_the_page_of_another_result() {
    let dir = dir();
    for seed in [1, 2] {
        run(&dir, &format!("run {TINY} --seed {seed} --out {seed}"), 0);
    }
    fs::copy(dir.path().join("1/report.html"), dir.path().join("report.html")).expect("writable");
    for seed in [1, 2] {
        fs::write(dir.path().join("summary.json"), read(&dir, &format!("{seed}/summary.json")))
            .expect("writable");
        assert_eq!(run(&dir, "report summary.json", 0).contains("report.html"), seed == 1);
    }
}

#[test]
fn the_summary_records_its_origin_but_no_outside_paths() {
    let [dir, outside] = [dir(), dir()];
    let [scenario, values, out] = ["mine.toml", "values.txt", "out"].map(|name| outside.path().join(name));
    fs::write(&scenario, "workload.writes_per_second = 5").expect("writable");
    fs::write(&values, "one value\nanother value\n").expect("writable");
    let mut command = raw_command(dir.path(), &format!("run {TINY}"));
    command.arg(scenario).arg("--values").arg(values).arg("--out").arg(out);
    stdout(&command.output().expect("the binary runs"), 0);

    let text = read(&outside, "out/summary.json");
    for directory in [&dir, &outside] {
        let name = directory.path().file_name().expect("a name").to_string_lossy();
        assert!(!text.contains(&*name), "{name} in {text}");
    }
    let summary = Json::parse(&text);
    assert_eq!(summary["command"], format!("rumormill run {TINY} .../mine.toml --values .../values.txt"));
    assert_eq!(summary["schema_version"], 5);
    assert!(humantime::parse_rfc3339(summary["started_at"].text()).is_ok());
    assert!(run(&dir, "--version", 0).split_whitespace().any(|word| summary["version"] == word));
    assert!(summary["machine"]["cores"].number() >= 1.0);
}

#[test]
fn progress_without_a_terminal_is_one_line_per_run() {
    let dir = dir();
    let progress = |options: &str| {
        let output =
            output(dir.path(), &format!("compare {TINY} --sync full,delta --repetitions 2 {options}"));
        stdout(&output, 0);
        String::from_utf8(output.stderr).expect("text")
    };

    for jobs in ["--jobs 1", "--jobs 2"] {
        let start = Instant::now();
        let text = progress(jobs);
        for name in ["full r1", "full r2", "delta r1", "delta r2"] {
            assert_eq!(text.matches(&format!("/4] {name}: ")).count(), 1, "{text}");
        }
        assert_eq!(text.matches("B/s, convergence p50 ").count(), 4, "{text}");
        // The estimate, the runs, and a status line every 10 s on a slow machine.
        assert!(text.lines().count() as u64 <= 1 + 4 + start.elapsed().as_secs() / 10, "{text}");
    }
    assert_eq!(progress("--quiet"), "");
}

#[test]
#[ignore = "requires Python; run by .ci/run"]
fn finished_variants_survive_the_failure_of_another() {
    for jobs in [1, 2] {
        let dir = dir();
        fs::write(dir.path().join("dying.py"), DYING_LIBRARY).expect("writable");
        fs::write(dir.path().join("healthy.py"), include_str!("queue.py")).expect("writable");

        // The last variant runs first, so it has finished when the other one fails.
        let output = command(dir.path(), &format!("compare -n 5 -d 5s --jobs {jobs} --out out"))
            .args(["--library", "python3 -B dying.py", "--library", "python3 -B healthy.py"])
            .env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/../../../examples/library"))
            .output()
            .expect("the binary runs");
        let text = stdout(&output, 3);
        assert_eq!(status(&text), Some("INVALID"), "{text}");

        let [failed, finished] = &records(&read(&dir, "out/summary.csv"))[..] else { panic!("two rows") };
        assert_eq!([&finished["status"], &failed["status"]], ["OK", "INVALID"], "{text}");
        assert!(finished["bandwidth-mean"].parse().is_ok_and(|bandwidth: f64| bandwidth > 0.0));
        assert_eq!([&failed["bandwidth-mean"], &failed["warnings"]], ["", "run-failed"]);
        assert_eq!(Json::parse(read(&dir, "out/healthy-r1/result.json"))["verdict"], "valid");
        assert_eq!(run(&dir, "report out", 0), text);
    }
}
