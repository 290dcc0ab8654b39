//! Measures several runs, at the same time if possible.

use std::time::{Duration, Instant};

use humantime::format_duration;
use rumormill_harness::{Error, Experiment, room_for};
use rumormill_metrics::{Record, RunResult};
use tracing::{debug, info};

use crate::{
    SweepProgress, announcement,
    files::{RunDirectory, logs},
    parallel,
    plan::{Plan, Run},
};

/// A run to measure.
pub(crate) struct Task<'a> {
    /// The number of the run in the sweep, from 0.
    pub(crate) run_index: usize,
    /// The directory of the run, relative to that of the sweep. Empty if there is only one run.
    pub(crate) directory: &'a str,
    pub(crate) experiment: Experiment,
}

impl<'a> Task<'a> {
    /// The task to measure a run, which has this number in the sweep.
    pub(crate) fn new(number: usize, run: &'a Run<'_>) -> Result<Self, Error> {
        let experiment = run.cell.experiment.repetition(run.repetition)?;
        Ok(Self { run_index: number, directory: &run.directory, experiment })
    }
}

/// Tells the values of the lists, the number of these runs, and their estimated time.
pub(crate) fn announce(plan: &Plan<'_>, tasks: &[Task<'_>], progress: &mut dyn SweepProgress) {
    let seconds: Vec<_> = tasks.iter().flat_map(|task| task.experiment.wall_seconds()).collect();
    let threads = if plan.first().on_one_thread().is_some() { jobs(plan, tasks).max(1) } else { 1 };
    let total_seconds = seconds.iter().copied().fold(seconds.iter().sum::<f64>() / threads as f64, f64::max);
    if tasks.len() > 1 {
        let cells = plan.cells.iter().map(|cell| cell.name.as_str());
        progress.say(&announcement(
            cells,
            plan.repetitions,
            plan.first().variants.len(),
            tasks.len(),
            total_seconds,
        ));
    }
}

/// Measures these runs, several variants at the same time if possible. Their directories are below `home`. Calls
/// `finish` for each result.
pub(crate) fn schedule(
    plan: &Plan<'_>,
    tasks: &[Task<'_>],
    home: &RunDirectory,
    progress: &mut dyn SweepProgress,
    mut finish: impl FnMut(&Task<'_>, RunResult, Vec<Record>, &mut dyn SweepProgress) -> Result<(), Error>,
) -> Result<(), Error> {
    for task in tasks {
        logs::forget_new(&home.path().join(task.directory))?;
    }
    let jobs = jobs(plan, tasks);
    let single_threaded: Option<Vec<_>> = tasks.iter().map(|task| task.experiment.on_one_thread()).collect();
    if jobs > 1
        && let Some(single_threaded) = single_threaded
    {
        info!(runs = tasks.len(), jobs, "simulating variants at the same time");
        return parallel::measure(&single_threaded, jobs, plan.registry, progress, |finished, progress| {
            finish(&tasks[finished.experiment], finished.result, finished.records, progress)
        });
    }
    info!(runs = tasks.len(), "measuring one variant after the other");
    let begun = Instant::now();
    let total_seconds: f64 = tasks.iter().flat_map(|task| task.experiment.wall_seconds()).sum();
    let mut done_seconds = 0.0;
    for (index, task) in tasks.iter().enumerate() {
        if progress.interrupted() {
            break;
        }
        if tasks.len() > 1 {
            let left = Duration::try_from_secs_f64(
                begun.elapsed().as_secs_f64() * (total_seconds - done_seconds) / done_seconds,
            );
            let run = format!("run {} of {}, {}", index + 1, tasks.len(), task.directory);
            progress.say(&(run + &in_words(left.ok())));
        }
        let mut ends = Vec::new();
        // The last variant runs first.
        for seconds in task.experiment.wall_seconds().iter().rev() {
            done_seconds += seconds;
            ends.push(done_seconds / total_seconds);
        }
        progress.plan_shares(&ends);
        let mut experiment = task.experiment.clone();
        progress.begin_run(&mut experiment, &home.path().join(task.directory));
        debug!(run = task.run_index + 1, seed = experiment.scenario.run.seed, "the run begins");
        let outcome = experiment.measure_variants(plan.registry, progress);
        progress.end_run();
        let (result, records) = outcome?;
        finish(task, result, records, progress)?;
    }
    Ok(())
}

/// The number of variants that run at the same time.
fn jobs(plan: &Plan<'_>, tasks: &[Task<'_>]) -> usize {
    let variants: Vec<_> = tasks.iter().flat_map(|task| &task.experiment.variants).collect();
    if let Some(jobs) = plan.jobs {
        return variants.len().min(jobs);
    }
    let mut threads_alone = 1;
    let mut memory_bytes = 1.0f64;
    for variant in &variants {
        threads_alone = threads_alone.max(variant.backend.threads_alone(&variant.scenario));
        memory_bytes = memory_bytes.max(variant.backend.memory_needed(variant));
    }
    let jobs = variants.len().min(room_for(memory_bytes));
    debug!(memory_bytes, threads_alone, jobs, "estimated how many simulations fit");
    // A few large variants are faster one after the other, each with all cores.
    if jobs < threads_alone { 1 } else { jobs }
}

/// The remaining time as the end of a sentence.
fn in_words(left: Option<Duration>) -> String {
    left.map_or_else(String::new, |left| {
        format!(", about {} left in all", format_duration(Duration::from_secs(left.as_secs())))
    })
}
