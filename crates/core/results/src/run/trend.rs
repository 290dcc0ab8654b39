//! The traffic in each part of the measured phase, from which a summary detects drift.

use serde::{Deserialize, Serialize};

/// Traffic over time, in a scenario that should keep it constant. Each list has one entry per tenth of the
/// measured phase.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Trend {
    /// Wire bytes per node per second.
    pub bandwidth: Vec<f64>,
    /// Applied writes per node per second. Their random variation explains some of the bandwidth's.
    pub deliveries: Vec<f64>,
    /// The bandwidth in each tenth of the second half of the warm-up, if that was long.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warm_up_bandwidth: Vec<f64>,
    /// With churn, how long nodes remember a member that has left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub churn_memory_seconds: Option<f64>,
}
