//! Saves the files of a result.

use rumormill_harness::Error;
use rumormill_metrics::{Record, RunResult};
use rumormill_report::Export;

use super::{
    RunDirectory, inventory, logs,
    result::{RESULT, SCENARIO, json},
};

/// A saved result.
pub struct Saved {
    /// The place of the files.
    pub directory: RunDirectory,
    /// Whether the additional files could be written.
    pub files: Result<(), Error>,
}

/// Writes the result first, then the scenario and all other files. If `home` has an earlier result, the files go to a
/// subdirectory. They replace the earlier result only if all are written and the run has finished.
///
/// # Errors
/// If not even the result can be written, or if the earlier one cannot be replaced.
pub fn save(
    home: &RunDirectory,
    scenario: &str,
    result: &RunResult,
    records: &[Record],
) -> Result<Saved, Error> {
    tracing::info!(directory = %home.path().display(), status = ?result.verdict.status, "saving the result");
    let json = json(result)?;
    let has_earlier = !inventory::files(home).is_empty();
    let directory = if has_earlier { home.aside()? } else { RunDirectory::existing(home.path()) };
    directory.write(RESULT, json.as_bytes())?;
    let files = directory
        .write(SCENARIO, scenario.as_bytes())
        .and_then(|()| logs::keep(&result.variants, home.path(), &directory))
        .and_then(|()| directory.write_all(rumormill_report::exports(result, &json, records)));
    if has_earlier && result.is_finished() && files.is_ok() {
        replace(home, &directory)?;
        return Ok(Saved { directory: RunDirectory::existing(home.path()), files: Ok(()) });
    }
    Ok(Saved { directory, files: files.map(drop) })
}

/// Writes a kept result again after its limits have changed, with the files that show them.
pub(crate) fn update(directory: &RunDirectory, result: &RunResult, records: &[Record]) -> Result<(), Error> {
    let json = json(result)?;
    directory.write(RESULT, json.as_bytes())?;
    directory.write_all(rumormill_report::exports(result, &json, records)).map(drop)
}

/// Writes the files of a study whose runs lie elsewhere. They replace those of an earlier one.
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
    finished.move_into(home)
}
