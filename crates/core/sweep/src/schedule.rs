//! Executes runs. Those in virtual time (simulated or on the stepped clock) run in parallel, while wall-clock
//! runs get the machine to themselves.

mod queue;
mod tracker;
mod worker;

use std::{
    cmp::Reverse,
    collections::BTreeSet,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    path::{Path, PathBuf},
    sync::{Weak, mpsc},
    thread,
    time::Instant,
};

use parking_lot::Mutex;
use rumormill_coordinator::{LiveRun, Progress, comparison};
use rumormill_protocol::Error;
use rumormill_results::{Run, Statistic, Summary, VerdictStatus, metric, units::pluralize};
use tracing::{debug, info};

use self::{
    queue::{Job, Queue, ResourceDemand},
    tracker::Tracker,
    worker::{Event, Worker},
};
use crate::plan::{Plan, PlannedRun};

/// A run with its directory.
#[derive(Clone)]
pub(crate) struct Task<'a> {
    pub(crate) run: PlannedRun<'a>,
    pub(crate) directory: PathBuf,
}

impl Task<'_> {
    fn row_name(&self) -> String {
        self.run.variant.point.row_name(&self.run.variant.name)
    }

    /// `None` if the run needs the machine to itself.
    fn demand(&self) -> Option<ResourceDemand> {
        let needs = self.run.variant.needs();
        Some(ResourceDemand {
            threads: needs.parallel_threads?,
            memory_bytes: needs.memory_bytes?,
            sockets: needs.ports,
        })
    }

    /// The rough cost of the run relative to others, which is above 0. It orders and weights the runs, but is
    /// too crude to predict their duration.
    pub(crate) fn cost(&self) -> f64 {
        let variant = self.run.variant;
        let seconds = variant.case.expected_duration().as_secs_f64();
        if variant.case.mode().is_real_time() {
            seconds
        } else {
            seconds * variant.needs().cores.unwrap_or(1.0)
        }
    }
}

/// Receives the result or the error of each run. If it returns an error itself, no further run starts.
pub(crate) type OnEnd<'a> = dyn FnMut(&Task<'_>, Result<Run, Error>) -> Result<(), Error> + 'a;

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

    // The last variant of a comparison needs the least memory. Among sequential runs it comes first, because
    // what the allocator retains from one run counts toward the peak of the next.
    tasks.sort_by_cached_key(|Task { run, .. }| {
        let point = plan.variants.iter().position(|other| other.point == run.variant.point);
        (run.repetition, point, Reverse(run.index))
    });

    let mut alone = Vec::new();
    let mut shared = Vec::new();
    for (position, task) in tasks.iter().enumerate() {
        match task.demand() {
            Some(demand) if plan.jobs != Some(1) => {
                shared.push(Job { position, demand, cost: task.cost(), is_repeat: task.run.repetition > 0 });
            }
            _ => alone.push(position),
        }
    }
    info!(alone = alone.len(), in_parallel = shared.len(), "measuring");

    let queue = Queue::new(shared, queue::limits(plan.jobs));
    let tracker = Tracker::new(tasks.iter().map(|task| (task.row_name(), task.cost())));

    progress.log(&format!("{}: {}", plan.case().name, pluralize(tasks.len() as u64, "run", "runs")));
    comparison::warn(plan.variants, progress);

    let mut batch = Batch {
        plan,
        tasks: &tasks,
        tracker,
        progress,
        on_end,
        failed_variants: BTreeSet::new(),
        notices: BTreeSet::new(),
        is_stopped: false,
        outcome: Ok(()),
    };

    for position in alone {
        batch.run_alone(position);
    }
    batch.run_in_parallel(queue);
    batch.progress.clear();
    batch.outcome
}

/// The runs of one command, identified by their position in `tasks`.
struct Batch<'a> {
    plan: &'a Plan<'a>,
    tasks: &'a [Task<'a>],
    tracker: Tracker,
    progress: &'a mut dyn SweepProgress,
    on_end: &'a mut OnEnd<'a>,
    failed_variants: BTreeSet<String>,
    /// Notices already shown, which every repetition would otherwise print again.
    notices: BTreeSet<String>,
    is_stopped: bool,
    outcome: Result<(), Error>,
}

