//! Reads `result.json`, which may have been edited.

use serde::Deserialize;
use serde_json::Value;

use crate::{EpidemicRun, Measurement, Record, RunResult, SCHEMA_VERSION, bandwidth::WIRE};

/// The reason why JSON is not a result.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum ParseResultError {
    /// A key is missing, or has the wrong type. The text comes from the parser.
    #[error("{0}")]
    Malformed(String),
    /// The result has this later schema version.
    #[error(
        "schema_version is {0}, but this program reads only version {SCHEMA_VERSION}. Use a newer rumormill"
    )]
    NewerSchema(u64),
    /// The result has this earlier schema version.
    #[error(
        "schema_version is {0}, but this program reads only version {SCHEMA_VERSION}. Measure it again with its scenario.toml"
    )]
    OlderSchema(u64),
    /// A metric is below 0.
    #[error("{path} of \"{variant}\" is {value:e}, below 0")]
    Negative {
        /// The name of the variant.
        variant: String,
        /// The path of the metric in the variant.
        path: String,
        /// Its value.
        value: f64,
    },
    /// A number is far too large.
    #[error("{path} is {value:e}, which no run can measure")]
    Huge {
        /// The path of the number in the result.
        path: String,
        /// Its value.
        value: f64,
    },
}

impl From<serde_json::Error> for ParseResultError {
    fn from(error: serde_json::Error) -> Self {
        Self::Malformed(error.to_string())
    }
}

impl Measurement {
    /// Reads the content of `result.json`. The record stays empty, because its data is in other files.
    ///
    /// # Errors
    /// If the input is no result, has another schema version, or contains an impossible value.
    pub fn read(json: &Value) -> Result<Self, ParseResultError> {
        // Other versions have other keys, so the version is checked first.
        match json["schema_version"].as_u64() {
            Some(version) if version > SCHEMA_VERSION.into() => {
                return Err(ParseResultError::NewerSchema(version));
            }
            Some(version) if version < SCHEMA_VERSION.into() => {
                return Err(ParseResultError::OlderSchema(version));
            }
            _ => {}
        }
        if let Some((path, value)) = huge_number(json, "") {
            return Err(ParseResultError::Huge { path, value });
        }

        if json.get("epidemic").is_some() {
            return Ok(Self::Epidemic(Box::new(EpidemicRun::deserialize(json)?)));
        }

        let result = RunResult::deserialize(json)?;
        if result.variants.len() != 1 {
            return Err(ParseResultError::Malformed("variants must have exactly one entry".to_owned()));
        }
        for variant in &result.variants {
            for (path, value) in [
                ("measured_seconds".to_owned(), variant.measured_seconds),
                (WIRE.path(), variant.wire_rate()),
            ] {
                if value < 0.0 {
                    return Err(ParseResultError::Negative { variant: variant.name.clone(), path, value });
                }
            }
        }
        Ok(Self::Cluster(Box::new(result), Record::default()))
    }
}

/// The largest fraction that a result may contain. No metric comes near it in its base unit.
const FRACTION_MAX: f64 = 1e18;

/// The first number beyond [`FRACTION_MAX`], with its path.
fn huge_number(json: &Value, path: &str) -> Option<(String, f64)> {
    match json {
        Value::Number(number) => {
            let value = number.as_f64().filter(|value| number.is_f64() && value.abs() > FRACTION_MAX)?;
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
