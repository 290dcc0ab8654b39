//! Parses and sanity-checks `result.json`, which may have been edited by hand.

use std::cmp::Ordering;

use serde::Deserialize;
use serde_json::Value;

use crate::{Measurement, RawData, RunResult, SCHEMA_VERSION, bandwidth::WIRE};

/// A saved file whose `schema_version` this build can't read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SchemaMismatch {
    /// The file comes from an earlier release.
    #[error(
        "saved by an older version of rumormill (schema version {0})\n\
         hint: read it with the version that saved it, or repeat the benchmark with a new `--out`"
    )]
    Older(u64),
    /// The file comes from a later release.
    #[error("saved by a newer version of rumormill (schema version {0})\nhint: upgrade rumormill")]
    Newer(u64),
}

impl SchemaMismatch {
    /// Checks a file's version. Call this before deserializing, because other versions have other fields.
    ///
    /// # Errors
    /// If the versions differ.
    pub fn check(found: u64, supported: u32) -> Result<(), Self> {
        match found.cmp(&supported.into()) {
            Ordering::Less => Err(Self::Older(found)),
            Ordering::Equal => Ok(()),
            Ordering::Greater => Err(Self::Newer(found)),
        }
    }
}

/// An error from parsing `result.json`.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum ParseResultError {
    /// A key is missing, or has the wrong type. The text comes from the parser.
    #[error("{0}")]
    Malformed(String),
    /// The result has a different schema version.
    #[error(transparent)]
    Schema(#[from] SchemaMismatch),
    /// A metric is below 0.
    #[error("invalid value {value:e} for `{path}` in variant `{variant}`\nhint: expected at least 0")]
    Negative {
        /// The name of the variant.
        variant: String,
        /// The path of the metric in the variant.
        path: String,
        /// Its value.
        value: f64,
    },
    /// A number is far too large.
    #[error("invalid value {value:e} for `{path}`\nhint: expected a magnitude of at most {FLOAT_MAX:e}")]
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
    /// Reads the content of `result.json`. The raw data stays empty because it is in other files.
    ///
    /// # Errors
    /// Fails if `json` is malformed, has a different schema version or contains an impossible value.
    pub fn read(json: &Value) -> Result<Self, ParseResultError> {
        // Other versions have other keys, so the version is checked first.
        if let Some(version) = json["schema_version"].as_u64() {
            SchemaMismatch::check(version, SCHEMA_VERSION)?;
        }

        if let Some((path, value)) = huge_number(json, "") {
            return Err(ParseResultError::Huge { path, value });
        }

        let result = RunResult::deserialize(json)?;
        if result.variants.len() != 1 {
            return Err(ParseResultError::Malformed("`variants` must have exactly one entry".to_owned()));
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

        Ok(Self { result, raw_data: RawData::default() })
    }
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
