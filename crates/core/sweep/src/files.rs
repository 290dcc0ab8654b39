//! Reads and writes result directories without touching unrelated files.

pub mod charts;
pub mod confined;
mod directory;
pub mod inventory;
pub(crate) mod logs;
pub mod result;
pub mod schema;
pub mod staging;
pub mod summary;
mod text;

use std::{
    collections::BTreeSet,
    fs,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use rumormill_protocol::Error;
use rumormill_results::Summary;

use self::result::RESULT;
pub use directory::{OverwritePolicy, RunDirectory, write};
pub use text::{read_scenario, read_text, read_text_inside};

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Wraps an I/O error as a runtime failure.
pub fn failed(what: &str, error: &io::Error) -> Error {
    if is_full(error) {
        Error::system(what, "the disk is full").hint("free up space, or write to another disk")
    } else {
        Error::system(what, error)
    }
}

/// Wraps an I/O error on a user-supplied path as [`Error::input`], unless the disk is full.
pub fn user_path_error(what: &str, error: &io::Error) -> Error {
    if is_full(error) {
        failed(what, error)
    } else {
        Error::input(format!("{what}: {error}")).hint("check the path and its permissions")
    }
}

/// Removes `files`, and any directories below `out_dir` that become empty.
///
/// # Errors
/// If a file cannot be removed.
pub fn remove(files: &BTreeSet<PathBuf>, out_dir: &Path) -> Result<(), Error> {
    // These identify the other files as ours, so they must outlive them.
    let mut ordered = Vec::from_iter(files);
    ordered.sort_by_key(|file| (file.ends_with(Summary::FILE), file.ends_with(RESULT)));
    for file in ordered {
        fs::remove_file(file)
            .map_err(|error| failed(&format!("failed to remove {}", file.display()), &error))?;
    }

    // Files in deeper directories come later, so this order empties a directory before its parent.
    for file in files.iter().rev() {
        for directory in file.ancestors().skip(1).take_while(|&directory| directory != out_dir) {
            // Fails if the directory contains other files, which is intended.
            if fs::remove_dir(directory).is_err() {
                break;
            }
        }
    }
    Ok(())
}
