//! Parses `workload.writes_per_second`, which is either cluster-wide or per writer.

use std::time::Duration;

use rumormill_protocol::{
    parse_duration, parse_number,
    settings::{Syntax, value_schema},
};
use schemars::Schema;
use toml::Value;

use crate::MAX_WRITES_PER_SECOND;

pub(crate) const KEY: &str = "workload.writes_per_second";

/// The allowed values.
const EXPECTED: &str =
    "a number from 0 to 100000, or a rate such as \"0.1/node\", \"1/min/node\" or \"600/min\"";

#[derive(Clone, Copy)]
pub(crate) struct WriteRate {
    per_second: f64,
    /// Whether the rate is per writer rather than cluster-wide.
    is_per_node: bool,
}

impl WriteRate {
    fn from_value(value: &Value) -> Option<Self> {
        let rate = match value {
            Value::Integer(number) => Self { per_second: *number as f64, is_per_node: false },
            Value::Float(number) => Self { per_second: *number, is_per_node: false },
            value => Self::parse(value.as_str()?)?,
        };
        (0.0..=MAX_WRITES_PER_SECOND).contains(&rate.per_second).then_some(rate)
    }

    /// Parses a number with optional `/DURATION` and `/node` suffixes, in either order.
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('/').map(str::trim);
        let writes = parse_number(parts.next()?).ok()?;

        let mut time = None;
        let mut is_per_node = false;
        for part in parts {
            if part == "node" && !is_per_node {
                is_per_node = true;
            } else if time.is_none() {
                time = Some(parse_duration(part).or_else(|_| parse_duration(&format!("1{part}"))).ok()?);
            } else {
                return None;
            }
        }

        Some(Self { per_second: writes / time.unwrap_or(Duration::from_secs(1)).as_secs_f64(), is_per_node })
    }
}

/// The builder multiplies a per-node rate once it knows the number of writers.
impl Syntax for WriteRate {
    type Parsed = f64;

    fn read(value: &Value) -> Option<f64> {
        Self::from_value(value).map(|rate| rate.per_second)
    }

    fn write(per_second: f64) -> Value {
        per_second.into()
    }

    fn schema() -> Schema {
        value_schema(&["number", "string"], EXPECTED)
    }
}

pub(crate) fn is_per_node(value: &Value) -> bool {
    WriteRate::from_value(value).is_some_and(|rate| rate.is_per_node)
}
