//! Reads the directory of one run.

use std::{io, path::Path};

use rumormill_report::{export::SavedFileError, read_recording};
use rumormill_results::Run;
use serde_json::Value;

use super::{confined, version::SchemaMismatch};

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
    Malformed(#[from] serde_json::Error),
    /// The file has a different schema version.
    #[error("invalid result file: {0}")]
    Version(#[from] SchemaMismatch),
    /// A number is negative or far too large.
    #[error("invalid result file: impossible value {1:e} for `{0}`")]
    Impossible(String, f64),
}

/// Reads a `result.json`, without the histograms and time series next to it.
///
/// # Errors
/// If the file is unreadable or isn't a result.
pub fn read(path: &Path) -> Result<Run, ReadResultError> {
    let content = confined::read_file(path).map_err(ReadResultError::Unreadable)?;
    let json: Value = serde_json::from_slice(&content)?;
    if let Some(version) = json["schema_version"].as_u64() {
        SchemaMismatch::check(version, Run::SCHEMA_VERSION)?;
    }
    if let Some((path, number)) = huge_number(&json, "") {
        return Err(ReadResultError::Impossible(path, number));
    }

    // The transport's overhead is a remainder, which can be slightly negative.
    let run: Run = serde_json::from_value(json)?;
    if let Some((metric, value)) =
        run.metrics.iter().find(|(metric, value)| value.number < 0.0 && metric.message_type.is_none())
    {
        return Err(ReadResultError::Impossible(metric.name(), value.number));
    }
    Ok(run)
}

/// Loads any histograms and time series from a run's directory.
///
/// # Errors
/// If one of their files is unreadable or corrupt.
pub fn load_recording(run: &mut Run, directory: &Path) -> Result<(), SavedFileError> {
    run.recording = read_recording(run, &|name| confined::read_if_present(directory, name))?;
    Ok(())
}

/// The largest float that a result may contain. No real metric comes close.
const FLOAT_MAX: f64 = 1e18;

/// The first number beyond [`FLOAT_MAX`], with its path.
fn huge_number(json: &Value, path: &str) -> Option<(String, f64)> {
    match json {
        Value::Number(number) => {
            let value = number.as_f64().filter(|value| number.is_f64() && value.abs() > FLOAT_MAX)?;
            Some((path.trim_start_matches('.').to_owned(), value))
        }
        Value::Array(all) => {
            all.iter().enumerate().find_map(|(index, inner)| huge_number(inner, &format!("{path}.{index}")))
        }
        Value::Object(all) => {
            all.iter().find_map(|(key, inner)| huge_number(inner, &format!("{path}.{key}")))
        }
        _ => None,
    }
}
