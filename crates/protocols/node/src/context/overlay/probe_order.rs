//! Selection of probe targets and gossip peers from the whole membership.

use rand::{RngExt, seq::SliceRandom};
use rumormill_protocol::{NodeId, Random};

use crate::context::members::Members;

/// Rejection sampling attempts per member, enough if at least a quarter of the IDs belong to live members.
const TRIES: usize = 32;

/// Round-robin probe order, reshuffled every round so that no member goes unprobed for more than two rounds
/// (SWIM, DSN 2002, section 4.3).
///
/// Uses an affine permutation of the node IDs, because a shuffled list would cost 4 bytes per member.
#[derive(Debug, Default)]
pub(crate) struct ProbeOrder {
    /// The size of the member table. A change starts a new round.
    length: u64,
    step: u64,
    index: u64,
    visited: u64,
}

impl ProbeOrder {
    /// The next member to probe. `None` if there is no other member.
    pub(crate) fn next_target(
        &mut self,
        me: NodeId,
        members: &Members,
        random: &mut Random,
    ) -> Option<NodeId> {
        let length = u64::from(members.id_limit());
        // The rest of this round, and at most one more round.
        for _ in 0..2 * length {
            if self.length != length || self.visited == length {
                self.begin(length, random);
            }

            let member = NodeId(u32::try_from(self.index).ok()?);
            self.index = (self.index + self.step) % length;
            self.visited += 1;
            if member != me && members.state(member).is_member() {
                return Some(member);
            }
        }

        None
    }

    /// Returns what [`Self::next_target`] will return next, unless that starts a new round.
    pub(crate) fn peek_target(&self, me: NodeId, members: &Members) -> Option<NodeId> {
        if self.length != u64::from(members.id_limit()) {
            return None;
        }

        let left = self.length - self.visited;
        let numbers = (0..left).map(|steps| (self.index + steps * self.step) % self.length);
        let mut ahead = numbers.filter_map(|number| u32::try_from(number).ok()).map(NodeId);
        ahead.find(|&member| member != me && members.state(member).is_member())
    }

    fn begin(&mut self, length: u64, random: &mut Random) {
        let step = loop {
            let step = random.random_range(1..=length);
            if gcd(step, length) == 1 {
                break step;
            }
        };
        *self = Self { length, step, index: random.random_range(0..length), visited: 0 };
    }
}

/// Samples up to `count` distinct members other than `me`, uniformly at random.
pub(crate) fn random_members(
    me: NodeId,
    members: &Members,
    count: usize,
    random: &mut Random,
) -> Vec<NodeId> {
    let numbers = members.id_limit();
    let mut drawn = Vec::with_capacity(count);
    for _ in 0..TRIES * count {
        if drawn.len() == count || numbers == 0 {
            break;
        }
        let member = NodeId(random.random_range(0..numbers));
        if member != me && members.state(member).is_member() && !drawn.contains(&member) {
            drawn.push(member);
        }
    }

    if drawn.len() < count {
        // Fall back to a scan: most IDs belong to departed nodes, or the cluster is too small.
        let mut others: Vec<NodeId> =
            members.iter().filter(|member| *member != me && !drawn.contains(member)).collect();
        others.shuffle(random);
        drawn.extend(others.into_iter().take(count - drawn.len()));
    }

    drawn
}

const fn gcd(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rumormill_protocol::{Status, seeded_rng};

    use super::*;
    use crate::member_state::MemberState;

    fn members(count: u32) -> Members {
        let mut members = Members::new(false);
        for member in (0..count).map(NodeId) {
            members.merge(member, MemberState::alive(1));
        }
        members
    }

    #[test]
    fn a_round_visits_every_other_member_once() {
        for count in [2, 3, 10, 97, 100] {
            let mut members = members(count);
            let dead = NodeId(count / 2);
            members.merge(dead, MemberState::alive(1).with(Status::Dead));
            let mut order = ProbeOrder::default();
            let mut random = seeded_rng(u64::from(count));
            let me = NodeId(0);
            let others = count as usize - if dead == me { 1 } else { 2 };

            for _ in 0..5 {
                let round: BTreeSet<NodeId> =
                    (0..others).filter_map(|_| order.next_target(me, &members, &mut random)).collect();
                assert_eq!(round.len(), others, "of {count}");
                assert!(!round.contains(&me));
                assert!(!round.contains(&dead));
            }
        }
    }

    #[test]
    fn peek_matches_next_target() {
        let mut members = members(97);
        let mut order = ProbeOrder::default();
        let mut random = seeded_rng(5);
        let mut predicted = 0;
        let me = NodeId(0);
        assert_eq!(order.peek_target(me, &members), None, "the first round has not begun");

        for stop in 0..1_000 {
            members.merge(NodeId(1 + stop % 90), MemberState::alive(1).with(Status::Dead));
            let ahead = order.peek_target(me, &members);
            let next = order.next_target(me, &members, &mut random);
            assert!(ahead.is_none() || ahead == next);
            predicted += usize::from(ahead.is_some());
        }

        // Only the first target of each round is unpredictable, and rounds shrink to six members.
        assert!(predicted > 800, "{predicted}");
    }

    #[test]
    fn lone_member_has_no_targets() {
        let mut order = ProbeOrder::default();
        let mut random = seeded_rng(1);
        assert_eq!(order.next_target(NodeId(0), &members(0), &mut random), None);
        assert_eq!(order.next_target(NodeId(0), &members(1), &mut random), None);
        assert!(random_members(NodeId(0), &members(1), 3, &mut random).is_empty());
    }

    #[test]
    fn random_members_are_found_among_many_that_left() {
        let mut members = members(10_000);
        let mut random = seeded_rng(3);
        for member in (4..10_000).map(NodeId) {
            members.merge(member, MemberState::alive(1).with(Status::Left));
        }
        let mut drawn = random_members(NodeId(0), &members, 3, &mut random);
        drawn.sort_unstable();
        assert_eq!(drawn, [1, 2, 3].map(NodeId));
    }

    #[test]
    fn random_members_are_uniform() {
        let members = members(11);
        let mut random = seeded_rng(3);
        let mut drawn = [0u32; 11];
        for _ in 0..10_000 {
            for member in random_members(NodeId(4), &members, 3, &mut random) {
                drawn[member.index()] += 1;
            }
        }

        assert_eq!(drawn[4], 0);
        // 3,000 each. Six standard deviations are 275.
        let others = drawn.iter().enumerate().filter(|(number, _)| *number != 4);
        assert!(others.clone().all(|(_, count)| count.abs_diff(3_000) < 275), "{drawn:?}");
    }
}
