//! Measures a plan and collects its summary.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use blake3::Hash;
use rumormill_harness::Error;
use rumormill_metrics::{Measurement, VariantResult, differences};
use rumormill_report::{Collector, Detail, Layout, Report, Summary};

use crate::{
    Destination, SweepProgress,
    files::{
        OverwritePolicy, RunDirectory, inventory::UNUSED_RUNS_DIR, logs, result::SCENARIO, save, summary,
    },
    fingerprint,
    plan::{Plan, Run},
    resume,
    schedule::{self, Task},
};

/// The pause between checkpoints as a multiple of their duration, which caps their overhead at 2%.
const CHECKPOINT_SPACING: u32 = 50;

/// The result of a command, even if it ended early.
pub struct Outcome {
    /// The summary of all runs.
    pub report: Report,
    /// Where the result was saved, or `None` if saving failed. An incomplete `--overwrite` goes to a
    /// subdirectory.
    pub directory: Option<PathBuf>,
    /// The error that ended the command.
    pub failure: Option<Error>,
}

/// Measures the runs that haven't finished earlier, and saves them with their summary.
///
/// # Errors
/// If there is nothing to show. Later errors are part of the outcome, so that finished runs aren't lost.
pub fn measure_and_save(
    plan: &Plan<'_>,
    destination: &Destination,
    progress: &mut dyn SweepProgress,
) -> Result<Outcome, Error> {
    let fingerprints = fingerprint::for_plan(plan)?;
    let mut sweep = Sweep {
        plan,
        directory: destination.working_directory(plan, &fingerprints)?,
        fingerprints,
        collector: plan.collector(),
        finished_runs: 0,
        measured_variants: BTreeSet::new(),
        failures: BTreeMap::new(),
        backends: BTreeMap::new(),
        next_checkpoint: None,
    };

    let mut waiting = tasks(plan, &sweep.collector, sweep.directory.path());
    for task in &waiting {
        logs::discard_new(&task.directory)?;
    }
    if destination.existing == OverwritePolicy::Resume {
        waiting = sweep.resume(waiting, progress)?;
    }

    let ended =
        schedule::execute(plan, waiting, progress, &mut |task, result| sweep.end_run(task.run, result));

    let mut failure = ended.err();
    for (variant, error) in std::mem::take(&mut sweep.failures) {
        if sweep.measured_variants.is_empty() {
            return Err(error);
        }
        // If another variant works, the comparison is merely incomplete.
        if sweep.measured_variants.iter().any(|other| *other != variant) {
            progress.warn(&format!("{variant}: {error}"));
        } else {
            failure.get_or_insert(error);
        }
    }

    let report = Report { scenario_toml: Some(plan.file.clone()), ..sweep.collector.report() };
    let is_complete = failure.is_none() && sweep.finished_runs == report.summary.runs.len();
    Ok(match sweep.save(&report, &destination.out_dir, is_complete) {
        Ok(directory) => Outcome { report, directory: Some(directory), failure },
        Err(error) => Outcome { report, directory: None, failure: failure.or(Some(error)) },
    })
}

fn tasks<'a>(plan: &'a Plan<'_>, collector: &Collector, out_dir: &Path) -> Vec<Task<'a>> {
    let runs = plan.runs().into_iter().zip(&collector.outline().runs);
    runs.map(|(run, planned)| Task { run, directory: out_dir.join(&planned.directory) }).collect()
}

/// A sweep in progress.
struct Sweep<'a> {
    plan: &'a Plan<'a>,
    directory: RunDirectory,
    /// Indexed by run.
    fingerprints: Vec<Hash>,
    collector: Collector,
    finished_runs: usize,
    measured_variants: BTreeSet<&'static str>,
    /// The first error of each variant.
    failures: BTreeMap<&'static str, Error>,
    /// When backends are compared, the first seed's results by the index of their run.
    backends: BTreeMap<usize, VariantResult>,
    /// `None` until the first checkpoint.
    next_checkpoint: Option<Instant>,
}

impl<'a> Sweep<'a> {
    /// Collects the runs that can be reused, and returns the others.
    fn resume(
        &mut self,
        tasks: Vec<Task<'a>>,
        progress: &mut dyn SweepProgress,
    ) -> Result<Vec<Task<'a>>, Error> {
        let Ok(Some(earlier)) = summary::read(self.directory.path()) else { return Ok(tasks) };
        self.collector.continue_from(&earlier);

