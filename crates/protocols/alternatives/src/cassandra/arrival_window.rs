//! The intervals between a member's heartbeats, from which phi follows.

use std::time::Duration;

use rumormill_protocol::Time;

/// Number of samples in an arrival window (`SAMPLE_SIZE`).
pub(super) const WINDOW_SIZE: usize = 1_000;

/// The intervals between a member's heartbeats, from which a node computes phi.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ArrivalWindow {
    /// The arrival of the last heartbeat.
    last: Option<Time>,
    /// Number of intervals, at most [`Sampling::window_size`].
    count: usize,
    sum_seconds: f64,
}

impl ArrivalWindow {
    /// Creates a window with a single sample, and a heartbeat at `now`.
    pub(super) const fn new(now: Time, interval: Duration) -> Self {
        Self { last: Some(now), count: 1, sum_seconds: interval.as_secs_f64() }
    }

    /// Creates a window filled with `interval`, and a heartbeat at `now`.
    pub(super) const fn full(now: Time, interval: Duration, sampling: Sampling) -> Self {
        let count = sampling.window_size;
        Self { last: Some(now), count, sum_seconds: interval.as_secs_f64() * count as f64 }
    }

    pub(super) fn record(&mut self, now: Time, sampling: Sampling) {
        let interval = self.last.replace(now).map(|last| now - last);
        let Some(interval) = interval.filter(|interval| *interval <= sampling.max_interval) else { return };
        if self.count < sampling.window_size {
            self.count += 1;
        } else {
            // Cassandra evicts the oldest sample. Storing every sample for every pair of nodes would
            // take too much memory, so we evict an average one.
            self.sum_seconds -= self.sum_seconds / self.count as f64;
        }
        self.sum_seconds += interval.as_secs_f64();
    }

    /// The time since the last heartbeat, divided by the mean interval. `None` before the first interval.
    pub(super) fn missed_intervals(&self, now: Time) -> Option<f64> {
        if self.count == 0 {
            return None;
        }
        let silence = now - self.last?;
        Some(silence.as_secs_f64() * self.count as f64 / self.sum_seconds)
    }
}

/// Which intervals contribute to the mean.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sampling {
    /// Maximum number of intervals.
    pub(super) window_size: usize,
    /// Longer intervals are discarded.
    pub(super) max_interval: Duration,
}
