//! Reads the directory of one run.

use std::{io, path::Path};

use rumormill_metrics::Measurement;
use rumormill_report::{export::SavedFileError, read_record};
use serde_json::Value;

use super::confined;

/// The result file of a run.
pub const RESULT: &str = "result.json";
/// The scenario file that repeats a run or a whole result.
pub const SCENARIO: &str = "scenario.toml";

/// Why a result can't be read. The message follows the name of the file.
#[derive(Debug, thiserror::Error)]
pub enum ReadResultError {
    /// The file is missing or unreadable.
    #[error("cannot read it: {0}")]
    Unreadable(io::Error),
    /// The file isn't JSON, or isn't a result.
    #[error("is not a readable result: {0}")]
    Malformed(Box<dyn std::error::Error + Send + Sync>),
}

/// Reads a `result.json`, without the histograms and time series next to it.
///
/// # Errors
/// If the file is unreadable or isn't a result.
pub fn read(path: &Path) -> Result<Measurement, ReadResultError> {
    let content = confined::read_file(path).map_err(ReadResultError::Unreadable)?;
    let json: Value =
        serde_json::from_slice(&content).map_err(|error| ReadResultError::Malformed(error.into()))?;
    Measurement::read(&json).map_err(|error| ReadResultError::Malformed(error.into()))
}

/// Adds the histograms and time series from a run's directory, as far as they exist.
///
/// # Errors
/// If one of their files is unreadable or corrupt.
pub fn load_record(run: &mut Measurement, directory: &Path) -> Result<(), SavedFileError> {
    if let Measurement::Cluster(result, record) = run {
        *record = read_record(result, &|name| confined::read_if_present(directory, name))?;
    }
    Ok(())
}
