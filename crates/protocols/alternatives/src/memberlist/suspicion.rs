//! Lifeguard's dynamic suspicion timeout.

use std::time::Duration;

use rumormill_protocol::{NodeId, Time};

/// How long `defer_dead_when_isolated` may wait, as a multiple of the maximum suspicion timeout.
const ISOLATED_TIMEOUT_MULT: u32 = 3;

/// A suspicion whose timeout shrinks as other nodes confirm it.
#[derive(Debug)]
pub(super) struct Suspicion {
    since: Time,
    /// The first node that suspected the member, and those that confirmed it.
    from: Vec<NodeId>,
    timeouts: Timeouts,
    /// Whether the timeout has expired, after which confirmations no longer reschedule it.
    pub(super) is_expired: bool,
    /// Sequence number of the ping sent for `ping_before_dead`.
    pub(super) last_ping: Option<u32>,
}

/// The suspicion timeout starts at `max` and falls to `min` after `confirmations` confirmations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Timeouts {
    pub(super) min: Duration,
    pub(super) max: Duration,
    pub(super) confirmations: usize,
}

impl Timeouts {
    /// `min` is `suspicion_mult` · max(1, log10 n) · `probe_interval`, and `max` is `max_mult` times
    /// that. We expect `suspicion_mult` − 2 confirmations, or none if the cluster is too small to
    /// provide them.
    pub(super) fn new(
        suspicion_mult: usize,
        max_mult: usize,
        probe_interval: Duration,
        nodes: usize,
    ) -> Self {
        let scale = (nodes.max(1) as f64).log10().max(1.0);
        // memberlist rounds the scale down to thousandths.
        let thousandths = (suspicion_mult as f64 * (scale * 1_000.0).floor()) as u32;
        let min = probe_interval * thousandths / 1_000;
        let wanted = suspicion_mult.saturating_sub(2);
        let confirmations = if nodes < wanted + 2 { 0 } else { wanted };
        Self { min, max: min * max_mult as u32, confirmations }
    }

    pub(super) fn shorter_by(self, time: Duration) -> Self {
        Self { min: self.min.saturating_sub(time), max: self.max.saturating_sub(time), ..self }
    }

    fn timeout_after(&self, confirmed: usize) -> Duration {
        if self.confirmations == 0 {
            return self.min;
        }
        let fraction = (confirmed as f64 + 1.0).ln() / (self.confirmations as f64 + 1.0).ln();
        let seconds = self.max.as_secs_f64() - fraction * (self.max.as_secs_f64() - self.min.as_secs_f64());
        Duration::from_millis((seconds * 1_000.0).floor() as u64).max(self.min)
    }
}

impl Suspicion {
    pub(super) fn new(now: Time, from: NodeId, timeouts: Timeouts) -> Self {
        Self { since: now, from: vec![from], timeouts, is_expired: false, last_ping: None }
    }

    /// Records a confirmation from `from`, and returns whether it counted.
    pub(super) fn confirm(&mut self, from: NodeId) -> bool {
        let is_new = self.from.len() <= self.timeouts.confirmations && !self.from.contains(&from);
        if is_new {
            self.from.push(from);
        }
        is_new
    }

    /// The time at which the member is declared dead.
    pub(super) fn deadline(&self) -> Time {
        self.since + self.timeouts.timeout_after(self.from.len() - 1)
    }

    /// The latest that an isolated node declares the suspect dead.
    pub(super) fn isolated_deadline(&self) -> Time {
        self.since + ISOLATED_TIMEOUT_MULT * self.timeouts.max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// The expected values follow from the formula in the Lifeguard paper for k = 3. With c
    /// confirmations, the timeout is 1 − ln(c + 1) / ln(4) of the way from `min` to `max`.
    #[test]
    fn confirmations_shorten_a_suspicion_by_their_logarithm() {
        let timeouts = Timeouts { min: 2 * SECOND, max: 30 * SECOND, confirmations: 3 };
        let mut suspicion = Suspicion::new(Time::ZERO, NodeId(0), timeouts);
        let mut ends = vec![suspicion.deadline().seconds()];
        assert!(!suspicion.confirm(NodeId(0)), "the accuser can't confirm its own suspicion");
        for from in 1..=3 {
            assert!(suspicion.confirm(NodeId(from)));
            assert!(!suspicion.confirm(NodeId(from)));
            ends.push(suspicion.deadline().seconds());
        }
        assert!(!suspicion.confirm(NodeId(4)), "already fully confirmed");
        assert_eq!(ends, [30.0, 16.0, 7.81, 2.0]);
    }

    #[test]
    fn timeouts_grow_with_the_logarithm_of_the_cluster() {
        let timeouts = |nodes| Timeouts::new(4, 6, SECOND, nodes);
        assert_eq!(timeouts(3), Timeouts { min: 4 * SECOND, max: 24 * SECOND, confirmations: 0 });
        assert_eq!(timeouts(100), Timeouts { min: 8 * SECOND, max: 48 * SECOND, confirmations: 2 });
        assert_eq!(timeouts(1_000).min, 12 * SECOND);
    }
}
