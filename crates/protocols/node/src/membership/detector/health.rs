//! Lifeguard (Dadgar, Phillips, Currey, arXiv 1707.00788): a node that receives few acks checks whether it is itself at fault.

use std::time::Duration;

use rumormill_protocol::Time;

use crate::{membership::Membership, node::Context};

/// The greatest local health score (the paper's S).
const SCORE_MAX: u8 = 8;

/// A helper sends a nack if no ack has come after this fraction of the probe's remaining time.
const NACK_TIMEOUT_FRACTION: f64 = 0.8;

/// A node that wakes at least `probe_timeout / LATE_WAKE_DIVISOR` late suspects nobody because of the current probe.
const LATE_WAKE_DIVISOR: u32 = 4;

/// The local health score of a node, from 0 (healthy) to [`SCORE_MAX`] (section 4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Health(u8);

impl Health {
    /// A probe was acknowledged.
    pub(crate) fn improve(&mut self) {
        self.0 = self.0.saturating_sub(1);
    }

    /// There are `signs` that this node is at fault: a failed probe, a silent helper, or a suspicion of this node.
    pub(crate) fn worsen(&mut self, signs: u8) {
        self.0 = self.0.saturating_add(signs).min(SCORE_MAX);
    }

    /// Multiplies a duration of the failure detector by the score plus one.
    pub(crate) fn scale_timeout(self, time: Duration) -> Duration {
        time * (u32::from(self.0) + 1)
    }
}

/// How long a helper waits for an ack. `left` is the rest of the probe's time when the node asks its helpers.
pub(crate) fn nack_timeout(left: Duration) -> Duration {
    left.mul_f64(NACK_TIMEOUT_FRACTION)
}

impl Membership {
    /// Discounts the current probe and extends all suspicions if this node woke up late.
    ///
    /// Such a node was not running, or its machine is overloaded, so the silence of others means nothing.
    /// The health score rises too, so that the node probes less often. Otherwise each late ack would add
    /// to the overload. While the operating system blocks its packets, the node does not probe,
    /// and nothing is corrected here.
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

    /// The operating system sends the blocked packets now. A ping among them gets its full time.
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
    fn health_stays_in_its_bounds_and_multiplies_times_by_the_score_plus_one() {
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
