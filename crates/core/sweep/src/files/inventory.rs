//! Lists the files of results. A run replaces and removes only these files, and never those of the user.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Read,
    path::{Path, PathBuf},
};

use rumormill_harness::Error;
use rumormill_report::{HISTOGRAMS, Index, export_names, is_export};

use super::{
    RunDirectory, failed, index, logs,
    result::{self, RESULT, SCENARIO},
};

/// The part of a file that shows whether this program has written it.
const BEGINNING_BYTES: u64 = 1_024;

/// How deep results can lie below a directory: an unfinished matrix, its runs, and their unfinished results.
const DEPTH_MAX: usize = 3;

/// The paths of all files that belong to the results in a directory and below it. Empty if there is no readable
/// result.
pub fn files(directory: &RunDirectory) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    let mut visited = BTreeSet::new();
    let mut waiting = vec![(directory.path().to_owned(), 0)];
    while let Some((path, depth)) = waiting.pop() {
        // Visit each directory once, because foreign index files can name the same directory several times.
        let is_new = path.canonicalize().is_ok_and(|real| visited.insert(real));
        if !is_new || depth > DEPTH_MAX {
            continue;
        }
        let mut names = Vec::new();
        if let Ok(result) = result::read(&path.join(RESULT)) {
            names.extend([RESULT, SCENARIO].map(str::to_owned));
            names.extend(export_names(&result));
            names.extend(logs::log_names(&result.variants, &path));
        }
        if let Ok(Some(index)) = index::read(&path) {
            names.extend([Index::NAME, SCENARIO].map(str::to_owned));
            names.extend(index.made_names());
            waiting.extend(index.runs.iter().map(|run| (path.join(&run.directory), depth + 1)));
        }
        let aside = RunDirectory::existing(&path).all_aside();
        waiting.extend(aside.iter().map(|other| (other.path().to_owned(), depth + 1)));
        files.extend(
            names.iter().filter_map(|name| super::inside::path(&path, name).ok()).filter(|file| is_own(file)),
        );
    }
    files
}

/// Whether there is a file of this name that this program can have written. A result contains no symbolic links.
fn is_own(path: &Path) -> bool {
    if !path.symlink_metadata().is_ok_and(|found| found.is_file()) {
        return false;
    }
    let mut beginning = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BEGINNING_BYTES).read_to_end(&mut beginning));
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    read.is_ok() && is_export(name, &beginning)
}

/// Returns an error if a command would replace a file that is no part of an earlier result in the directory. `written`
/// has the paths of all files that it may write.
///
/// # Errors
/// If there is such a file.
pub fn refuse_foreign_files(home: &RunDirectory, written: &[PathBuf]) -> Result<(), Error> {
    let earlier = files(home);
    // A link in place of the directory of histograms would lead elsewhere.
    let folders = written
        .iter()
        .filter_map(|path| path.parent())
        .filter(|folder| folder.ends_with(HISTOGRAMS) && *folder != home.path());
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
