//! Reads the directory of one run.

use std::{fmt::Display, path::Path};

use rumormill_protocol::Error;
use rumormill_report::{export::SavedFileError, read_recording};
use rumormill_results::Run;
use serde_json::Value;

use super::{confined, schema};

/// The result file of a run.
pub const RESULT: &str = "result.json";
/// The scenario file that reproduces a run or a whole result.
pub const SCENARIO: &str = "scenario.toml";

/// Reads a `result.json`, without the histograms and time series next to it.
///
/// # Errors
/// If the file is unreadable or isn't a result.
pub fn read(path: &Path) -> Result<Run, Error> {
    let malformed = |error| Error::input(format!("invalid result file: {error}"));
    let impossible = |name, number: f64| {
        Error::input(format!("invalid result file: impossible value {number:e} for `{name}`"))
    };

    let content = confined::read_file(path)?;
    let mut json: Value = serde_json::from_str(&content).map_err(malformed)?;
    schema::RUN.upgrade(&mut json)?;
    if let Some((path, number)) = huge_number(&json) {
        return Err(impossible(path.trim_end_matches('.').to_owned(), number));
    }

    // The transport's overhead is a remainder, which can be slightly negative.
    let run: Run = serde_json::from_value(json).map_err(malformed)?;
    if let Some((metric, value)) =
        run.metrics.iter().find(|(metric, value)| value.number < 0.0 && metric.message_type.is_none())
    {
        return Err(impossible(metric.name(), value.number));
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
const MAX_FLOAT: f64 = 1e18;

/// The first number beyond [`MAX_FLOAT`], with its path.
fn huge_number(json: &Value) -> Option<(String, f64)> {
    let below =
        |key: &dyn Display, inner| huge_number(inner).map(|(path, value)| (format!("{key}.{path}"), value));
    match json {
        Value::Number(number) => {
            let value = number.as_f64().filter(|value| number.is_f64() && value.abs() > MAX_FLOAT)?;
            Some((String::new(), value))
        }
        Value::Array(all) => all.iter().enumerate().find_map(|(index, inner)| below(&index, inner)),
        Value::Object(all) => all.iter().find_map(|(key, inner)| below(key, inner)),
        _ => None,
    }
}
