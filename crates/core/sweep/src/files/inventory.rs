//! Identifies the files that belong to a result, so that the user's own files are never overwritten or
//! removed.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Read,
    path::{Path, PathBuf},
};

use rumormill_protocol::Error;
use rumormill_report::{RUN_FILES, is_export, summary_file_names};

use super::{
    RunDirectory, logs,
    result::{self, RESULT, SCENARIO},
    summary,
};

/// The subdirectory for finished runs that a resumed command no longer includes.
pub(crate) const UNUSED_RUNS_DIR: &str = "unused";

/// How much of a file is read to recognize it as ours.
const BEGINNING_BYTES: u64 = 1_024;

/// The paths of all files that belong to the results in a directory and below it. Empty if there is no
/// readable result.
pub fn files(directory: &RunDirectory) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    let unfinished = directory.unfinished_directories();
    for path in unfinished.iter().chain([directory]).map(RunDirectory::path) {
        let mut names = Vec::new();
        if let Ok(Some(summary)) = summary::read(path) {
            names.push(SCENARIO.to_owned());
            names.extend(summary_file_names(&summary));
            for run in &summary.runs {
                files.extend(run_files(&path.join(&run.directory)));
            }
        }

        files.extend(own_files(path, &names));
        files.extend(unused_runs(path).iter().flat_map(|directory| run_files(directory)));
    }
    files
}

/// The directories of the runs below [`UNUSED_RUNS_DIR`].
pub(crate) fn unused_runs(out_dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(out_dir.join(UNUSED_RUNS_DIR)).into_iter().flatten().flatten();
    let directories = entries.map(|entry| entry.path());
    directories.filter(|path| result::read(&path.join(RESULT)).is_ok()).collect()
}

/// The files that a run can have, apart from logs.
pub(crate) fn run_file_names() -> impl Iterator<Item = String> {
    RUN_FILES.into_iter().chain([RESULT, SCENARIO]).map(str::to_owned)
}

/// The existing files of one run. They count even without a `result.json`, which is written last.
pub(crate) fn run_files(directory: &Path) -> BTreeSet<PathBuf> {
    let names: Vec<_> = run_file_names().chain(logs::log_names(directory)).collect();

    own_files(directory, &names)
}

pub(crate) fn own_files(directory: &Path, names: &[String]) -> BTreeSet<PathBuf> {
    names
        .iter()
        .filter_map(|name| super::confined::safe_join(directory, name).ok())
        .filter(|file| is_own(file))
        .collect()
}

/// Whether `path` is a file that looks like our output.
fn is_own(path: &Path) -> bool {
    let mut beginning = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BEGINNING_BYTES).read_to_end(&mut beginning));
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    // A system crash can leave a file empty.
    read.is_ok() && (beginning.is_empty() || is_export(name, &beginning))
}

/// Checks that writing to the paths in `written` would only overwrite files of an earlier result.
///
/// # Errors
/// If an unrelated file is in the way.
pub fn reject_foreign_files(out_dir: &RunDirectory, written: &[PathBuf]) -> Result<(), Error> {
    let earlier = std::cell::LazyCell::new(|| files(out_dir));

    let folders = written.iter().filter_map(|path| path.parent()).filter(|folder| *folder != out_dir.path());
    let obstacles = folders.filter(|folder| !folder.is_dir());

    for path in obstacles.chain(written.iter().map(PathBuf::as_path)) {
        if path.exists() && !earlier.contains(path) {
            return Err(Error::input(format!(
                "refusing to overwrite `{}`, which is not part of a saved result",
                path.display()
            ))
            .hint("move the file, or choose another directory with `--out`"));
        }
    }
    Ok(())
}
