//! A sweep of several runs, with the summary of their results.

use std::time::{Duration, Instant};

use rumormill_harness::Error;
use rumormill_metrics::{Record, RunResult, VerdictStatus};
use rumormill_report::{Index, MergedHistograms, junit::Suite, kept};

use crate::{
    Destination, SweepProgress,
    files::{Existing, RunDirectory, inventory, read_text, result::SCENARIO, save},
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
    /// Whether all results keep the limits of the plan. Each exceeded one was passed to [`SweepProgress::warn`].
    pub keeps_limits: bool,
    /// The limits of each variant of each finished run, as tests.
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
    keeps_limits: bool,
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
        keeps_limits: true,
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
            && let Some(result) = resume::finished_result(plan, &directory, &run.directory)?
        {
            progress.say(&format!(
                "run {} of {}, {}: finished before",
                number + 1,
                runs.len(),
                run.directory
            ));
            let file = |name: &str| {
                Ok(read_text(&directory.path().join(&run.directory).join(name)).ok().map(String::into_bytes))
            };
            collected.add(number, &result, &kept(&result, file).unwrap_or_default().records, progress);
        } else {
            waiting.push(Task::new(number, run)?);
        }
    }
    let mut finished = 0;
    let ended =
        task::schedule(plan, &waiting, &directory, progress, |task, mut result, records, progress| {
            plan.commit.clone_into(&mut result.environment.commit);
            plan.judge_limits(&mut result);
            let run_directory = directory.within(task.directory)?;
            save::save(&run_directory, &task.experiment.scenario_toml(), &result, &records)?.files?;
            if result.is_finished() {
                finished += 1;
            }
            collected.add(task.run_index, &result, &records, progress);
            collected.update_files(&directory)
        });
    directory.write_all(collected.index.exports(&collected.merged))?;

    let are_finished = finished == waiting.len();
    if are_finished && directory.path() != home.path() {
        save::replace(home, &directory)?;
        directory = RunDirectory::existing(home.path());
    }
    Ok(SweepSummary {
        index: collected.index,
        merged: collected.merged,
        directory,
        status: if are_finished { collected.worst } else { VerdictStatus::Invalid },
        keeps_limits: collected.keeps_limits,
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
    /// Adds the result of a run, and warns of the limits that it exceeds.
    fn add(
        &mut self,
        number: usize,
        result: &RunResult,
        records: &[Record],
        progress: &mut dyn SweepProgress,
    ) {
        self.merged.add(&self.index, result, records);
        let run = &mut self.index.runs[number];
        let limited: Vec<_> = self.plan.limits.iter().map(|limit| limit.metric().clone()).collect();
        run.finish_with(result, &limited);
        self.suites.extend(Suite::from_result(result, &run.directory));
        self.worst = self.worst.max(result.verdict.status);
        for sentence in self.plan.broken_limits(result) {
            progress.warn(&format!("{}, {sentence}", run.directory));
            self.keeps_limits = false;
        }
    }

    /// Writes the summary files, unless they are new.
    fn update_files(&mut self, directory: &RunDirectory) -> Result<(), Error> {
        if self.written_at.is_none_or(|at| at.elapsed() >= REWRITTEN_EVERY) {
            directory.write_all(self.index.exports(&self.merged))?;
            self.written_at = Some(Instant::now());
        }
        Ok(())
    }
}
