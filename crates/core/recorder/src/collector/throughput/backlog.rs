//! Detects a growing backlog from the trend in write latency.
//!
//! In an overloaded queue, latency rises linearly over time, so we split the writes into thirds and compare
//! their latencies. Undelivered writes are excluded because their lower bounds shrink toward the end of the
//! run.

use std::time::Duration;

use rumormill_protocol::Time;

/// With fewer writes per third, noise can look like a trend.
const MIN_THIRD_WRITES: usize = 15;

/// The smallest rise of the median from the first third to the last one, in seconds.
const MIN_RISE_SECONDS: f64 = 0.1;
/// The smallest rise as a fraction of the first median.
const MIN_RISE_FRACTION: f64 = 0.1;

/// The smallest growth, in seconds per second.
const MIN_GROWTH: f64 = 0.01;

/// The minimum fraction of the total rise between consecutive thirds. This rules out the single step caused
/// by a fault.
const MIN_STEP_FRACTION: f64 = 0.2;

/// The minimum gap between the interquartile ranges of the first and last thirds, as a fraction of the rise.
const MIN_GAP_FRACTION: f64 = 0.2;

/// The latency of one write.
#[derive(Clone, Copy, Debug)]
pub(super) struct WriteLatency {
    pub(super) scheduled_at: Time,
    pub(super) latency: Duration,
}

/// The trend of the latency.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Backlog {
    pub(super) grows: bool,
    /// In seconds per second. 0 if the latency falls, or if there are too few writes.
    growth: f64,
}

/// The median scheduled time and the quartiles of the latency of some writes, in seconds.
struct Third {
    at: f64,
    lower: f64,
    median: f64,
    upper: f64,
}

impl Backlog {
    /// Whether latency rises at all, even if only within the noise.
    pub(super) fn is_rising(self) -> bool {
        self.growth >= MIN_GROWTH
    }

    /// A rise of up to `slack` doesn't count as growth.
    pub(super) fn new(mut writes: Vec<WriteLatency>, slack: Duration) -> Self {
        let length = writes.len() / 3;
        if length < MIN_THIRD_WRITES {
            return Self::default();
        }

        writes.sort_by_key(|write| write.scheduled_at);
        let first = Third::new(&writes[..length]);
        let middle = Third::new(&writes[length..writes.len() - length]);
        let last = Third::new(&writes[writes.len() - length..]);

        let rise = last.median - first.median;
        // The writes of a single burst queue up even in an idle cluster.
        if rise <= 0.0 || last.at <= middle.at || middle.at <= first.at {
            return Self::default();
        }

        let growth = rise / (last.at - first.at);
        let rise_min = MIN_RISE_SECONDS.max(MIN_RISE_FRACTION * first.median).max(slack.as_secs_f64());
        let is_large = rise >= rise_min && growth >= MIN_GROWTH;
        let is_steady =
            (middle.median - first.median).min(last.median - middle.median) >= MIN_STEP_FRACTION * rise;
        let exceeds_noise = last.lower - first.upper >= MIN_GAP_FRACTION * rise;
        Self { grows: is_large && is_steady && exceeds_noise, growth }
    }
}

impl Third {
    /// `writes` are in chronological order.
    fn new(writes: &[WriteLatency]) -> Self {
        let mut latencies: Vec<_> = writes.iter().map(|write| write.latency).collect();
        latencies.sort_unstable();
        let count = writes.len();
        Self {
            at: writes[count / 2].scheduled_at.seconds(),
            lower: latencies[count / 4].as_secs_f64(),
            median: latencies[count / 2].as_secs_f64(),
            upper: latencies[count - 1 - count / 4].as_secs_f64(),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::RngExt;
    use rumormill_protocol::seeded_rng;

    use super::*;

    /// The trend of 100 writes per second. `latency` maps the scheduled time to the latency, both in seconds.
    fn backlog(seconds: u32, mut latency: impl FnMut(f64) -> f64) -> Backlog {
        let times = (0..100 * seconds).map(|write| f64::from(write) / 100.0);
        let writes = times.map(|at| WriteLatency {
            scheduled_at: Time::ZERO + Duration::from_secs_f64(at),
            latency: Duration::from_secs_f64(latency(at)),
        });
        Backlog::new(writes.collect(), Duration::ZERO)
    }

    #[test]
    fn backlog_growth_equals_excess_load() {
        for (seconds, overload) in [(4, 0.1), (30, 0.03), (4, 9.0)] {
            for warm_up in [0.0, 10.0] {
                let found = backlog(seconds, |at| 0.02 + overload * (warm_up + at));
                assert!(found.grows, "{found:?}");
                assert!((found.growth - overload).abs() < 1e-6, "{found:?}");
            }
        }
    }

    #[test]
    fn long_and_random_latencies_are_steady() {
        let mut random = seeded_rng(1);
        for _ in 0..100 {
            assert!(!backlog(4, |_| random.random_range(2.0..8.0)).grows);
        }
    }

    #[test]
    fn periodic_rounds_are_steady() {
        for period in (1..100).map(|tenths| f64::from(tenths) / 10.0) {
            for offset in (0..10).map(|tenths| period * f64::from(tenths) / 10.0) {
                assert!(!backlog(4, |at| period - (at + offset) % period).grows, "{period} {offset}");
            }
        }
    }

    #[test]
    fn latency_steps_spikes_and_ramp_up_are_not_a_backlog() {
        for start in (0..40).map(|tenths| f64::from(tenths) / 10.0) {
            assert!(!backlog(4, |at| if at < start { 0.02 } else { 1.0 }).grows);
            assert!(!backlog(4, |at| if at < start { 0.02 } else { (start + 1.0 - at).max(0.02) }).grows);
        }
        assert!(!backlog(4, |at| at.min(1.5)).grows);
    }

    #[test]
    fn few_writes_have_no_trend() {
        let writes = (0..40).map(|second| WriteLatency {
            scheduled_at: Time::ZERO + Duration::from_secs(second),
            latency: Duration::from_secs(second),
        });
        assert_eq!(Backlog::new(writes.collect(), Duration::ZERO), Backlog::default());
    }
}
