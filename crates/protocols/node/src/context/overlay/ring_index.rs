//! A sorted index of ring positions, shared by the nodes in a process.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use rumormill_protocol::{NodeId, Time};

use super::rings::{NeighborSearch, RingNeighbors, Rings};
use crate::context::members::Members;

/// Number of time spans with a cached ring index. A few suffice because node clocks are close together.
const MAX_SPANS: usize = 4;

/// The indexes of the latest time spans, by their start.
#[derive(Debug, Default)]
pub(crate) struct RingIndexes(Mutex<BTreeMap<Time, Arc<RingIndex>>>);

impl RingIndexes {
    /// The index of an initial member list of this length, for the time span that contains `now`.
    pub(super) fn get(&self, rings: &Rings, initial_count: usize, now: Time) -> Arc<RingIndex> {
        let begin = rings.span_of(now);
        let mut indexes = self.0.lock();
        match indexes.get(&begin) {
            Some(known) if known.matches(rings, initial_count) => return Arc::clone(known),
            Some(_) => return Arc::new(RingIndex::new(rings.clone(), initial_count, begin)),
            None => {}
        }

        let new_index = Arc::new(RingIndex::new(rings.clone(), initial_count, begin));
        indexes.insert(begin, Arc::clone(&new_index));
        if indexes.len() > MAX_SPANS {
            indexes.pop_first();
        }
        new_index
    }
}

/// The sorted ring positions of all initial members during a short time span.
///
/// Finds neighbors by binary search, whereas [`Rings::search`] scans every member.
#[derive(Debug)]
pub(crate) struct RingIndex {
    rings: Rings,
    initial_count: usize,
    by_ring: Vec<Ring>,
}

#[derive(Debug)]
struct Ring {
    /// Each member's position at the start of the span, sorted.
    positions: Vec<(u64, NodeId)>,
    /// The members that move during the span, and the time of their first move, sorted by member.
    movers: Vec<(NodeId, Time)>,
}

impl RingIndex {
    /// Sorts the members for the span that begins at `begin`.
    pub(crate) fn new(rings: Rings, initial_count: usize, begin: Time) -> Self {
        let end = Time(begin.nanos().saturating_add(rings.span_ns()));
        let members = (0..initial_count as u32).map(NodeId);

        let mut by_ring = Vec::with_capacity(rings.count());
        for ring in 0..rings.count() {
            let positions = members.clone().map(|member| (rings.position(member, ring, begin), member));
            let mut positions: Vec<_> = positions.collect();
            positions.sort_unstable();
            let moves = members.clone().map(|member| (member, rings.next_move(member, ring, begin)));
            by_ring.push(Ring { positions, movers: moves.filter(|(_, at)| *at < end).collect() });
        }
        Self { rings, initial_count, by_ring }
    }

    pub(crate) fn matches(&self, rings: &Rings, initial_count: usize) -> bool {
        self.rings == *rings && self.initial_count == initial_count
    }

    /// The neighbors of `node` on every ring at a time within the span.
    pub(crate) fn ring_neighbors(&self, node: NodeId, members: &Members, now: Time) -> Vec<RingNeighbors> {
        let is_other = |member: NodeId| member != node && members.state(member).is_member();
        // The index does not contain members outside the initial member list.
        let beyond = NodeId(self.initial_count as u32);
        let outside: Vec<NodeId> =
            members.known_from(beyond).map(|(member, _)| member).filter(|member| is_other(*member)).collect();

        let mut ring_neighbors = Vec::with_capacity(self.by_ring.len());
        for (number, ring) in self.by_ring.iter().enumerate() {
            let mine = self.rings.position(node, number, now);
            let mut search = NeighborSearch::new(mine);

            // Find the nearest member in each direction whose indexed position is still current.
            let is_in_place =
                |(_, member): &&(u64, NodeId)| is_other(*member) && !ring.has_moved(*member, now);
            let (before, after) =
                ring.positions.split_at(ring.positions.partition_point(|(position, _)| *position < mine));
            let up = after.iter().chain(before).find(is_in_place);
            let down = before.iter().rev().chain(after.iter().rev()).find(is_in_place);
            for &(position, member) in up.into_iter().chain(down) {
                search.consider(position, member);
            }

            // All other members need their positions computed.
            let moved = ring.movers.iter().filter(|(_, at)| *at <= now).map(|(member, _)| *member);
            for member in moved.filter(|member| is_other(*member)).chain(outside.iter().copied()) {
                search.consider(self.rings.position(member, number, now), member);
            }
            ring_neighbors.extend(search.ring_neighbors());
        }

        ring_neighbors
    }
}

impl Ring {
    fn has_moved(&self, member: NodeId, now: Time) -> bool {
        let mover = self.movers.binary_search_by_key(&member, |(mover, _)| *mover);
        mover.is_ok_and(|index| self.movers[index].1 <= now)
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use proptest::prelude::*;
    use rumormill_protocol::{Contact, Status, WarmBoot};

    use super::*;
    use crate::{member_state::MemberState, store::WarmBootState};

    proptest! {
        #[test]
        fn the_index_finds_the_same_neighbors_as_the_full_search(
            initial_count in 0u32..120,
            reported in proptest::collection::vec((0u32..140, 0u32..4), 0..60),
            rotate_ms in 1u64..100_000,
            neighbors in 2usize..10,
            times in proptest::collection::vec(0u64..1_000_000_000_000_000, 1..6),
        ) {
            let address = ([127, 0, 0, 1], 1).into();
            let contacts = (0..initial_count).map(|number| Contact { id: NodeId(number), address }).collect();
            let warm = Arc::new(WarmBoot::new(contacts, Vec::new()));
            let mut membership = Members::new(true);
            membership.load(Arc::new(WarmBootState::new(&warm)));
            for (member, status) in reported {
                let status = [Status::Alive, Status::Suspect, Status::Dead, Status::Left][status as usize];
                membership.merge(NodeId(member), MemberState::alive(2).with(status));
            }

            let rings = Rings::new(neighbors, Duration::from_millis(rotate_ms));
            // The edge cases are at the exact times when members move.
            let moves = times.iter().map(|&at| rings.next_move(NodeId(at as u32 % 140), 0, Time(at)));
            for now in moves.chain(times.iter().copied().map(Time)) {
                let index = RingIndex::new(rings.clone(), initial_count as usize, rings.span_of(now));
                for node in (0..140).map(NodeId) {
                    let full = rings.search(node, membership.iter(), now);
                    prop_assert_eq!(index.ring_neighbors(node, &membership, now), full);
                }
            }
        }
    }
}
