//! The output directory of a load test: `load.json`, its exports, and a replay scenario per cluster boot.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use rumormill_harness::{Error, IN_PROGRESS_LOGS_DIR};
use rumormill_metrics::SchemaMismatch;
use rumormill_report::{HTML, MARKDOWN, SUMMARY_CSV};
use rumormill_sweep::files::{OverwritePolicy, RunDirectory, confined, inventory, result::SCENARIO};
use serde_json::Value;

use crate::{LoadOutcome, LoadResult};

/// The files in every result, apart from the per-boot scenarios.
const NAMES: [&str; 7] =
    [SUMMARY_CSV, MARKDOWN, LoadResult::NAME, LoadResult::CHART, LoadResult::STEPS, HTML, SCENARIO];

/// The directory for external programs' logs from the last boot.
const LOGS: &str = "logs";

/// A cap on boot numbers read from an untrusted file, far above what any test needs.
const BOOTS_MAX: u32 = 1_000;

/// Locates `load.json`, given the path of the file or its directory.
pub fn find(path: &Path) -> Option<PathBuf> {
    let file = if path.ends_with(LoadResult::NAME) { path.to_owned() } else { path.join(LoadResult::NAME) };
    file.is_file().then_some(file)
}

/// Reads a `load.json` file.
///
/// # Errors
/// If the file can't be read or parsed, or has a different schema version.
pub fn read(file: &Path) -> Result<LoadResult, Error> {
    let unreadable =
        |why: String| Error::BadInput(format!("cannot read load test result {}: {why}", file.display()));
    let content = confined::read_file(file).map_err(|error| unreadable(error.to_string()))?;
    let json: Value = serde_json::from_slice(&content).map_err(|error| unreadable(error.to_string()))?;

    // The first version of the format had no `schema_version`.
    let version = json["schema_version"].as_u64().unwrap_or(1);
    SchemaMismatch::check(version, LoadResult::SCHEMA_VERSION)
        .map_err(|error| unreadable(error.to_string()))?;

    serde_json::from_slice(&content).map_err(|error| unreadable(error.to_string()))
}

/// A load test's output directory, locked until this value is dropped.
pub struct LoadDirectory {
    root: RunDirectory,
    /// The files of an earlier result in the directory.
    earlier: BTreeSet<PathBuf>,
}

impl LoadDirectory {
    /// Locks the requested directory, or a new one under `runs/`.
    ///
    /// # Errors
    /// If the directory is unusable, or if saving would overwrite a file that an earlier load test didn't
    /// create.
    pub fn claim(requested: Option<&Path>, existing: OverwritePolicy) -> Result<Self, Error> {
        let root = RunDirectory::claim(requested, existing, "load")?;
        let earlier = find(root.path()).and_then(|file| read(&file).ok());
        let names = earlier.iter().flat_map(file_names);
        let earlier: BTreeSet<_> =
            names.map(|name| root.path().join(name)).filter(|file| file.is_file()).collect();

        let mut replaced = NAMES.iter().map(|name| root.path().join(name));
        if let Some(file) = replaced.find(|file| file.symlink_metadata().is_ok() && !earlier.contains(file)) {
            return Err(Error::BadInput(format!(
                "cannot overwrite {}, which is not part of a load test that this version can read\n\
                 hint: move the file, or choose another directory with `--out`",
                file.display()
            )));
        }

        Ok(Self { root, earlier })
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        self.root.path()
    }

    /// Saves an outcome and returns its directory. An unfinished test goes into a subdirectory rather than
    /// replacing an earlier result.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn save(&self, scenario_toml: &str, outcome: &LoadOutcome) -> Result<PathBuf, Error> {
        let LoadOutcome { result, replay_scenarios, .. } = outcome;
        let new = self.root.create_unfinished()?;
        new.write(LoadResult::NAME, result.json().as_bytes())?;
        new.write(SCENARIO, scenario_toml.as_bytes())?;

        for (variant, replay_scenarios) in result.variants.iter().zip(replay_scenarios) {
            for (number, scenario) in (1..).zip(replay_scenarios) {
                let header =
                    format!("# Load test steps from cluster boot {number}. Replay with `rumormill run`.\n");
                new.write(&boot_name(&variant.label(), number), (header + scenario).as_bytes())?;
            }
        }

        new.write_all(result.exports())?;
        let new_logs = self.root.path().join(IN_PROGRESS_LOGS_DIR);
        if new_logs.is_dir() {
            RunDirectory::existing(&new_logs).move_into(&new.create_subdir(LOGS)?)?;
        }

        if !result.finished && !self.earlier.is_empty() {
            return Ok(new.path().to_owned());
        }

        inventory::remove(&self.earlier, self.root.path())?;
        new.move_into(&self.root)?;
        Ok(self.root.path().to_owned())
    }
}

/// The names of all files that a result can have.
fn file_names(result: &LoadResult) -> Vec<String> {
    let mut names = NAMES.map(str::to_owned).to_vec();
    for variant in &result.variants {
        // The last boot may have ended before completing a step.
        let replay_scenarios = variant.steps.last().map_or(0, |step| step.boot_number.min(BOOTS_MAX))
            + variant.diagnostic_runs.len() as u32
            + 1;
        names.extend((1..=replay_scenarios).map(|number| boot_name(&variant.label(), number)));
    }
    names
}

/// The file name for a boot's scenario. The variant name may come from an untrusted file, so it is sanitized
/// to prevent path traversal.
fn boot_name(variant: &str, number: u32) -> String {
    let variant = variant
        .replace(' ', "-")
        .replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-', "_");
    format!("{variant}-boot-{number}.toml")
}
