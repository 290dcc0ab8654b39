use serde::{Deserialize, Serialize};

/// The load that the measured phase put on this process and its machine. Shares of CPU refer to all cores
/// that this process may use, from 0 to 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct LoadReport {
    /// Duration on the wall clock.
    pub wall_seconds: f64,
    /// CPU time of this process, user and system, over all threads.
    pub cpu_seconds: f64,
    /// CPU use of all processes on these cores. Missing if it cannot be read.
    pub machine_busy_share: Option<f64>,
    /// CPU use of other processes on these cores.
    pub foreign_share: Option<f64>,
    /// Pages that the machine read back from swap.
    pub swapped_in_pages: Option<u64>,
    /// Share of time in which at least one process of the machine waited for memory. Missing if it cannot be
    /// read.
    pub memory_stalled_share: Option<f64>,
    /// Memory that this process could still allocate, at the beginning or end of the phase, whichever was
    /// less. Missing if it cannot be read.
    pub memory_available_bytes: Option<u64>,
    /// Peak memory of this process in the phase. 0 if it cannot be read.
    pub peak_rss_bytes: u64,
}
