//! The interface between the harness and the places where nodes run.

use std::{fmt, sync::Arc, time::Duration};

use rumormill_metrics::Reduction;
use rumormill_scenario::{BackendKind, Fidelity, Scenario};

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

    /// This backend with a single thread, if several runs can share a machine without an effect on their results. `None` for
    /// real time.
    fn on_one_thread(&self) -> Option<Arc<dyn Backend>> {
        None
    }

    /// The estimated memory of a variant's cluster in this process, in bytes. It limits how many variants run at
    /// the same time. Only needed if [`on_one_thread`](Self::on_one_thread) returns a value.
    fn memory_needed(&self, _variant: &Variant) -> f64 {
        0.0
    }

    /// The number of threads with which a scenario runs fastest, if it has all cores.
    fn threads_alone(&self, _scenario: &Scenario) -> usize {
        1
    }

    /// The estimated time of a variant on the wall clock. A simulation has one thread for it.
    fn wall_time(&self, variant: &Variant) -> Duration {
        variant.scenario.expected_duration()
    }

    /// The longer interval for full state or digests that this backend can keep up with. `None` if the requested interval
    /// is possible.
    fn reduction(&self, _variant: &Variant) -> Option<Reduction> {
        None
    }
}
