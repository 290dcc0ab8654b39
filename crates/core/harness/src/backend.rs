//! The interface between the harness and the backends that run nodes.

use std::{fmt, sync::Arc, time::Duration};

use rumormill_metrics::IntervalAdjustment;
use rumormill_scenario::{BackendKind, Fidelity};

use crate::{Error, MeasuredVariant, Progress, Variant};

/// An environment that runs nodes, such as the simulator, local sockets or remote hosts.
///
/// `Display` prints the command-line options that select this backend, omitting those that don't affect
/// results.
pub trait Backend: fmt::Display + Send + Sync {
    /// The backend's name in results.
    fn name(&self) -> BackendKind;

    /// Measures a variant, typically by starting a [`Cluster`](crate::Cluster) and passing it to
    /// [`Variant::drive`].
    ///
    /// # Errors
    /// If the cluster cannot start or continue.
    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<MeasuredVariant, Error>;

    /// Runs preflight checks before anything is started.
    ///
    /// # Errors
    /// Explains why the variant cannot run on this backend and what to change.
    fn check(&self, _variant: &Variant) -> Result<(), Error> {
        Ok(())
    }

    /// The requested fidelity, which [`Variant::new`] resolves, or `None` for real nodes.
    fn fidelity(&self) -> Option<Fidelity> {
        None
    }

    /// Whether reproducing a run requires command-line options that a scenario file can't express.
    fn needs_cli_options(&self) -> bool {
        false
    }

    /// The resources to reserve when running in parallel with other runs, or `None` if the run needs the
    /// machine to itself, as it does in real time.
    fn demand(&self, _variant: &Variant) -> Option<ResourceDemand> {
        None
    }

    /// Returns a copy limited to `threads` threads, or `None` if the thread count is fixed.
    fn with_threads(&self, _threads: usize) -> Option<Arc<dyn Backend>> {
        None
    }

    /// Estimates a run's wall-clock time, assuming one thread if it has a [`demand`](Self::demand).
    fn wall_time(&self, variant: &Variant) -> Duration {
        variant.scenario.expected_duration()
    }

    /// Returns a longer sync interval if this backend can't keep up with the requested one.
    fn interval_adjustment(&self, _variant: &Variant) -> Option<IntervalAdjustment> {
        None
    }
}

/// The resources that a run occupies in this process.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ResourceDemand {
    /// The thread count at which it runs fastest.
    pub threads: usize,
    /// Its estimated peak memory.
    pub memory_bytes: f64,
    /// Its UDP sockets, each of which takes a file descriptor and a port.
    pub sockets: u64,
}
