//! Decides whether an issued write was delivered, undelivered or lost.

use rumormill_protocol::Time;
use rumormill_results::WriteOutcome;

use super::{DeliveryModel, WriteCoverage};
use crate::truth::{GroundTruth, Receiver};

impl WriteCoverage<'_> {
    /// The outcome if the write gets no further after `now`.
    pub(crate) fn outcome(&self, now: Time, truth: &GroundTruth) -> WriteOutcome {
        if self.was_missed_before_outage(now, truth) {
            WriteOutcome::Undelivered
        } else if self.has_died_out() {
            WriteOutcome::Lost
        } else if self.is_missing() && !self.was_dropped_with_writer() {
            WriteOutcome::Undelivered
        } else {
            WriteOutcome::Delivered
        }
    }

    /// Whether the outcome of a finished write depends on the nodes' final versions.
    pub(crate) fn awaits_inspection(&self) -> bool {
        self.counts() && self.writes.are_ordered() && !self.has_died_out()
    }

    /// Whether some node still needs the write, but none is left that could pass it on.
    pub(crate) fn has_died_out(&self) -> bool {
        if self.is_writer_up() {
            return false;
        }
        if self.was_dropped_with_writer() {
            // The protocol discarded it on purpose, which is only a loss if it hadn't reached its receivers yet.
            return !self.has_spread();
        }

        // After a restart of the writer, versions also cover the writes that it had lost.
        let is_stored = self.is_inspected() && self.write.is_active && !self.has_writer_returned();
        let held_until = self.held_until();
        if is_stored || held_until == Receiver::NEVER {
            return false;
        }

        // A node that syncs after the writer's restart may report only the later writes.
        let was_handed_over = self.others().any(|(receiver, received_at)| {
            receiver.up.end > held_until && received_at.is_some_and(|at| at < held_until)
        });
        if self.has_spread() {
            // Its original receivers got it, so only nodes that started later can still need it.
            self.is_retained_at(held_until) && !was_handed_over
        } else {
            // A later write doesn't prove that this one arrived, but nobody needs a value that was overwritten.
            !(was_handed_over && self.was_replaced_by(held_until))
        }
    }

    /// Whether nodes are meant to keep the write until this time.
    fn is_retained_at(&self, at: Time) -> bool {
        let leave = self.writes.leaves.get(&self.dot.writer).filter(|_| self.may_expire());
        self.writes.model != DeliveryModel::Broadcast && leave.is_none_or(|leave| at < leave.expires_at)
    }

    fn is_writer_up(&self) -> bool {
        self.writer_down_at == Receiver::NEVER
    }

    fn has_writer_returned(&self) -> bool {
        self.receivers.index(self.dot.writer, self.writer_down_at).is_some()
    }

    /// When the last node that held the write went down, or [`Receiver::NEVER`].
    pub(crate) fn held_until(&self) -> Time {
        self.holders
            .ones()
            .map(|index| self.receivers.all()[index].up.end)
            .fold(self.writer_down_at, Time::max)
    }

    /// Whether the write of a writer that went down reached its receivers, apart from those that went down while it
    /// was on its way.
    fn has_spread(&self) -> bool {
        let held_until = self.held_until();
        let is_left_out = |(index, receiver): (usize, &Receiver)| {
            let has_outlived = receiver.is_still_up() || receiver.up.end > held_until;
            let has_skipped = self.received_at[index].is_some_and(|at| !self.was_replaced_by(at));
            receiver.must_receive(self.scheduled_at)
                && !self.holders.contains(index)
                && (has_outlived || has_skipped)
        };
        !self.holders.is_clear() && !self.counted_receivers().any(is_left_out)
    }

    /// Whether the protocol has discarded the write because its writer went down.
    fn was_dropped_with_writer(&self) -> bool {
        if self.is_writer_up() {
            return false;
        }
        let is_stored_nowhere = self.is_inspected() && !self.write.is_active;
        self.writes.expire_on_restart && self.has_writer_returned()
            || is_stored_nowhere && self.held_until() == Receiver::NEVER
    }

    /// Whether the final versions of the nodes show which of them got the write.
    fn is_inspected(&self) -> bool {
        self.writes.is_inspected && !self.may_expire()
    }

    /// Whether a live node lacks the write.
    fn is_missing(&self) -> bool {
        if self.is_inspected() {
            self.write.is_missing
        } else {
            self.live().any(|received_at| received_at.is_none())
        }
    }

    /// Whether an unordered write stopped spreading well before its holders went down, as in a rolling restart. No
    /// live node has it, and its last receivers never got it although they had the time and a healthy link.
    fn was_missed_before_outage(&self, now: Time, truth: &GroundTruth) -> bool {
        if self.writes.are_ordered() || self.live().any(|received_at| received_at.is_some()) {
            return false;
        }

        let Self { dot, scheduled_at, .. } = *self;
        let receivers = || self.others().filter(|(receiver, _)| receiver.must_receive(scheduled_at));
        let last_down_at = receivers().map(|(receiver, _)| receiver.up.end).max().unwrap_or(Time::ZERO);
        let due_at = scheduled_at + truth.deliveries.time_to_spread();
        let had_time = self.held_until().min(last_down_at).min(now) > due_at;

        had_time
            && receivers().any(|(receiver, received_at)| {
                let impaired_at = || truth.faults.last_impaired(dot.writer, receiver.node, now);
                receiver.up.end == last_down_at && received_at.is_none() && impaired_at() < Some(scheduled_at)
            })
    }
}
