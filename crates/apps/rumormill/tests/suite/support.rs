//! Helpers for running the binary and reading its results.

use std::{
    collections::BTreeMap,
    env, fs,
    io::{self, Write},
    path::{Path, PathBuf},
    process::{Command, Output},
    sync::LazyLock,
    thread,
};

use expect_test::expect_file;
use itertools::Itertools;
use rumormill_results::{Run, Summary};
use serde::de::DeserializeOwned;
use tempfile::TempDir;

use crate::{
    common::{Json, Warnings},
    process::clean_command,
};

pub(crate) const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");

/// The binary under test. CI sets `RUMORMILL_TEST_BINARY` to run the slow tests on a release build.
pub(crate) fn binary() -> &'static str {
    static OVERRIDE: LazyLock<Option<String>> = LazyLock::new(|| env::var("RUMORMILL_TEST_BINARY").ok());
    OVERRIDE.as_deref().unwrap_or(env!("CARGO_BIN_EXE_rumormill"))
}

/// Reports that this machine cannot run the current test, or a part of it. `.ci/run` lists these lines at its
/// end.
pub(crate) fn report_skipped(why: &str) {
    let line = format!("NOT RUN: {}: {why}\n", thread::current().name().unwrap_or("a test"));
    // The test runner would hide the output of `eprintln!`, because the test passes.
    io::stderr().write_all(line.as_bytes()).expect("standard error is open");
}

/// Builds a command that runs in `dir`, splitting `arguments` at whitespace.
pub(crate) fn raw_command(dir: &Path, arguments: &str) -> Command {
    let mut command = clean_command(binary());
    command.current_dir(dir).args(arguments.split_whitespace());
    command
}

/// Like [`raw_command`], but `run` and `compare` use a single seed, which is enough for most tests. Arguments
/// and scenario files that set their own repetitions keep them.
pub(crate) fn command(dir: &Path, arguments: &str) -> Command {
    let files =
        arguments.split_whitespace().filter(|word| word.contains(".toml") && dir.join(word).is_file());
    let text = arguments.to_owned()
        + &files.filter_map(|file| fs::read_to_string(dir.join(file)).ok()).collect::<String>();
    let is_repeated = ["repetitions", "--runs"].iter().any(|word| text.contains(word));

    match arguments.split_once(' ') {
        Some((name @ ("run" | "compare"), rest)) if !is_repeated => {
            raw_command(dir, &format!("{name} --repetitions 1 {rest}"))
        }
        _ => raw_command(dir, arguments),
    }
}

/// Runs the binary to completion.
pub(crate) fn output(dir: &Path, arguments: &str) -> Output {
    command(dir, arguments).output().expect("the binary runs")
}

/// Compares `text` with `tests/snapshots/NAME.txt`. Set `UPDATE_EXPECT=1` to update the file.
pub(crate) fn assert_snapshot(name: &str, text: &str) {
    expect_file![format!("{}/tests/snapshots/{name}.txt", env!("CARGO_MANIFEST_DIR"))].assert_eq(text);
}

/// Checks for exit code 2 and a single `error:` line followed only by hints, and returns that text.
#[track_caller]
pub(crate) fn error_message(output: &Output) -> String {
    let message = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(message.starts_with("error: "), "{message}");
    assert!(message.lines().skip(1).all(|line| line.starts_with("hint: ")), "{message}");
    assert!(message.ends_with('\n'), "{message}");
    message
}

/// Checks that each command line is rejected without side effects, and that its error mentions the given key,
/// option or value. The wording is compared with the snapshot `errors-NAME`.
pub(crate) fn assert_errors(name: &str, cases: &[(&str, &str)]) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut snapshot = String::new();

    for (line, expected) in cases {
        let output = raw_command(dir.path(), "").args(line.split(' ')).output().expect("the binary runs");
        assert!(output.stdout.is_empty(), "{line}: {output:?}");
        assert_eq!(fs::read_dir(dir.path()).expect("readable").count(), 0, "`{line}` created files");

        let message = error_message(&output);
        assert!(message.contains(expected), "{line}: {expected} not found in {message}");
        snapshot += &format!("$ rumormill {line}\n{message}\n");
    }

    assert_snapshot(&format!("errors-{name}"), &snapshot);
}

/// Checks that the output of `diff --json` reports a setting with its old and new values.
#[track_caller]
pub(crate) fn assert_setting_differs(diff: &Json, key: &str, old: &str, new: &str) {
    let lists = ["reasons", "different_settings", "different_defaults"].map(|name| diff[name].items());
    let is_reported = lists.into_iter().flatten().map(Json::text).any(|text| {
        [key, old, new].into_iter().try_fold(text, |rest, part| Some(rest.split_once(part)?.1)).is_some()
    });
    assert!(is_reported, "no change of {key} from {old} to {new} in {lists:?}");
}

/// Runs a scenario in the simulator, and returns its result.
pub(crate) fn run(dir: &Path, scenario: &str, options: &[&str]) -> Run {
    let file = dir.join("scenario.toml");
    fs::write(&file, over_idle(scenario)).expect("writable");
    let out = dir.join("out");
    let run = command(dir, "run scenario.toml --on sim --quiet --overwrite --out")
        .arg(&out)
        .args(options)
        .output()
        .expect("the binary runs");
    assert!(run.status.success(), "{options:?}: {}", String::from_utf8_lossy(&run.stderr));
    result(&out)
}

