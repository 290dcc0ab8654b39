//! Measures simulated variants at the same time, one thread each.

use std::{
    mem,
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use rumormill_harness::{
    Error, Experiment, Interrupted, LiveStatus, MeasuredVariant, Progress, Registry, pool,
};
use rumormill_metrics::{Record, RunResult};

use crate::SweepProgress;

/// The highest progress that a running variant reports. A share of 1 means that it has ended.
const RUNNING_SHARE_MAX: f64 = 0.99;

/// An experiment whose last variant has ended.
pub(crate) struct FinishedRun {
    /// The index of the experiment.
    pub(crate) experiment: usize,
    pub(crate) result: RunResult,
    pub(crate) records: Vec<Record>,
}

/// Messages from a thread to the main one.
enum WorkerUpdate {
    /// The share of a variant that is done, from 0 to 1.
    Share(Job, f64),
    Done(Job, Box<Result<MeasuredVariant, Error>>),
}

/// A variant of an experiment.
#[derive(Clone, Copy)]
struct Job {
    experiment: usize,
    variant: usize,
}

/// Measures all variants of these experiments on `threads` threads. Calls `finish` for each
/// experiment as soon as its last variant has ended. After an interruption, results can lack variants.
///
/// # Errors
/// If all variants of an experiment failed, or if `finish` fails. Then no further variant begins.
pub(crate) fn measure(
    experiments: &[Experiment],
    threads: usize,
    registry: &Registry,
    progress: &mut dyn SweepProgress,
    finish: impl FnMut(FinishedRun, &mut dyn SweepProgress) -> Result<(), Error>,
) -> Result<(), Error> {
    match experiments {
        [] => {}
        [only] => only.announce(registry, progress),
        [first, ..] => first.warn(registry, progress),
    }
    let jobs = jobs(experiments);
    let interrupted = progress.interruption();
    let mut work = Work::new(experiments, registry, finish);
    let has_failed = AtomicBool::new(false);
    let run = |number: usize, send_update: &dyn Fn(WorkerUpdate)| {
        if interrupted() || has_failed.load(Ordering::Relaxed) {
            return;
        }
        let job = jobs[number];
        let mut worker_progress =
            WorkerProgress { job, send_update, interrupted: &interrupted, time_left: None };
        let measured = experiments[job.experiment].variants[job.variant].measure(&mut worker_progress);
        send_update(WorkerUpdate::Done(job, Box::new(measured)));
    };
    pool(threads, jobs.len(), run, |message| {
        if let Some(message) = message {
            work.handle_update(message, progress);
        }
        has_failed.store(work.failure.is_some(), Ordering::Relaxed);
        work.report(progress);
    });
    // After an interruption, some experiments have only a part of their variants.
    for index in 0..experiments.len() {
        work.finish(index, progress);
    }
    work.failure.map_or(Ok(()), Err)
}

/// All variants of all experiments.
fn jobs(experiments: &[Experiment]) -> Vec<Job> {
    let mut jobs = Vec::new();
    for (index, experiment) in experiments.iter().enumerate() {
        jobs.extend((0..experiment.variants.len()).map(|variant| Job { experiment: index, variant }));
    }
    jobs
}

/// The state of all experiments, on the main thread.
struct Work<'a, F> {
    registry: &'a Registry,
    began_at: Instant,
    states: Vec<ExperimentState<'a>>,
    /// Receives the results.
    on_finished: F,
    /// The first failure that ends the work.
    failure: Option<Error>,
}

/// The state of one experiment.
struct ExperimentState<'a> {
    experiment: &'a Experiment,
    /// The estimated time of each variant.
    seconds: Vec<f64>,
    /// The share of each variant that is done.
    shares: Vec<f64>,
    /// The measured variants with their indexes.
    measured: Vec<(usize, MeasuredVariant)>,
    /// The last variant that failed.
    failure: Option<(usize, Error)>,
}

