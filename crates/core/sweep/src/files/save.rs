//! Saves the files of a result.

use rumormill_harness::Error;
use rumormill_metrics::Measurement;
use rumormill_report::Export;

use super::{
    RunDirectory, inventory, logs,
    result::{RESULT, SCENARIO},
};

/// Saves a run in place of an earlier attempt. `result.json` comes last, so that it implies all other files.
///
/// # Errors
/// If a file cannot be written.
pub fn run(directory: &RunDirectory, run: &Measurement) -> Result<(), Error> {
    tracing::info!(directory = %directory.path().display(), status = ?run.verdict().status, "saving the result");
    inventory::remove(&inventory::run_files(directory.path(), run.variant()), directory.path())?;

    logs::keep(directory)?;
    directory.write(SCENARIO, run.scenario_toml().as_bytes())?;
    directory.write_all(rumormill_report::run_files(run))?;
    directory.write(RESULT, run.json().as_bytes())
}

/// Writes the files of a summary whose runs lie elsewhere. They replace those of an earlier one.
///
/// # Errors
/// If the directory has other files with their names, or if a file cannot be written.
pub fn save_files(home: &RunDirectory, files: Vec<Export>) -> Result<(), Error> {
    inventory::refuse_foreign_files(
        home,
        &files.iter().map(|file| home.path().join(&file.name)).collect::<Vec<_>>(),
    )?;
    let new = home.aside()?;
    new.write_all(files)?;
    replace(home, &new)
}

/// Replaces all other results in `home` with those in `finished`, which [`RunDirectory::aside`] made.
pub(crate) fn replace(home: &RunDirectory, finished: &RunDirectory) -> Result<(), Error> {
    let mut replaced = inventory::files(home);
    replaced.retain(|file| !file.starts_with(finished.path()));
    inventory::remove(&replaced, home.path())?;
    finished.move_into(home)?;

    // A command that was killed before its first result leaves an empty directory. Removing any other one fails.
    for leftover in home.all_aside() {
        let _ = std::fs::remove_dir(leftover.path());
    }
    Ok(())
}
