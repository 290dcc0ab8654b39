//! The summary files of a matrix, above the directories of its runs. They are updated while runs finish.

use std::{
    collections::BTreeSet,
    io::{self, ErrorKind, Read},
    path::{Component, Path},
};

use rumormill_report::Index;

/// Limits for an index. A matrix has at most 10,000 runs.
const BYTES_MAX: u64 = 256 << 20;
const RUNS_MAX: usize = 10_000;

/// The reason why an index cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ReadIndexError {
    /// The file exists, but is unreadable.
    #[error("cannot read {name}: {0}", name = Index::NAME)]
    Unreadable(io::Error),
    /// The file contains no index.
    #[error("{name} was not written by this program: {0}", name = Index::NAME)]
    Malformed(serde_json::Error),
    /// The index has this number of runs, which is too large.
    #[error("{name} has {0} runs, over the limit of {RUNS_MAX}", name = Index::NAME)]
    TooManyRuns(usize),
    /// This directory of a run lies elsewhere.
    #[error("{name} names \"{0}\", which is not below it", name = Index::NAME)]
    Outside(String),
    /// Two runs have this directory.
    #[error("{name} names \"{0}\" more than once", name = Index::NAME)]
    Repeated(String),
}

/// Reads the index in a directory, if there is one.
///
/// # Errors
/// If the index is unreadable, too large, or names directories elsewhere.
pub fn read(directory: &Path) -> Result<Option<Index>, ReadIndexError> {
    let mut text = String::new();
    let read = super::inside::open_file(&directory.join(Index::NAME))
        .and_then(|file| file.take(BYTES_MAX).read_to_string(&mut text));
    match read {
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(ReadIndexError::Unreadable(error)),
    }
    let index: Index = serde_json::from_str(&text).map_err(ReadIndexError::Malformed)?;
    if index.runs.len() > RUNS_MAX {
        return Err(ReadIndexError::TooManyRuns(index.runs.len()));
    }
    let mut named = BTreeSet::new();
    for run in &index.runs {
        if !is_below(directory, &run.directory) {
            return Err(ReadIndexError::Outside(run.directory.clone()));
        }
        // Two paths can lead to one directory. Kept metrics of `reproduce` have no directories.
        let is_again = directory.join(&run.directory).canonicalize().is_ok_and(|real| !named.insert(real));
        if is_again {
            return Err(ReadIndexError::Repeated(run.directory.clone()));
        }
    }
    Ok(Some(index))
}

/// Whether the directory of a run is below this one, and is no link. It need not exist.
fn is_below(directory: &Path, run: &str) -> bool {
    let is_plain = Path::new(run).components().all(|part| matches!(part, Component::Normal(_)));
    is_plain && !run.is_empty() && super::inside::path(directory, run).is_ok()
}
