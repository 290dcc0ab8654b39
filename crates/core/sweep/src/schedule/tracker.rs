//! Estimates how much of a batch is done, and how long the rest will take.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use rumormill_harness::LiveStatus;

use super::{Task, queue::Queue};

pub(super) struct Tracker {
    runs: Vec<TrackedRun>,
    cores: f64,
    total_seconds: f64,
    done_seconds: f64,
    ended: usize,
    /// The cost model errs differently for each variant, so each is corrected by its own finished runs.
    finished: BTreeMap<&'static str, FinishedTimes>,
}

struct TrackedRun {
    variant: &'static str,
    /// The estimated wall time with one thread.
    seconds: f64,
    /// The threads it can use or was assigned, or `None` if it runs alone.
    threads: Option<usize>,
    /// Progress from 0 to 1.
    fraction: f64,
    began_at: Instant,
    /// The remaining cluster time at its first status.
    cluster_time: Option<Duration>,
}

struct FinishedTimes {
    expected_seconds: f64,
    actual_seconds: f64,
}

impl Tracker {
    pub(super) fn new(tasks: &[Task<'_>], queue: &Queue) -> Self {
        let mut runs = Vec::new();
        for Task { run, .. } in tasks {
            runs.push(TrackedRun {
                variant: run.variant_name(),
                seconds: run.wall_seconds(),
                threads: None,
                fraction: 0.0,
                began_at: Instant::now(),
                cluster_time: None,
            });
        }
        for job in queue.waiting() {
            runs[job.position].threads = Some(job.demand.threads);
        }

        Self {
            total_seconds: runs.iter().map(|run| run.seconds).sum(),
            done_seconds: 0.0,
            runs,
            cores: queue.threads() as f64,
            ended: 0,
            finished: BTreeMap::new(),
        }
    }

    pub(super) fn start(&mut self, position: usize, threads: usize) {
        let run = &mut self.runs[position];
        run.began_at = Instant::now();
        run.threads = run.threads.and(Some(threads));
    }

    pub(super) fn tick(&mut self, position: usize, status: &LiveStatus) {
        let Some(left) = status.left else { return };
        let total = *self.runs[position].cluster_time.get_or_insert(left);
        if !total.is_zero() {
            self.advance(position, 1.0 - left.div_duration_f64(total).min(1.0));
        }
    }

    /// Records the fraction of a run that is done.
    pub(super) fn advance(&mut self, position: usize, fraction: f64) {
        let run = &mut self.runs[position];
        self.done_seconds += run.seconds * (fraction - run.fraction);
        run.fraction = fraction;
    }

    /// Returns how long the run took.
    pub(super) fn end(&mut self, position: usize) -> Duration {
        self.advance(position, 1.0);
        self.ended += 1;

        let run = &self.runs[position];
        let took = run.began_at.elapsed();
        // Starting both sums at one second keeps a very short first run from skewing the correction.
        let times = self
            .finished
            .entry(run.variant)
            .or_insert(FinishedTimes { expected_seconds: 1.0, actual_seconds: 1.0 });
        times.expected_seconds += run.seconds;
        times.actual_seconds += took.as_secs_f64() * run.threads.unwrap_or(1) as f64;
        took
    }

    pub(super) const fn ended(&self) -> usize {
        self.ended
    }

    pub(super) fn fraction_done(&self) -> f64 {
        self.done_seconds / self.total_seconds
    }

    pub(super) fn time_left(&self) -> Duration {
        let mut alone = 0.0;
        let mut per_core = 0.0;
        let mut longest: f64 = 0.0;
        for run in self.runs.iter().filter(|run| run.fraction < 1.0) {
            let correction = self
                .finished
                .get(run.variant)
                .map_or(1.0, |times| times.actual_seconds / times.expected_seconds);
            let seconds = run.seconds * (1.0 - run.fraction) * correction;
            if let Some(threads) = run.threads {
                per_core += seconds / self.cores;
                longest = longest.max(seconds / threads as f64);
            } else {
                alone += seconds;
            }
        }

        Duration::try_from_secs_f64(alone + longest.max(per_core)).unwrap_or(Duration::MAX)
    }
}
