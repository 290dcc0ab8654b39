//! File access within an untrusted directory, guarding against symlinks and path traversal.

use std::{
    fs::{self, File},
    io::{self, Read},
    path::{Component, Path, PathBuf},
};

use rumormill_protocol::Error;

/// The maximum size of a result's file.
pub const MAX_FILE_BYTES: usize = 256 << 20;

/// Joins `name` to `directory`. The path need not exist, and `directory` itself may be a symlink because the
/// user chose it.
///
/// # Errors
/// If `name` is absolute, contains `..`, or passes through a symlink or special file.
pub fn safe_join(directory: &Path, name: impl AsRef<Path>) -> io::Result<PathBuf> {
    let mut path = directory.to_owned();
    for part in name.as_ref().components() {
        if !matches!(part, Component::Normal(_) | Component::CurDir) {
            return Err(io::Error::other("the path escapes its directory"));
        }
        path.push(part);
        reject_link(&path)?;
    }
    Ok(path)
}

/// Reads a text file whose directory is trusted.
///
/// # Errors
/// If it is unreadable, too large, not text, a link, a pipe or a device.
pub fn read_file(path: &Path) -> Result<String, Error> {
    let file = open(path).map_err(|error| Error::input(format!("failed to read the file: {error}")))?;
    rumormill_text::read(file, MAX_FILE_BYTES)
}

/// Reads the bytes of a file below a directory, or returns `None` if it doesn't exist.
///
/// # Errors
/// As [`safe_join()`], and if the file is unreadable or too large.
pub fn read_if_present(directory: &Path, name: &str) -> io::Result<Option<Vec<u8>>> {
    let mut content = Vec::new();
    match open(&safe_join(directory, name)?).and_then(|mut file| file.read_to_end(&mut content)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(|_| Some(content)),
    }
}

fn open(path: &Path) -> io::Result<File> {
    reject_link(path)?;
    if fs::metadata(path)?.len() > MAX_FILE_BYTES as u64 {
        return Err(io::Error::other(format!(
            "the file is larger than the limit of {} MiB",
            MAX_FILE_BYTES >> 20
        )));
    }
    File::open(path)
}

/// Applies [`reject_link`] to everything below a directory. A subdirectory that can't be listed is an error too,
/// because it could hide a link.
pub(super) fn reject_links_below(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        reject_link(&path)?;
        if path.is_dir() {
            reject_links_below(&path)?;
        }
    }
    Ok(())
}

fn reject_link(path: &Path) -> io::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file() && !found.is_dir()) {
        return Err(io::Error::other(format!(
            "refusing to follow `{}`, which is a symlink or special file",
            path.display()
        )));
    }
    Ok(())
}
