//! What a run reports about itself once a second.

use std::time::Duration;

use rumormill_protocol::Time;
use rumormill_recorder::{
    BUSY_WARNING_FRACTION, DROPS_SATURATED_FRACTION, LAG_SATURATED_US, LAG_WARNING_US,
    MEMORY_STALL_SATURATED_FRACTION, MEMORY_STALL_WARNING_FRACTION, RecentWriteStats,
};
use rumormill_results::{MachineUsage, Phase};

/// A periodic status update from a running cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct LiveStatus {
    /// The time since the run began.
    pub at: Time,
    /// The current phase.
    pub phase: Phase,
    /// The time since the current phase began.
    pub elapsed: Duration,
    /// The duration of the phase, if known.
    pub duration: Option<Duration>,
    /// Nodes that are up. Excludes nodes that crashed, left or have not joined yet.
    pub nodes_up: usize,
    /// Established connections, each counted once.
    pub open_connections: usize,
    /// Mean outgoing bandwidth per live node since the last update.
    pub wire_bytes_per_node_per_second: f64,
    /// The p99 scheduling lag since the last update, in microseconds.
    pub lag_p99_us: u64,
    /// Live nodes whose count of live members is correct.
    pub nodes_with_full_membership: usize,
    /// An estimate of the cluster time left in this and all later phases, or `None` while the cluster boots.
    pub left: Option<Duration>,
    /// Write statistics since the last update, or `None` before the warm-up.
    pub writes: Option<LiveWrites>,
    /// The machine's load, or `None` in virtual time.
    pub machine_load: Option<MachineLoad>,
    /// The remote host that `machine_load` describes, or `None` for the local machine.
    pub busiest_host: Option<String>,
}

/// Write throughput and latency between two status updates.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct LiveWrites {
    /// The offered write rate.
    pub offered_per_second: f64,
    /// The rate at which writes were delivered.
    pub delivered_per_second: f64,
    /// Median convergence latency in microseconds, or `None` if no write converged.
    pub convergence_p50_us: Option<u64>,
    /// The p99 convergence latency in microseconds.
    pub convergence_p99_us: Option<u64>,
}

impl LiveWrites {
    pub(super) fn new(recent: &RecentWriteStats, elapsed: Duration) -> Self {
        let quantile_us =
            |fraction| (recent.convergence.count() > 0).then(|| recent.convergence.quantile(fraction));
        Self {
            offered_per_second: recent.offered as f64 / elapsed.as_secs_f64(),
            delivered_per_second: recent.delivered_writes / elapsed.as_secs_f64(),
            convergence_p50_us: quantile_us(0.5),
            convergence_p99_us: quantile_us(0.99),
        }
    }
}

/// Machine load since the last update, graded by the same thresholds as the run's verdict.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct MachineLoad {
    /// CPU utilization from 0 to 1, if available.
    pub busy_fraction: Option<f64>,
    /// Scheduling lag.
    pub lag: LoadLevel,
    /// CPU utilization.
    pub cpu: LoadLevel,
    /// Packets that the kernel dropped.
    pub drops: LoadLevel,
    /// Swapping and memory pressure.
    pub memory: LoadLevel,
}

impl MachineLoad {
    pub(super) fn from_usage(lag_p99_us: u64, usage: &MachineUsage, dropped_fraction: f64) -> Self {
        Self {
            busy_fraction: usage.machine_busy_fraction,
            lag: LoadLevel::from_thresholds(
                lag_p99_us as f64,
                LAG_WARNING_US as f64,
                LAG_SATURATED_US as f64,
            ),
            // High CPU utilization alone doesn't invalidate any metric.
            cpu: LoadLevel::from_thresholds(
                usage.machine_busy_fraction.unwrap_or(0.0),
                BUSY_WARNING_FRACTION,
                f64::INFINITY,
            ),
            drops: LoadLevel::from_thresholds(dropped_fraction, 0.0, DROPS_SATURATED_FRACTION),
            memory: LoadLevel::from_thresholds(
                usage.memory_wait_fraction(),
                MEMORY_STALL_WARNING_FRACTION,
                MEMORY_STALL_SATURATED_FRACTION,
            ),
        }
    }
}

/// How a load indicator would affect the run's verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LoadLevel {
    /// No effect.
    Good,
    /// Would cause a warning.
    Warning,
    /// Would mark the machine as saturated.
    Saturated,
}

impl LoadLevel {
    fn from_thresholds(value: f64, warning: f64, saturated: f64) -> Self {
        match value {
            value if value > saturated => Self::Saturated,
            value if value > warning => Self::Warning,
            _ => Self::Good,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_levels_match_the_verdict_thresholds() {
        let usage = |busy| MachineUsage { machine_busy_fraction: Some(busy), ..MachineUsage::default() };
        let good = MachineLoad {
            busy_fraction: Some(0.65),
            lag: LoadLevel::Good,
            cpu: LoadLevel::Good,
            drops: LoadLevel::Good,
            memory: LoadLevel::Good,
        };
        assert_eq!(MachineLoad::from_usage(25_000, &usage(0.65), 0.0), good);

        let warned = MachineLoad {
            busy_fraction: Some(0.9),
            lag: LoadLevel::Warning,
            cpu: LoadLevel::Warning,
            drops: LoadLevel::Warning,
            ..good
        };
        assert_eq!(MachineLoad::from_usage(100_000, &usage(0.9), 0.001), warned);

        let swapping = MachineUsage {
            wall_seconds: 1.0,
            swapped_in_pages: Some(600),
            major_faults: Some(600),
            ..usage(0.91)
        };
        let all = LoadLevel::Saturated;
        assert_eq!(
            MachineLoad::from_usage(100_001, &swapping, 0.002),
            MachineLoad {
                busy_fraction: Some(0.91),
                lag: all,
                cpu: LoadLevel::Warning,
                drops: all,
                memory: all
            }
        );
    }
}
