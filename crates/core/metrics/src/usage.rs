//! Metrics about the usage of the machine: their block of `result.json` and their rows of the catalogue.

use rumormill_protocol::Unit::{Bytes, Fraction, Micros, Seconds};
use serde::{Deserialize, Serialize};

use crate::{
    Basis,
    Better::{Lower, Neither},
    Family,
    Level::{Compared, Exported, Full, Judged},
    Optimization, Percentiles, Section, VariantResult,
    field::field,
    metric_spec::MetricGroup,
};

/// The load that the measured phase put on this process and its machine. Shares of CPU refer to all cores
/// that this process may use, from 0 to 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct MachineUsage {
    /// Duration on the wall clock.
    pub wall_seconds: f64,
    /// CPU time of this run, user and system, over all its threads.
    pub cpu_seconds: f64,
    /// CPU time of the threads or programs of real nodes.
    /// The coordinator and the time at the barrier of the stepped clock do not count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes_cpu_seconds: Option<f64>,
    /// CPU use of all processes on these cores. Missing if it cannot be read.
    pub machine_busy_fraction: Option<f64>,
    /// CPU use of other processes on these cores.
    pub other_cpu_fraction: Option<f64>,
    /// Pages that the machine read back from swap.
    pub swapped_in_pages: Option<u64>,
    /// Share of time in which at least one process of the machine waited for memory. Missing if it cannot be
    /// read.
    pub memory_stalled_fraction: Option<f64>,
    /// Memory that this process could still allocate, at the beginning or end of the phase, whichever was
    /// less. Missing if it cannot be read.
    pub memory_available_bytes: Option<u64>,
    /// Peak memory of this process in the phase, including any runs in parallel. 0 if it cannot be read.
    pub peak_rss_bytes: u64,
    /// The limit of CPU time of a container. Missing without a limit, and in virtual time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_quota: Option<CpuQuota>,
}

impl MachineUsage {
    /// The CPU time of a real node per second, if all nodes together were up for `node_seconds`.
    pub(crate) fn cpu_us_per_node_second(&self, node_seconds: f64) -> Option<f64> {
        let cpu_seconds = self.nodes_cpu_seconds?;
        if node_seconds > 0.0 { Some(cpu_seconds * 1e6 / node_seconds) } else { None }
    }
}

/// A limit of the CPU time of a control group.
/// The kernel throttles the group: it stops all its threads until the end of a period of usually 100 ms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CpuQuota {
    /// The limit in cores, such as 0.5.
    pub cores: f64,
    /// Share of the periods in which the group was throttled, from 0 to 1.
    pub throttled_fraction: f64,
    /// Time for which the group was throttled, summed over all cores.
    pub throttled_seconds: f64,
}

const ROW: MetricGroup = MetricGroup::new(Family::Machine, Basis::Facts);

/// The row of `scheduler_lag_us`.
pub const SCHEDULER_LAG: Percentiles = MetricGroup { family: Family::Scheduler, ..ROW }
    .named("lag", "Nodes woken late by")
    .times(field!(scheduler_lag_us), Exported, Full)
    .with_histogram();

/// The rows of the family in the order of the tables.
#[rustfmt::skip]
pub(crate) fn section(variants: &[VariantResult]) -> Section {
    let shares_stores = variants.iter().any(|variant| variant.optimizations.contains(&Optimization::SharedStores));
    let cpu_label =
        if shares_stores { "CPU per node and second (shared stores)" } else { "CPU per node and second" };
    Section::new("This machine")
        .with(ROW.named("cpu-per-node", cpu_label)
            .one(field!(cpu_us_per_node_per_second), Micros, Lower, Judged))
        .with(SCHEDULER_LAG)
        .with(ROW.named("measured", "Measured")
            .one(field!(measured_seconds), Seconds, Neither, Full))
        .with(ROW.named("wall", "Measured, on the wall clock")
            .one(field!(@ [wall_seconds], |variant| variant.load.wall_seconds), Seconds, Neither, Full))
        .with(ROW.named("cpu", "CPU time")
            .one(field!(@ [cpu_seconds], |variant| variant.load.cpu_seconds), Seconds, Lower, Compared))
        .with(ROW.named("busy", "Cores busy")
            .one(field!(@ [machine_busy_fraction], |variant| variant.load.machine_busy_fraction), Fraction, Neither, Full))
        .with(ROW.named("other-cpu", "Cores busy with other programs")
            .one(field!(@ [other_cpu_fraction], |variant| variant.load.other_cpu_fraction), Fraction, Neither, Full))
        .with(ROW.named("memory", "Peak memory")
            .one(field!(@ [peak_rss_bytes], |variant| variant.load.peak_rss_bytes), Bytes, Lower, Compared))
}
