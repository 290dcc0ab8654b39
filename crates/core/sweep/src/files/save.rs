//! Saves the files of a result.

use std::fs;

use blake3::Hash;
use rumormill_harness::Error;
use rumormill_metrics::Measurement;
use rumormill_report::Export;

use super::{
    RunDirectory, confined, failed, inventory, logs,
    result::{RESULT, SCENARIO},
    seal::{self, SEAL},
};

/// The subdirectory in which the files of a run are written.
const STAGING: &str = ".saving";

/// Saves a run in the subdirectory `name`, which gets either all of its files or no `result.json`.
pub(crate) fn run(
    home: &RunDirectory,
    name: &str,
    run: &Measurement,
    fingerprint: Hash,
) -> Result<(), Error> {
    tracing::info!(directory = name, status = ?run.verdict().status, "saving the result");
    discard_staged(home);
    let staged = stage(home, run, fingerprint).inspect_err(|_| discard_staged(home))?;

    let target = confined::path(home.path(), name).map_err(|error| failed("cannot save a run", &error))?;
    let target = RunDirectory::existing(&target);
    logs::keep(&target)?;
    staged.move_into(&target)
}

fn stage(home: &RunDirectory, run: &Measurement, fingerprint: Hash) -> Result<RunDirectory, Error> {
    let staged = home.within(STAGING)?;
    run_files(&staged, run)?;

    if !run.verdict().unfinished {
        let text = seal::text(staged.path(), run.variant(), fingerprint);
        staged
            .write(SEAL, text.map_err(|error| failed("cannot read back a saved run", &error))?.as_bytes())?;
    }
    Ok(staged)
}

/// Writes the files of a run into an empty directory.
///
/// # Errors
/// If a file cannot be written.
pub fn run_files(directory: &RunDirectory, run: &Measurement) -> Result<(), Error> {
    let once = if matches!(run, Measurement::Cluster(..)) { "repetitions = 1\n" } else { "" };
    directory.write(SCENARIO, format!("{once}{}", run.scenario_toml()).as_bytes())?;
    directory.write_all(rumormill_report::run_files(run))?;
    directory.write(RESULT, run.json().as_bytes())
}

/// Removes what a command left when it was killed while saving a run.
pub(crate) fn discard_staged(home: &RunDirectory) {
    // Usually there is nothing to remove.
    let _ = fs::remove_dir_all(home.path().join(STAGING));
}

/// Writes the files of a summary whose runs lie elsewhere. They replace those of an earlier one.
///
/// # Errors
/// If the directory has other files with their names, or if a file cannot be written.
pub fn save_files(home: &RunDirectory, files: Vec<Export>) -> Result<(), Error> {
    inventory::reject_foreign_files(
        home,
        &files.iter().map(|file| home.path().join(&file.name)).collect::<Vec<_>>(),
    )?;
    let new = home.aside()?;
    new.write_all(files)?;
    replace(home, &new)
}

/// Replaces all other results in `home` with those in `finished`, which [`RunDirectory::aside`] made.
pub(crate) fn replace(home: &RunDirectory, finished: &RunDirectory) -> Result<(), Error> {
    for directory in home.all_aside().iter().chain([home]) {
        discard_staged(directory);
    }
    let mut replaced = inventory::files(home);
    replaced.retain(|file| !file.starts_with(finished.path()));
    inventory::remove(&replaced, home.path())?;
    finished.move_into(home)?;

    // A command that was killed before its first result leaves an empty directory. Removing any other one fails.
    for leftover in home.all_aside() {
        let _ = fs::remove_dir(leftover.path());
    }
    Ok(())
}
