//! The [`Backend`] implementation for a single process.

use std::sync::Arc;

use rumormill_coordinator::{Backend, Progress, ResourceNeeds, Variant, cores};
use rumormill_protocol::Error;
use rumormill_results::Run;
use rumormill_scenario::{Clock, Mode};

use crate::{Capacity, LocalCluster, LocalSpec, spec::stepped_threads};

/// The `local` backend, which runs real nodes in this process.
#[derive(Clone, Copy, Debug, Default, derive_more::Display)]
#[display("--on local")]
pub struct Local {
    /// Run even if this machine is estimated to be too small.
    pub force: bool,
    /// The number of threads with the stepped clock. `None` means automatic.
    pub threads: Option<usize>,
}

impl Local {
    const fn capacity(self) -> Capacity {
        Capacity { processes: 1, force: self.force }
    }
}

impl Backend for Local {
    fn check_capacity(&self, variant: &Variant) -> Result<(), Error> {
        self.capacity().check(variant)
    }

    fn needs(&self, variant: &Variant) -> Result<ResourceNeeds, Error> {
        let case = &variant.case;
        let parallel_threads =
            (case.mode() == Mode::Stepped).then(|| stepped_threads(case.total_nodes(), cores()));
        Ok(ResourceNeeds { parallel_threads, ..self.capacity().needs(variant)? })
    }

    fn with_threads(&self, threads: usize) -> Option<Arc<dyn Backend>> {
        Some(Arc::new(Self { threads: Some(threads), ..*self }))
    }

    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<Run, Error> {
        let case = &variant.case;
        let mut spec = LocalSpec::from_case(case, variant.require_factory()?, case.total_nodes())?;
        if let Some(threads) = self.threads
            && spec.clock == Clock::Stepped
        {
            spec.shards = threads;
        }

        variant.drive(Box::new(LocalCluster::launch(spec)?), progress)
    }
}
