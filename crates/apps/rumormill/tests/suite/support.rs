//! Helpers that run the program.

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    process::{Command, Output},
    thread,
};

use serde_json::Value;

/// The path of the program.
pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_rumormill");

/// Reports that this machine cannot run the present test, or a part of it. `.ci/run` lists these lines at its end.
pub(crate) fn not_run(why: &str) {
    let line = format!("NOT RUN: {}: {why}\n", thread::current().name().unwrap_or("a test"));
    // The test runner would hide the output of `eprintln!`, because the test passes.
    io::stderr().write_all(line.as_bytes()).expect("standard error is open");
}

/// The program in the directory `home`. Spaces separate the arguments.
pub(crate) fn verbatim(home: &Path, arguments: &str) -> Command {
    let mut command = Command::new(BINARY);
    command.current_dir(home).args(arguments.split_whitespace());
    command
}

/// Like [`verbatim`], but `run` and `compare` use a single seed, which is enough for most tests. Arguments and scenario
/// files that set their own repetitions keep them.
pub(crate) fn command(home: &Path, arguments: &str) -> Command {
    let files =
        arguments.split_whitespace().filter(|word| word.contains(".toml") && home.join(word).is_file());
    let text = arguments.to_owned()
        + &files.filter_map(|file| fs::read_to_string(home.join(file)).ok()).collect::<String>();
    let is_repeated = ["repetitions", "--runs", "epidemic", "spread"].iter().any(|word| text.contains(word));

    match arguments.split_once(' ') {
        Some((name @ ("run" | "compare"), rest)) if !is_repeated => {
            verbatim(home, &format!("{name} --repetitions 1 {rest}"))
        }
        _ => verbatim(home, arguments),
    }
}

/// Runs the program until it ends.
pub(crate) fn output(home: &Path, arguments: &str) -> Output {
    command(home, arguments).output().expect("the binary runs")
}

/// Runs a scenario in the simulator, and returns the variant of its result.
pub(crate) fn run(home: &Path, scenario: &str, options: &[&str]) -> Value {
    let file = home.join("scenario.toml");
    fs::write(&file, scenario).expect("writable");
    let out = home.join("out");
    let run = command(home, "run scenario.toml --on sim --quiet --overwrite --out")
        .arg(&out)
        .args(options)
        .output()
        .expect("the binary runs");
    assert!(run.status.success(), "{options:?}: {}", String::from_utf8_lossy(&run.stderr));
    variant(&out)
}

/// Runs a command that must succeed, and returns the variant of each run.
pub(crate) fn measure(home: &Path, arguments: &str) -> Vec<Value> {
    let out = tempfile::tempdir().expect("a temporary directory");
    words(command(home, arguments).args(["--quiet", "--out"]).arg(out.path()), 0);
    variants(out.path())
}

pub(crate) fn read_json(file: &Path) -> Value {
    let content = fs::read(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    serde_json::from_slice(&content).expect("JSON")
}

/// The `summary.json` of the result in `out`.
pub(crate) fn summary(out: &Path) -> Value {
    read_json(&out.join("summary.json"))
}

/// The subdirectories of the runs that have a `result.json`, in the order of the summary.
pub(crate) fn run_directories(out: &Path) -> Vec<PathBuf> {
    let summary = summary(out);
    let runs = summary["runs"].as_array().expect("a list").iter();
    runs.map(|run| out.join(run["directory"].as_str().expect("a name")))
        .filter(|directory| directory.join("result.json").exists())
        .collect()
}

/// The subdirectory of the only saved run.
pub(crate) fn run_directory(out: &Path) -> PathBuf {
    let [directory] = run_directories(out).try_into().expect("exactly one run");
    directory
}

/// The `result.json` of the only saved run.
pub(crate) fn result(out: &Path) -> Value {
    read_json(&run_directory(out).join("result.json"))
}

/// The variant of the only saved run.
pub(crate) fn variant(out: &Path) -> Value {
    result(out)["variants"][0].take()
}

/// The variant of each saved run.
pub(crate) fn variants(out: &Path) -> Vec<Value> {
    run_directories(out).iter().map(|run| read_json(&run.join("result.json"))["variants"][0].take()).collect()
}

pub(crate) fn count(value: &Value) -> u64 {
    value.as_u64().unwrap_or_else(|| panic!("a count: {value}"))
}

/// The standard output of a command that ends with this exit code, as one line.
pub(crate) fn words(command: &mut Command, code: i32) -> String {
    let output = command.output().expect("the binary runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(code), "{text}{}", String::from_utf8_lossy(&output.stderr));
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Simulates a scenario, keeps its result in `out`, and returns the output as one line.
pub(crate) fn simulate(home: &Path, scenario: &str, options: &str) -> String {
    fs::write(home.join("scenario.toml"), scenario).expect("writable");
    words(
        &mut command(home, &format!("run scenario.toml --on sim --quiet --overwrite --out out {options}")),
        0,
    )
}

/// The codes of the reasons and warnings of a result, or of one of its variants.
pub(crate) fn codes(result: &Value) -> Vec<&str> {
    let lists = ["reasons", "warnings"].map(|key| result["verdict"][key].as_array().expect("a list"));
    lists.into_iter().flatten().map(|diagnostic| diagnostic["code"].as_str().expect("a code")).collect()
}

/// The warning codes of a summary or a load test.
pub(crate) fn warning_codes(summary: &Value) -> Vec<&str> {
    let warnings = summary["warnings"].as_array().expect("a list");
    warnings.iter().map(|warning| warning["code"].as_str().expect("a code")).collect()
}