impl Batch<'_> {
    fn run_alone(&mut self, position: usize) {
        if !self.may_start(position) {
            return;
        }

        let task = &self.tasks[position];
        self.tracker.start(position);
        self.progress.batch_progress(self.tracker.fraction_done());
        self.tracker.advance(position, 1.0);
        self.progress.set_next_run_end(self.tracker.fraction_done());
        self.announce(position);

        self.begin_run(position);
        self.progress.set_directory(&task.directory);
        let result = measure(self.plan, task.run, None, self.progress);

        // The next run would probably wait for the same program.
        self.is_stopped |= result.is_err() && task.demand().is_none();
        self.end(position, result);
    }

    /// Gives each run a thread. The terminal follows the run that started first.
    fn run_in_parallel(&mut self, mut queue: Queue) {
        let (sender, events) = mpsc::channel();
        let mut followed = None;
        thread::scope(|scope| {
            loop {
                queue.retain(|position| self.may_start(position));
                while let Some(job) = queue.start_next() {
                    let live_run = self.begin_run(job.position);
                    let worker =
                        Worker::new(job.position, sender.clone(), self.progress.interruption(), live_run);
                    self.tracker.start(job.position);
                    spawn(scope, self.plan, self.tasks[job.position].run, job.demand.threads, &worker);
                }

                let Some(oldest) = queue.oldest() else { return };
                self.progress.batch_progress(self.tracker.fraction_done());
                if followed.replace(oldest) != Some(oldest) {
                    self.announce(oldest);
                }
                let ended = events.iter().find_map(|(position, event)| self.handle(position, event, oldest));
                queue.finish(ended.expect("this thread keeps a sender"));
            }
        });
    }

    /// Returns the position of the run if it has ended.
    fn handle(&mut self, position: usize, event: Event, followed: usize) -> Option<usize> {
        match event {
            Event::End(result) => {
                self.end(position, result.unwrap_or_else(|panic| resume_unwind(panic)));
                return Some(position);
            }
            Event::Tick(status) => {
                self.tracker.tick(position, &status);
                if position == followed {
                    self.progress.batch_progress(self.tracker.fraction_done());
                    self.progress.tick(&status);
                }
            }
            Event::Phase(phase, duration) if position == followed => self.progress.phase(phase, duration),
            Event::Clock(elapsed) if position == followed => self.progress.clock(elapsed),
            Event::Notice(text) if !self.notices.contains(&text) => {
                self.progress.notify(&text);
                self.notices.insert(text);
            }
            Event::Phase(..) | Event::Clock(_) | Event::Notice(_) => {}
        }
        None
    }

    /// After a failure, only the other variants continue.
    fn may_start(&self, position: usize) -> bool {
        !self.is_stopped
            && !self.progress.interrupted()
            && !self.failed_variants.contains(&self.tasks[position].run.variant.name)
    }

    fn begin_run(&mut self, position: usize) -> Weak<Mutex<LiveRun>> {
        let run = self.tasks[position].run;
        let row = self.tasks[position].row_name();
        let seed = run.variant.case.seed_of_repetition(run.repetition);
        self.progress.begin_run(&run.variant.name, &format!("{row}, seed {seed}"))
    }

    fn announce(&mut self, position: usize) {
        self.progress.begin(
            &self.tasks[position].run.variant.name,
            self.tracker.ended() + 1,
            self.tasks.len(),
        );
    }

    fn end(&mut self, position: usize, result: Result<Run, Error>) {
        let task = &self.tasks[position];
        self.tracker.end(position, Instant::now());

        if let Ok(run) = &result {
            // The next run would probably end in the same way.
            self.is_stopped |= run.has_lost_host() || run.is_out_of_memory();
            let line = format!(
                "[{}/{}] {} r{}: {}",
                self.tracker.ended(),
                self.tasks.len(),
                task.row_name(),
                task.run.repetition + 1,
                figures(run)
            );
            if task.run.repetition == 0 && self.plan.variants.len() > 1 {
                self.progress.notify(&line);
            } else {
                self.progress.log(&line);
            }
        } else {
            self.failed_variants.insert(task.run.variant.name.clone());
        }

        if let Err(error) = (self.on_end)(task, result) {
            self.is_stopped = true;
            self.outcome = Err(error);
        }
    }
}

