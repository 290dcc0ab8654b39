//! Executes runs: simulations in parallel, and everything else one at a time.

use std::{
    cmp::Reverse,
    collections::BTreeSet,
    path::PathBuf,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use rumormill_harness::{Error, Interrupted, LiveStatus, Progress, Variant, pool, room_for};
use rumormill_metrics::Measurement;
use tracing::{debug, info};

use crate::{
    SweepProgress, announcement,
    plan::{Plan, Run, Subject},
};

/// A run with the directory for its programs' logs.
pub(crate) struct Task<'a> {
    pub(crate) run: Run<'a>,
    pub(crate) directory: PathBuf,
}

/// Receives the result or the error of each run. If it returns an error itself, no further run starts.
pub(crate) type OnEnd<'a> = dyn FnMut(&Task<'_>, Result<Measurement, Error>) -> Result<(), Error> + 'a;

/// Measures these runs until all have ended or the user interrupts.
pub(crate) fn execute(
    plan: &Plan<'_>,
    mut tasks: Vec<Task<'_>>,
    progress: &mut dyn SweepProgress,
    on_end: &mut OnEnd<'_>,
) -> Result<(), Error> {
    if tasks.is_empty() {
        return Ok(());
    }
    let jobs = jobs(plan, &tasks);
    info!(runs = tasks.len(), jobs, "measuring");
    if jobs == 1 {
        // The last variant of a comparison needs the least memory. It runs first, because what the allocator
        // retains from one run counts toward the peak of the next.
        tasks.sort_by_key(|Task { run, .. }| (run.index - run.variant_index, Reverse(run.variant_index)));
    }

    let mut tracker = Tracker::new(&tasks, jobs);
    progress.say(&announcement(&plan.scenario().name, tasks.len(), "run", tracker.estimated_seconds_left()));
    tracker.update_estimate(progress);
    if let Some(experiment) = plan.cells[0].experiment() {
        experiment.warn(plan.registry, progress);
    }

    let ended = if jobs == 1 {
        in_sequence(plan, &mut tracker, progress, on_end)
    } else {
        in_parallel(plan, &mut tracker, progress, on_end)
    };
    progress.clear();
    ended
}

/// Stops at the first failure, because the next run would probably wait for the same host or program.
fn in_sequence(
    plan: &Plan<'_>,
    tracker: &mut Tracker<'_>,
    progress: &mut dyn SweepProgress,
    on_end: &mut OnEnd<'_>,
) -> Result<(), Error> {
    let tasks = tracker.tasks;
    for (position, task) in tasks.iter().enumerate() {
        if progress.interrupted() {
            break;
        }

        tracker.shares[position] = 1.0;
        progress.plan_share(tracker.done_share());
        progress.begin(task.run.variant_name(), position + 1, tasks.len());
        let began_at = Instant::now();
        let result = measure(plan, task.run, progress, |variant, progress| {
            progress.begin_run(variant, &task.directory);
        });
        progress.end_run();

        let is_fatal = match &result {
            Ok(Measurement::Cluster(result, _)) => result.variants[0].has_lost_host(),
            other => other.is_err(),
        };
        tracker.end(position, &result, began_at.elapsed(), progress);
        on_end(task, result)?;
        if is_fatal {
            break;
        }
    }
    Ok(())
}

enum Event {
    /// The fraction of a run that is done.
    Progress(usize, f64),
    End(usize, Box<Result<Measurement, Error>>, Duration),
}

/// Gives each run one thread. After a failure, only the other variants continue.
fn in_parallel(
    plan: &Plan<'_>,
    tracker: &mut Tracker<'_>,
    progress: &mut dyn SweepProgress,
    on_end: &mut OnEnd<'_>,
) -> Result<(), Error> {
    let tasks = tracker.tasks;
    let interrupted = progress.interruption();
    let is_canceled = AtomicBool::new(false);
    let failed_variants = Mutex::new(BTreeSet::new());
    let failed = || failed_variants.lock().expect("no thread panics with this lock");

    let work = |position: usize, send: &dyn Fn(Event)| {
        let run = tasks[position].run;
        if interrupted() || is_canceled.load(Ordering::Relaxed) || failed().contains(run.variant_name()) {
            return;
        }

        let began_at = Instant::now();
        let mut worker = Worker { position, send, interrupted: &interrupted, time_left: None };
        let result = measure(plan, run, &mut worker, |variant, _| *variant = variant.on_one_thread());
        if result.is_err() {
            failed().insert(run.variant_name());
        }
        send(Event::End(position, Box::new(result), began_at.elapsed()));
    };

    let began_at = Instant::now();
    let mut ended = Ok(());
    pool(tracker.jobs, tasks.len(), work, |event| {
        match event {
            Some(Event::Progress(position, share)) => tracker.shares[position] = share,
            Some(Event::End(position, result, took)) => {
                tracker.end(position, &result, took, progress);
                if let Err(error) = on_end(&tasks[position], *result) {
                    is_canceled.store(true, Ordering::Relaxed);
                    ended = Err(error);
                }
            }
            None => {}
        }
        progress.share(tracker.done_share(), began_at.elapsed());
    });
    ended
}

