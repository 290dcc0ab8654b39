//! The directory of a load test: `load.json`, its exports, and the scenario of each boot.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use rumormill_harness::{Error, NEW_LOGS};
use rumormill_report::{HTML, MARKDOWN, SUMMARY_CSV};
use rumormill_sweep::files::{Existing, RunDirectory, confined, inventory, result::SCENARIO};

use crate::{LoadOutcome, LoadResult};

/// The files of each result, besides the scenarios of its boots.
const NAMES: [&str; 7] =
    [SUMMARY_CSV, MARKDOWN, LoadResult::NAME, LoadResult::CHART, LoadResult::STEPS, HTML, SCENARIO];

/// The directory with the logs of programs, from their last boot.
const LOGS: &str = "logs";

/// More boots than any test has. The number comes from a file.
const BOOTS_MAX: u32 = 1_000;

/// The file of a load test's result, if a path names it or its directory.
pub fn find(path: &Path) -> Option<PathBuf> {
    let file = if path.ends_with(LoadResult::NAME) { path.to_owned() } else { path.join(LoadResult::NAME) };
    file.is_file().then_some(file)
}

/// Reads the file `load.json`.
///
/// # Errors
/// If the file is unreadable, or contains no result of a load test.
pub fn read(file: &Path) -> Result<LoadResult, Error> {
    let unreadable =
        |why: String| Error::BadInput(format!("{} is no readable result of load: {why}", file.display()));
    let content = confined::read_file(file).map_err(|error| unreadable(error.to_string()))?;
    serde_json::from_slice(&content).map_err(|error| unreadable(error.to_string()))
}

/// The directory for the result of a load test. It is locked until this value is dropped.
pub struct LoadDirectory {
    home: RunDirectory,
    /// The files of an earlier result in the directory.
    earlier: BTreeSet<PathBuf>,
}

impl LoadDirectory {
    /// Locks the requested directory, or a new one under `runs/`.
    ///
    /// # Errors
    /// If the directory cannot be used, or if the test would replace a file that is no part of an earlier load test.
    pub fn claim(requested: Option<&Path>, existing: Existing) -> Result<Self, Error> {
        let home = RunDirectory::claim(requested, existing, "load")?;
        let earlier = find(home.path()).and_then(|file| read(&file).ok());
        let names = earlier.iter().flat_map(file_names);
        let earlier: BTreeSet<_> =
            names.map(|name| home.path().join(name)).filter(|file| file.is_file()).collect();
        let mut replaced = NAMES.iter().map(|name| home.path().join(name));
        if let Some(file) = replaced.find(|file| file.symlink_metadata().is_ok() && !earlier.contains(file)) {
            return Err(Error::BadInput(format!(
                "{} is not part of an earlier load test, but would be replaced: move it, or choose another directory",
                file.display()
            )));
        }
        Ok(Self { home, earlier })
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        self.home.path()
    }

    /// Writes the files of an outcome, and returns their directory. An unfinished test does not replace an earlier
    /// result, and gets a directory below it.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn save(&self, scenario_toml: &str, outcome: &LoadOutcome) -> Result<PathBuf, Error> {
        let LoadOutcome { result, boots, .. } = outcome;
        let new = self.home.aside()?;
        new.write(LoadResult::NAME, result.json().as_bytes())?;
        new.write(SCENARIO, scenario_toml.as_bytes())?;
        for (variant, boots) in result.variants.iter().zip(boots) {
            for (number, scenario) in (1..).zip(boots) {
                let head =
                    format!("# The steps of boot {number} of a load test. `rumormill run` repeats them.\n");
                new.write(&boot_name(&variant.label(), number), (head + scenario).as_bytes())?;
            }
        }
        new.write_all(result.exports())?;
        let new_logs = self.home.path().join(NEW_LOGS);
        if new_logs.is_dir() {
            RunDirectory::existing(&new_logs).move_into(&new.within(LOGS)?)?;
        }
        if !result.finished && !self.earlier.is_empty() {
            return Ok(new.path().to_owned());
        }
        inventory::remove(&self.earlier, self.home.path())?;
        new.move_into(&self.home)?;
        Ok(self.home.path().to_owned())
    }
}

/// The names of all files that a result can have.
fn file_names(result: &LoadResult) -> Vec<String> {
    let mut names = NAMES.map(str::to_owned).to_vec();
    for variant in &result.variants {
        // The last boot can have ended before its first step.
        let boots =
            variant.steps.last().map_or(0, |step| step.boot.min(BOOTS_MAX)) + variant.probes.len() as u32 + 1;
        names.extend((1..=boots).map(|number| boot_name(&variant.label(), number)));
    }
    names
}

/// The name of a boot's scenario. The name of the variant can come from a file, so it must not lead out of the directory.
fn boot_name(variant: &str, number: u32) -> String {
    let variant = variant
        .replace(' ', "-")
        .replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-', "_");
    format!("{variant}-boot-{number}.toml")
}
