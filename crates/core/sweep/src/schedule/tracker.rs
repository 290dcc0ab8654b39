//! Tracks how much of a batch is done.

use std::time::{Duration, Instant};

use rumormill_harness::LiveStatus;

use super::Task;

pub(super) struct Tracker {
    runs: Vec<TrackedRun>,
    total_cost: f64,
    done_cost: f64,
    ended: usize,
}

struct TrackedRun {
    cost: f64,
    /// Progress from 0 to 1.
    fraction: f64,
    began_at: Instant,
    /// The remaining cluster time at its first status.
    cluster_time: Option<Duration>,
}

impl Tracker {
    pub(super) fn new(tasks: &[Task<'_>]) -> Self {
        let mut runs = Vec::new();
        for task in tasks {
            runs.push(TrackedRun {
                cost: task.cost(),
                fraction: 0.0,
                began_at: Instant::now(),
                cluster_time: None,
            });
        }

        Self { total_cost: runs.iter().map(|run| run.cost).sum(), done_cost: 0.0, runs, ended: 0 }
    }

    pub(super) fn start(&mut self, position: usize) {
        self.runs[position].began_at = Instant::now();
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
        self.done_cost += run.cost * (fraction - run.fraction);
        run.fraction = fraction;
    }

    /// Returns how long the run took.
    pub(super) fn end(&mut self, position: usize) -> Duration {
        self.advance(position, 1.0);
        self.ended += 1;
        self.runs[position].began_at.elapsed()
    }

    pub(super) const fn ended(&self) -> usize {
        self.ended
    }

    pub(super) fn fraction_done(&self) -> f64 {
        self.done_cost / self.total_cost
    }
}
