//! The interface between the coordinator and the backends that run nodes.

use std::{fmt, sync::Arc};

use rumormill_protocol::Error;
use rumormill_results::Run;
use rumormill_scenario::Case;

use crate::{Progress, Variant};

/// An environment that runs nodes, such as the simulator, local sockets or remote hosts.
///
/// `Display` prints the command-line options that select this backend, omitting those that don't affect
/// results.
pub trait Backend: fmt::Display + Send + Sync {
    /// Measures a variant, typically by starting a [`Cluster`](crate::Cluster) and passing it to
    /// [`Variant::drive`].
    ///
    /// # Errors
    /// If the cluster cannot start or continue.
    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<Run, Error>;

    /// Estimates what a run needs, without starting anything.
    ///
    /// # Errors
    /// If this backend can't run the variant's kind of node.
    fn needs(&self, variant: &Variant) -> Result<ResourceNeeds, Error>;

    /// Checks that a run fits on this machine, without starting anything.
    ///
    /// # Errors
    /// Explains which resource is short and what to change.
    fn check_capacity(&self, variant: &Variant) -> Result<(), Error>;

    /// Checks that the external programs are installed, which may run them.
    ///
    /// # Errors
    /// Explains how to install what is missing.
    fn check_installation(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Roughly the highest write rate that the coordinator can record, if that may limit a load test.
    fn recordable_writes_per_second(&self, _scenario: &Case) -> Option<f64> {
        None
    }

    /// Whether reproducing a run requires command-line options that a scenario file can't express.
    fn needs_cli_options(&self) -> bool {
        false
    }

    /// Returns a copy limited to `threads` threads, or `None` if the thread count is fixed.
    fn with_threads(&self, _threads: usize) -> Option<Arc<dyn Backend>> {
        None
    }
}

/// What one run needs. For a fleet, the amounts are per host.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ResourceNeeds {
    /// Peak memory, or `None` if it depends on an external program.
    pub memory_bytes: Option<f64>,
    /// File descriptors per process.
    pub descriptors: u64,
    /// UDP ports.
    pub ports: u64,
    /// Roughly the cores that it takes to keep up with real time, or `None` if that depends on an external
    /// program.
    pub cores: Option<f64>,
    /// The thread count at which a run in virtual time is fastest, or `None` if the run needs the machine to
    /// itself, as it does in real time.
    pub parallel_threads: Option<usize>,
    /// The number of agents that run the nodes, or 0 if they run in this process.
    pub agents: usize,
}
