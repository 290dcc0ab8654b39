//! The membership update queue for sticky peers (long-lived overlay neighbors).

use rumormill_protocol::NodeId;

use crate::{membership::MemberState, node::LinkSet, wire::Update};

/// Queue capacity. When the queue is full, a new update evicts the most recently queued one.
const MAX_WAITING: usize = 4096;

/// Updates to be sent once on every connection other than the one they arrived on.
///
/// Stored as parallel vectors to keep searches cache-friendly.
#[derive(Debug, Default)]
pub(crate) struct LinkQueue {
    /// Oldest first.
    waiting: Vec<Waiting>,
    /// Sequence number of each update in `waiting`.
    numbers: Vec<u32>,
    /// The connections over which each waiting update was sent or received.
    sent: Vec<LinkSet>,
    /// The waiting updates by member, in ascending order.
    by_member: Vec<Latest>,
    next_number: u32,
}

#[derive(Clone, Copy, Debug)]
struct Waiting {
    member: NodeId,
    state: MemberState,
    accuser: Option<NodeId>,
}

#[derive(Clone, Copy, Debug)]
struct Latest {
    member: NodeId,
    state: MemberState,
    number: u32,
}

impl LinkQueue {
    /// Queues an update that arrived on `source`, replacing any older one for the same member.
    pub(crate) fn push(&mut self, update: Update, source: LinkSet) {
        let Update { member, state, accuser, .. } = update;
        if !self.remove(member)
            && self.waiting.len() >= MAX_WAITING
            && let Some(dropped) = self.waiting.pop()
        {
            self.numbers.pop();
            self.sent.pop();
            self.forget_members(&mut [dropped.member]);
        }

        if self.waiting.is_empty() {
            self.next_number = 0;
        }
        let latest = Latest { member, state, number: self.next_number };
        self.next_number += 1;
        match self.index(member) {
            Ok(index) => self.by_member[index] = latest,
            Err(index) => self.by_member.insert(index, latest),
        }

        self.waiting.push(Waiting { member, state, accuser });
        self.numbers.push(latest.number);
        self.sent.push(source);
    }

    /// Removes the update of a member from the queue. Returns whether there was one.
    fn remove(&mut self, member: NodeId) -> bool {
        let slot = self.index(member).ok().and_then(|index| self.position(self.by_member[index].number));
        if let Some(slot) = slot {
            self.waiting.remove(slot);
            self.numbers.remove(slot);
            self.sent.remove(slot);
        }
        slot.is_some()
    }

    /// Retracts the queued update for `member`.
    pub(crate) fn withdraw(&mut self, member: NodeId) {
        if self.remove(member) {
            self.forget_members(&mut [member]);
        }
    }

    fn index(&self, member: NodeId) -> Result<usize, usize> {
        self.by_member.binary_search_by_key(&member, |latest| latest.member)
    }

    fn position(&self, number: u32) -> Option<usize> {
        self.numbers.binary_search(&number).ok()
    }

    fn forget_members(&mut self, members: &mut [NodeId]) {
        members.sort_unstable();
        self.by_member.retain(|latest| members.binary_search(&latest.member).is_err());
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Records that a duplicate arrived on `links`, which therefore don't need the update.
    #[inline]
    pub(crate) fn record_duplicate(&mut self, member: NodeId, state: MemberState, links: LinkSet) {
        let Some(latest) = self.index(member).ok().map(|index| self.by_member[index]) else { return };
        if links != 0
            && latest.state == state
            && let Some(slot) = self.position(latest.number)
        {
            self.sent[slot] |= links;
        }
    }

    /// Returns up to `updates_max` updates not yet sent on `link`, oldest first, and marks them as sent.
    pub(crate) fn take_for(&mut self, link: LinkSet, updates_max: usize) -> Vec<Update> {
        let unsent = self.sent.iter().filter(|sent| **sent & link == 0).count();
        let mut taken = Vec::with_capacity(unsent.min(updates_max));
        let waiting = self.sent.iter_mut().zip(&self.waiting);
        for (sent, waiting) in waiting.filter(|(sent, _)| **sent & link == 0).take(updates_max) {
            *sent |= link;
            taken.push(Update { accuser: waiting.accuser, ..Update::new(waiting.member, waiting.state) });
        }
        taken
    }

    /// Drops the updates that have been sent on all of `links`, unless that set is empty.
    pub(crate) fn drop_sent(&mut self, links: LinkSet) {
        if links == 0 || !self.sent.iter().any(|sent| links & !sent == 0) {
            return;
        }

        let mut kept = 0;
        let mut dropped = Vec::new();
        for slot in 0..self.waiting.len() {
            if links & !self.sent[slot] == 0 {
                dropped.push(self.waiting[slot].member);
            } else {
                self.waiting[kept] = self.waiting[slot];
                self.numbers[kept] = self.numbers[slot];
                self.sent[kept] = self.sent[slot];
                kept += 1;
            }
        }

        if kept == 0 {
            // Release the allocations.
            *self = Self::default();
            return;
        }

        self.waiting.truncate(kept);
        self.numbers.truncate(kept);
        self.sent.truncate(kept);
        self.forget_members(&mut dropped);
    }

    /// Clears a closed connection's bit, so that the next connection to use it receives every update.
    pub(crate) fn forget(&mut self, link: LinkSet) {
        for sent in &mut self.sent {
            *sent &= !link;
        }
    }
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
        assert_eq!(queue.take_for(0b10, 1), [update(1, 1)], "the oldest first");
        assert_eq!(queue.take_for(0b10, 9), [update(2, 1)]);

        queue.drop_sent(0b11);
        assert_eq!(queue.waiting.len(), 1, "fully sent updates are dropped");
        queue.record_duplicate(NodeId(2), MemberState::alive(1), 0b01);
        assert_eq!(queue.take_for(0b01, 9), []);

        queue.forget(0b10);
        assert_eq!(queue.take_for(0b10, 9), [update(2, 1)], "a new connection has not received it");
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
