//! A campaign of several runs, with the summary of their results.

use std::time::{Duration, Instant};

use rumormill_metrics::{RunResult, Status};
use rumormill_report::{Index, better, has_two_libraries, matrix};
use rumormill_session::{Failure, Observer};

use super::{COMMIT, Campaign, Run, place, task::Task};
use crate::{
    files::{Existing, RunDirectory, inventory, result::SCENARIO, save},
    monitor::Monitor,
    terminal::output,
};

/// Minimum interval between two updates of the summary files. They grow with the number of runs and would
/// slow down thousands of short runs.
const REWRITTEN_EVERY: Duration = Duration::from_secs(1);

/// The results of all runs so far.
struct Summary {
    index: Index,
    worst: Status,
    keeps_limits: bool,
    /// The results of two versions of a library, unless there is a matrix.
    results: Vec<RunResult>,
    /// The time of the last update of the summary files.
    written: Option<Instant>,
}

impl Campaign<'_> {
    /// Measures all runs that did not finish earlier, writes their files and a summary, and prints the summary. Returns the worst status,
    /// and whether all results keep the limits.
    pub(super) fn several(
        &self,
        runs: &[Run<'_>],
        home: &RunDirectory,
        monitor: &mut Monitor,
    ) -> Result<(Status, bool), Failure> {
        let mut directory = self.directory_of_runs(home)?;
        let mut summary = Summary {
            index: self.index(runs),
            worst: Status::Valid,
            keeps_limits: true,
            results: Vec::new(),
            written: None,
        };
        // The index comes first, because it shows that the other files belong to a result.
        if !directory.path().join(Index::NAME).exists() {
            directory.write(Index::NAME, summary.index.json().as_bytes())?;
        }
        directory.write(SCENARIO, self.file.as_bytes())?;

        let waiting = self.unfinished(runs, &directory, &mut summary, monitor)?;
        let mut finished = 0;
        let ended = self.measure_all(&waiting, monitor, &directory, |task, mut result, records| {
            COMMIT.clone_into(&mut result.environment.commit);
            let own = directory.within(task.directory)?;
            save::save(&own, &task.experiment.scenario_toml(), &result, &records)?.files?;
            finished += usize::from(result.is_finished());
            self.add(&mut summary, task.number, &result);
            summary.update_files(&directory)
        });
        summary.index.better = better(&summary.results);
        directory.write_all(summary.index.exports())?;

        let are_finished = finished == waiting.len();
        if are_finished && directory.path() != home.path() {
            save::replace(home, &directory)?;
            directory = RunDirectory::of_run(home.path());
        }
        self.show(&summary.index, &directory, home, monitor)?;
        ended?;
        Ok((if are_finished { summary.worst } else { Status::Invalid }, summary.keeps_limits))
    }

    /// The directory for the results of this campaign.
    fn directory_of_runs(&self, home: &RunDirectory) -> Result<RunDirectory, Failure> {
        match self.options.existing() {
            Existing::Resume => self.latest(home),
            // Earlier results remain until all runs have finished.
            Existing::Overwrite if !inventory::files(home).is_empty() => home.aside(),
            Existing::Refuse | Existing::Overwrite => Ok(RunDirectory::of_run(home.path())),
        }
    }

    /// The runs that did not finish earlier. Adds the results of the others to the summary.
    fn unfinished<'r>(
        &self,
        runs: &'r [Run<'_>],
        directory: &RunDirectory,
        summary: &mut Summary,
        monitor: &mut Monitor,
    ) -> Result<Vec<Task<'r>>, Failure> {
        let mut waiting = Vec::new();
        for (number, run) in runs.iter().enumerate() {
            if let Some(result) = self.finished(directory, &run.directory)? {
                let (turn, all) = (number + 1, runs.len());
                monitor.say(&format!("run {turn} of {all}, {}: finished before", run.directory));
                self.add(summary, number, &result);
            } else {
                waiting.push(run.task(number)?);
            }
        }
        Ok(waiting)
    }

    /// Adds the result of a run to the summary.
    fn add(&self, summary: &mut Summary, number: usize, result: &RunResult) {
        let run = &mut summary.index.runs[number];
        let limited: Vec<_> = self.limits.iter().map(|limit| limit.figure().clone()).collect();
        run.finish_with(result, &limited);
        summary.worst = summary.worst.max(result.verdict.status);
        summary.keeps_limits &= self.keeps_limits(&run.directory, result);
        if self.cells.len() == 1 && has_two_libraries(result) {
            summary.results.push(result.clone());
        }
    }

    /// Prints the table of all runs, and where its files are.
    fn show(
        &self,
        index: &Index,
        directory: &RunDirectory,
        home: &RunDirectory,
        monitor: &mut Monitor,
    ) -> Result<(), Failure> {
        let place = place("Report of all runs", directory, Index::PAGE, home);
        monitor.clear();
        if self.options.json {
            monitor.say(&place);
            output::print(&index.json())
        } else {
            output::print(&format!("{}\n{place}\n", matrix(index)))
        }
    }
}

impl Summary {
    /// Writes the summary files, unless they are new.
    fn update_files(&mut self, directory: &RunDirectory) -> Result<(), Failure> {
        if self.written.is_none_or(|at| at.elapsed() >= REWRITTEN_EVERY) {
            directory.write_all(self.index.exports())?;
            self.written = Some(Instant::now());
        }
        Ok(())
    }
}
