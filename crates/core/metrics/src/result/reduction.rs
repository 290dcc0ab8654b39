use rumormill_protocol::units::{bytes_per_second, duration_us};
use serde::{Deserialize, Serialize};

use crate::Problem;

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

impl Reduction {
    /// The warning about a reduction.
    pub fn problem(&self) -> Problem {
        Problem::warning(format!(
            "Nodes exchanged state every {} instead of every {}. With the requested interval, the largest variant needs about {} in the \
             whole cluster. This machine can handle about {}. Run fewer nodes, or use --force to try the requested interval.",
            duration_us(self.used_interval_us),
            duration_us(self.asked_interval_us),
            bytes_per_second(self.asked_bytes_per_second),
            bytes_per_second(self.fitting_bytes_per_second)
        ))
    }
}
