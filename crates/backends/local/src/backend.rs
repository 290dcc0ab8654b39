//! The backend `local`: real nodes in this process.

use std::{fmt, time::Duration};

use rumormill_harness::{
    Backend, Error, MeasuredVariant, Progress, Variant, raise_descriptor_limit, usable_cores,
};
use rumormill_metrics::Reduction;
use rumormill_scenario::BackendKind;

use crate::{Capacity, LocalCluster, LocalSpec};

/// The backend `local`: real nodes in this process.
#[derive(Clone, Copy, Debug)]
pub struct Local {
    /// Whether to ignore estimates of this machine's limits.
    pub force: bool,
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

    fn reduction(&self, variant: &Variant) -> Option<Reduction> {
        self.capacity().reduction(variant)
    }

    fn wall_time(&self, variant: &Variant) -> Duration {
        self.capacity()
            .needs(variant)
            .map_or_else(|_| variant.duration_max(), |needs| needs.duration(usable_cores()))
    }

    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<MeasuredVariant, Error> {
        raise_descriptor_limit();
        let scenario = &variant.scenario;
        let spec = LocalSpec::from_scenario(scenario, variant.require_factory()?, scenario.nodes_ever())?;
        variant.drive(Box::new(LocalCluster::launch(spec)?), progress)
    }
}
