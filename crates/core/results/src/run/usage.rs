//! CPU and memory usage of the machine running the benchmark.

use serde::{Deserialize, Serialize};

/// Process and machine load during the measured phase. CPU fractions range from 0 to 1 and are relative to
/// all cores available to the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct MachineUsage {
    /// Duration on the wall clock.
    pub wall_seconds: f64,
    /// CPU time of this run, user and system, over all its threads.
    pub cpu_seconds: f64,
    /// CPU time used by real nodes or a library, excluding the coordinator and waits at the stepped clock's barrier.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes_cpu_seconds: Option<f64>,
    /// Total resident memory of the programs or the library at the end of the phase.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes_rss_bytes: Option<u64>,
    /// CPU use of all processes on these cores. Absent if it cannot be read.
    pub machine_busy_fraction: Option<f64>,
    /// CPU use of other processes on these cores.
    pub other_cpu_fraction: Option<f64>,
    /// Pages that the machine read back from swap.
    pub swapped_in_pages: Option<u64>,
    /// Fraction of time in which at least one process of the machine waited for memory. Absent if it cannot
    /// be read.
    pub memory_stalled_fraction: Option<f64>,
    /// Memory that this process could still allocate, at the beginning or end of the phase, whichever was
    /// less. Absent if it cannot be read.
    pub memory_available_bytes: Option<u64>,
    /// Peak memory of the whole harness in the phase, including any runs in parallel. Absent if unknown.
    pub peak_rss_bytes: Option<u64>,
    /// The container's CPU limit. Absent if there is none, and in virtual time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_quota: Option<CpuQuota>,
}

/// A cgroup CPU limit. Once it is used up, the kernel throttles all threads in the group until the end of the
/// period, typically 100 ms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CpuQuota {
    /// The limit in cores, such as 0.5.
    pub cores: f64,
    /// Fraction of the periods in which the group was throttled, from 0 to 1.
    pub throttled_fraction: f64,
    /// Time for which the group was throttled, summed over all cores.
    pub throttled_seconds: f64,
}
