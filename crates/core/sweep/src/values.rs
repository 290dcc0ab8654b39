//! Sweeps for analyses. They return the measured values, and neither resume nor check limits.

use std::collections::BTreeMap;

use rumormill_harness::Error;
use rumormill_metrics::{Metric, Record, RunResult};
use rumormill_report::{Index, MergedHistograms};

use crate::{
    Plan, SweepProgress,
    files::{RunDirectory, failed, result::SCENARIO, save},
    task::{self, Task},
};

/// Measures all runs, and returns their main metrics with these others. Writes no files.
///
/// # Errors
/// If a run fails, or the user interrupts the sweep.
pub fn metrics(plan: &Plan<'_>, others: &[Metric], progress: &mut dyn SweepProgress) -> Result<Index, Error> {
    let mut index = plan.index();
    measure(plan, None, progress, |task, result, _, _| {
        let run = &mut index.runs[task.run_index];
        run.finish_with(&result, others);
        if run.directory.is_empty() {
            // Files of the index name a directory for each run.
            run.directory = "r01".to_owned();
        }
        Ok(())
    })?;
    Ok(index)
}

/// Measures all runs, and returns their results in the order of the plan. Writes the files of all runs to `home`, and
/// replaces earlier ones. Without `home`, it writes no files.
///
/// # Errors
/// If a run fails, a file cannot be written, or the user interrupts the sweep.
pub fn results(
    plan: &Plan<'_>,
    home: Option<&RunDirectory>,
    progress: &mut dyn SweepProgress,
) -> Result<Vec<RunResult>, Error> {
    let mut index = plan.index();
    let mut results = BTreeMap::new();
    measure(plan, home, progress, |task, mut result, records, _| {
        plan.commit.clone_into(&mut result.environment.commit);
        if let Some(home) = home {
            let run_directory = home.within(task.directory)?;
            save::save(&run_directory, &task.experiment.scenario_toml(), &result, &records)?.files?;
        }
        index.add(task.run_index, &result);
        results.insert(task.run_index, result);
        Ok(())
    })?;
    if let Some(home) = home {
        home.write(SCENARIO, plan.file.as_bytes())?;
        home.write_all(index.exports(&MergedHistograms::default()))?;
    }
    Ok(results.into_values().collect())
}

/// Measures all runs, and calls `finish` for each result. Without `home`, programs write their logs to a temporary directory.
fn measure(
    plan: &Plan<'_>,
    home: Option<&RunDirectory>,
    progress: &mut dyn SweepProgress,
    finish: impl FnMut(&Task<'_>, RunResult, Vec<Record>, &mut dyn SweepProgress) -> Result<(), Error>,
) -> Result<(), Error> {
    let scratch = tempfile::tempdir().map_err(|error| failed("cannot make a temporary directory", &error))?;
    let scratch = RunDirectory::existing(scratch.path());
    let runs = plan.runs();
    let mut tasks = Vec::new();
    for (number, run) in runs.iter().enumerate() {
        tasks.push(Task::new(number, run)?);
    }
    task::schedule(plan, &tasks, home.unwrap_or(&scratch), progress, finish)?;
    progress.check_interruption()
}
