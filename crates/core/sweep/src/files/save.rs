//! Saves runs and summaries atomically.

use std::fs;

use rumormill_protocol::Error;
use rumormill_report::{Export, export};
use rumormill_results::Run;

use super::{
    RunDirectory, confined, failed, inventory, logs,
    result::{RESULT, SCENARIO},
};

/// The subdirectory in which the files of a run are written.
const STAGING: &str = ".saving";

/// Saves a run in the subdirectory `name`. `result.json` is moved into place last, so its presence means that
/// the other files are complete. Nothing changes them afterward.
pub(crate) fn save_run(out_dir: &RunDirectory, name: &str, run: &Run) -> Result<(), Error> {
    tracing::info!(directory = name, status = ?run.verdict.status, "saving the result");
    discard_staged(out_dir);
    let staged = out_dir.create_subdir(STAGING)?;
    write_run_files(&staged, run).inspect_err(|_| discard_staged(out_dir))?;

    let target =
        confined::safe_join(out_dir.path(), name).map_err(|error| failed("failed to save a run", &error))?;
    let target = RunDirectory::existing(&target);
    logs::commit(&target)?;
    staged.move_into(&target)
}

/// Writes the files of a run into an empty directory.
///
/// # Errors
/// If a file cannot be written.
pub fn write_run_files(directory: &RunDirectory, run: &Run) -> Result<(), Error> {
    directory.write(SCENARIO, format!("repetitions = 1\n{}", &run.origin.scenario_toml).as_bytes())?;
    directory.write_all(rumormill_report::run_files(run))?;
    directory.write(RESULT, export::json(run).as_bytes())
}

/// Removes staged files, which are left behind if a command is killed while saving.
pub(crate) fn discard_staged(out_dir: &RunDirectory) {
    // Usually there is nothing to remove.
    let _ = fs::remove_dir_all(out_dir.path().join(STAGING));
}

/// Saves a summary whose runs are stored elsewhere, replacing any earlier one.
///
/// # Errors
/// If an unrelated file is in the way, or a file cannot be written.
pub fn save_summary(out_dir: &RunDirectory, files: Vec<Export>) -> Result<(), Error> {
    inventory::reject_foreign_files(
        out_dir,
        &files.iter().map(|file| out_dir.path().join(&file.name)).collect::<Vec<_>>(),
    )?;
    let new = out_dir.create_unfinished()?;
    new.write_all(files)?;
    replace_results(out_dir, &new)
}

/// Deletes the earlier results in `out_dir` and moves the new one into their place. `finished` is the
/// temporary subdirectory that holds the new result (see [`RunDirectory::create_unfinished`]).
pub(crate) fn replace_results(out_dir: &RunDirectory, finished: &RunDirectory) -> Result<(), Error> {
    for directory in out_dir.unfinished_directories().iter().chain([out_dir]) {
        discard_staged(directory);
    }
    let mut replaced = inventory::files(out_dir);
    replaced.retain(|file| !file.starts_with(finished.path()));
    inventory::remove(&replaced, out_dir.path())?;
    finished.move_into(out_dir)?;

    // Clean up the empty directories left by commands that were killed before their first result.
    // `remove_dir` fails on non-empty directories, so those are kept.
    for leftover in out_dir.unfinished_directories() {
        let _ = fs::remove_dir(leftover.path());
    }
    Ok(())
}