/// A run's main figures, and whatever casts doubt on them.
fn figures(run: &Run) -> String {
    if run.verdict.status != VerdictStatus::Valid {
        return run.verdict.status.to_string();
    }

    let mut parts = Vec::new();
    for (label, metric) in [
        ("", metric::BANDWIDTH),
        ("convergence p50 ", metric::CONVERGENCE.at(Statistic::P50)),
        ("detection p50 ", metric::DETECTION.at(Statistic::P50)),
    ] {
        parts.extend(run.metrics.valid(metric).map(|value| format!("{label}{}", value.show(metric.unit))));
    }
    if run.metrics.has_lost_data() {
        parts.push("missing writes".to_owned());
    }
    if !run.verdict.warnings.is_empty() {
        parts.push(pluralize(run.verdict.count_causes() as u64, "warning", "warnings"));
    }
    parts.join(", ")
}

/// Measures a run on a new thread. Whatever happens, the worker's last event is [`Event::End`].
fn spawn<'scope>(
    scope: &'scope thread::Scope<'scope, '_>,
    plan: &'scope Plan<'_>,
    run: PlannedRun<'scope>,
    threads: usize,
    worker: &Worker,
) {
    let mut own = worker.clone();
    let spawned = thread::Builder::new().spawn_scoped(scope, move || {
        let result = catch_unwind(AssertUnwindSafe(|| measure(plan, run, Some(threads), &mut own)));
        own.send(Event::End(Box::new(result)));
    });

    if let Err(error) = spawned {
        worker.send(Event::End(Box::new(Ok(Err(Error::no_thread(error))))));
    }
}

/// Measures one run, limited to `threads` if it shares the machine.
fn measure(
    plan: &Plan<'_>,
    run: PlannedRun<'_>,
    threads: Option<usize>,
    progress: &mut dyn Progress,
) -> Result<Run, Error> {
    debug!(run = run.index + 1, variant = run.variant.name, "starting run");
    let mut variant = run.variant.repetition(run.repetition)?;
    if let Some(threads) = threads {
        variant = variant.with_threads(threads);
    }
    variant.measure_with_origin(plan.registry, progress)
}

/// Extends the per-run [`Progress`] callbacks with events about the whole sweep.
pub trait SweepProgress: Progress {
    /// Called before each run of a `variant`, with a `label` that identifies the run. Returns the run's
    /// [`Progress::live_run`].
    fn begin_run(&mut self, _variant: &str, _label: &str) -> Weak<Mutex<LiveRun>> {
        Weak::new()
    }

    /// Sets [`Progress::directory`] for a run that has the machine to itself.
    fn set_directory(&mut self, _directory: &Path) {}

    /// Reports overall progress, from 0 to 1, during parallel runs. The per-run callbacks then follow just
    /// one of them.
    fn batch_progress(&mut self, _done: f64) {}

    /// Reports the steps that a load test has finished so far.
    fn update_summary(&mut self, _summary: &Summary) {}

    /// Clears the progress display so that other output can be printed.
    fn clear(&mut self) {}

    /// Adds a line to the progress log, which a terminal replaces with its progress bar.
    fn log(&mut self, _line: &str) {}

    /// Reports a warning, which must be shown even if progress is hidden.
    fn warn(&mut self, _error: &Error) {}

    /// Announces the overall progress, from 0 to 1, at which the next run will end.
    fn set_next_run_end(&mut self, _end: f64) {}

    /// Checks for a pending interrupt.
    ///
    /// # Errors
    /// If the user has asked to stop.
    fn check_interruption(&self) -> Result<(), Error> {
        if self.interrupted() { Err(Error::interrupted()) } else { Ok(()) }
    }
}