/// Runs a command that must succeed, and returns the result of each run.
pub(crate) fn measure(dir: &Path, arguments: &str) -> Vec<Run> {
    let out = tempfile::tempdir().expect("a temporary directory");
    normalized_stdout(command(dir, arguments).args(["--quiet", "--out"]).arg(out.path()), 0);
    results(out.path())
}

/// A directory with a CSV file named `trace`. Semicolons separate the rows.
pub(crate) fn with_trace(rows: &str) -> TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let text = format!("time,node,event,key,value,bytes;{rows}").replace(';', "\n");
    fs::write(dir.path().join("trace"), text).expect("writable");
    dir
}

/// Runs a command that saves a single run in `out` and exits with `code`. Returns its output as one line, and the run.
pub(crate) fn page_and_run(dir: &Path, arguments: &str, code: i32) -> (String, Run) {
    let page = normalized_stdout(command(dir, arguments).args(["--quiet", "--overwrite", "--out=out"]), code);
    (page, result(&dir.join("out")))
}

pub(crate) fn read_json<T: DeserializeOwned>(file: &Path) -> T {
    let content = fs::read(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    serde_json::from_slice(&content).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// The lines of a CSV file, with their fields by column.
pub(crate) fn read_csv(file: &Path) -> Vec<BTreeMap<String, String>> {
    let mut table =
        csv::Reader::from_path(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    table.deserialize().map(|line| line.expect("CSV")).collect()
}

/// The `summary.json` of the result in `out`.
pub(crate) fn summary(out: &Path) -> Summary {
    read_json(&out.join("summary.json"))
}

/// The subdirectories of the runs that have a `result.json`, in the order of the summary.
pub(crate) fn run_directories(out: &Path) -> Vec<PathBuf> {
    summary(out)
        .runs
        .iter()
        .map(|run| out.join(&run.directory))
        .filter(|directory| directory.join("result.json").exists())
        .collect()
}

/// The subdirectory of the only saved run.
pub(crate) fn run_directory(out: &Path) -> PathBuf {
    let [directory] = run_directories(out).try_into().expect("exactly one run");
    directory
}

/// The `result.json` of the only saved run.
pub(crate) fn result(out: &Path) -> Run {
    read_json(&run_directory(out).join("result.json"))
}

/// The `result.json` of each saved run.
pub(crate) fn results(out: &Path) -> Vec<Run> {
    run_directories(out).iter().map(|run| read_json(&run.join("result.json"))).collect()
}

/// Checks the command's exit code and returns its stdout with all whitespace collapsed.
pub(crate) fn normalized_stdout(command: &mut Command, code: i32) -> String {
    let output = command.output().expect("the binary runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(code), "{text}{}", String::from_utf8_lossy(&output.stderr));
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Simulates a scenario, saves its result in `out`, and returns the output as one line.
pub(crate) fn simulate(dir: &Path, scenario: &str, options: &str) -> String {
    fs::write(dir.join("scenario.toml"), over_idle(scenario)).expect("writable");
    normalized_stdout(
        &mut command(dir, &format!("run scenario.toml --on sim --quiet --overwrite --out out {options}")),
        0,
    )
}

/// Whether the summary or any of its parts has a warning with this code.
pub(crate) fn warns_anywhere(summary: &Summary, code: &str) -> bool {
    summary.warns(code)
        || summary.load_tests().iter().any(|test| test.warns(code))
        || summary.rows.iter().any(|row| row.warns(code))
        || summary.runs.iter().any(|run| run.warns(code))
}

/// A run's messages with this code, which tell apart the causes that share it. Numbers are masked.
pub(crate) fn messages(run: &Run, code: &str) -> String {
    if !run.warns(code) {
        return String::new();
    }
    let matching = run.verdict.warnings.iter().filter(|warning| warning.code == code);
    matching.map(|warning| mask_numbers(&warning.text)).collect()
}

/// Wraps `text` and replaces each number with `#`, so that a snapshot doesn't depend on measured values.
pub(crate) fn mask_numbers(text: &str) -> String {
    let words: Vec<_> = text
        .split_whitespace()
        .map(|word| if word.contains(|c: char| c.is_ascii_digit()) { "#" } else { word })
        .collect();
    rumormill_results::text::paragraph(100, "", &words.join(" "))
}

/// The bandwidth of each message type in a run, in alphabetical order.
pub(crate) fn bandwidth_by_type(run: &Run) -> Vec<(&'static str, f64)> {
    let rates = run.metrics.iter().filter_map(|(metric, rate)| Some((metric.message_type?, rate.number)));
    rates.sorted_by_key(|(name, _)| *name).collect()
}

/// Completes a scenario with the keys of the `idle` preset, so that nothing happens unless it says so. Values are
/// random by default, which gives them a known size on the wire.
pub(crate) fn over_idle(scenario: impl AsRef<str>) -> String {
    let mut file: toml::Table = scenario.as_ref().parse().expect("TOML");
    let mut idle: toml::Table =
        include_str!("../../../../core/scenario/presets/idle.toml").parse().expect("TOML");
    idle["workload"].as_table_mut().expect("a table").insert("values".to_owned(), "random".into());
    let has_workload = file.get("workload").is_some_and(|workload| workload.get("name").is_some());
    idle.retain(|name, _| name == "phases" || name != "name" && !has_workload);
    if file.contains_key("stage") {
        idle["phases"].as_table_mut().expect("a table").remove("measure");
    }

    for (name, mut table) in idle {
        let own = file.get(&name).and_then(toml::Value::as_table).cloned().unwrap_or_default();
        table.as_table_mut().expect("a table").extend(own);
        file.insert(name, table);
    }
    file.to_string()
}
