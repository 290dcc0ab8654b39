//! Paths inside a directory that can come from anybody. They follow no link, and never leave the directory.

use std::{
    fs::{self, File},
    io,
    path::{Component, Path, PathBuf},
};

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
        refuse_link(&path)?;
    }
    Ok(path)
}

/// Opens a file whose directory is trusted.
///
/// # Errors
/// If it is unreadable, a link, a pipe or a device.
pub fn open_file(path: &Path) -> io::Result<File> {
    refuse_link(path)?;
    File::open(path)
}

/// Checks a path and everything below it.
pub(super) fn refuse_links_below(path: &Path) -> io::Result<()> {
    refuse_link(path)?;
    fs::read_dir(path).into_iter().flatten().try_for_each(|entry| refuse_links_below(&entry?.path()))
}

fn refuse_link(path: &Path) -> io::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file() && !found.is_dir()) {
        return Err(io::Error::other(format!(
            "{} is a link or a special file, which rumormill does not follow",
            path.display()
        )));
    }
    Ok(())
}
