//! The phases of a run.

use std::fmt;

/// The phases of a run, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Nodes form a cluster.
    Boot,
    /// Traffic becomes steady.
    Settle,
    /// The workload starts.
    WarmUp,
    /// The measured phase.
    Measure,
    /// The run waits for writes, failures and faults that are still in progress.
    CoolDown,
    /// The optional crash round, which crashes nodes while no writes are issued.
    Crashes,
}

impl Phase {
    /// The name of the phase in results and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Boot => "boot",
            Self::Settle => "settle",
            Self::WarmUp => "warm-up",
            Self::Measure => "measure",
            Self::CoolDown => "cool-down",
            Self::Crashes => "crashes",
        }
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
