//! Helpers that run the program.

use std::{
    fs,
    io::{self, Write},
    path::Path,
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
pub(crate) fn command(home: &Path, arguments: &str) -> Command {
    let mut command = Command::new(BINARY);
    command.current_dir(home).args(arguments.split_whitespace());
    command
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
    let run = Command::new(BINARY)
        .args(["run", file.to_str().expect("a plain path"), "--on", "sim", "--quiet", "--overwrite", "--out"])
        .arg(&out)
        .args(options)
        .output()
        .expect("the binary runs");
    assert!(run.status.success(), "{options:?}: {}", String::from_utf8_lossy(&run.stderr));
    let text = fs::read_to_string(out.join("result.json")).expect("a result");
    serde_json::from_str::<Value>(&text).expect("JSON")["variants"][0].clone()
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
    lists.into_iter().flatten().map(|remark| remark["code"].as_str().expect("a code")).collect()
}
