//! The interface between the harness and the places where nodes run.

use std::{fmt, sync::Arc, time::Duration};

use rumormill_metrics::IntervalAdjustment;
use rumormill_scenario::{BackendKind, Fidelity};

use crate::{Error, MeasuredVariant, Progress, Variant};

/// A place where the nodes of a variant run, with its options. `Display` shows the command-line options that
/// select the backend, without options that do not affect results.
pub trait Backend: fmt::Display + Send + Sync {
    /// The name of the backend in a result.
    fn name(&self) -> BackendKind;

    /// Measures a variant. A backend with nodes starts a [`Cluster`](crate::Cluster), and passes it to [`Variant::drive`].
    ///
    /// # Errors
    /// If the cluster cannot start or continue.
    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<MeasuredVariant, Error>;

    /// Checks that a variant can run here, before anything starts.
    ///
    /// # Errors
    /// If it cannot, with the reason and a fix.
    fn check(&self, _variant: &Variant) -> Result<(), Error> {
        Ok(())
    }

    /// The unit of simulation. `None` if the nodes are real.
    fn fidelity(&self) -> Option<Fidelity> {
        None
    }

    /// Whether a repeated run needs this backend's command-line options, because no scenario key holds them.
    fn has_own_options(&self) -> bool {
        false
    }

    /// What a run needs of a machine that it shares with others. `None` if other runs would distort its result, as in
    /// real time.
    fn demand(&self, _variant: &Variant) -> Option<Demand> {
        None
    }

    /// This backend with at most this many threads, or `None` if their number is fixed.
    fn with_threads(&self, _threads: usize) -> Option<Arc<dyn Backend>> {
        None
    }

    /// The estimated time of a variant on the wall clock. A run with a [`demand`](Self::demand) has one thread for it.
    fn wall_time(&self, variant: &Variant) -> Duration {
        variant.scenario.expected_duration()
    }

    /// The longer interval for full state or digests that this backend can keep up with. `None` if the requested interval
    /// is possible.
    fn interval_adjustment(&self, _variant: &Variant) -> Option<IntervalAdjustment> {
        None
    }
}

/// The resources that a run occupies in this process.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Demand {
    /// The number of threads with which it runs fastest.
    pub threads: usize,
    /// Its estimated peak memory.
    pub memory_bytes: f64,
    /// Its UDP sockets, each of which takes a file descriptor and a port.
    pub sockets: u64,
}
