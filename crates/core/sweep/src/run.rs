//! Measures a plan and collects its summary.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    time::{Duration, Instant},
};

use blake3::Hash;
use rumormill_coordinator::Variant;
use rumormill_protocol::Error;
use rumormill_report::export::KeyColumns;
use rumormill_results::{Run, SummaryBuilder, differences, units::pluralize};

use crate::{
    Destination, Draft, Outcome, SweepProgress,
    files::{OverwritePolicy, inventory::UNUSED_RUNS_DIR, summary},
    fingerprint,
    plan::{Plan, PlannedRun},
    replay::LibraryVersions,
    resume,
    schedule::{self, Task},
};

/// The pause between checkpoints as a multiple of their duration, which caps their overhead at 2%.
const CHECKPOINT_SPACING: u32 = 50;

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
    let keys = KeyColumns::new(plan.variants.iter().map(|variant| &variant.point));
    let mut sweep = Sweep {
        draft: destination.begin(&plan.file, &fingerprints, keys)?,
        fingerprints,
        libraries: LibraryVersions::default(),
        variants: plan.variants,
        builder: plan.builder(),
        finished_runs: 0,
        measured_variants: BTreeSet::new(),
        failures: BTreeMap::new(),
        backends: BTreeMap::new(),
        next_checkpoint: None,
    };

    let mut waiting = Vec::new();
    for (run, entry) in plan.runs().into_iter().zip(&sweep.builder.outline().runs) {
        waiting.push(Task { run, directory: sweep.draft.prepare(entry)? });
    }
    if destination.existing == OverwritePolicy::Resume {
        waiting = sweep.resume(plan, waiting, progress)?;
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
            progress.warn(&error.context(variant));
        } else {
            failure.get_or_insert(error);
        }
    }

    let is_complete = sweep.finished_runs == plan.run_count();
    Ok(sweep.draft.finish(sweep.builder.report(), sweep.builder.histograms(), is_complete, failure))
}

/// A sweep in progress.
struct Sweep<'a> {
    draft: Draft<'a>,
    /// Indexed by run.
    fingerprints: Vec<Hash>,
    libraries: LibraryVersions,
    variants: &'a [Variant],
    builder: SummaryBuilder,
    finished_runs: usize,
    measured_variants: BTreeSet<String>,
    /// The first error of each variant.
    failures: BTreeMap<String, Error>,
    /// When backends are compared, the first seed's results by the index of their run.
    backends: BTreeMap<usize, Run>,
    /// `None` until the first checkpoint.
    next_checkpoint: Option<Instant>,
}

impl<'a> Sweep<'a> {
    /// Collects the runs that can be reused, and returns the others.
    fn resume(
        &mut self,
        plan: &Plan<'_>,
        tasks: Vec<Task<'a>>,
        progress: &mut dyn SweepProgress,
    ) -> Result<Vec<Task<'a>>, Error> {
        let Ok(Some(earlier)) = summary::read(self.draft.directory.path()) else { return Ok(tasks) };
        let saved = resume::run_directories(&self.draft.directory, &earlier);
        self.libraries = LibraryVersions::check(plan, &self.fingerprints, saved, progress)?;
        let identify = |directory: &Path| {
            let (fingerprint, run) = resume::finished_run(directory)?;
            (!self.libraries.is_outdated(fingerprint, &run)).then_some(fingerprint)
        };

        self.builder.continue_from(&earlier);
        let directories: Vec<_> = tasks.iter().map(|task| task.directory.clone()).collect();

        // The summary lists the files that we may delete. Remove the old runs before rewriting it, and add
        // the new ones afterward, so that a crash leaves no unlisted files.
        resume::clear(&self.draft.directory, &earlier, &directories, &self.fingerprints, &identify)?;
        self.draft.checkpoint(&self.builder.summary())?;
        let unused = resume::restore(&self.draft.directory, &directories, &self.fingerprints, &identify)?;

        let mut waiting = Vec::new();
        let mut invalid_runs = 0;
        for task in tasks {
            let planned = self.fingerprints[task.run.index];
            match resume::finished_run(&task.directory).filter(|(found, _)| *found == planned) {
                Some((_, mut run)) if !resume::is_worth_repeating(&run) => {
                    // A damaged table doesn't affect the summary, so the run is still worth reusing.
                    if let Err(error) =
                        self.draft.relabel_run(&self.builder.outline().runs[task.run.index], &mut run)
                    {
                        progress.warn(&error);
                    }
                    self.add(task.run, &run);
                }
                other => {
                    invalid_runs += u64::from(other.is_some());
                    waiting.push(task);
                }
            }
        }
        self.draft.checkpoint(&self.builder.summary())?;

        progress.notify(&format!(
            "resuming: {} of {} runs already finished",
            self.finished_runs,
            self.fingerprints.len()
        ));
        if invalid_runs > 0 {
            progress.notify(&format!("repeating {}", pluralize(invalid_runs, "invalid run", "invalid runs")));
        }
        if unused > 0 {
            let runs = pluralize(unused as u64, "earlier run", "earlier runs");
            let directory = self.draft.directory.path().join(UNUSED_RUNS_DIR);
            progress.warn(&Error::input(format!(
                "{} contains {runs} that this command can't reuse",
                directory.display()
            )));
        }
        Ok(waiting)
    }

    fn end_run(&mut self, run: PlannedRun<'_>, result: Result<Run, Error>) -> Result<(), Error> {
        let mut measurement = match result {
            Ok(measurement) => measurement,
            Err(error) => {
                if !error.is_interrupted() {
                    self.builder.add_failure(run.index);
                }
                self.failures.entry(run.variant.name.clone()).or_insert(error);
                return Ok(());
            }
        };

        // The run is collected first, so that its figures are printed even if the disk is full.
        self.add(run, &measurement);

        if self.next_checkpoint.is_none_or(|due| Instant::now() >= due) {
            let began_at = Instant::now();
            self.draft.checkpoint(&self.builder.summary())?;
            self.next_checkpoint =
                Some(began_at + Duration::from_secs(1).max(CHECKPOINT_SPACING * began_at.elapsed()));
        }

        measurement.origin.fingerprint = Some(self.fingerprints[run.index].to_string());
        measurement.origin.library_version =
            run.variant.command().and_then(|command| self.libraries.of_new_run(command, &measurement));
        self.draft.save_run(self.builder.outline(), run.index, measurement)
    }

    fn add(&mut self, run: PlannedRun<'_>, measurement: &Run) {
        self.finished_runs += usize::from(!measurement.verdict.unfinished);
        self.measured_variants.insert(run.variant.name.clone());
        if run.repetition == 0 {
            self.compare_backends(run, measurement);
        }
        self.builder.add(run.index, measurement);
    }

    /// Computes the differences between rows that only differ in their backend, once all of them have run.
    fn compare_backends(&mut self, run: PlannedRun<'_>, result: &Run) {
        let Variant { name, point, case, .. } = run.variant;
        let shared = point.without_backend();
        if shared == *point {
            return;
        }

        // A resumed run may have been saved under another point.
        let mut result = result.clone();
        result.labels.point = point.clone();
        self.backends.insert(run.index, result);

        let all = self.variants.iter().enumerate();
        let rows = all.filter(|(_, other)| other.name == *name && other.point.without_backend() == shared);
        if let Some(results) = rows.map(|(index, _)| self.backends.get(&index)).collect::<Option<Vec<_>>>() {
            self.builder.add_differences(&differences(&results, case.subject().gossip.interval));
        }
    }
}
