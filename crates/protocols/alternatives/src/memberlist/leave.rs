//! The graceful leave sequence.

use std::time::Duration;

use rumormill_protocol::Time;

use super::{
    Memberlist, NodeLifecycle,
    wire::{Accusation, MemberlistMessage},
};

/// How long to wait for a leave broadcast to drain from the queue (`BroadcastTimeout`).
const BROADCAST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a Serf agent keeps responding after broadcasting its leave (`LeavePropagateDelay`).
const PROPAGATE_DELAY: Duration = Duration::from_secs(1);

/// Upper bound on the duration of a leave.
pub(super) fn max_duration(has_serf: bool) -> Duration {
    if has_serf { 2 * BROADCAST_TIMEOUT + PROPAGATE_DELAY } else { BROADCAST_TIMEOUT }
}

/// The progress of a leaving node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Leaving {
    step: LeaveStep,
    /// The deadline of the current step.
    pub(super) until: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaveStep {
    /// Serf's leave intent is being gossiped.
    BroadcastingIntent,
    /// memberlist's `Dead` message about the node itself is being gossiped.
    BroadcastingLeave,
    /// The node keeps responding while the message spreads.
    Lingering,
}

impl Memberlist {
    pub(super) fn leave(&mut self, now: Time) {
        if !self.config.serf {
            self.announce_leave(now);
            return;
        }

        self.enter(LeaveStep::BroadcastingIntent, now + BROADCAST_TIMEOUT);
        let time = self.serf.clock;
        let node = self.start.me;
        self.handle_leave(now, time, node);
        self.serf.rebroadcast_intent(MemberlistMessage::Leave { time, node }, self.encoding());
    }

    fn announce_leave(&mut self, now: Time) {
        self.enter(LeaveStep::BroadcastingLeave, now + BROADCAST_TIMEOUT);
        let me = self.start.me;
        let incarnation = self.member(me).incarnation();
        self.declare_dead(now, Accusation { incarnation, node: me, from: me });
    }

    const fn enter(&mut self, step: LeaveStep, until: Time) {
        self.lifecycle = NodeLifecycle::Leaving(Leaving { step, until });
    }

    /// Advances to the next step once the current broadcast has drained or timed out.
    pub(super) fn continue_leaving(&mut self, now: Time) {
        let NodeLifecycle::Leaving(Leaving { step, until }) = self.lifecycle else { return };
        let me = self.start.me;
        let is_announced = match step {
            LeaveStep::BroadcastingIntent => !self.serf.intents.announces_leave(me),
            LeaveStep::BroadcastingLeave => !self.broadcasts.announces_leave(me),
            LeaveStep::Lingering => false,
        };
        if !is_announced && until > now {
            return;
        }

        match step {
            LeaveStep::BroadcastingIntent => self.announce_leave(now),
            LeaveStep::BroadcastingLeave if self.config.serf => {
                self.enter(LeaveStep::Lingering, now + PROPAGATE_DELAY);
            }
            LeaveStep::BroadcastingLeave | LeaveStep::Lingering => self.lifecycle = NodeLifecycle::Left,
        }
    }
}
