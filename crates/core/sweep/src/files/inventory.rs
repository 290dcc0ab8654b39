//! Lists the files of results. A run replaces and removes only these files, and never those of the user.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Read,
    path::{Path, PathBuf},
};

use rumormill_harness::Error;
use rumormill_report::{is_export, run_file_names, summary_file_names};

use super::{
    RunDirectory, failed, logs,
    result::{self, RESULT, SCENARIO},
    seal::SEAL,
    summary,
};

/// The subdirectory for finished runs that a resumed command no longer includes.
pub(crate) const UNUSED: &str = "unused";

/// The part of a file that shows whether this program has written it.
const BEGINNING_BYTES: u64 = 1_024;

/// The paths of all files that belong to the results in a directory and below it. Empty if there is no readable
/// result.
pub fn files(directory: &RunDirectory) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    let unfinished = directory.all_aside();
    for path in unfinished.iter().chain([directory]).map(RunDirectory::path) {
        let mut names = Vec::new();
        if let Ok(Some(summary)) = summary::read(path) {
            names.push(SCENARIO.to_owned());
            names.extend(summary_file_names(&summary));
            for run in &summary.runs {
                files.extend(run_files(&path.join(&run.directory), &run.variant));
            }
        } else if let Ok(run) = result::read(&path.join(RESULT)) {
            files.extend(run_files(path, run.variant()));
        }

        files.extend(own_files(path, &names));
        for (directory, variant) in unused_runs(path) {
            files.extend(run_files(&directory, &variant));
        }
    }
    files
}

/// The directories and variants of the runs below [`UNUSED`].
pub(crate) fn unused_runs(home: &Path) -> Vec<(PathBuf, String)> {
    let entries = super::confined::path(home, UNUSED).and_then(fs::read_dir).into_iter().flatten().flatten();
    let directories = entries.map(|entry| entry.path()).filter(|path| !path.is_symlink());
    directories
        .filter_map(|path| {
            let variant = result::read(&path.join(RESULT)).ok()?.variant().to_owned();
            Some((path, variant))
        })
        .collect()
}

/// The existing files of one run. They count even without a `result.json`, which is written last.
pub(crate) fn run_files(directory: &Path, variant: &str) -> BTreeSet<PathBuf> {
    let mut names = run_file_names(variant);
    names.extend([RESULT, SCENARIO, SEAL].map(str::to_owned));
    names.extend(logs::log_names(variant, directory));

    own_files(directory, &names)
}

pub(crate) fn own_files(directory: &Path, names: &[String]) -> BTreeSet<PathBuf> {
    names
        .iter()
        .filter_map(|name| super::confined::path(directory, name).ok())
        .filter(|file| is_own(file))
        .collect()
}

/// Whether there is a file of this name that this program can have written. A result contains no symbolic links.
fn is_own(path: &Path) -> bool {
    if !path.symlink_metadata().is_ok_and(|found| found.is_file()) {
        return false;
    }
    let mut beginning = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BEGINNING_BYTES).read_to_end(&mut beginning));
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    // A crash of the machine can leave a file empty.
    read.is_ok() && (beginning.is_empty() || is_export(name, &beginning))
}

/// Returns an error if a command would replace a file that is no part of an earlier result in the directory. `written`
/// has the paths of all files that it may write.
///
/// # Errors
/// If there is such a file.
pub fn reject_foreign_files(home: &RunDirectory, written: &[PathBuf]) -> Result<(), Error> {
    let earlier = files(home);
    // A link in place of a subdirectory would lead elsewhere.
    let folders = written.iter().filter_map(|path| path.parent()).filter(|folder| *folder != home.path());
    let no_folders = folders.filter(|folder| folder.is_symlink() || !folder.is_dir());
    for path in no_folders.chain(written.iter().map(PathBuf::as_path)) {
        if path.symlink_metadata().is_ok() && !earlier.contains(path) {
            return Err(Error::BadInput(format!(
                "{} is not part of an earlier result, but would be replaced: move it, or choose another directory",
                path.display()
            )));
        }
    }
    Ok(())
}

/// Removes files below a directory, and the directories that are empty then. Other files stay.
///
/// # Errors
/// If a file cannot be removed.
pub fn remove(files: &BTreeSet<PathBuf>, home: &Path) -> Result<(), Error> {
    for file in files {
        fs::remove_file(file)
            .map_err(|error| failed(&format!("cannot remove {}", file.display()), &error))?;
    }
    // Files in deeper directories come later, so this order empties a directory before its parent.
    for file in files.iter().rev() {
        for directory in file.ancestors().skip(1).take_while(|&directory| directory != home) {
            // Fails if the directory contains other files, which is intended.
            if fs::remove_dir(directory).is_err() {
                break;
            }
        }
    }
    Ok(())
}
