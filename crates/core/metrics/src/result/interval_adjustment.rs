//! Records a sync interval that was raised to fit the machine.

use serde::{Deserialize, Serialize};

/// The requested and actual sync intervals. Rates are cluster-wide estimates.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct IntervalAdjustment {
    /// The sync interval requested by the scenario.
    pub requested_interval_us: u64,
    /// Interval that was used.
    pub used_interval_us: u64,
    /// Estimated traffic with the requested interval.
    pub requested_bytes_per_second: f64,
    /// Estimated traffic that this machine can handle.
    pub capacity_bytes_per_second: f64,
}
