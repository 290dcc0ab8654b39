//! Reads and validates an untrusted `summary.json`.

use std::{
    collections::BTreeSet,
    io,
    path::{Component, Path},
};

use rumormill_results::Summary;
use serde::Deserialize;

use super::version::SchemaMismatch;

/// A sweep has at most 10,000 combinations of a point and a seed, each with a few variants.
const RUNS_MAX: usize = 160_000;

/// An error reading `summary.json`.
#[derive(Debug, thiserror::Error)]
pub enum ReadSummaryError {
    /// The file exists, but is unreadable.
    #[error("failed to read {name}: {0}", name = Summary::FILE)]
    Unreadable(io::Error),
    /// The file is not a valid summary.
    #[error("invalid {name}: {0}", name = Summary::FILE)]
    Malformed(serde_json::Error),
    /// The file has a different schema version.
    #[error("{name} was {0}", name = Summary::FILE)]
    Version(SchemaMismatch),
    /// The summary lists too many runs.
    #[error("{name} has {0} runs, over the limit of {RUNS_MAX}", name = Summary::FILE)]
    TooManyRuns(usize),
    /// A run directory is outside the result directory.
    #[error("{name} refers to {0:?}, which is outside the result directory", name = Summary::FILE)]
    RunOutsideDirectory(String),
    /// Two runs share a directory.
    #[error("{name} lists the run directory {0:?} more than once", name = Summary::FILE)]
    DuplicateRunDirectory(String),
}

/// The part of a summary that every version shares.
#[derive(Deserialize)]
struct Header {
    schema_version: u64,
}

/// Reads the summary in a directory, if there is one.
///
/// # Errors
/// If the summary is unreadable or too large, or refers to paths outside `directory`.
pub fn read(directory: &Path) -> Result<Option<Summary>, ReadSummaryError> {
    let content =
        super::confined::read_if_present(directory, Summary::FILE).map_err(ReadSummaryError::Unreadable)?;
    let Some(content) = content else { return Ok(None) };

    let Header { schema_version } = serde_json::from_slice(&content).map_err(ReadSummaryError::Malformed)?;
    SchemaMismatch::check(schema_version, Summary::SCHEMA_VERSION).map_err(ReadSummaryError::Version)?;

    let summary: Summary = serde_json::from_slice(&content).map_err(ReadSummaryError::Malformed)?;
    if summary.runs.len() > RUNS_MAX {
        return Err(ReadSummaryError::TooManyRuns(summary.runs.len()));
    }

    let mut named = BTreeSet::new();
    for run in &summary.runs {
        if !is_below(directory, &run.directory) {
            return Err(ReadSummaryError::RunOutsideDirectory(run.directory.clone()));
        }
        // Different paths can resolve to one directory. Missing ones are fine, because a summary may be
        // shared on its own.
        let is_duplicate =
            directory.join(&run.directory).canonicalize().is_ok_and(|real| !named.insert(real));
        if is_duplicate {
            return Err(ReadSummaryError::DuplicateRunDirectory(run.directory.clone()));
        }
    }
    Ok(Some(summary))
}

/// Whether `run` is a symlink-free path inside `directory`. It need not exist.
fn is_below(directory: &Path, run: &str) -> bool {
    let is_plain = Path::new(run).components().all(|part| matches!(part, Component::Normal(_)));
    is_plain && !run.is_empty() && super::confined::safe_join(directory, run).is_ok()
}
