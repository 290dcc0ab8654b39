//! The list of all runs of a scenario: one per variant, sweep point and seed.

use std::path::Path;

use rumormill_harness::{Error, Experiment, Registry, Variant};
use rumormill_results::{
    Invocation, Point, RatioMetric, RatioVariants, SummaryBuilder, Threshold, check_selector,
};
use rumormill_scenario::{Matrix, Scenario};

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
    thresholds: Vec<Threshold>,
    /// Never empty.
    pub(crate) points: Vec<PlannedPoint>,
    /// The scenario file that reproduces all runs.
    pub(crate) file: String,
    pub(crate) registry: &'a Registry,
}

/// What runs at one point of the sweep.
pub(crate) struct PlannedPoint {
    pub(crate) point: Point,
    pub(crate) experiment: Experiment,
    repetitions: u64,
}

/// One run of a plan.
#[derive(Clone, Copy)]
pub(crate) struct PlannedRun<'a> {
    /// Its position in the plan and in the summary.
    pub(crate) index: usize,
    pub(crate) planned_point: &'a PlannedPoint,
    /// The index of its variant within the sweep point.
    pub(crate) variant_index: usize,
    /// Counted from 0.
    pub(crate) repetition: u64,
}

impl<'a> Plan<'a> {
    /// Plans the runs of a matrix. `experiment` chooses the variants of each point.
    ///
    /// # Errors
    /// If `experiment` fails for some point.
    pub fn new(
        matrix: &Matrix,
        registry: &'a Registry,
        experiment: impl Fn(Scenario) -> Result<Experiment, Error>,
    ) -> Result<Self, Error> {
        let mut points = Vec::new();
        for (matrix_point, point) in matrix.points.iter().zip(Point::all(matrix)) {
            let experiment = experiment(matrix_point.scenario.clone()).map_err(|error| match error {
                Error::BadInput(problem) if !matrix_point.values.is_empty() => {
                    Error::BadInput(format!("at sweep point {point}: {problem}"))
                }
                other => other,
            })?;
            let repetitions = matrix.repetitions.unwrap_or_else(|| default_repetitions(&experiment));
            points.push(PlannedPoint { point, experiment, repetitions });
        }

        let head = points[0].experiment.header();
        Ok(Self {
            jobs: None,
            invocation: Invocation::default(),
            reference: None,
            is_simulated_by_default: false,
            thresholds: Vec::new(),
            points,
            file: head + &matrix.to_toml(),
            registry,
        })
    }

    /// Sets the thresholds that the summary evaluates.
    ///
    /// # Errors
    /// If one of them selects no row.
    pub fn set_thresholds(&mut self, thresholds: Vec<Threshold>) -> Result<(), Error> {
        let runs = self.runs();
        for threshold in &thresholds {
            let rows = runs.iter().map(|run| (&run.planned_point.point, run.variant_name()));
            check_selector(threshold, threshold.selector(), rows).map_err(Error::bad_input)?;
        }
        self.thresholds = thresholds;
        Ok(())
    }

    /// The scenario of the first point.
    pub fn scenario(&self) -> &Scenario {
        &self.points[0].experiment.scenario
    }

    /// The experiment at each point.
    pub fn experiments(&self) -> impl Iterator<Item = &Experiment> {
        self.points.iter().map(|point| &point.experiment)
    }

    /// The variants of all points.
    pub fn variants(&self) -> impl Iterator<Item = &Variant> {
        self.experiments().flat_map(|experiment| &experiment.variants)
    }

    /// The number of runs.
    pub fn run_count(&self) -> usize {
        self.runs().len()
    }

    /// Lists the runs seed by seed, so that drift in machine performance affects all points alike.
    pub(crate) fn runs(&self) -> Vec<PlannedRun<'_>> {
        let mut runs = Vec::new();
        for repetition in 0..self.points.iter().map(|point| point.repetitions).max().unwrap_or(0) {
            for planned_point in self.points.iter().filter(|point| repetition < point.repetitions) {
                for variant_index in 0..planned_point.experiment.variants.len() {
                    runs.push(PlannedRun { index: runs.len(), planned_point, variant_index, repetition });
                }
            }
        }
        runs
    }

    /// Locks the output directory.
    ///
    /// # Errors
    /// If it is unusable, or the runs would overwrite a file that isn't part of a saved result.
    pub fn claim(&self, requested: Option<&Path>, existing: OverwritePolicy) -> Result<Destination, Error> {
        let destination = Destination::claim(&self.scenario().name, requested, existing)?;
        let builder = self.builder();
        let variants = self.runs().into_iter().map(|run| run.variant());
        destination.reserve(builder.outline(), builder.outline().runs.iter().zip(variants))?;
        Ok(destination)
    }

    /// A builder that expects the runs of this plan.
    pub(crate) fn builder(&self) -> SummaryBuilder {
        let runs = self.runs().into_iter().map(|run| {
            (
                run.planned_point.point.clone(),
                run.variant_name().to_owned(),
                run.planned_point.experiment.scenario.seed_of_repetition(run.repetition),
            )
        });

        let mut builder = SummaryBuilder::new(&self.scenario().name, self.invocation.clone(), runs);
        builder.thresholds.clone_from(&self.thresholds);
        builder.reference = self.reference;
        builder.is_simulated_by_default = self.is_simulated_by_default;
        if self.points.iter().all(|point| point.experiment.scenario.is_single_catch_up()) {
            builder.ratio_metric = RatioMetric::CatchUpBytes;
        }
        builder
    }
}

/// All variants of a point use the same seeds, so if any of them runs on the wall clock, they all default
/// to a single repetition.
fn default_repetitions(experiment: &Experiment) -> u64 {
    let per_variant = experiment
        .variants
        .iter()
        .map(|variant| if variant.has_programs() { 1 } else { variant.scenario.default_repetitions() });
    per_variant.min().unwrap_or(1)
}

impl<'a> PlannedRun<'a> {
    /// The variant with the first seed.
    pub(crate) fn variant(&self) -> &'a Variant {
        &self.planned_point.experiment.variants[self.variant_index]
    }

    pub(crate) fn variant_name(&self) -> &'static str {
        self.variant().name
    }
}
