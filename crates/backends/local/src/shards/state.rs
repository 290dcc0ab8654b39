//! Buffers, events and dial throttling shared by a shard's nodes.
//!
//! A shard is a thread and the subset of nodes that it runs.

use std::{collections::VecDeque, time::Duration};

use rumormill_coordinator::{StallMonitor, TimedEvent};
use rumormill_results::Histogram;

use crate::{
    BootGoal,
    io::{GsoBatch, ReceiveBuffers},
};

/// Maximum number of undrained events per shard.
pub(crate) const MAX_EVENTS: usize = 1 << 25;

/// Maximum concurrent dials per shard. A handshake takes 0.5 ms of CPU time and times out in seconds, so
/// thousands at once would all time out and retry. Dials to dead nodes count too, although they cost no CPU
/// time.
const MAX_DIALS: usize = 128;

/// Above this timer lag, dials are throttled further. Otherwise the lagging nodes get suspected, and the
/// resulting gossip costs more than the handshakes.
const LATENESS_THRESHOLD: Duration = Duration::from_millis(20);

/// The dial limit while lagging. Nonzero, so that a slow machine can still boot.
const MAX_DIALS_WHILE_LAGGING: usize = 8;

/// Per-shard state, lent to whichever node is running.
#[derive(Default)]
pub(crate) struct ShardState {
    /// Each node records the time at which it reaches this goal.
    pub(crate) boot_goal: Option<BootGoal>,
    /// Events in order, until they are drained.
    pub(crate) events: Vec<TimedEvent>,
    /// Timer lag. `None` with the stepped clock, which has none.
    pub(crate) lag: Option<Histogram>,
    /// Detects periods in which the shard's thread did not run.
    pub(crate) stall_monitor: StallMonitor,
    /// Buffer for the outgoing packet.
    pub(crate) packet: Vec<u8>,
    /// The running node's unsent packets.
    pub(crate) gso_batch: GsoBatch,
    pub(crate) inbox: ReceiveBuffers,
    /// Indices of nodes waiting to dial, without duplicates.
    pub(crate) dialers: VecDeque<usize>,
    /// Dials in progress, for all nodes together.
    dials: usize,
    /// Maximum number of concurrent dials while the shard's timers are on time.
    pub(crate) dials_max: usize,
    /// Lateness of the last timeout.
    lateness: Duration,
}

impl ShardState {
    pub(crate) fn new(boot_goal: Option<BootGoal>) -> Self {
        Self { boot_goal, lag: Some(Histogram::default()), dials_max: MAX_DIALS, ..Self::default() }
    }

    /// Takes the events, and makes room for about as many again.
    pub(crate) fn take_events(&mut self) -> Vec<TimedEvent> {
        let next = Vec::with_capacity(self.events.len() * 9 / 8);
        std::mem::replace(&mut self.events, next)
    }

    /// Whether another dial may start now.
    pub(crate) fn may_dial(&self) -> bool {
        self.dials < if self.is_late() { MAX_DIALS_WHILE_LAGGING } else { self.dials_max }
    }

    /// Whether the most recent timer fired too late.
    pub(crate) fn is_late(&self) -> bool {
        self.lateness > LATENESS_THRESHOLD
    }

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

    /// Updates the total after one node's pending dials changed from `before` to `now`.
    pub(crate) const fn count_dials(&mut self, before: usize, now: usize) {
        self.dials = self.dials + now - before;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lagging_shard_throttles_dials_without_stopping_them() {
        let mut shard = ShardState::new(None);
        shard.count_dials(0, MAX_DIALS_WHILE_LAGGING);
        assert!(shard.may_dial());

        shard.record_lateness(LATENESS_THRESHOLD + Duration::from_millis(1));
        assert!(!shard.may_dial());
        shard.count_dials(MAX_DIALS_WHILE_LAGGING, MAX_DIALS_WHILE_LAGGING - 1);
        assert!(shard.may_dial(), "some dials are still allowed");
        shard.count_dials(MAX_DIALS_WHILE_LAGGING - 1, MAX_DIALS - 1);
        assert!(!shard.may_dial());

        shard.record_lateness(LATENESS_THRESHOLD);
        assert!(shard.may_dial());
        shard.count_dials(MAX_DIALS - 1, MAX_DIALS);
        assert!(!shard.may_dial());
    }
}