        // The summary lists the files that we may delete. Remove the old runs before rewriting it, and add
        // the new ones afterward, so that a crash leaves no unlisted files.
        resume::clear(&self.directory, &earlier, &tasks, &self.fingerprints)?;
        self.checkpoint(&self.collector.summary())?;
        let unused = resume::restore(&self.directory, &tasks, &self.fingerprints)?;

        let mut waiting = Vec::new();
        for task in tasks {
            match resume::finished_run(&task, self.fingerprints[task.run.index]) {
                Some(measurement) => self.add(task.run, measurement),
                None => waiting.push(task),
            }
        }
        self.checkpoint(&self.collector.summary())?;

        progress.notify(&format!(
            "resuming: {} of {} runs already finished",
            self.finished_runs,
            self.fingerprints.len()
        ));
        if unused > 0 {
            let runs = if unused == 1 { "run" } else { "runs" };
            let directory = self.directory.path().join(UNUSED_RUNS_DIR);
            progress.warn(&format!(
                "{} contains {unused} earlier {runs} that this command can't reuse",
                directory.display()
            ));
        }
        Ok(waiting)
    }

    fn end_run(&mut self, run: Run<'_>, result: Result<Measurement, Error>) -> Result<(), Error> {
        let measurement = match result {
            Ok(measurement) => measurement,
            Err(error) => {
                if error != Error::Interrupted {
                    self.collector.add_failure(run.index);
                }
                self.failures.entry(run.variant_name()).or_insert(error);
                return Ok(());
            }
        };

        // The run is collected first, so that its figures are printed even if the disk is full. The summary
        // is saved before the run, because it proves that the other files are ours.
        self.add(run, measurement.clone());

        if self.next_checkpoint.is_none_or(|due| Instant::now() >= due) {
            let began_at = Instant::now();
            self.checkpoint(&self.collector.summary())?;
            self.next_checkpoint =
                Some(began_at + Duration::from_secs(1).max(CHECKPOINT_SPACING * began_at.elapsed()));
        }

        let name = &self.collector.outline().runs[run.index].directory;
        save::save_run(&self.directory, name, &measurement, self.fingerprints[run.index])
    }

    fn add(&mut self, run: Run<'_>, measurement: Measurement) {
        self.finished_runs += usize::from(!measurement.result.verdict.unfinished);
        self.measured_variants.insert(run.variant_name());
        if run.repetition == 0 {
            self.compare_backends(run, &measurement.result.variants[0]);
        }
        self.collector.add(run.index, measurement);
    }

    /// Computes the differences between the backends of a point as soon as all of them have run.
    fn compare_backends(&mut self, run: Run<'_>, result: &VariantResult) {
        let experiment = &run.planned_point.experiment;
        if !experiment.has_multiple_backends() || !experiment.has_one_protocol() {
            return;
        }
        self.backends.insert(run.index, result.clone());

        let first = run.index - run.variant_index;
        let results: Option<Vec<_>> = (first..first + experiment.variants.len())
            .map(|index| self.backends.get(&index).cloned())
            .collect();
        if let Some(results) = results {
            let gossip_interval_us = experiment.scenario.node.capabilities.gossip_interval.as_micros() as u64;
            self.collector
                .add_differences(&run.planned_point.point, &differences(&results, gossip_interval_us));
        }
    }

    /// Writes what `--resume` and `report` need.
    fn checkpoint(&self, summary: &Summary) -> Result<(), Error> {
        self.directory.write(Summary::FILE, summary.json().as_bytes())?;
        self.directory.write(SCENARIO, self.plan.file.as_bytes())
    }

    /// Writes the final files and returns their directory. Only a complete result replaces an earlier one.
    fn save(&self, report: &Report, out_dir: &RunDirectory, is_complete: bool) -> Result<PathBuf, Error> {
        self.checkpoint(&report.summary)?;
        self.directory
            .write_all(rumormill_report::summary_files(report, &Layout::new(report, Detail::Summary)))?;
        self.directory
            .write_all(rumormill_report::histogram_files(&report.summary, self.collector.histograms()))?;

        if is_complete && self.directory.path() != out_dir.path() {
            save::replace_results(out_dir, &self.directory)?;
            return Ok(out_dir.path().to_owned());
        }
        Ok(self.directory.path().to_owned())
    }
}
