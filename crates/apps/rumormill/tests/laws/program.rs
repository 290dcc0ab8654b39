//! Runs the binary and reads what it saves.

use std::{collections::BTreeSet, fs, process::Command, sync::LazyLock};

use proptest::prelude::*;
use serde_json::Value;
use tempfile::TempDir;

use crate::scenario::Scenario;

pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_rumormill");

/// The metrics that depend on the machine.
const MACHINE_METRICS: [&str; 2] = ["harness-cpu", "harness-memory"];

/// The description of every scenario key.
pub(crate) static KEYS: LazyLock<Vec<Value>> = LazyLock::new(|| {
    let keys = |options: &[&str]| -> Vec<Value> {
        let output = Command::new(BINARY).args(["keys", "--json"]).args(options).output();
        serde_json::from_slice(&output.expect("the binary runs").stdout).expect("a JSON array")
    };

    // Only a search covers the keys of all protocols.
    let mut all = keys(&[]);
    let others: Vec<_> = keys(&["node."]).into_iter().filter(|key| !all.contains(key)).collect();
    all.extend(others);
    all
});

/// The names in one of a key's lists: `values` that it takes, or `kinds` of faults that it applies to.
pub(crate) fn names(path: &str, list: &str) -> Vec<&'static str> {
    let key = KEYS.iter().find(|key| key["path"] == path).unwrap_or_else(|| panic!("unknown key {path}"));
    items(&key[list]).iter().map(|pair| text(&pair[0])).collect()
}

/// A finished command.
pub(crate) struct Outcome {
    pub(crate) exit_code: i32,
    pub(crate) stdout: String,
    pub(crate) dir: TempDir,
}

pub(crate) fn run(scenario: &Scenario) -> Result<Outcome, TestCaseError> {
    run_command(scenario, &["run", "--threads=1"])
}

pub(crate) fn run_command(scenario: &Scenario, arguments: &[&str]) -> Result<Outcome, TestCaseError> {
    run_in(tempfile::tempdir()?, BINARY, scenario, arguments)
}

/// Runs a command on `scenario`. The case is rejected if the program rejects the input.
pub(crate) fn run_in(
    dir: TempDir,
    binary: &str,
    scenario: &Scenario,
    arguments: &[&str],
) -> Result<Outcome, TestCaseError> {
    fs::write(dir.path().join("scenario.toml"), scenario.to_string())?;
    let mut command = Command::new(binary);
    command.current_dir(dir.path()).env_clear().args(arguments).args([
        "scenario.toml",
        "--quiet",
        "--out=out",
    ]);
    let output = command.output()?;

    let stderr = String::from_utf8(output.stderr)?;
    match output.status.code() {
        Some(exit_code @ (0 | 1 | 3)) => {
            Ok(Outcome { exit_code, stdout: String::from_utf8(output.stdout)?, dir })
        }
        Some(2) => {
            println!("rejected: {stderr}");
            Err(TestCaseError::reject(stderr))
        }
        _ => Err(TestCaseError::fail(format!("{}: {stderr}", output.status))),
    }
}

impl Outcome {
    pub(crate) fn file(&self, name: &str) -> String {
        fs::read_to_string(self.dir.path().join("out").join(name))
            .unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    pub(crate) fn json(&self, name: &str) -> Value {
        serde_json::from_str(&self.file(name)).expect("JSON")
    }

    pub(crate) fn summary(&self) -> Value {
        self.json("summary.json")
    }

    /// The first row of the summary.
    pub(crate) fn row(&self) -> Value {
        self.summary()["rows"][0].take()
    }

    /// What a run's own `result.json` says, for the few facts that the summary omits or might have dropped.
    pub(crate) fn result(&self, run: &Value) -> Value {
        self.json(&format!("{}/result.json", text(&run["directory"])))
    }

    /// The warning codes and [measurements](Self::measurements) of the last row.
    pub(crate) fn fingerprint(&self) -> BTreeSet<String> {
        let summary = self.summary();
        let row = items(&summary["rows"]).last().expect("a row");

        let mut facts: BTreeSet<_> = warnings(row).into_iter().map(str::to_owned).collect();
        facts.extend(self.measurements());
        facts
    }

    /// The event hashes and machine-independent metrics of the last row, one per element.
    pub(crate) fn measurements(&self) -> BTreeSet<String> {
        let summary = self.summary();
        let row = items(&summary["rows"]).last().expect("a row");

        let mut facts: BTreeSet<_> =
            runs_of(&summary, row).iter().map(|run| format!("hash {}", run["event_hash"])).collect();
        for (name, value) in metrics(row).filter(|(name, _)| !MACHINE_METRICS.contains(name)) {
            facts.insert(format!("{name} = {value}"));
        }
        facts
    }
}

pub(crate) fn runs_of<'a>(summary: &'a Value, row: &Value) -> Vec<&'a Value> {
    let runs = items(&summary["runs"]).iter();
    runs.filter(|run| run["variant"] == row["variant"] && run["point"] == row["point"]).collect()
}

/// A metric of a row or a run, unless it wasn't measured.
pub(crate) fn metric(entry: &Value, name: &str) -> Option<f64> {
    entry["metrics"][name].as_f64()
}

pub(crate) fn metrics(entry: &Value) -> impl Iterator<Item = (&str, f64)> {
    let all = entry["metrics"].as_object().expect("an object");
    all.iter().map(|(name, value)| (name.as_str(), value.as_f64().expect("a number")))
}

/// The warning codes of a summary, a row or a run.
pub(crate) fn warnings(entry: &Value) -> BTreeSet<&str> {
    items(&entry["warnings"]).iter().map(|warning| text(warning.get("code").unwrap_or(warning))).collect()
}

/// The elements of a list, which may be omitted if it is empty.
pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("expected a string, found {value}"))
}
