//! Saves output so that a kill at any moment leaves either the old or the new result.
//!
//! A result is written in a subdirectory, and one rename marks it as complete. From then on, readers use that
//! subdirectory, which stays intact while its files replace the old ones. If the command dies meanwhile, the next one
//! to lock the directory starts the replacement over.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use rumormill_protocol::Error;
use rumormill_report::{
    Export,
    export::{self, KeyColumns},
};
use rumormill_results::{Run, Summary};

use super::{
    RunDirectory, confined,
    directory::TEMPORARY,
    failed, inventory, logs, remove,
    result::{RESULT, SCENARIO},
};

/// The subdirectory for files that nobody needs if the command dies.
const SCRATCH: &str = ".rumormill-saving";

/// The subdirectory of a complete result, while it replaces the old one.
const COMPLETE: &str = ".rumormill-replacing";

/// Where to read the result in `directory` from.
pub fn current(directory: &Path) -> PathBuf {
    replacement(directory).unwrap_or_else(|| directory.to_owned())
}

/// The complete result that has yet to replace the one in `directory`.
fn replacement(directory: &Path) -> Option<PathBuf> {
    let complete = confined::safe_join(directory, COMPLETE).ok()?;
    fs::read_dir(&complete).ok()?.next().map(|_| complete)
}

/// The files of a run's directory.
pub fn run_files(run: &Run, keys: &KeyColumns) -> Vec<Export> {
    let mut files = vec![Export::new(SCENARIO, format!("repetitions = 1\n{}", run.origin.scenario_toml))];
    files.extend(rumormill_report::run_files(run, keys));
    files.push(Export::new(RESULT, export::json(run)));
    files
}

/// Writes files in a scratch directory below `parent`. An error leaves nothing behind.
pub(crate) fn stage(parent: &RunDirectory, files: Vec<Export>) -> Result<RunDirectory, Error> {
    let staged = parent.create_subdir(SCRATCH)?;
    staged.write_all(files).inspect_err(|_| remove_scratch(parent))?;
    Ok(staged)
}

/// Saves a run in the subdirectory `name`. `result.json` is moved into place last, so its presence means that
/// the other files are complete. Only their labels can change afterward.
pub(crate) fn save_run(
    out_dir: &RunDirectory,
    name: &str,
    run: &Run,
    keys: &KeyColumns,
) -> Result<(), Error> {
    tracing::info!(directory = name, status = ?run.verdict.status, "saving the result");
    let staged = stage(out_dir, run_files(run, keys))?;

    let target =
        confined::safe_join(out_dir.path(), name).map_err(|error| failed("failed to save a run", &error))?;
    let target = RunDirectory::existing(&target);
    logs::commit(&target)?;
    staged.move_into(&target)
}

/// Replaces all earlier results in `out_dir` with its subdirectory `finished`.
pub(crate) fn commit(out_dir: &RunDirectory, finished: &RunDirectory) -> Result<(), Error> {
    finished.move_into(&RunDirectory::existing(&out_dir.path().join(COMPLETE)))?;
    settle(out_dir)
}

/// Finishes any replacement that has begun, and removes what killed commands have left. `out_dir` must be locked.
pub(crate) fn settle(out_dir: &RunDirectory) -> Result<(), Error> {
    for unfinished in out_dir.unfinished_directories() {
        remove_scratch(&unfinished);
        // This fails unless the directory is empty, which is intended.
        let _ = fs::remove_dir(unfinished.path());
    }
    remove_scratch(out_dir);

    let path = out_dir.path();
    if let Some(complete) = replacement(path) {
        remove(&inventory::files(out_dir), path)?;
        link_all(&complete, path).and_then(|()| fs::rename(&complete, path.join(SCRATCH))).map_err(
            |error| failed(&format!("failed to replace the result in {}", path.display()), &error),
        )?;
        remove_scratch(out_dir);
    }
    Ok(())
}

/// Makes everything below `from` appear in `to` as well, ending with the summary.
fn link_all(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        // An earlier attempt may have left all or part of this file. Anything else belongs to the user.
        if let Ok(existing) = fs::read(to) {
            if !fs::read(from)?.starts_with(&existing) {
                return Err(io::Error::other(format!("`{}` is in the way", to.display())));
            }
            fs::remove_file(to)?;
        }
        // Some file systems have no hard links.
        return fs::hard_link(from, to).or_else(|_| fs::copy(from, to).map(drop));
    }

    fs::create_dir_all(to)?;
    let mut entries = fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(|entry| entry.file_name() == Summary::FILE);
    entries.iter().try_for_each(|entry| link_all(&entry.path(), &to.join(entry.file_name())))
}

/// Removes half-written files. Usually there are none, and any that remain do no harm.
fn remove_scratch(directory: &RunDirectory) {
    let _ = fs::remove_dir_all(directory.path().join(SCRATCH));
    let entries = fs::read_dir(directory.path()).into_iter().flatten().flatten();
    for entry in entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(TEMPORARY)) {
        let _ = fs::remove_file(entry.path());
    }
}
