//! What users of a released version rely on keeps working. `tests/released/README.md` describes the files.

mod names;
mod results;

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The files and subdirectories of a directory, by name.
fn children(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).expect("a directory");
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("readable").path()).collect();
    paths.sort();
    paths
}

/// The directory of each release.
fn releases() -> Vec<PathBuf> {
    let mut releases = children(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released"));
    releases.retain(|path| path.is_dir());
    assert!(!releases.is_empty());
    releases
}
