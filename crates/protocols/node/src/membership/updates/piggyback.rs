//! The membership update queue for peers that are picked uniformly at random.

use std::collections::{BTreeMap, VecDeque};

use rumormill_protocol::NodeId;

use crate::{member_state::MemberState, wire::Update};

/// Queue capacity. When the queue is full, the most transmitted updates are evicted first.
const MAX_WAITING: usize = 4096;

/// Updates to piggyback on outgoing messages (SWIM, DSN 2002, section 4.1).
///
/// Recipients aren't tracked. Instead, each update is transmitted a limited number of times, with priority
/// given to the least transmitted.
#[derive(Debug, Default)]
pub(crate) struct Piggyback {
    /// Updates bucketed by transmit count. New ones join the back of level 0, and transmitted ones move to
    /// the front of the next level.
    levels: Vec<VecDeque<Waiting>>,
    /// Sequence number of each member's current update. Superseded ones are removed from `levels` lazily.
    latest: BTreeMap<NodeId, u32>,
    next_number: u32,
}

#[derive(Clone, Copy, Debug)]
struct Waiting {
    member: NodeId,
    number: u32,
    state: MemberState,
    accuser: Option<NodeId>,
    /// The peer we received the update from, which doesn't need it back.
    from: Option<NodeId>,
}

impl Piggyback {
    /// Queues an update, replacing any older one for the same member.
    pub(crate) fn push(&mut self, update: Update, from: Option<NodeId>) {
        let Update { member, state, accuser, .. } = update;
        if self.latest.len() >= MAX_WAITING && !self.latest.contains_key(&member) {
            self.drop_last();
        }

        let number = self.next_number;
        self.next_number = number.wrapping_add(1);
        self.latest.insert(member, number);
        if self.levels.is_empty() {
            self.levels.push(VecDeque::new());
        }
        self.levels[0].push_back(Waiting { member, number, state, accuser, from });

        // Don't let superseded updates accumulate without bound.
        if self.levels.iter().map(VecDeque::len).sum::<usize>() > 2 * MAX_WAITING {
            let latest = &self.latest;
            for level in &mut self.levels {
                level.retain(|waiting| waiting.is_valid(latest));
            }
        }
    }

