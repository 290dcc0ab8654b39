//! The membership update queue for sticky peers (long-lived overlay neighbors).

use std::num::NonZeroU16;

use rumormill_protocol::{NodeId, NodeMap, Status};

use crate::{context::LinkSet, member_state::MemberState, wire::Update};

/// Queue capacity. When the queue is full, a new update evicts the most recently queued one.
const MAX_WAITING: usize = 4096;

/// Updates to be sent once on every connection other than the one they arrived on.
#[derive(Debug, Default)]
pub(crate) struct LinkQueue {
    /// Oldest first. A removed update leaves a gap, until the list would have to grow.
    waiting: Vec<Waiting>,
    /// Each member's position in `waiting`, counting from 1.
    positions: NodeMap<NonZeroU16>,
}

#[derive(Clone, Copy, Debug)]
struct Waiting {
    member: NodeId,
    /// Unknown for a gap.
    state: MemberState,
    /// The connections over which the update was sent or received.
    sent: LinkSet,
}

impl Waiting {
    fn is_gap(&self) -> bool {
        self.state == MemberState::UNKNOWN
    }
}

impl LinkQueue {
    /// Queues an update that arrived on `source`, replacing any older one for the same member.
    pub(crate) fn push(&mut self, update: Update, source: LinkSet) {
        let Update { member, state, accuser, .. } = update;
        // Only a suspicion has a use for its accuser.
        debug_assert!(
            accuser.is_none() || state.status() != Status::Suspect,
            "sticky peers don't flood accusers"
        );
        self.withdraw(member);
        while self.positions.len() >= MAX_WAITING
            && let Some(dropped) = self.waiting.pop()
        {
            if !dropped.is_gap() {
                self.positions.remove(dropped.member);
            }
        }

        if self.waiting.len() == self.waiting.capacity() {
            if self.waiting.len() > self.positions.len() {
                self.retain(|_| true);
            }
            self.waiting.reserve_exact(4 + self.waiting.len() / 4);
        }
        self.positions.insert(member, position(self.waiting.len()));
        self.waiting.push(Waiting { member, state, sent: source });
    }

    /// Retracts the queued update for `member`.
    pub(crate) fn withdraw(&mut self, member: NodeId) {
        if let Some(position) = self.positions.remove(member) {
            self.waiting[usize::from(position.get()) - 1].state = MemberState::UNKNOWN;
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    /// Records that a duplicate arrived on `links`, which therefore don't need the update.
    #[inline]
    pub(crate) fn record_duplicate(&mut self, member: NodeId, state: MemberState, links: LinkSet) {
        let Some(position) = self.positions.get(member) else { return };
        let waiting = &mut self.waiting[usize::from(position.get()) - 1];
        if waiting.state == state {
            waiting.sent |= links;
        }
    }

    /// Returns the updates not yet sent on `link`, oldest first, and marks them as sent.
    pub(crate) fn take_for(&mut self, link: LinkSet) -> impl Iterator<Item = Update> {
        let unsent =
            self.waiting.iter_mut().filter(move |waiting| waiting.sent & link == 0 && !waiting.is_gap());
        unsent.map(move |waiting| {
            waiting.sent |= link;
            Update::new(waiting.member, waiting.state)
        })
    }

    /// Drops the updates that have been sent on all of `links`, unless that set is empty.
    pub(crate) fn drop_sent(&mut self, links: LinkSet) {
        let is_sent = |waiting: &Waiting| links & !waiting.sent == 0;
        if links == 0 || !self.waiting.iter().any(is_sent) {
            return;
        }

        if self.waiting.iter().all(is_sent) {
            // Release the allocations.
            *self = Self::default();
        } else {
            self.retain(|waiting| !is_sent(waiting));
            self.waiting.shrink_to(2 * self.waiting.len());
        }
    }

    /// Drops the other updates, and closes all gaps.
    fn retain(&mut self, keep: impl Fn(&Waiting) -> bool) {
        let mut kept = 0;
        self.waiting.retain(|waiting| {
            let is_kept = !waiting.is_gap() && keep(waiting);
            if is_kept {
                self.positions.insert(waiting.member, position(kept));
                kept += 1;
            } else if !waiting.is_gap() {
                self.positions.remove(waiting.member);
            }
            is_kept
        });
    }

    /// Clears a closed connection's bit, so that the next connection to use it receives every update.
    pub(crate) fn forget(&mut self, link: LinkSet) {
        for waiting in &mut self.waiting {
            waiting.sent &= !link;
        }
    }
}

const fn position(index: usize) -> NonZeroU16 {
    NonZeroU16::MIN.saturating_add(index as u16)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update(member: u32, incarnation: u32) -> Update {
        Update::new(NodeId(member), MemberState::alive(incarnation))
    }

    #[test]
    fn each_update_goes_over_each_connection_once_and_not_back_to_its_source() {
        let mut queue = LinkQueue::default();
        queue.push(update(1, 1), 0b01);
        queue.push(update(2, 1), 0);
        queue.record_duplicate(NodeId(2), MemberState::alive(9), 0b10);
        assert_eq!(queue.take_for(0b10).next(), Some(update(1, 1)), "the oldest first");
        assert_eq!(Vec::from_iter(queue.take_for(0b10)), [update(2, 1)]);

        queue.drop_sent(0b11);
        assert_eq!(queue.waiting.len(), 1, "fully sent updates are dropped");
        queue.record_duplicate(NodeId(2), MemberState::alive(1), 0b01);
        assert_eq!(queue.take_for(0b01).next(), None);

        queue.forget(0b10);
        assert_eq!(
            Vec::from_iter(queue.take_for(0b10)),
            [update(2, 1)],
            "a new connection has not received it"
        );
        queue.drop_sent(0b01);
        assert!(queue.is_empty());
    }

    #[test]
    fn the_queue_is_bounded() {
        let mut queue = LinkQueue::default();
        for member in 0..2 * MAX_WAITING as u32 {
            queue.push(update(member, 1), 0);
        }
        assert_eq!(queue.waiting.len(), MAX_WAITING);
    }
}
