//! A sweep whose results the user keeps.

use rumormill_harness::Error;
use rumormill_metrics::{Record, RunResult};
use tracing::info;

use crate::{
    Destination, Plan, SweepProgress, SweepSummary,
    files::{
        Existing,
        save::{self, Saved},
    },
    resume, summary,
    task::{self, Task},
};

/// The results of a sweep.
pub enum Outcome {
    /// The plan has one run.
    One(Box<OneRun>),
    /// The plan has a matrix or repetitions.
    Several(Box<SweepSummary>),
}

/// The only run of a sweep.
pub struct OneRun {
    /// The result. After an interruption, it can lack variants.
    pub result: RunResult,
    /// The recorded data of each variant. Empty if the run had finished before it was resumed.
    pub records: Vec<Record>,
    /// The place of the files, or the reason why not even the result could be written.
    pub saved: Result<Saved, Error>,
    /// A sentence for each limit of the plan that the result exceeds.
    pub broken_limits: Vec<String>,
}

/// Measures all runs that did not finish earlier, and writes their files.
///
/// # Errors
/// If there is nothing to show. Later failures are a part of the outcome, so that measured metrics are not lost.
pub fn measure_and_save(
    plan: &Plan<'_>,
    destination: &Destination,
    progress: &mut dyn SweepProgress,
) -> Result<Outcome, Error> {
    let runs = plan.runs();
    let home = &destination.home;
    info!(cells = plan.cells.len(), runs = runs.len(), directory = %home.path().display(), "the sweep begins");
    if runs.len() > 1 {
        let summary = summary::collect(plan, &runs, destination, progress);
        progress.clear();
        return Ok(Outcome::Several(Box::new(summary?)));
    }
    if destination.existing == Existing::Resume {
        let directory = resume::latest_directory(plan, home)?;
        if let Some((result, records)) = resume::finished_result(plan, &directory, "")? {
            let broken_limits = plan.broken_limits(&result);
            let saved = Ok(Saved { directory, files: Ok(()) });
            return Ok(Outcome::One(Box::new(OneRun { result, records, saved, broken_limits })));
        }
    }
    let mut measured = None;
    let task = Task { run_index: 0, directory: "", experiment: plan.first().clone() };
    let ended = task::schedule(plan, &[task], home, progress, |_, result, records, _| {
        measured = Some((result, records));
        Ok(())
    });
    progress.clear();
    ended?;
    // An early interruption leaves no measured variant.
    let (mut result, records) = measured.unwrap_or_else(|| plan.first().result(plan.registry, Vec::new()));
    plan.commit.clone_into(&mut result.environment.commit);
    plan.judge_limits(&mut result);
    let saved = save::save(home, &plan.file, &result, &records);
    let broken_limits = plan.broken_limits(&result);
    Ok(Outcome::One(Box::new(OneRun { result, records, saved, broken_limits })))
}
