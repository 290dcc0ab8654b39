use serde::{Deserialize, Serialize};

/// How much less often nodes exchanged state than the scenario asks. Rates are estimates for the whole cluster.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Reduction {
    /// Requested interval between two exchanges of one node.
    pub asked_interval_us: u64,
    /// Interval that was used.
    pub used_interval_us: u64,
    /// Estimated traffic with the requested interval.
    pub asked_bytes_per_second: f64,
    /// Estimated traffic that this machine can handle.
    pub fitting_bytes_per_second: f64,
}
