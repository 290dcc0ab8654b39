//! The [`Backend`] implementation for a single process.

use std::{fmt, sync::Arc, time::Duration};

use rumormill_harness::{
    Backend, Error, MeasuredVariant, Progress, ResourceDemand, Variant, cores, usable_cores,
};
use rumormill_metrics::IntervalAdjustment;
use rumormill_scenario::{BackendKind, Clock};

use crate::{Capacity, LocalCluster, LocalSpec, spec::stepped_threads};

/// The `local` backend, which runs real nodes in this process.
#[derive(Clone, Copy, Debug, Default)]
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

impl fmt::Display for Local {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "--on {}", self.name())
    }
}

impl Backend for Local {
    fn name(&self) -> BackendKind {
        BackendKind::Local
    }

    fn check(&self, variant: &Variant) -> Result<(), Error> {
        self.capacity().check(variant)
    }

    fn interval_adjustment(&self, variant: &Variant) -> Option<IntervalAdjustment> {
        self.capacity().interval_adjustment(variant)
    }

    fn demand(&self, variant: &Variant) -> Option<ResourceDemand> {
        if variant.scenario.run.clock == Clock::Real {
            return None;
        }

        let needs = self.capacity().needs(variant).ok()?;
        Some(ResourceDemand {
            threads: stepped_threads(variant.scenario.total_nodes(), cores()),
            memory_bytes: needs.memory_bytes,
            sockets: needs.ports,
        })
    }

    fn with_threads(&self, threads: usize) -> Option<Arc<dyn Backend>> {
        Some(Arc::new(Self { threads: Some(threads), ..*self }))
    }

    fn wall_time(&self, variant: &Variant) -> Duration {
        let cores = if variant.scenario.run.clock == Clock::Real { usable_cores() } else { 1.0 };
        self.capacity().needs(variant).map_or_else(|_| variant.duration_max(), |needs| needs.duration(cores))
    }

    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<MeasuredVariant, Error> {
        let scenario = &variant.scenario;
        let mut spec =
            LocalSpec::from_scenario(scenario, variant.require_factory()?, scenario.total_nodes())?;
        if let Some(threads) = self.threads
            && spec.clock == Clock::Stepped
        {
            spec.shards = threads;
        }

        variant.drive(Box::new(LocalCluster::launch(spec)?), progress)
    }
}