    /// Retracts the queued update for `member`.
    pub(crate) fn withdraw(&mut self, member: NodeId) {
        self.latest.remove(&member);
        if self.latest.is_empty() {
            *self = Self::default();
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.latest.is_empty()
    }

    /// Returns up to `updates_max` updates for a message to `to`, retiring each after `limit` transmissions.
    pub(crate) fn take_for(&mut self, to: NodeId, updates_max: usize, limit: usize) -> Vec<Update> {
        if self.is_empty() {
            return Vec::new();
        }

        let mut taken = Vec::with_capacity(updates_max.min(self.latest.len()));
        // Updates taken from the previous level, to be moved into the current one.
        let mut promoted = Vec::new();
        for level in 0.. {
            if level == self.levels.len() {
                if promoted.is_empty() {
                    break;
                }
                self.levels.push(VecDeque::new());
            }

            let removed = self.take_from(level, to, updates_max, &mut taken);
            let waiting = &mut self.levels[level];
            for update in promoted.into_iter().rev() {
                waiting.push_front(update);
            }
            promoted = removed;
            if promoted.is_empty() && taken.len() == updates_max {
                break;
            }
        }

        // Retire the updates that reached the transmit limit.
        for waiting in self.levels.split_off(self.levels.len().min(limit)).into_iter().flatten() {
            if waiting.is_valid(&self.latest) {
                self.latest.remove(&waiting.member);
            }
        }
        if self.latest.is_empty() {
            // Release the allocations.
            *self = Self::default();
        }

        taken
    }

    /// Fills `taken` from one level, and returns the entries it removed.
    fn take_from(
        &mut self,
        level: usize,
        to: NodeId,
        updates_max: usize,
        taken: &mut Vec<Update>,
    ) -> Vec<Waiting> {
        let mut removed = Vec::new();
        let mut skipped = Vec::new();
        let level = &mut self.levels[level];
        while taken.len() < updates_max
            && let Some(waiting) = level.pop_front()
        {
            if !waiting.is_valid(&self.latest) {
                continue;
            }
            if waiting.from == Some(to) {
                skipped.push(waiting);
                continue;
            }
            taken.push(Update { accuser: waiting.accuser, ..Update::new(waiting.member, waiting.state) });
            removed.push(waiting);
        }

        for waiting in skipped.into_iter().rev() {
            level.push_front(waiting);
        }
        removed
    }

    /// Evicts one of the most transmitted updates.
    fn drop_last(&mut self) {
        for level in self.levels.iter_mut().rev() {
            while let Some(waiting) = level.pop_back() {
                if waiting.is_valid(&self.latest) {
                    self.latest.remove(&waiting.member);
                    return;
                }
            }
        }
    }
}

impl Waiting {
    /// Whether no newer update replaced this one.
    fn is_valid(&self, latest: &BTreeMap<NodeId, u32>) -> bool {
        latest.get(&self.member) == Some(&self.number)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn update(member: u32, incarnation: u32) -> Update {
        Update::new(NodeId(member), MemberState::alive(incarnation))
    }

    #[test]
    fn new_updates_go_first_and_retire_at_the_limit() {
        let mut updates = Piggyback::default();
        updates.push(update(1, 2), None);
        assert_eq!(updates.take_for(NodeId(9), 1, 3).len(), 1);
        updates.push(update(2, 2), None);
        assert_eq!(updates.take_for(NodeId(9), 1, 3), [update(2, 2)]);

        let mut sent = 2;
        while !updates.is_empty() {
            sent += updates.take_for(NodeId(9), 10, 3).len();
        }
        assert_eq!(sent, 2 * 3);
    }

    #[test]
    fn a_newer_update_replaces_an_older_one_and_does_not_return_to_its_sender() {
        let mut updates = Piggyback::default();
        updates.push(update(1, 1), None);
        updates.push(update(1, 2), Some(NodeId(5)));
        assert!(updates.take_for(NodeId(5), 10, 3).is_empty());
        assert_eq!(updates.take_for(NodeId(6), 10, 3), [update(1, 2)]);
    }

    #[test]
    fn waiting_updates_are_bounded() {
        let mut updates = Piggyback::default();
        for time in 1..4 {
            (0..2 * MAX_WAITING as u32).for_each(|member| updates.push(update(member, time), None));
            (0..5).for_each(|_| updates.push(update(7, time), None));
            assert_eq!(updates.latest.len(), MAX_WAITING);
            assert!(updates.levels.iter().map(VecDeque::len).sum::<usize>() <= 2 * MAX_WAITING);
        }
    }

    /// Reference model of [`Piggyback`]: a list, stably sorted by transmit count.
    #[derive(Default)]
    struct Sorted(Vec<(Update, Option<NodeId>, usize)>);

    impl Sorted {
        fn push(&mut self, update: Update, from: Option<NodeId>) {
            self.0.retain(|(known, ..)| known.member != update.member);
            self.0.push((update, from, 0));
        }

        fn take_for(&mut self, to: NodeId, updates_max: usize, limit: usize) -> Vec<Update> {
            self.0.sort_by_key(|(.., sent)| *sent);
            let mut taken = Vec::new();
            for (update, _, sent) in
                self.0.iter_mut().filter(|(_, from, _)| *from != Some(to)).take(updates_max)
            {
                *sent += 1;
                taken.push(*update);
            }

            self.0.retain(|(.., sent)| *sent < limit);
            taken
        }
    }

    proptest! {
        #[test]
        fn queue_order_matches_stable_sort(
            steps in proptest::collection::vec(
                (any::<bool>(), 0u32..12, 0u32..4, 0usize..5, 1usize..6),
                1..200,
            ),
        ) {
            let mut updates = Piggyback::default();
            let mut sorted = Sorted::default();
            for (pushes, member, peer, updates_max, limit) in steps {
                if pushes {
                    let from = (peer > 0).then_some(NodeId(peer));
                    updates.push(update(member, 1), from);
                    sorted.push(update(member, 1), from);
                } else {
                    let expected = sorted.take_for(NodeId(peer), updates_max, limit);
                    prop_assert_eq!(updates.take_for(NodeId(peer), updates_max, limit), expected);
                }
                prop_assert_eq!(updates.is_empty(), sorted.0.is_empty());
            }
        }
    }
}
