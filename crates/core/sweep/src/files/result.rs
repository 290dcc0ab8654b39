//! Reads and writes `result.json`.

use std::{
    io::{self, Read},
    path::Path,
};

use rumormill_harness::Error;
use rumormill_metrics::RunResult;
use serde_json::Value;

/// The result file of a run.
pub const RESULT: &str = "result.json";
/// The scenario file beside the result. It repeats the run.
pub const SCENARIO: &str = "scenario.toml";

/// Limit for the size of a result file.
const BYTES_MAX: u64 = 256 << 20;

/// The reason why a result cannot be read. The message follows the name of the file.
#[derive(Debug, thiserror::Error)]
pub enum ReadResultError {
    /// The file is missing or unreadable.
    #[error("cannot read it: {0}")]
    Unreadable(io::Error),
    /// The file is no JSON, or contains no result.
    #[error("is not a readable result: {0}")]
    Malformed(Box<dyn std::error::Error + Send + Sync>),
}

/// Reads one result.
///
/// # Errors
/// If the file is unreadable, or contains no result.
pub fn read(path: &Path) -> Result<RunResult, ReadResultError> {
    let mut text = String::new();
    super::inside::open_file(path)
        .and_then(|file| file.take(BYTES_MAX).read_to_string(&mut text))
        .map_err(ReadResultError::Unreadable)?;
    let json: Value =
        serde_json::from_str(&text).map_err(|error| ReadResultError::Malformed(error.into()))?;
    RunResult::read(&json).map_err(|error| ReadResultError::Malformed(error.into()))
}

/// The result as JSON text for its file.
///
/// # Errors
/// If the result cannot be serialised.
pub fn json(result: &RunResult) -> Result<String, Error> {
    serde_json::to_string_pretty(result)
        .map(|text| text + "\n")
        .map_err(|error| Error::Failed(format!("the result cannot be written as JSON: {error}")))
}
