//! File access within an untrusted directory, guarding against symlinks and path traversal.

use std::{
    fs, io,
    path::{Component, Path, PathBuf},
};

const MAX_FILE_BYTES: u64 = 256 << 20;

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

/// Reads a file whose directory is trusted.
///
/// # Errors
/// If it is unreadable, too large, a link, a pipe or a device.
pub fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    reject_link(path)?;
    if fs::metadata(path)?.len() > MAX_FILE_BYTES {
        return Err(io::Error::other("the file is too large"));
    }
    fs::read(path)
}

/// Reads a file below a directory, or returns `None` if it doesn't exist.
///
/// # Errors
/// As [`safe_join()`] and [`read_file`].
pub fn read_if_present(directory: &Path, name: &str) -> io::Result<Option<Vec<u8>>> {
    match read_file(&safe_join(directory, name)?) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        content => content.map(Some),
    }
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
