use std::{fmt, sync::Arc};

use rumormill_harness::Cluster;
use rumormill_metrics::{self as measure, Reduction};
use rumormill_scenario::{Fidelity, Scenario, WorldKind};

use crate::{Failure, Observer, Registry, Variant};

/// A place where the nodes of a variant run, with its options. `Display` shows the command-line options that
/// select the world, without options that do not affect results.
pub trait World: fmt::Display + Send + Sync {
    /// The name of the world in a result.
    fn name(&self) -> WorldKind;

    /// The unit of simulation. `None` if the nodes are real.
    fn fidelity(&self) -> Option<Fidelity> {
        None
    }

    /// Whether the command line needs this world's options to repeat a run, because the scenario file has no keys for
    /// them.
    fn has_own_options(&self) -> bool {
        false
    }

    /// This world with a single thread, if several runs can share a machine without an effect on their results. `None` for
    /// real time.
    fn on_one_thread(&self) -> Option<Arc<dyn World>> {
        None
    }

    /// The estimated memory of a variant's cluster in this process, in bytes. It limits how many variants run at the same time. Only
    /// needed if [`on_one_thread`](Self::on_one_thread) returns a value.
    fn memory_needed(&self, _variant: &Variant, _registry: &Registry) -> f64 {
        0.0
    }

    /// The number of threads with which a scenario runs fastest, if it has all cores.
    fn threads_alone(&self, _scenario: &Scenario) -> usize {
        1
    }

    /// Checks that a scenario can run here, before anything starts.
    ///
    /// # Errors
    /// If it cannot, with the reason and a fix.
    fn check(&self, _scenario: &Scenario, _protocol: &str) -> Result<(), Failure> {
        Ok(())
    }

    /// The longer interval for full state or digests that this world can keep up with. `None` if the requested interval
    /// is possible.
    fn reduction(&self, _scenario: &Scenario) -> Option<Reduction> {
        None
    }

    /// Starts the nodes of a variant.
    ///
    /// # Errors
    /// If the cluster cannot start.
    fn launch(
        &self,
        variant: &Variant,
        registry: &Registry,
        observer: &mut dyn Observer,
    ) -> Result<Launched, Failure>;
}

/// A cluster that has started.
pub struct Launched {
    /// The cluster.
    pub cluster: Box<dyn Cluster>,
    /// Runs after the cluster has ended, and completes the measured variant. Gets `None` if the run failed.
    pub finish: Option<Finish>,
}

/// The last step of a run in a world.
pub type Finish = Box<dyn FnOnce(Option<&mut measure::Variant>)>;
