use serde::{Deserialize, Serialize};

/// How much less often nodes exchanged state than the scenario asks. Rates are estimates for the whole cluster.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct IntervalAdjustment {
    /// Requested interval between two exchanges of one node.
    pub requested_interval_us: u64,
    /// Interval that was used.
    pub used_interval_us: u64,
    /// Estimated traffic with the requested interval.
    pub requested_bytes_per_second: f64,
    /// Estimated traffic that this machine can handle.
    pub capacity_bytes_per_second: f64,
}
