//! A campaign: all runs of a scenario file, with its matrix and repetitions.

mod resume;
mod summary;
mod task;

use std::{collections::BTreeMap, path::PathBuf};

use rumormill_metrics::{Figure, Limit, Record, RunResult, Status};
use rumormill_report::{Entry, Index, PAGE, possible_names};
use rumormill_scenario::{Scenario, Series};
use rumormill_session::{Experiment, Failure, Observer, Registry, Variant};

use task::Task;

use crate::{
    exit_code::{DONE, LIMIT_BROKEN, NOT_VALID},
    files::{
        Existing, RunDirectory, failed, inventory, logs,
        result::{self, RESULT, SCENARIO},
        save::{self, Saved},
    },
    monitor::Monitor,
    options::{Common, limits},
    terminal::{interruption, output},
    watch::Live,
    worlds::programs,
};

/// The commit of this program.
const COMMIT: &str = env!("RUMORMILL_COMMIT");

/// All runs of one command.
pub(crate) struct Campaign<'a> {
    cells: Vec<Cell>,
    repetitions: u64,
    /// The scenario file that repeats the campaign.
    file: String,
    options: &'a Common,
    registry: &'a Registry,
    limits: Vec<Limit>,
}

struct Cell {
    /// The keys and values that distinguish the cell. Empty without a matrix.
    name: String,
    directory: String,
    experiment: Experiment,
}

/// One run of a campaign.
struct Run<'a> {
    cell: &'a Cell,
    repetition: u64,
    /// Relative to the directory of the campaign. Empty if there is only one run.
    directory: String,
}

impl Run<'_> {
    /// The task to measure this run, which has this number in the campaign.
    fn task(&self, number: usize) -> Result<Task<'_>, Failure> {
        let experiment = self.cell.experiment.repetition(self.repetition)?;
        Ok(Task { number, directory: &self.directory, experiment })
    }
}

impl<'a> Campaign<'a> {
    /// Creates the experiment of each cell.
    pub(crate) fn new(
        series: &Series,
        options: &'a Common,
        registry: &'a Registry,
        experiment: impl Fn(Scenario) -> Result<Experiment, Failure>,
    ) -> Result<Self, Failure> {
        let mut cells = Vec::new();
        for (place, cell) in series.cells.iter().enumerate() {
            let name = cell.name();
            let experiment = match experiment(cell.scenario.clone()) {
                Err(Failure::BadInput(problem)) if !name.is_empty() => {
                    return Err(Failure::BadInput(format!("in the cell {name}: {problem}")));
                }
                other => other?,
            };
            cells.push(Cell { directory: cell.directory(place), name, experiment });
        }
        let file = cells[0].experiment.head() + &series.to_toml();
        let limits = limits(&options.require, false)?;
        Ok(Self { cells, repetitions: series.repetitions, file, options, registry, limits })
    }

    /// Whether any run uses programs as nodes.
    fn has_programs(&self) -> bool {
        self.cells.iter().flat_map(|cell| &cell.experiment.variants).any(Variant::has_programs)
    }

