//! Reads `summary.json`, which may come from anybody.

use std::{
    collections::BTreeSet,
    io,
    path::{Component, Path},
};

use rumormill_report::Summary;

/// A sweep has at most 10,000 combinations of a point and a seed, each with a few variants.
const RUNS_MAX: usize = 160_000;

/// The reason why a summary cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ReadSummaryError {
    /// The file exists, but is unreadable.
    #[error("cannot read {name}: {0}", name = Summary::FILE)]
    Unreadable(io::Error),
    /// The file contains no summary.
    #[error("{name} was not written by this program: {0}", name = Summary::FILE)]
    Malformed(serde_json::Error),
    /// The file has this schema version, or 0 if it has none.
    #[error("{name} has schema_version {0}, but this program reads only version {own}", name = Summary::FILE, own = Summary::SCHEMA_VERSION)]
    Version(u32),
    /// The summary has this number of runs, which is too large.
    #[error("{name} has {0} runs, over the limit of {RUNS_MAX}", name = Summary::FILE)]
    TooManyRuns(usize),
    /// This directory of a run lies elsewhere.
    #[error("{name} names \"{0}\", which is not below it", name = Summary::FILE)]
    Outside(String),
    /// Two runs have this directory.
    #[error("{name} names \"{0}\" more than once", name = Summary::FILE)]
    Repeated(String),
}

/// Reads the summary in a directory, if there is one.
///
/// # Errors
/// If the summary is unreadable, too large, or names directories elsewhere.
pub fn read(directory: &Path) -> Result<Option<Summary>, ReadSummaryError> {
    let content =
        super::confined::read_if_present(directory, Summary::FILE).map_err(ReadSummaryError::Unreadable)?;
    let Some(content) = content else { return Ok(None) };

    let summary: Summary = serde_json::from_slice(&content).map_err(ReadSummaryError::Malformed)?;
    if summary.schema_version != Summary::SCHEMA_VERSION {
        return Err(ReadSummaryError::Version(summary.schema_version));
    }
    if summary.runs.len() > RUNS_MAX {
        return Err(ReadSummaryError::TooManyRuns(summary.runs.len()));
    }

    let mut named = BTreeSet::new();
    for run in &summary.runs {
        if !is_below(directory, &run.directory) {
            return Err(ReadSummaryError::Outside(run.directory.clone()));
        }
        // Two paths can lead to one directory. Kept metrics of `reproduce` have no directories.
        let is_again = directory.join(&run.directory).canonicalize().is_ok_and(|real| !named.insert(real));
        if is_again {
            return Err(ReadSummaryError::Repeated(run.directory.clone()));
        }
    }
    Ok(Some(summary))
}

/// Whether the directory of a run is below this one, and is no link. It need not exist.
fn is_below(directory: &Path, run: &str) -> bool {
    let is_plain = Path::new(run).components().all(|part| matches!(part, Component::Normal(_)));
    is_plain && !run.is_empty() && super::confined::path(directory, run).is_ok()
}
