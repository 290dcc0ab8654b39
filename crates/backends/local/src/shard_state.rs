use std::{collections::VecDeque, time::Duration};

use rumormill_harness::{StallMonitor, TimedEvent};
use rumormill_metrics::Histogram;

use crate::{
    BootGoal,
    batch::{GsoBatch, Inbox},
};

/// Maximum number of events that a shard stores until they are drained. Each takes 24 B.
pub(crate) const EVENTS_MAX: usize = 1 << 25;

/// Maximum number of concurrent dials per shard. A handshake takes 0.5 ms of CPU time and times out
/// after 3 s. With thousands at the same time, all would time out and start again.
/// Dials to dead nodes count, but take no CPU time.
const DIALS_MAX: usize = 128;

/// If a shard handles timeouts later than this, it allows fewer dials. Otherwise its late nodes are
/// suspected, and the messages about that take more CPU time than handshakes.
const LATENESS_THRESHOLD: Duration = Duration::from_millis(20);

/// Maximum number of concurrent dials of a late shard. Some are always allowed, so that a slow machine can
/// still boot.
const DIALS_LATE_MAX: usize = 8;

/// State that the nodes of a shard share. The node that currently acts can change it.
pub(crate) struct ShardState {
    /// Each node records the time at which it reaches this goal.
    pub(crate) boot_goal: Option<BootGoal>,
    /// Events in order, until they are drained.
    pub(crate) events: Vec<TimedEvent>,
    /// How late nodes were for their timeouts. `None` with the stepped clock, which waits for them.
    pub(crate) lag: Option<Histogram>,
    /// Detects periods in which the shard's thread did not run.
    pub(crate) stall_monitor: StallMonitor,
    /// Buffer for the outgoing packet.
    pub(crate) packet: Vec<u8>,
    /// The packets of the acting node that the kernel has not got yet.
    pub(crate) gso_batch: GsoBatch,
    pub(crate) inbox: Inbox,
    /// Positions of nodes that wait to dial. Each node appears at most once.
    pub(crate) dialers: VecDeque<usize>,
    /// Dials in progress, for all nodes together.
    dials: usize,
    /// The limit of `dials` while the shard is not late.
    pub(crate) dials_max: usize,
    /// Lateness of the last timeout.
    lateness: Duration,
}

impl ShardState {
    pub(crate) fn new(boot_goal: Option<BootGoal>) -> Self {
        Self {
            boot_goal,
            events: Vec::new(),
            lag: Some(Histogram::default()),
            stall_monitor: StallMonitor::default(),
            packet: Vec::new(),
            gso_batch: GsoBatch::default(),
            inbox: Inbox::new(),
            dialers: VecDeque::new(),
            dials: 0,
            dials_max: DIALS_MAX,
            lateness: Duration::ZERO,
        }
    }

    /// Whether another dial may start now.
    pub(crate) fn may_dial(&self) -> bool {
        self.dials < if self.is_late() { DIALS_LATE_MAX } else { self.dials_max }
    }

    /// Whether the thread had too much work to handle the last timeout in time.
    pub(crate) fn is_late(&self) -> bool {
        self.lateness > LATENESS_THRESHOLD
    }

    /// Records how late a node was for its timeout.
    pub(crate) fn record_lateness(&mut self, lateness: Duration) {
        if let Some(lag) = &mut self.lag {
            lag.record(lateness);
            self.lateness = lateness;
        }
    }

    /// Whether a node waits to dial, and may do so now.
    pub(crate) fn has_next_dialer(&self) -> bool {
        !self.dialers.is_empty() && self.may_dial()
    }

    /// Updates the total number of dials, after the number of one node changed from `before` to `now`.
    pub(crate) const fn count_dials(&mut self, before: usize, now: usize) {
        self.dials = self.dials + now - before;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_shard_dials_less_but_does_not_stop() {
        let mut shard = ShardState::new(None);
        shard.count_dials(0, DIALS_LATE_MAX);
        assert!(shard.may_dial());
        shard.record_lateness(LATENESS_THRESHOLD + Duration::from_millis(1));
        assert!(!shard.may_dial());
        shard.count_dials(DIALS_LATE_MAX, DIALS_LATE_MAX - 1);
        assert!(shard.may_dial(), "some dials are still allowed");
        shard.count_dials(DIALS_LATE_MAX - 1, DIALS_MAX - 1);
        assert!(!shard.may_dial());
        shard.record_lateness(LATENESS_THRESHOLD);
        assert!(shard.may_dial());
        shard.count_dials(DIALS_MAX - 1, DIALS_MAX);
        assert!(!shard.may_dial());
    }
}
