//! Local health awareness from Lifeguard (Dadgar, Phillips and Currey, arXiv 1707.00788).
//!
//! A node that misses many acks may itself be the problem, so it backs off.

use std::time::Duration;

use rumormill_protocol::Time;

use crate::{context::Context, membership::Membership};

/// Maximum local health score (S in the paper).
const MAX_SCORE: u8 = 8;

/// Fraction of the probe's remaining time after which an indirect prober sends a nack.
const NACK_TIMEOUT_FRACTION: f64 = 0.8;

/// Waking up at least `probe_timeout / LATE_WAKE_DIVISOR` late invalidates the current probe.
const LATE_WAKE_DIVISOR: u32 = 4;

/// The local health score of a node, from 0 (healthy) to [`MAX_SCORE`] (section 4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Health(u8);

impl Health {
    /// Records a successful probe.
    pub(crate) fn improve(&mut self) {
        self.0 = self.0.saturating_sub(1);
    }

    /// Raises the score by one for each sign of local trouble: a failed probe, a missed nack or a suspicion
    /// against this node.
    pub(crate) fn worsen(&mut self, signs: u8) {
        self.0 = self.0.saturating_add(signs).min(MAX_SCORE);
    }

    /// Multiplies a timeout or interval by the score plus one.
    pub(crate) fn scale_timeout(self, time: Duration) -> Duration {
        time * (u32::from(self.0) + 1)
    }
}

/// How long an indirect prober waits for an ack, given the time `left` in the probe when it was requested.
pub(crate) fn nack_timeout(left: Duration) -> Duration {
    left.mul_f64(NACK_TIMEOUT_FRACTION)
}

impl Membership {
    /// Invalidates the current probe and extends all suspicions if we woke up late.
    ///
    /// We were suspended or overloaded, so other members' silence means nothing. The health score rises too,
    /// because probing at the full rate would add to the overload. Does nothing while probing is stalled on a
    /// blocked socket.
    pub(crate) fn compensate_late_wake(&mut self, cx: &Context, planned: Option<Time>) {
        if !cx.stall.may_probe() || !cx.config.lifeguard.probe {
            return;
        }

        let late = planned.map_or(Duration::ZERO, |planned| cx.now.since(planned.max(self.woke_late_at)));
        if late >= cx.config.probe_timeout / LATE_WAKE_DIVISOR {
            self.woke_late_at = cx.now;
            self.prober.invalidate_probe();
            self.suspicions.postpone(cx.now, late);
            self.health.worsen(1);
        }
    }

    /// Restarts the probe timeout when the socket unblocks, since the ping is only being sent now.
    pub(crate) fn resume_probe(&mut self, cx: &Context) {
        if !cx.stall.may_probe() {
            self.prober.restart_timeout(cx.now, self.health.scale_timeout(cx.config.probe_timeout));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn score_is_bounded_and_scales_timeouts() {
        let second = Duration::from_secs(1);
        let mut health = Health::default();
        health.improve();
        assert_eq!(health.scale_timeout(second), second);
        health.worsen(4);
        health.improve();
        assert_eq!(health.scale_timeout(second), 4 * second);
        health.worsen(200);
        assert_eq!(health.scale_timeout(second), 9 * second);
    }
}