impl<'a, F> Work<'a, F>
where
    F: FnMut(FinishedRun, &mut dyn SweepProgress) -> Result<(), Error>,
{
    fn new(experiments: &'a [Experiment], registry: &'a Registry, on_finished: F) -> Self {
        let mut states = Vec::new();
        for experiment in experiments {
            states.push(ExperimentState {
                experiment,
                seconds: experiment.wall_seconds(),
                shares: vec![0.0; experiment.variants.len()],
                measured: Vec::new(),
                failure: None,
            });
        }
        Self { registry, began_at: Instant::now(), states, on_finished, failure: None }
    }

    /// Handles a message of a thread.
    fn handle_update(&mut self, message: WorkerUpdate, progress: &mut dyn SweepProgress) {
        match message {
            WorkerUpdate::Share(job, share) => self.states[job.experiment].shares[job.variant] = share,
            WorkerUpdate::Done(job, measured) => {
                let state = &mut self.states[job.experiment];
                state.end(job.variant, *measured);
                if state.is_done() {
                    self.finish(job.experiment, progress);
                }
            }
        }
    }

    /// Passes on the result of an experiment, unless that was done already or no variant has ended.
    fn finish(&mut self, index: usize, progress: &mut dyn SweepProgress) {
        let state = &mut self.states[index];
        let mut measured = mem::take(&mut state.measured);
        let failure = state.failure.take();
        if measured.is_empty() {
            self.failure = self.failure.take().or(failure.map(|(_, failure)| failure));
            return;
        }
        if let Some((variant, failure)) = failure {
            progress.failed(state.experiment.variants[variant].name, &failure.to_string());
        }
        measured.sort_by_key(|(variant, _)| *variant);
        let measured = measured.into_iter().map(|(_, measured)| measured).collect();
        let (result, records) = state.experiment.result(self.registry, measured);
        let finished = FinishedRun { experiment: index, result, records };
        if let Err(failure) = (self.on_finished)(finished, progress) {
            self.failure.get_or_insert(failure);
        }
    }

    /// Reports the share of all work that is done, and the estimated remaining time.
    fn report(&self, progress: &mut dyn SweepProgress) {
        let mut done = 0.0;
        let mut total = 0.0;
        for (seconds, share) in self.states.iter().flat_map(|state| state.seconds.iter().zip(&state.shares)) {
            done += seconds * share;
            total += seconds;
        }
        let left = self.began_at.elapsed().as_secs_f64() * (total - done) / done;
        progress.share(done / total, Duration::try_from_secs_f64(left).ok(), self.began_at.elapsed());
    }
}

impl ExperimentState<'_> {
    /// A variant has ended.
    fn end(&mut self, variant: usize, measured: Result<MeasuredVariant, Error>) {
        self.shares[variant] = 1.0;
        match measured {
            Ok(measured) => self.measured.push((variant, measured)),
            Err(failure) => self.failure = Some((variant, failure)),
        }
    }

    fn is_done(&self) -> bool {
        self.shares.iter().all(|&share| share == 1.0)
    }
}

/// Tells the main thread about the progress of a variant.
struct WorkerProgress<'a> {
    job: Job,
    send_update: &'a dyn Fn(WorkerUpdate),
    interrupted: &'a Interrupted,
    /// The longest remaining time when the warm-up began.
    time_left: Option<Duration>,
}

impl Progress for WorkerProgress<'_> {
    fn tick(&mut self, snapshot: &LiveStatus) {
        let Some(left) = snapshot.left else { return };
        let total = *self.time_left.get_or_insert(left);
        let share = 1.0 - left.as_secs_f64() / total.as_secs_f64().max(f64::MIN_POSITIVE);
        // Stay below 100 % until the variant ends, because the length of the cool-down is not known in advance.
        (self.send_update)(WorkerUpdate::Share(self.job, share.min(RUNNING_SHARE_MAX)));
    }

    fn interrupted(&self) -> bool {
        (self.interrupted)()
    }

    fn interruption(&self) -> Interrupted {
        self.interrupted.clone()
    }
}
