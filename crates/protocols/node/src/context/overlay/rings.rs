//! The ring overlay that determines each member's neighbors.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{NodeId, Time};

use crate::util::mix2;

/// A move opens two connections for the member, and one that closes the old gap.
const CONNECTIONS_PER_MOVE: u128 = 3;
/// Number of time spans per epoch. Each span has its own ring index.
const SPANS_PER_EPOCH: u64 = 256;

/// K pseudorandom rings over the members, as in Rapid (ATC 2018, section 4.1).
///
/// A member's neighbors are its predecessor and successor on each ring. This makes the overlay symmetric and
/// regular, and lets any node compute any member's neighbors.
///
/// # Rotation
///
/// A member's position on a ring changes with each epoch, and epochs are staggered across members and rings.
/// A move opens three connections: two for the member and one to close the gap it leaves. Members therefore
/// move once every 3 · `rotate_every`, so that each dials one new neighbor per `rotate_every` on average.
///
/// # Zones
///
/// All rings but the first group members by zone, so most of a node's neighbors are in its own zone. The
/// first ring connects the zones by placing three quarters of the members at random.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(crate) struct Rings {
    rings: usize,
    /// The zone of each member, if nodes prefer neighbors in their own.
    zones: Option<Arc<[u8]>>,
    /// Selects one of many overlays with the same properties.
    salt: u64,
    /// How long a member keeps its position on a ring.
    epoch_ns: u64,
    /// The time between a member's moves on consecutive rings.
    stagger_ns: u64,
}

/// A member's neighbors on one ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RingNeighbors {
    pub(crate) predecessor: NodeId,
    pub(crate) successor: NodeId,
}

impl Rings {
    pub(crate) fn new(neighbors: usize, rotate_every: Duration) -> Self {
        let rings = (neighbors / 2).max(1);
        let epoch = rotate_every.as_nanos().saturating_mul(CONNECTIONS_PER_MOVE * rings as u128);
        let epoch_ns = u64::try_from(epoch).unwrap_or(u64::MAX).max(1);
        Self { rings, zones: None, salt: 0, epoch_ns, stagger_ns: epoch_ns / rings as u64 }
    }

    /// Groups the members by zone.
    pub(crate) fn in_zones(self, zones: Option<Arc<[u8]>>) -> Self {
        Self { zones, ..self }
    }

    /// Changes all positions, and the times at which members move.
    pub(crate) fn salted(self, salt: u64) -> Self {
        Self { salt, ..self }
    }

    /// Whether a node has enough neighbors to link to all other members. The rings alone would overlap.
    pub(crate) const fn cover(&self, member_count: usize) -> bool {
        member_count <= 2 * self.rings + 1
    }

    /// The neighbors of `node` on every ring among `members`. Empty if there is no other member.
    #[inline]
    pub(crate) fn search(
        &self,
        node: NodeId,
        members: impl Iterator<Item = NodeId>,
        now: Time,
    ) -> Vec<RingNeighbors> {
        let mut searches: Vec<NeighborSearch> =
            (0..self.rings).map(|ring| NeighborSearch::new(self.position(node, ring, now))).collect();
        for member in members.filter(|member| *member != node) {
            let phase = self.phase(member);
            for (ring, search) in searches.iter_mut().enumerate() {
                search.consider(self.position_at_phase(member, phase, ring, now), member);
            }
        }

        searches.iter().filter_map(NeighborSearch::ring_neighbors).collect()
    }

    /// Whether `newcomer` is nearer to `node` on some ring than the known neighbors.
    pub(crate) fn comes_between(
        &self,
        newcomer: NodeId,
        node: NodeId,
        known: &[RingNeighbors],
        now: Time,
    ) -> bool {
        known.iter().enumerate().any(|(ring, ring_neighbors)| {
            let me = self.position(node, ring, now);
            let new = self.position(newcomer, ring, now).wrapping_sub(me);
            let successor = self.position(ring_neighbors.successor, ring, now).wrapping_sub(me);
            let predecessor = self.position(ring_neighbors.predecessor, ring, now).wrapping_sub(me);
            new <= successor || new >= predecessor
        })
    }

    /// The next time that `member` moves on `ring`.
    pub(crate) fn next_move(&self, member: NodeId, ring: usize, now: Time) -> Time {
        let shifted = self.shifted_time(self.phase(member), ring, now);
        Time(now.nanos().saturating_add(self.epoch_ns - shifted % self.epoch_ns))
    }

    /// How long a member keeps its position on a ring.
    pub(crate) const fn epoch(&self) -> Duration {
        Duration::from_nanos(self.epoch_ns)
    }

    pub(crate) const fn count(&self) -> usize {
        self.rings
    }

    /// The start of the time span that contains `now`. About one member in 256 moves during a span.
    pub(crate) const fn span_of(&self, now: Time) -> Time {
        Time(now.nanos() - now.nanos() % self.span_ns())
    }

    pub(crate) const fn span_ns(&self) -> u64 {
        let span_ns = self.epoch_ns / SPANS_PER_EPOCH;
        if span_ns == 0 { 1 } else { span_ns }
    }

    fn phase(&self, member: NodeId) -> u64 {
        mix2(u64::from(member.0), self.salt) % self.epoch_ns
    }

    /// Offsets `now` per member and ring, so that a member's moves on different rings are evenly spaced.
    fn shifted_time(&self, phase: u64, ring: usize, now: Time) -> u64 {
        let offset = self.stagger_ns.saturating_mul(ring as u64);
        now.nanos().saturating_add(phase).saturating_add(offset)
    }

