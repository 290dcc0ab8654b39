//! Runs the binary and reads what it saves.

use std::{collections::BTreeSet, fs, process::Command, sync::LazyLock};

use proptest::prelude::*;
use rumormill_results::{Metric, Row, Run, RunEntry, Summary, metric};
use tempfile::TempDir;

use crate::{
    common::{Json, Warnings},
    scenario::Scenario,
};

pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_rumormill");

/// The metrics that depend on the machine.
const MACHINE_METRICS: [Metric; 2] = [metric::HARNESS_CPU, metric::HARNESS_MEMORY];

/// The description of every scenario key.
pub(crate) static KEYS: LazyLock<Vec<Json>> = LazyLock::new(|| {
    let keys = |options: &[&str]| -> Vec<Json> {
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
    key[list].items().iter().map(|pair| pair[0].text()).collect()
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

    pub(crate) fn summary(&self) -> Summary {
        serde_json::from_str(&self.file("summary.json")).expect("a summary")
    }

    /// The first row of the summary.
    pub(crate) fn row(&self) -> Row {
        self.summary().rows.remove(0)
    }

    /// What a run's own `result.json` says, for the few facts that the summary omits or might have dropped.
    pub(crate) fn result(&self, run: &RunEntry) -> Run {
        serde_json::from_str(&self.file(&format!("{}/result.json", run.directory))).expect("a run")
    }

    /// The warning codes and [measurements](Self::measurements) of the last row.
    pub(crate) fn fingerprint(&self) -> BTreeSet<String> {
        let summary = self.summary();
        let row = summary.rows.last().expect("a row");

        let mut facts: BTreeSet<_> = warnings(row).into_iter().map(str::to_owned).collect();
        facts.extend(self.measurements());
        facts
    }

    /// The event hashes and machine-independent metrics of the last row, one per element.
    pub(crate) fn measurements(&self) -> BTreeSet<String> {
        let summary = self.summary();
        let row = summary.rows.last().expect("a row");

        let mut facts: BTreeSet<_> =
            runs_of(&summary, row).iter().map(|run| format!("hash {:?}", run.event_hash)).collect();
        for (metric, value) in row.metrics.iter().filter(|(metric, _)| !MACHINE_METRICS.contains(metric)) {
            facts.insert(format!("{metric} = {}", value.number));
        }
        facts
    }
}

pub(crate) fn runs_of<'a>(summary: &'a Summary, row: &Row) -> Vec<&'a RunEntry> {
    summary.runs.iter().filter(|run| run.variant == row.variant && run.point == row.point).collect()
}

/// The distinct warning codes of a summary, a row or a run.
pub(crate) fn warnings(entry: &impl Warnings) -> BTreeSet<&str> {
    entry.codes().into_iter().collect()
}
