//! Notices when the tree stops delivering writes, which is the first sign that an ancestor has crashed.

use std::time::Duration;

use rumormill_protocol::Time;

/// The estimates follow about this many recent gaps.
const SMOOTHING: u32 = 16;

/// In the long run, the timer fires at most once per this many pushes. Every burst ends in a false alarm.
const PUSHES_PER_ALARM: u32 = 32;
/// How many alarms may come sooner than that.
const SPARE_ALARMS: u32 = 6;

/// Estimates the time between pushes as TCP estimates round trips (RFC 6298).
#[derive(Debug, Default)]
pub(super) struct Silence {
    last_push_at: Option<Time>,
    samples: u32,
    mean_gap: Duration,
    deviation: Duration,
    /// When the next push is overdue.
    pub(super) deadline: Option<Time>,
    /// How long after the deadline the timer fires a second time.
    retry: Option<Duration>,
    /// When the timer last fired in this silence.
    fired_at: Option<Time>,
    /// How many more pushes it takes to pay for the alarms so far.
    debt: u32,
}

impl Silence {
    /// Restarts the timer with at least `timeout_min`, or stops it if writes are too rare for `timeout_max`.
    pub(super) fn record_push(&mut self, now: Time, timeout_min: Duration, timeout_max: Duration) {
        let Some(last) = self.last_push_at.replace(now) else { return };
        let gap = now.since(last).min(timeout_max);
        self.samples = SMOOTHING.min(self.samples + 1);
        let smooth = |old: Duration, new: Duration| (old * (self.samples - 1) + new) / self.samples;
        self.deviation = smooth(self.deviation, gap.abs_diff(self.mean_gap));
        self.mean_gap = smooth(self.mean_gap, gap);

        let timeout = (self.mean_gap + (4 * self.deviation).max(self.mean_gap)).max(timeout_min);
        self.debt = self.debt.saturating_sub(1);
        let is_useful = timeout < timeout_max && self.debt < SPARE_ALARMS * PUSHES_PER_ALARM;
        self.deadline = is_useful.then(|| now + timeout);
        self.retry = Some(timeout / 2);
        self.fired_at = None;
    }

    /// Returns `true` up to twice in each silence, because the first peer that we turn to may be cut off too.
    pub(super) fn poll_overdue(&mut self, now: Time) -> bool {
        let is_overdue = self.deadline.is_some_and(|at| at <= now);
        if is_overdue {
            self.fired_at = Some(now);
            self.debt += PUSHES_PER_ALARM;
            self.deadline = self.retry.take().map(|delay| now + delay);
        }
        is_overdue
    }

    pub(super) fn has_fired_within(&self, now: Time, time: Duration) -> bool {
        self.fired_at.is_some_and(|at| now.since(at) <= time)
    }
}
