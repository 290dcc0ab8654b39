//! Estimates the remaining time from the progress so far.

use std::time::{Duration, Instant};

/// A shorter observation says too little about the pace.
const MIN_OBSERVED: Duration = Duration::from_secs(5);

/// Extrapolates from the first progress on, because booting a cluster takes time but shows no progress.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    first: Option<(Instant, f64)>,
    done: f64,
    expected_end: Option<Instant>,
}

impl Pace {
    /// Records the completed fraction of the work, from 0 to 1. It may shrink as we learn how long runs take.
    pub(super) fn record(&mut self, now: Instant, done: f64) {
        if done == self.done {
            return;
        }
        self.done = done;

        let (first_at, first_done) = *self.first.get_or_insert((now, done));
        let observed = now - first_at;
        if observed >= MIN_OBSERVED {
            let seconds = observed.as_secs_f64() * (1.0 - done) / (done - first_done);
            self.expected_end =
                Duration::try_from_secs_f64(seconds).ok().and_then(|left| now.checked_add(left));
        }
    }

    /// The remaining time in whole seconds, or 0 if there is no estimate or it has passed.
    pub(super) fn seconds_left(&self, now: Instant) -> u64 {
        self.expected_end.map_or(0, |end| end.saturating_duration_since(now).as_secs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quarter_in_ten_seconds_leaves_twenty_for_the_second_half() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut pace = Pace::default();

        pace.record(at(0), 0.0);
        pace.record(at(100), 0.25);
        assert_eq!(pace.seconds_left(at(100)), 0);

        pace.record(at(110), 0.5);
        assert_eq!([110, 115, 200].map(|seconds| pace.seconds_left(at(seconds))), [20, 15, 0]);
    }
}
