//! Decides when to compare the writes of ended generations.
//!
//! A comparison reads all of those writes, which after a redeploy is the whole state. While writes are in flight,
//! checksums can't show that it is unnecessary, so comparisons that find no gap become rarer.

use std::time::Duration;

use rumormill_protocol::Time;

/// The interval between the first comparisons after a departure or a gap.
const INTERVAL: Duration = Duration::from_secs(5);

/// How many comparisons in a row may find no gap before the interval starts to double.
const PATIENCE: u32 = 6;
const MAX_DOUBLINGS: u32 = 5;

/// Once our state hasn't changed for this long, writes in flight no longer explain a difference.
const QUIET: Duration = Duration::from_secs(10);

/// Changes whenever a member fails, leaves, restarts or returns.
type Departures = (u32, usize);

#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// When the last comparison began, unless we have filled a gap since.
    compared_at: Option<Time>,
    /// The comparisons since the last reason to expect a gap.
    comparisons: u32,
    departures: Departures,
    state_hash: u64,
    /// When we first saw that hash, until it has lasted for [`QUIET`].
    state_seen_at: Option<Time>,
}

impl Schedule {
    /// Returns whether to start a comparison now.
    pub(super) fn try_start(&mut self, now: Time, departures: Departures, state_hash: u64) -> bool {
        if std::mem::replace(&mut self.state_hash, state_hash) != state_hash {
            self.state_seen_at = Some(now);
        }
        let has_gone_quiet = self.state_seen_at.take_if(|at| now.since(*at) >= QUIET).is_some();
        if std::mem::replace(&mut self.departures, departures) != departures || has_gone_quiet {
            self.comparisons = 0;
        }

        let doublings = self.comparisons.saturating_sub(PATIENCE).min(MAX_DOUBLINGS);
        let is_due = self.compared_at.is_none_or(|at| now.since(at) >= INTERVAL * (1 << doublings));
        if is_due {
            self.compared_at = Some(now);
            self.comparisons = self.comparisons.saturating_add(1);
        }
        is_due
    }

    /// Makes a comparison due, because a gap is seldom the only one.
    pub(super) const fn record_gap(&mut self) {
        self.compared_at = None;
        self.comparisons = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which comparisons start, if a peer differs in each of these.
    fn starts(
        schedule: &mut Schedule,
        seconds: std::ops::Range<u64>,
        restarts: u32,
        state_hash: fn(u64) -> u64,
    ) -> Vec<u64> {
        let at = |second| Time::ZERO + Duration::from_secs(second);
        seconds.filter(|&second| schedule.try_start(at(second), (restarts, 9), state_hash(second))).collect()
    }

    fn backed_off() -> Schedule {
        let mut schedule = Schedule::default();
        let expected = [0, 5, 10, 15, 20, 25, 30, 40, 60, 100, 180, 340, 500];
        assert_eq!(starts(&mut schedule, 0..510, 1, |second| second), expected);
        schedule
    }

    #[test]
    fn a_restart_ends_the_backoff() {
        assert_eq!(starts(&mut backed_off(), 510..521, 2, |second| second), [510, 515, 520]);
    }

    #[test]
    fn a_gap_ends_the_backoff() {
        let mut schedule = backed_off();
        schedule.record_gap();
        assert_eq!(starts(&mut schedule, 510..521, 1, |second| second), [510, 515, 520]);
    }

    #[test]
    fn a_pause_in_the_writes_ends_the_backoff_once() {
        let expected = [520, 525, 530, 535, 540, 545, 550, 560, 580, 620];
        assert_eq!(starts(&mut backed_off(), 510..690, 1, |_| 0), expected);
    }
}
