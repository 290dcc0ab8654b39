//! Reads `result.json`, which may have been edited.

use serde::Deserialize;
use serde_json::Value;

use crate::{RunResult, SCHEMA_VERSION, VariantResult, bandwidth::WIRE};

impl RunResult {
    /// Reads the content of `result.json`.
    ///
    /// # Errors
    /// If the input is no result, has a later schema version, or contains an impossible metric.
    pub fn read(json: &Value) -> Result<Self, String> {
        let result = Self::deserialize(json).map_err(|error| error.to_string())?;
        if result.schema_version > SCHEMA_VERSION {
            return Err(format!(
                "schema_version is {}, but this program reads only versions up to {SCHEMA_VERSION}. Use a newer rumormill",
                result.schema_version
            ));
        }
        for &VariantResult { ref name, measured_seconds, ref bandwidth, .. } in &result.variants {
            let wire = bandwidth.wire_bytes_per_node_per_second.mean;
            for (path, metric) in [("measured_seconds", measured_seconds), (&WIRE.path(), wire)] {
                if metric < 0.0 {
                    return Err(format!("{path} of \"{name}\" is {metric:e}, below 0"));
                }
            }
        }
        let written = serde_json::to_value(&result).map_err(|error| error.to_string())?;
        match huge_number(&written, "") {
            Some((path, metric)) => Err(format!("{path} is {metric:e}, which no run can measure")),
            None => Ok(result),
        }
    }
}

/// The largest fraction that a result may contain. No metric comes near it in its base unit.
const FRACTION_MAX: f64 = 1e18;

/// The first number beyond [`FRACTION_MAX`], with its path.
fn huge_number(json: &Value, path: &str) -> Option<(String, f64)> {
    match json {
        Value::Number(number) => {
            let metric = number.as_f64().filter(|metric| number.is_f64() && metric.abs() > FRACTION_MAX)?;
            Some((path.trim_start_matches('.').to_owned(), metric))
        }
        Value::Array(all) => {
            all.iter().enumerate().find_map(|(index, one)| huge_number(one, &format!("{path}.{index}")))
        }
        Value::Object(all) => all.iter().find_map(|(key, one)| huge_number(one, &format!("{path}.{key}"))),
        _ => None,
    }
}
