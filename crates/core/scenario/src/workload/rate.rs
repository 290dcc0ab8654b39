//! Parses `workload.writes_per_second`, which is either cluster-wide or per writer.

use std::time::Duration;

use humantime::parse_duration;
use rumormill_protocol::{parse_number, units};
use toml::Value;

use crate::{Scenario, ScenarioError, WRITES_PER_SECOND_MAX};

pub(crate) const KEY: &str = "workload.writes_per_second";

/// The allowed values.
pub(crate) const EXPECTED: &str =
    "a number from 0 to 100000, or a rate such as \"0.1/node\", \"1/min/node\" or \"600/min\"";

#[derive(Clone, Copy)]
struct WriteRate {
    per_second: f64,
    /// Whether the rate is per writer rather than cluster-wide.
    is_per_node: bool,
}

impl WriteRate {
    fn read(value: &Value) -> Option<Self> {
        let rate = match value {
            Value::Integer(number) => Self { per_second: *number as f64, is_per_node: false },
            Value::Float(number) => Self { per_second: *number, is_per_node: false },
            value => Self::parse(value.as_str()?)?,
        };
        (0.0..=WRITES_PER_SECOND_MAX).contains(&rate.per_second).then_some(rate)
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

/// Validates a rate. A per-node rate stays a string until the number of writers is known.
pub(crate) fn accept(value: &Value) -> Option<Value> {
    let rate = WriteRate::read(value)?;
    Some(if rate.is_per_node { value.clone() } else { rate.per_second.into() })
}

impl Scenario {
    /// Converts a validated per-node rate to the cluster-wide rate.
    pub(crate) fn read_rate(&mut self, value: Option<&Value>) -> Result<(), ScenarioError> {
        let Some(value) = value else { return Ok(()) };
        let Some(rate) = WriteRate::read(value).filter(|rate| rate.is_per_node) else { return Ok(()) };

        let writers = self.writers.count(self.cluster.nodes);
        self.workload.writes_per_second = rate.per_second * writers as f64;
        if self.workload.writes_per_second <= WRITES_PER_SECOND_MAX {
            return Ok(());
        }

        let problem = format!(
            "is {value}, so {} writers would issue {} writes/s (the maximum is {})",
            units::count(writers as u64),
            units::count(self.workload.writes_per_second.ceil() as u64),
            units::count(WRITES_PER_SECOND_MAX as u64)
        );
        Err(ScenarioError::conflict(KEY, problem, "lower the rate or `workload.writers`"))
    }
}