    pub(crate) fn position(&self, member: NodeId, ring: usize, now: Time) -> u64 {
        self.position_at_phase(member, self.phase(member), ring, now)
    }

    fn position_at_phase(&self, member: NodeId, phase: u64, ring: usize, now: Time) -> u64 {
        let epoch = self.shifted_time(phase, ring, now) / self.epoch_ns;
        let position = mix2(((ring as u64 + 1) << 56) | epoch, u64::from(member.0) ^ self.salt);
        match &self.zones {
            Some(zones) if ring > 0 || position.is_multiple_of(4) => {
                let zone = zones.get(member.index()).copied().unwrap_or_default();
                (u64::from(zone) << 56) | (position >> 8)
            }
            _ => position,
        }
    }
}

/// Finds the member closest to `own_position` in each direction around a ring.
pub(crate) struct NeighborSearch {
    own_position: u64,
    /// A distance and a member. Greater than `farthest` until a member has been considered.
    nearest: (u64, NodeId),
    farthest: (u64, NodeId),
}

impl NeighborSearch {
    pub(crate) const fn new(mine: u64) -> Self {
        Self { own_position: mine, nearest: (u64::MAX, NodeId(u32::MAX)), farthest: (0, NodeId(0)) }
    }

    pub(crate) fn consider(&mut self, position: u64, member: NodeId) {
        let found = (position.wrapping_sub(self.own_position), member);
        if self.nearest.0 < found.0 && found.0 < self.farthest.0 {
            return;
        }

        if found < self.nearest {
            self.nearest = found;
        }
        if found > self.farthest {
            self.farthest = found;
        }
    }

    pub(crate) fn ring_neighbors(&self) -> Option<RingNeighbors> {
        (self.nearest <= self.farthest)
            .then_some(RingNeighbors { predecessor: self.farthest.1, successor: self.nearest.1 })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn members(count: u32) -> impl Iterator<Item = NodeId> + Clone {
        (0..count).map(NodeId)
    }

    #[test]
    fn overlay_is_symmetric_and_every_ring_is_one_cycle() {
        let rings = Rings::new(8, Duration::from_secs(180));
        for now in [0, 77, 1_000_000].map(|seconds| Time(seconds * 1_000_000_000)) {
            let all: Vec<_> = members(200).map(|me| rings.search(me, members(200), now)).collect();
            for (ring, _) in all[0].iter().enumerate() {
                let mut seen = BTreeSet::new();
                let mut at = NodeId(0);
                while seen.insert(at) {
                    let next = all[at.index()][ring].successor;
                    assert_eq!(all[next.index()][ring].predecessor, at);
                    at = next;
                }
                assert_eq!(seen.len(), 200);
            }
        }
    }

    #[test]
    fn most_links_are_zone_local_and_all_zones_are_connected() {
        let zones: Arc<[u8]> = (0..300u32).map(|member| (member % 3) as u8).collect();
        let rings = Rings::new(8, Duration::from_secs(180)).in_zones(Some(Arc::clone(&zones)));
        for now in [0, 77, 1_000_000].map(|seconds| Time(seconds * 1_000_000_000)) {
            let found = members(300).flat_map(|me| {
                rings.search(me, members(300), now).into_iter().map(move |found| [me, found.successor])
            });
            let zones_of = |link: [NodeId; 2]| link.map(|member| zones[member.index()]);
            let across: Vec<_> = found.map(zones_of).filter(|[left, right]| left != right).collect();

            // Two thirds of the links of 225 members on the first ring, and three links of each further ring.
            assert!((120..200).contains(&across.len()), "{}", across.len());
            assert_eq!(across.into_iter().collect::<BTreeSet<_>>().len(), 6, "in both directions");
        }
    }

    #[test]
    fn each_node_dials_one_new_neighbor_per_rotation_time() {
        let rotate = Duration::from_secs(180);
        let rings = Rings::new(8, rotate);
        let edges = |now| -> BTreeSet<(NodeId, NodeId)> {
            members(120)
                .flat_map(|me| {
                    rings
                        .search(me, members(120), now)
                        .into_iter()
                        .map(move |found| (me.min(found.successor), me.max(found.successor)))
                })
                .collect()
        };

        // The steps are small, so that no edge appears and disappears between two of them.
        let mut fresh = 0;
        let mut before = edges(Time::ZERO);
        for step in 1..=540 {
            let after = edges(Time::ZERO + Duration::from_secs(2) * step);
            fresh += after.difference(&before).count();
            before = after;
        }

        let per_node_and_rotation = fresh as f64 / 120.0 / (1080.0 / 180.0);
        assert!((0.9..1.1).contains(&per_node_and_rotation), "{per_node_and_rotation}");
    }

    #[test]
    fn join_affects_only_the_new_neighbors() {
        let rings = Rings::new(8, Duration::from_secs(180));
        let now = Time(5);
        let newcomer = NodeId(99);
        for me in members(99) {
            let before = rings.search(me, members(99), now);
            let after = rings.search(me, members(100), now);
            assert_eq!(before != after, rings.comes_between(newcomer, me, &before, now), "{me}");
        }
    }

    #[test]
    fn ring_positions_are_stable_until_next_move() {
        let rings = Rings::new(4, Duration::from_secs(10));
        for member in members(20) {
            for ring in 0..rings.count() {
                let now = Time(123_456_789_012);
                let moves = rings.next_move(member, ring, now);
                assert_eq!(
                    rings.position(member, ring, now),
                    rings.position(member, ring, Time(moves.nanos() - 1))
                );
                assert_ne!(rings.position(member, ring, now), rings.position(member, ring, moves));
            }
        }
    }
}
