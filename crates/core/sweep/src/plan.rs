//! The list of all runs of a scenario: one per case and seed.

use std::path::Path;

use rumormill_coordinator::{Registry, Variant};
use rumormill_protocol::Error;
use rumormill_results::{Invocation, RatioVariants, SummaryBuilder, Threshold};
use rumormill_scenario::Case;

use crate::{Destination, files::OverwritePolicy};

/// All runs of a command. The public fields are optional.
pub struct Plan<'a> {
    /// How many runs may share the machine. The default is one per core, or fewer if memory is short.
    pub jobs: Option<usize>,
    /// The command line, start time and machine to record in the result.
    pub invocation: Invocation,
    /// The baseline and headline variants for the ratios in the summary.
    pub reference: Option<RatioVariants>,
    /// Whether the command rather than the user chose the simulator for the simulated points.
    pub is_simulated_by_default: bool,
    /// The thresholds that the summary evaluates.
    pub thresholds: Vec<Threshold>,
    /// Never empty.
    pub(crate) variants: &'a [Variant],
    /// The number of runs of each variant.
    repetitions: Vec<u64>,
    /// The scenario file that reproduces all runs.
    pub(crate) file: String,
    pub(crate) registry: &'a Registry,
}

/// One run of a plan.
#[derive(Clone, Copy)]
pub(crate) struct PlannedRun<'a> {
    /// Its position in the plan and in the summary.
    pub(crate) index: usize,
    /// The variant with the first seed.
    pub(crate) variant: &'a Variant,
    /// Counted from 0.
    pub(crate) repetition: u64,
}

impl<'a> Plan<'a> {
    /// Plans the runs of `variants`, which must not be empty. `file` is the scenario that reproduces them.
    pub fn new(variants: &'a [Variant], file: String, registry: &'a Registry) -> Self {
        // All variants of a point use the same seeds, so one on the wall clock lowers the default for all.
        let repetitions = variants.iter().map(|variant| {
            variant.peers(variants).map(|peer| peer.case.repetition_count()).min().unwrap_or(1)
        });

        Self {
            jobs: None,
            invocation: Invocation::default(),
            reference: None,
            is_simulated_by_default: false,
            thresholds: Vec::new(),
            variants,
            repetitions: repetitions.collect(),
            file,
            registry,
        }
    }

    /// The scenario of the first case.
    pub fn case(&self) -> &Case {
        &self.variants[0].case
    }

    /// The number of runs.
    pub fn run_count(&self) -> usize {
        self.repetitions.iter().sum::<u64>() as usize
    }

    /// Lists the runs seed by seed, so that drift in machine performance affects all points alike.
    pub(crate) fn runs(&self) -> Vec<PlannedRun<'_>> {
        let mut runs = Vec::new();
        for repetition in 0..self.repetitions.iter().copied().max().unwrap_or(0) {
            for (variant, _) in
                self.variants.iter().zip(&self.repetitions).filter(|(_, count)| repetition < **count)
            {
                runs.push(PlannedRun { index: runs.len(), variant, repetition });
            }
        }
        runs
    }

    /// Locks the output directory.
    ///
    /// # Errors
    /// If it is unusable, or the runs would overwrite a file that isn't part of a saved result.
    pub fn claim(&self, requested: Option<&Path>, existing: OverwritePolicy) -> Result<Destination, Error> {
        let destination = Destination::claim(&self.case().name, requested, existing)?;
        let builder = self.builder();
        let variants = self.runs().into_iter().map(|run| run.variant);
        destination.reserve(builder.outline(), builder.outline().runs.iter().zip(variants))?;
        Ok(destination)
    }

    /// A builder that expects the runs of this plan.
    pub(crate) fn builder(&self) -> SummaryBuilder {
        let runs = self.runs().into_iter().map(|run| {
            (
                run.variant.point.clone(),
                run.variant.name.clone(),
                run.variant.case.seed_of_repetition(run.repetition),
            )
        });

        let mut builder = SummaryBuilder::new(&self.case().name, self.invocation.clone(), runs);
        builder.thresholds.clone_from(&self.thresholds);
        builder.reference = self.reference;
        builder.is_simulated_by_default = self.is_simulated_by_default;
        builder.is_single_catch_up = self.variants.iter().all(|variant| variant.case.is_single_catch_up());
        builder
    }
}