    /// All runs: each cell once, then each cell again. So slow changes of the machine affect all cells alike.
    fn runs(&self) -> Vec<Run<'_>> {
        let several = self.repetitions > 1;
        let matrix = self.cells.len() > 1 || !self.cells[0].name.is_empty();
        let mut runs = Vec::new();
        for repetition in 0..self.repetitions {
            let own = if several { format!("r{:02}", repetition + 1) } else { String::new() };
            for cell in &self.cells {
                let directory = match (matrix, several) {
                    (true, true) => format!("{}/{own}", cell.directory),
                    (true, false) => cell.directory.clone(),
                    (false, _) => own.clone(),
                };
                runs.push(Run { cell, repetition, directory });
            }
        }
        runs
    }

    /// Runs everything that is not finished yet, writes the files, prints the results, and returns the exit
    /// code.
    pub(crate) fn execute(&self) -> Result<u8, Failure> {
        if self.has_programs()
            && let Some(code) = programs::enter_sandbox()?
        {
            return Ok(code);
        }
        let (status, keeps_limits) = self.measure()?;
        Ok(match status {
            Status::Valid if keeps_limits => DONE,
            Status::Valid => LIMIT_BROKEN,
            Status::Saturated | Status::Invalid => NOT_VALID,
        })
    }

    /// Measures everything, and returns the main figures of all runs, with these others. Writes no files.
    pub(crate) fn figures(&self, others: &[Figure], monitor: &mut Monitor) -> Result<Index, Failure> {
        let mut index = self.index(&self.runs());
        self.measure_quietly(monitor, None, |task, result, _| {
            let run = &mut index.runs[task.number];
            run.finish_with(&result, others);
            if run.directory.is_empty() {
                // Files of the index name a directory for each run.
                run.directory = "r01".to_owned();
            }
            Ok(())
        })?;
        Ok(index)
    }

    /// Measures everything, and returns the results in the order of the runs. Writes the files of all runs to `home`, and replaces
    /// earlier ones. Without `home`, it writes no files.
    pub(crate) fn results(
        &self,
        home: Option<&RunDirectory>,
        monitor: &mut Monitor,
    ) -> Result<Vec<RunResult>, Failure> {
        let (mut index, mut results) = (self.index(&self.runs()), BTreeMap::new());
        self.measure_quietly(monitor, home, |task, mut result, records| {
            COMMIT.clone_into(&mut result.environment.commit);
            if let Some(home) = home {
                let own = home.within(task.directory)?;
                save::save(&own, &task.experiment.scenario_toml(), &result, &records)?.files?;
            }
            index.runs[task.number].finish(&result);
            results.insert(task.number, result);
            Ok(())
        })?;
        if let Some(home) = home {
            home.write(SCENARIO, self.file.as_bytes())?;
            home.write_all(index.exports())?;
        }
        Ok(results.into_values().collect())
    }

    /// Measures everything, and calls `finish` for each result. Prints nothing. Without `home`, programs write their logs to a temporary
    /// directory.
    fn measure_quietly(
        &self,
        monitor: &mut Monitor,
        home: Option<&RunDirectory>,
        finish: impl FnMut(&Task<'_>, RunResult, Vec<Record>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let scratch =
            tempfile::tempdir().map_err(|error| failed("cannot make a temporary directory", &error))?;
        let scratch = RunDirectory::of_run(scratch.path());
        let runs = self.runs();
        let mut tasks = Vec::new();
        for (number, run) in runs.iter().enumerate() {
            tasks.push(run.task(number)?);
        }
        self.measure_all(&tasks, monitor, home.unwrap_or(&scratch), finish)?;
        interruption::check()
    }

    /// The runs that [`figures`](Self::figures) would measure, without figures.
    pub(crate) fn planned(&self) -> Index {
        self.index(&self.runs())
    }

    /// Prints the limits that a result exceeds, with the directory of the run. Returns whether it keeps all of them.
    fn keeps_limits(&self, run: &str, result: &RunResult) -> bool {
        let place = if run.is_empty() { String::new() } else { format!("{run}, ") };
        let mut keeps_all = true;
        for limit in &self.limits {
            for sentence in result.variants.iter().filter_map(|variant| limit.broken_by(variant, None)) {
                output::complain(&format!("{place}{sentence}"));
                keeps_all = false;
            }
        }
        keeps_all
    }

    fn measure(&self) -> Result<(Status, bool), Failure> {
        let scenario = &self.cells[0].experiment.scenario.name;
        let mut monitor = Monitor::open(self.options.quiet)?;
        let home = RunDirectory::claim(self.options.out.as_deref(), self.options.existing(), scenario)?;
        let runs = self.runs();
        inventory::spare_others(&home, &written(&runs, &home))?;
        if let Some(port) = self.options.watch.watch {
            let live = monitor.live.insert(Live::open(port, scenario, self.registry)?);
            output::complain(&format!("the page of this run is {}", live.server().url));
            // A new browser would end with the sandbox of the programs. A simulation can end before the browser shows it.
            let is_real = |variant: &Variant| !variant.world.name().has_virtual_time();
            if !self.has_programs() && self.cells[0].experiment.variants.iter().any(is_real) {
                live.server().show();
            }
        }
        if let [only] = &runs[..] {
            return self.one(&only.cell.experiment, &home, &mut monitor);
        }
        let worst = self.several(&runs, &home, &mut monitor);
        monitor.clear();
        worst
    }

    fn one(
        &self,
        experiment: &Experiment,
        home: &RunDirectory,
        monitor: &mut Monitor,
    ) -> Result<(Status, bool), Failure> {
        let earlier = match self.options.existing() {
            Existing::Resume => {
                let directory = self.latest(home)?;
                self.finished(&directory, "")?.map(|result| (result, directory))
            }
            Existing::Refuse | Existing::Overwrite => None,
        };
        let (result, records, saved) = match earlier {
            Some((result, directory)) => (result, Vec::new(), Ok(Saved { directory, files: Ok(()) })),
            None => {
                let mut measured = None;
                let task = Task { number: 0, directory: "", experiment: experiment.clone() };
                let ended = self.measure_all(&[task], monitor, home, |_, result, records| {
                    measured = Some((result, records));
                    Ok(())
                });
                monitor.clear();
                ended?;
                // An early interruption leaves no measured variant.
                let (mut result, records) =
                    measured.unwrap_or_else(|| experiment.result(self.registry, Vec::new()));
                COMMIT.clone_into(&mut result.environment.commit);
                let saved = save::save(home, &self.file, &result, &records);
                (result, records, saved)
            }
        };
        // The terminal shows the figures even if the result cannot be saved.
        let place = match &saved {
            Ok(saved) if saved.files.is_ok() => {
                place("Report with charts and all figures", &saved.directory, PAGE, home)
            }
            Ok(saved) => place("Result", &saved.directory, RESULT, home),
            Err(_) => "The result could not be saved.".to_owned(),
        };
        if self.options.json {
            monitor.say(&place);
            output::print(&result::json(&result)?)?;
        } else {
            let text = rumormill_report::comparison(&result, &records, self.options.detail());
            let why = match &saved {
                Ok(saved) if rumormill_report::worst(&result).is_some() => {
                    format!("Why this went wrong: rumormill explain {}\n", saved.directory.path().display())
                }
                _ => String::new(),
            };
            output::print(&format!("{}\n\n{place}\n{why}", text.trim_end()))?;
        }
        let keeps_limits = self.keeps_limits("", &result);
        saved?.files.map(|()| (result.verdict.status, keeps_limits))
    }

    fn index(&self, runs: &[Run<'_>]) -> Index {
        let mut index = Index {
            scenario: self.cells[0].experiment.scenario.name.clone(),
            repetitions: self.repetitions,
            runs: Vec::new(),
            better: None,
            limited: self.limits.iter().map(|limit| limit.figure().path.clone()).collect(),
        };
        for Run { cell, repetition, directory } in runs {
            let seed = cell.experiment.scenario.seed_of_repetition(*repetition);
            index.runs.push(Entry::new(directory.clone(), cell.name.clone(), repetition + 1, seed));
        }
        index
    }
}

/// The paths of all files that the runs may write.
fn written(runs: &[Run<'_>], home: &RunDirectory) -> Vec<PathBuf> {
    let mut written = Vec::new();
    if runs.len() > 1 {
        let names = [Index::NAME, SCENARIO].into_iter().chain(Index::MADE);
        written.extend(names.map(|name| home.path().join(name)));
    }
    for run in runs {
        let Experiment { scenario, variants } = &run.cell.experiment;
        let variant_names = variants.iter().map(|variant| variant.name);
        let mut names = possible_names(variant_names, scenario.epidemic.is_some());
        names.extend([RESULT, SCENARIO].map(str::to_owned));
        names.extend(variants.iter().flat_map(logs::possible));
        let directory = home.path().join(&run.directory);
        written.extend(names.iter().map(|name| directory.join(name)));
    }
    written
}

/// The sentence that names the place of the results. It adds a note if results of an earlier run are still in `home`.
fn place(what: &str, directory: &RunDirectory, file: &str, home: &RunDirectory) -> String {
    let path = directory.path().join(file);
    if directory.path() == home.path() {
        return format!("{what}: {}", path.display());
    }
    format!(
        "{what}: {}\nThe earlier results in {} stay, because the new one is not complete.",
        path.display(),
        home.path().display()
    )
}
