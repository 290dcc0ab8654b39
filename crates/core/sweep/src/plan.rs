//! The list of all runs of a scenario file, with its matrix and repetitions.

use rumormill_harness::{Error, Experiment, Registry, Variant};
use rumormill_metrics::{Limit, LimitResult, RunResult};
use rumormill_report::{Index, IndexEntry};
use rumormill_scenario::{Matrix, Scenario};

/// All runs of a sweep. The public fields are options, and start empty.
pub struct Plan<'a> {
    /// The limits that each result should keep.
    pub limits: Vec<Limit>,
    /// The number of simulated variants that run at the same time. `None` means one per core, or fewer if memory is short.
    pub jobs: Option<usize>,
    /// The commit of the measuring program. Results name it, and only the same commit can resume a sweep.
    pub commit: &'a str,
    /// Never empty.
    pub(crate) cells: Vec<Cell>,
    pub(crate) repetitions: u64,
    /// The scenario file that repeats the sweep.
    pub(crate) file: String,
    pub(crate) registry: &'a Registry,
}

/// One combination of the values of a matrix.
pub(crate) struct Cell {
    /// The keys and values that distinguish the cell. Empty without a matrix.
    pub(crate) name: String,
    directory: String,
    pub(crate) experiment: Experiment,
}

/// One run of a sweep.
pub(crate) struct Run<'a> {
    pub(crate) cell: &'a Cell,
    pub(crate) repetition: u64,
    /// Relative to the directory of the sweep. Empty if there is only one run.
    pub(crate) directory: String,
}

impl<'a> Plan<'a> {
    /// Creates the experiment of each cell.
    ///
    /// # Errors
    /// If `experiment` fails for a cell.
    pub fn new(
        series: &Matrix,
        registry: &'a Registry,
        experiment: impl Fn(Scenario) -> Result<Experiment, Error>,
    ) -> Result<Self, Error> {
        let mut cells = Vec::new();
        for (place, cell) in series.cells.iter().enumerate() {
            let name = cell.name();
            let experiment = match experiment(cell.scenario.clone()) {
                Err(Error::BadInput(problem)) if !name.is_empty() => {
                    return Err(Error::BadInput(format!("in the cell {name}: {problem}")));
                }
                other => other?,
            };
            cells.push(Cell { directory: cell.directory(place), name, experiment });
        }
        let file = cells[0].experiment.head() + &series.to_toml();
        let repetitions = series.repetitions;
        Ok(Self { limits: Vec::new(), jobs: None, commit: "", cells, repetitions, file, registry })
    }

    /// The experiment of the first cell.
    pub fn first(&self) -> &Experiment {
        &self.cells[0].experiment
    }

    /// Whether any run uses programs as nodes.
    pub fn has_programs(&self) -> bool {
        self.cells.iter().flat_map(|cell| &cell.experiment.variants).any(Variant::has_programs)
    }

    /// All runs: each cell once, then each cell again. So slow changes of the machine affect all cells alike.
    pub(crate) fn runs(&self) -> Vec<Run<'_>> {
        let several = self.repetitions > 1;
        let matrix = self.cells.len() > 1 || !self.cells[0].name.is_empty();
        let mut runs = Vec::new();
        for repetition in 0..self.repetitions {
            let subdirectory = if several { format!("r{:02}", repetition + 1) } else { String::new() };
            for cell in &self.cells {
                let directory = match (matrix, several) {
                    (true, true) => format!("{}/{subdirectory}", cell.directory),
                    (true, false) => cell.directory.clone(),
                    (false, _) => subdirectory.clone(),
                };
                runs.push(Run { cell, repetition, directory });
            }
        }
        runs
    }

    /// The index of all runs, without metrics.
    pub fn index(&self) -> Index {
        let mut index = Index {
            scenario: self.first().scenario.name.clone(),
            repetitions: self.repetitions,
            limited: self.limits.iter().map(|limit| limit.metric().path.clone()).collect(),
            ..Index::default()
        };
        for Run { cell, repetition, directory } in self.runs() {
            let seed = cell.experiment.scenario.seed_of_repetition(repetition);
            index.runs.push(IndexEntry::new(directory, cell.name.clone(), repetition + 1, seed));
        }
        index
    }

    /// Notes in each variant whether it keeps the limits.
    pub(crate) fn judge_limits(&self, result: &mut RunResult) {
        for variant in &mut result.variants {
            variant.limits = self
                .limits
                .iter()
                .map(|limit| LimitResult::new(limit, limit.problem_with(variant)))
                .collect();
        }
    }

    /// A sentence for each limit that a variant of the result exceeds.
    pub(crate) fn broken_limits(&self, result: &RunResult) -> Vec<String> {
        let mut sentences = Vec::new();
        for limit in &self.limits {
            sentences.extend(result.variants.iter().filter_map(|variant| limit.broken_by(variant, None)));
        }
        sentences
    }
}
