//! Reads the directory of one run.

use std::{io, path::Path};

use rumormill_metrics::Measurement;
use rumormill_report::{export::SavedFileError, read_raw_data};
use serde_json::Value;

use super::confined;

/// The result file of a run.
pub const RESULT: &str = "result.json";
/// The scenario file that reproduces a run or a whole result.
pub const SCENARIO: &str = "scenario.toml";

/// An error reading `result.json`. Callers prefix the message with the file name.
#[derive(Debug, thiserror::Error)]
pub enum ReadResultError {
    /// The file is missing or unreadable.
    #[error("failed to read the file: {0}")]
    Unreadable(io::Error),
    /// The file isn't JSON, or isn't a result.
    #[error("invalid result file: {0}")]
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

/// Loads any histograms and time series from a run's directory.
///
/// # Errors
/// If one of their files is unreadable or corrupt.
pub fn load_raw_data(run: &mut Measurement, directory: &Path) -> Result<(), SavedFileError> {
    run.raw_data = read_raw_data(&run.result, &|name| confined::read_if_present(directory, name))?;
    Ok(())
}
