//! A sweep of several runs, with the summary of their results.

use std::time::{Duration, Instant};

use rumormill_harness::Error;
use rumormill_metrics::{Record, RunResult, VerdictStatus};
use rumormill_report::{Choice, Index, MergedHistograms, choices, junit::Suite};

use crate::{
    Destination, SweepProgress,
    files::{Existing, RunDirectory, inventory, result::SCENARIO, save},
    plan::{Plan, Run},
    resume,
    task::{self, Task},
};

/// Minimum interval between two updates of the summary files. They grow with the number of runs and would
/// slow down thousands of short runs.
const REWRITTEN_EVERY: Duration = Duration::from_secs(1);

/// The results of several runs.
pub struct SweepSummary {
    /// The main metrics of all runs.
    pub index: Index,
    /// The histograms of all repetitions.
    pub merged: MergedHistograms,
    /// The place of the files. It lies below the destination if unfinished runs must not replace earlier results.
    pub directory: RunDirectory,
    /// The worst status of a run. It is invalid if a run has not finished.
    pub status: VerdictStatus,
    /// A sentence for each limit that a run exceeds. A search for settings instead has a sentence for each case in
    /// which no settings keep the limits.
    pub broken_limits: Vec<String>,
    /// The limits of each variant of each finished run, or the cases of a search, as tests.
    pub suites: Vec<Suite>,
    /// The failure that ended the sweep early.
    pub failure: Option<Error>,
}

/// The results of all runs so far.
struct Collected<'a> {
    plan: &'a Plan<'a>,
    index: Index,
    merged: MergedHistograms,
    worst: VerdictStatus,
    broken_limits: Vec<String>,
    suites: Vec<Suite>,
    /// The time of the last update of the summary files.
    written_at: Option<Instant>,
}

/// Measures all runs that did not finish earlier, and writes their files and a summary.
pub(crate) fn collect(
    plan: &Plan<'_>,
    runs: &[Run<'_>],
    destination: &Destination,
    progress: &mut dyn SweepProgress,
) -> Result<SweepSummary, Error> {
    let home = &destination.home;
    let mut directory = directory_of_runs(plan, destination)?;
    let mut collected = Collected {
        plan,
        index: plan.index(),
        merged: MergedHistograms::default(),
        worst: VerdictStatus::Valid,
        broken_limits: Vec::new(),
        suites: Vec::new(),
        written_at: None,
    };
    // The index comes first, because it shows that the other files belong to a result.
    if !directory.path().join(Index::NAME).exists() {
        directory.write(Index::NAME, collected.index.json().as_bytes())?;
    }
    directory.write(SCENARIO, plan.file.as_bytes())?;

    let mut waiting = Vec::new();
    for (number, run) in runs.iter().enumerate() {
        if destination.existing == Existing::Resume
            && let Some((result, records)) = resume::finished_result(plan, &directory, &run.directory)?
        {
            progress.say(&format!(
                "run {} of {}, {}: finished before",
                number + 1,
                runs.len(),
                run.directory
            ));
            collected.add(number, &result, &records);
        } else {
            waiting.push(Task::new(number, run)?);
        }
    }
    task::announce(plan, &waiting, progress);
    let mut finished = 0;
    let ended = task::schedule(plan, &waiting, &directory, progress, |task, mut result, records, _| {
        plan.commit.clone_into(&mut result.environment.commit);
        plan.judge_limits(&mut result);
        let run_directory = directory.within(task.directory)?;
        save::save(&run_directory, &task.experiment.scenario_toml(), &result, &records)?.files?;
        if result.is_finished() {
            finished += 1;
        }
        collected.add(task.run_index, &result, &records);
        collected.update_files(&directory)
    });
    directory.write_all(collected.index.exports(&collected.merged))?;

    let are_finished = finished == waiting.len();
    if are_finished && directory.path() != home.path() {
        save::replace(home, &directory)?;
        directory = RunDirectory::existing(home.path());
    }
    collected.judge_search();
    Ok(SweepSummary {
        index: collected.index,
        merged: collected.merged,
        directory,
        status: if are_finished { collected.worst } else { VerdictStatus::Invalid },
        broken_limits: collected.broken_limits,
        suites: collected.suites,
        failure: ended.err(),
    })
}

/// The directory for the results of this sweep.
fn directory_of_runs(plan: &Plan<'_>, destination: &Destination) -> Result<RunDirectory, Error> {
    let home = &destination.home;
    match destination.existing {
        Existing::Resume => resume::latest_directory(plan, home),
        // Earlier results remain until all runs have finished.
        Existing::Overwrite if !inventory::files(home).is_empty() => home.aside(),
        Existing::Refuse | Existing::Overwrite => Ok(RunDirectory::existing(home.path())),
    }
}

impl Collected<'_> {
    /// Adds the result of a run.
    fn add(&mut self, number: usize, result: &RunResult, records: &[Record]) {
        self.merged.add(&self.index, result, records);
        self.index.add(number, result);
        let directory = &self.index.runs[number].directory;
        self.suites.extend(Suite::from_result(result, directory));
        self.worst = self.worst.max(result.verdict.status);
        self.broken_limits.extend(
            self.plan.broken_limits(result).iter().map(|sentence| format!("{directory}, {sentence}")),
        );
    }

    /// In a search for settings, single runs may exceed the limits. Each case needs some settings that keep them.
    fn judge_search(&mut self) {
        let choices = choices(&self.index);
        if choices.is_empty() {
            return;
        }
        self.broken_limits = choices.iter().filter_map(Choice::problem).collect();
        self.suites.retain(|suite| suite.error.is_some());
        self.suites.extend(choices.iter().map(|choice| choice.suite(&self.index.scenario)));
    }

    /// Writes the summary files, at most once per [`REWRITTEN_EVERY`].
    fn update_files(&mut self, directory: &RunDirectory) -> Result<(), Error> {
        if self.written_at.is_none_or(|at| at.elapsed() >= REWRITTEN_EVERY) {
            directory.write_all(self.index.exports(&self.merged))?;
            self.written_at = Some(Instant::now());
        }
        Ok(())
    }
}
