//! Paths inside a directory that can come from anybody. They follow no link, and never leave the directory.

use std::{
    fs, io,
    path::{Component, Path, PathBuf},
};

const FILE_BYTES_MAX: u64 = 256 << 20;

/// The path of a name below a directory. It need not exist. The directory itself can be a link, because the user has named it.
///
/// # Errors
/// If the name leads upwards, or through anything else than files and directories.
pub fn path(directory: &Path, name: impl AsRef<Path>) -> io::Result<PathBuf> {
    let mut path = directory.to_owned();
    for part in name.as_ref().components() {
        if !matches!(part, Component::Normal(_) | Component::CurDir) {
            return Err(io::Error::other("it leads out of the directory"));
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
    if fs::metadata(path)?.len() > FILE_BYTES_MAX {
        return Err(io::Error::other("it is too large"));
    }
    fs::read(path)
}

/// Reads a file below a directory, or returns `None` if it doesn't exist.
///
/// # Errors
/// As [`path()`] and [`read_file`].
pub fn read_if_present(directory: &Path, name: &str) -> io::Result<Option<Vec<u8>>> {
    match read_file(&path(directory, name)?) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        content => content.map(Some),
    }
}

/// Checks a path and everything below it.
pub(super) fn reject_links_below(path: &Path) -> io::Result<()> {
    reject_link(path)?;
    fs::read_dir(path).into_iter().flatten().try_for_each(|entry| reject_links_below(&entry?.path()))
}

pub(super) fn reject_link(path: &Path) -> io::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file() && !found.is_dir()) {
        return Err(io::Error::other(format!(
            "{} is a link or a special file, which rumormill does not follow",
            path.display()
        )));
    }
    Ok(())
}
