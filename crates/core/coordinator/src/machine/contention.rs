//! Detects when multithreading slows a run down.

use std::time::{Duration, Instant};

/// The measurement window, which is long enough that a single preemption can't dominate it.
const WINDOW: Duration = Duration::from_millis(250);

/// The minimum effective parallelism at which extra threads are worth their overhead.
const MIN_SPEEDUP: f64 = 1.25;

/// The minimum fraction of time that threads must spend working. With many threads, waking each other looks
/// like enough work to reach [`MIN_SPEEDUP`].
const MIN_EFFICIENCY: f64 = 0.1;

/// How long to use one thread before trying all of them again.
const SERIAL_FALLBACK: Duration = Duration::from_secs(1);

/// Detects when a run's threads spend most of their time waiting for each other.
///
/// This happens when other processes compete for the cores: whenever the OS preempts one thread, all the
/// others have to wait for it.
#[derive(Debug, Default)]
pub struct ContentionDetector {
    elapsed: Duration,
    /// Time spent waiting in the current window, summed over all threads.
    waited: Duration,
    serial_until: Option<Instant>,
}

impl ContentionDetector {
    /// Records an interval and the total time that threads spent waiting in it.
    pub fn record(&mut self, threads: usize, elapsed: Duration, waited: Duration) {
        if self.record_and_check(threads, elapsed, waited) {
            self.serial_until = Some(Instant::now() + SERIAL_FALLBACK);
        }
    }

    /// Whether one thread should run all shards for now. This must not affect the result.
    pub fn prefers_one_thread(&self) -> bool {
        self.serial_until.is_some_and(|until| Instant::now() < until)
    }

    /// Returns `true` if a single thread would have been faster.
    fn record_and_check(&mut self, threads: usize, elapsed: Duration, waited: Duration) -> bool {
        self.elapsed += elapsed;
        self.waited += waited;
        if self.elapsed < WINDOW {
            return false;
        }

        let Self { elapsed, waited, .. } = std::mem::take(self);
        let speedup = threads as f64 - waited.as_secs_f64() / elapsed.as_secs_f64();
        speedup < MIN_SPEEDUP.max(MIN_EFFICIENCY * threads as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_threads_on_two_cores_count_as_contention() {
        assert!(ContentionDetector::default().record_and_check(32, WINDOW, 30 * WINDOW));
        assert!(!ContentionDetector::default().record_and_check(32, WINDOW, 24 * WINDOW));
    }

    #[test]
    fn long_waits_count_as_contention() {
        let part = WINDOW / 2;
        // Each thread waits 20% of the time in the first case and 45% in the second.
        for (waited, is_contended) in [(part.mul_f64(0.4), false), (part.mul_f64(0.9), true)] {
            let mut contention = ContentionDetector::default();
            assert!(!contention.record_and_check(2, part, waited), "the window is not complete yet");
            assert_eq!(contention.record_and_check(2, part, waited), is_contended);
        }
    }
}