/// Measures one run. `prepare` can adjust a cluster's variant first.
fn measure(
    plan: &Plan<'_>,
    run: Run<'_>,
    progress: &mut dyn SweepProgress,
    prepare: impl FnOnce(&mut Variant, &mut dyn SweepProgress),
) -> Result<Measurement, Error> {
    debug!(run = run.index + 1, variant = run.variant_name(), "the run begins");
    let commit = &plan.invocation.machine.commit;

    match &run.cell.subject {
        Subject::Cluster(experiment) => {
            let mut experiment = experiment.repetition(run.repetition)?;
            prepare(&mut experiment.variants[run.variant_index], progress);
            let (mut result, record) = experiment.measure(run.variant_index, plan.registry, progress)?;
            result.environment.commit.clone_from(commit);
            Ok(Measurement::Cluster(Box::new(result), record))
        }
        Subject::Epidemic(scenario, simulate) => {
            let mut result = simulate(scenario, progress);
            result.environment.commit.clone_from(commit);
            Ok(Measurement::Epidemic(Box::new(result)))
        }
    }
}

/// The number of runs at a time.
fn jobs(plan: &Plan<'_>, tasks: &[Task<'_>]) -> usize {
    let mut threads_alone = 1;
    let mut memory_bytes = 1.0f64;
    for task in tasks {
        let Some(variant) = task.run.variant().filter(|variant| variant.backend.on_one_thread().is_some())
        else {
            return 1;
        };
        threads_alone = threads_alone.max(variant.backend.threads_alone(&variant.scenario));
        memory_bytes = memory_bytes.max(variant.backend.memory_needed(variant));
    }
    if let Some(jobs) = plan.jobs {
        return tasks.len().min(jobs);
    }

    let jobs = tasks.len().min(room_for(memory_bytes));
    debug!(memory_bytes, threads_alone, jobs, "estimated how many simulations fit");
    // A few large runs are faster one after the other, each with all cores.
    if jobs < threads_alone { 1 } else { jobs }
}

/// Logs finished runs and estimates the remaining time.
struct Tracker<'a> {
    tasks: &'a [Task<'a>],
    jobs: usize,
    /// The estimated wall time of each task.
    seconds: Vec<f64>,
    /// The fraction of each task that is done.
    shares: Vec<f64>,
    ended: usize,
    /// The estimated and the actual time of the ended runs. Their ratio corrects the remaining estimates.
    expected_seconds: f64,
    actual_seconds: f64,
}

impl<'a> Tracker<'a> {
    fn new(tasks: &'a [Task<'a>], jobs: usize) -> Self {
        let seconds = tasks.iter().map(|task| task.run.wall_seconds()).collect();
        // Starting both sums at one second keeps a very short first run from skewing the correction.
        Self {
            tasks,
            jobs,
            seconds,
            shares: vec![0.0; tasks.len()],
            ended: 0,
            expected_seconds: 1.0,
            actual_seconds: 1.0,
        }
    }

    fn seconds_left(&self) -> impl Iterator<Item = f64> {
        self.seconds.iter().zip(&self.shares).map(|(seconds, share)| seconds * (1.0 - share))
    }

    fn done_share(&self) -> f64 {
        1.0 - self.seconds_left().sum::<f64>() / self.seconds.iter().sum::<f64>()
    }

    fn estimated_seconds_left(&self) -> f64 {
        let per_job = self.seconds_left().sum::<f64>() / self.jobs as f64;
        self.seconds_left().fold(per_job, f64::max) * self.actual_seconds / self.expected_seconds
    }

    fn update_estimate(&self, progress: &mut dyn SweepProgress) {
        progress
            .expect_end_in(Duration::try_from_secs_f64(self.estimated_seconds_left()).unwrap_or_default());
    }

    fn end(
        &mut self,
        position: usize,
        result: &Result<Measurement, Error>,
        took: Duration,
        progress: &mut dyn SweepProgress,
    ) {
        self.shares[position] = 1.0;
        self.ended += 1;
        self.expected_seconds += self.seconds[position];
        self.actual_seconds += took.as_secs_f64();
        self.update_estimate(progress);

        let Ok(measurement) = result else { return };
        let name = self.tasks[position].directory.file_name().unwrap_or_default().display();
        progress.say(&format!(
            "[{}/{}] {name}: {} after {:.1} s",
            self.ended,
            self.tasks.len(),
            measurement.verdict().status,
            took.as_secs_f64()
        ));
    }
}

/// Tells the main thread how far a parallel run is.
struct Worker<'a> {
    position: usize,
    send: &'a dyn Fn(Event),
    interrupted: &'a Interrupted,
    /// The longest remaining time when the warm-up began.
    time_left: Option<Duration>,
}

impl SweepProgress for Worker<'_> {}

impl Progress for Worker<'_> {
    fn tick(&mut self, status: &LiveStatus) {
        let Some(left) = status.left else { return };
        let total = *self.time_left.get_or_insert(left);
        let share = 1.0 - left.as_secs_f64() / total.as_secs_f64().max(f64::MIN_POSITIVE);
        (self.send)(Event::Progress(self.position, share.clamp(0.0, 1.0)));
    }

    fn interrupted(&self) -> bool {
        (self.interrupted)()
    }

    fn interruption(&self) -> Interrupted {
        self.interrupted.clone()
    }
}
