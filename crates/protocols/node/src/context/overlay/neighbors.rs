//! Maintains the neighbor set: which peers to dial, and which one to probe next.

use std::{collections::BTreeSet, time::Duration};

use rand::RngExt;
use rumormill_protocol::{NodeId, Random, Time};

use super::{RingIndexes, Rings, rings::RingNeighbors};
use crate::{
    context::members::Members,
    util::{PeerMap, earliest},
};

/// How long to wait for a neighbor to dial us before we dial it.
const DIAL_GRACE: Duration = Duration::from_secs(10);

/// Maximum delay before probing a new neighbor that we failed to dial.
const MAX_PROBE_GRACE: Duration = Duration::from_secs(30);
/// A pending dial may just be waiting on a busy machine, so we delay the first probe by the ring epoch
/// divided by this. With no bound, dead neighbors would rotate out before they were ever probed.
const PROBE_GRACE_DIVISOR: u32 = 8;

/// Maximum time that probing is deferred after a warm boot. When thousands of nodes start at once, their
/// handshakes saturate the machine, and late acks would cause false suspicions.
const MAX_WARM_BOOT_HOLD: Duration = Duration::from_secs(60);

/// Delay before recomputing neighbors when a non-neighbor connects, as it may have seen a change before us.
const RECOMPUTE_AFTER_CONNECTION: Duration = Duration::from_secs(5);

/// Delay before recomputing neighbors after a membership change. During a mass join, most nodes are only
/// adjacent for a moment.
const RECOMPUTE_AFTER_CHANGE: Duration = Duration::from_secs(1);

/// Minimum interval between such recomputations, once a node has settled. During a mass join each one yields
/// different neighbors, and handshakes are expensive.
const MIN_RECOMPUTE_INTERVAL: Duration = Duration::from_secs(5);

/// How soon a node that has just joined reacts to further joins. The cluster may still be forming, and nodes only
/// learn of each other once they are connected. The delay doubles with each recomputation.
const FIRST_EARLY_DELAY: Duration = Duration::from_millis(150);

/// Up to this size, every join counts as the first. Most members are neighbors anyway, so waiting longer would
/// save few handshakes.
const SMALL_CLUSTER: usize = 16;

/// This node's overlay neighbors and their probe order.
#[derive(Debug, Default)]
pub(crate) struct Neighbors {
    rings: Rings,
    ring_neighbors: Vec<RingNeighbors>,
    /// Whether the cluster was so small that all other members became neighbors.
    is_full_mesh: bool,
    wanted: PeerMap<Neighbor>,
    /// The earliest `dial_at` in `wanted`.
    next_dial: Option<Time>,
    /// Whether every neighbor has connected at least once.
    all_were_up: bool,
    /// When this node next moves on each ring.
    own_moves: Vec<Time>,
    next_recompute: Option<Time>,
    /// How soon a join causes a recomputation, or `None` once the node has settled.
    early_delay: Option<Duration>,
    early_recompute: Option<Time>,
    /// Whether the current neighbors were chosen so soon after a join that they may not have heard of it.
    pub(crate) were_chosen_early: bool,
    last_recompute: Option<Time>,
    /// Probing is deferred until this time, or until all neighbors have connected.
    hold: Option<Time>,
}

#[derive(Clone, Copy, Debug)]
struct Neighbor {
    since: Time,
    /// When to dial if the neighbor hasn't connected by then. `None` once dialed or connected.
    dial_at: Option<Time>,
    was_up: bool,
    /// How long after `since` we start probing even without a connection.
    probe_grace: Duration,
    probed_at: Time,
    /// Random order for neighbors that have been silent equally long.
    tiebreaker: u16,
}

/// The connections to open and to close.
#[derive(Debug, Default)]
pub(crate) struct NeighborChanges {
    /// All new neighbors. This node dials only some of them.
    pub(crate) added: Vec<NodeId>,
    pub(crate) connect: Vec<NodeId>,
    pub(crate) disconnect: Vec<NodeId>,
}

impl Neighbors {
    pub(crate) fn new(rings: Rings) -> Self {
        Self { rings, all_were_up: true, ..Self::default() }
    }

    /// Computes the neighbors from the rings.
    pub(crate) fn recompute(
        &mut self,
        me: NodeId,
        members: &Members,
        indexes: Option<&RingIndexes>,
        now: Time,
        random: &mut Random,
    ) -> NeighborChanges {
        self.last_recompute = Some(now);
        self.were_chosen_early = self.early_recompute.take().is_some();
        self.early_delay =
            self.early_delay.map(|delay| 2 * delay).filter(|delay| *delay < MIN_RECOMPUTE_INTERVAL);

        let moved: Vec<bool> = self.own_moves.iter().map(|moves| *moves <= now).collect();
        self.ring_neighbors = self.ring_neighbors(me, members, indexes, now);
        let successors: BTreeSet<NodeId> = self.ring_neighbors.iter().map(|found| found.successor).collect();
        let predecessors: BTreeSet<NodeId> =
            self.ring_neighbors.iter().map(|found| found.predecessor).collect();
        let wanted = self.choose(me, &self.ring_neighbors, members);
        self.is_full_mesh = self.rings.cover(members.count());

        let mut changes = NeighborChanges::default();
        self.wanted.retain(|peer| {
            let keep = wanted.contains(&peer);
            if !keep {
                changes.disconnect.push(peer);
            }
            keep
        });

        for &peer in &wanted {
            if self.wanted.contains(peer) {
                continue;
            }

            let moved_here = self
                .ring_neighbors
                .iter()
                .zip(&moved)
                .any(|(found, moved)| *moved && (found.predecessor == peer || found.successor == peer));
            // The node that moved dials, and so does the predecessor. If each precedes the other on some
            // ring, or neither does, the lower ID dials.
            let precedes = successors.contains(&peer);
            let dials_first =
                moved_here || if precedes == predecessors.contains(&peer) { me < peer } else { precedes };
            if dials_first {
                changes.connect.push(peer);
            }

            changes.added.push(peer);
            let dial_at = (!dials_first).then_some(now + DIAL_GRACE);
            let neighbor = Neighbor {
                since: now,
                dial_at,
                was_up: false,
                probe_grace: self.rings.epoch() / PROBE_GRACE_DIVISOR,
                probed_at: Time::ZERO,
                tiebreaker: random.random(),
            };
            self.wanted.insert(peer, neighbor);
        }
        self.mark_changed();

        // Recompute as soon as we or one of our neighbors move.
        let rings = &self.rings;
        self.own_moves = (0..rings.count()).map(|ring| rings.next_move(me, ring, now)).collect();
        let next_moves = self.ring_neighbors.iter().enumerate().flat_map(|(ring, found)| {
            [me, found.predecessor, found.successor].map(|member| rings.next_move(member, ring, now))
        });
        self.next_recompute = next_moves.min();

        changes
    }

    /// Returns a member's neighbors on every ring, using the shared index if available.
    fn ring_neighbors(
        &self,
        node: NodeId,
        members: &Members,
        indexes: Option<&RingIndexes>,
        now: Time,
    ) -> Vec<RingNeighbors> {
        match indexes {
            Some(indexes) if members.initial_count() > 0 => {
                indexes.get(&self.rings, members.initial_count(), now).ring_neighbors(node, members, now)
            }
            _ => self.rings.search(node, members.iter(), now),
        }
    }

    /// The neighbors of a member, given those on each ring.
    fn choose(&self, node: NodeId, on_rings: &[RingNeighbors], members: &Members) -> BTreeSet<NodeId> {
        if self.rings.cover(members.count()) {
            return members.iter().filter(|member| *member != node).collect();
        }
        on_rings.iter().flat_map(|found| [found.predecessor, found.successor]).collect()
    }

    /// Whether the loss of a member changes our neighbors, if `member_count` remain.
    pub(crate) fn depend_on(&self, member: NodeId, member_count: usize) -> bool {
        self.contains(member) || self.rings.cover(member_count)
    }

    /// Whether a peer is a neighbor of this node on one of the first `rings` rings.
    pub(crate) fn is_on_first_rings(&self, peer: NodeId, rings: usize) -> bool {
        self.ring_neighbors
            .iter()
            .take(rings)
            .any(|found| found.predecessor == peer || found.successor == peer)
    }

    /// Whether a member that joined or moved would become one of our neighbors.
    pub(crate) fn would_include(&self, newcomer: NodeId, me: NodeId, now: Time) -> bool {
        !self.wanted.contains(newcomer)
            && (self.ring_neighbors.is_empty()
                || self.is_full_mesh
                || self.rings.comes_between(newcomer, me, &self.ring_neighbors, now))
    }

    /// Handles a new connection, returning whether the caller must request that it be kept open.
    pub(crate) fn handle_link_up(&mut self, peer: NodeId, now: Time) -> bool {
        match self.wanted.get_mut(peer) {
            Some(neighbor) => {
                neighbor.was_up = true;
                let was_to_be_dialed = neighbor.dial_at.take().is_some();
                self.mark_changed();
                was_to_be_dialed
            }
            None => {
                self.schedule_recompute(now + RECOMPUTE_AFTER_CONNECTION);
                false
            }
        }
    }

    /// Returns the neighbors that didn't dial us in time, for the caller to dial.
    pub(crate) fn take_overdue_dials(&mut self, now: Time) -> Vec<NodeId> {
        let mut overdue = Vec::new();
        if self.next_dial.is_none_or(|at| at > now) {
            return overdue;
        }

        for (peer, neighbor) in self.wanted.iter_mut() {
            if neighbor.dial_at.take_if(|at| *at <= now).is_some() {
                overdue.push(peer);
            }
        }
        self.mark_changed();
        overdue
    }

    /// Schedules a rate-limited recomputation after a membership change.
    pub(crate) fn recompute_soon(&mut self, now: Time) {
        let soon = now + RECOMPUTE_AFTER_CHANGE;
        self.schedule_recompute(
            self.last_recompute.map_or(soon, |last| soon.max(last + MIN_RECOMPUTE_INTERVAL)),
        );
    }

    /// Makes the next few joins cause early recomputations, because the cluster may be forming.
    pub(crate) const fn expect_joins(&mut self) {
        self.early_delay = Some(FIRST_EARLY_DELAY);
    }

    /// Schedules a recomputation after a new member has joined.
    pub(crate) fn recompute_after_join(&mut self, now: Time, member_count: usize) {
        if member_count <= SMALL_CLUSTER {
            self.expect_joins();
        }
        self.early_recompute = self.early_recompute.or(self.early_delay.map(|delay| now + delay));
        self.recompute_soon(now);
    }

    fn schedule_recompute(&mut self, at: Time) {
        self.next_recompute = Some(self.next_recompute.map_or(at, |next| next.min(at)));
    }

    pub(crate) fn is_recompute_due(&self, now: Time) -> bool {
        earliest([self.next_recompute, self.early_recompute]).is_some_and(|at| at <= now)
    }

    /// When the next dial or recomputation is due.
    pub(crate) fn next_deadline(&self) -> Option<Time> {
        earliest([self.next_dial, self.next_recompute, self.early_recompute])
    }

    fn mark_changed(&mut self) {
        self.next_dial = self.wanted.iter().filter_map(|(_, neighbor)| neighbor.dial_at).min();
        self.all_were_up = self.wanted.iter().all(|(_, neighbor)| neighbor.was_up);
    }

    pub(crate) fn contains(&self, peer: NodeId) -> bool {
        self.wanted.contains(peer)
    }

    /// The neighbors, in ascending order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.wanted.peers()
    }

    /// Picks `first` if possible, or else the neighbor least recently heard from or probed. Incoming probes
    /// count because they prove liveness to both ends.
    ///
    /// Returns `None` while the initial connections are being established.
    pub(crate) fn choose_probe_target(
        &mut self,
        now: Time,
        members: &Members,
        first: Option<NodeId>,
        heard_at: impl Fn(NodeId) -> Option<Time>,
    ) -> Option<NodeId> {
        self.hold.take_if(|end| now >= *end || self.all_were_up);
        if self.hold.is_some() {
            return None;
        }

        let ready = self.wanted.iter_mut().filter(|(peer, neighbor)| {
            let is_ready = neighbor.was_up || now.since(neighbor.since) >= neighbor.probe_grace;
            is_ready && members.state(*peer).is_member()
        });
        let (peer, neighbor) = ready.min_by_key(|(peer, neighbor)| {
            let silent_since = neighbor.probed_at.max(heard_at(*peer).unwrap_or(Time::ZERO));
            (Some(*peer) != first, silent_since, neighbor.tiebreaker)
        })?;

        neighbor.probed_at = now;
        Some(peer)
    }

    /// Brings a new neighbor's first probe forward after a failed dial, to right now if `is_unreachable`.
    pub(crate) fn record_failed_dial(&mut self, peer: NodeId, is_unreachable: bool) {
        if let Some(neighbor) = self.wanted.get_mut(peer) {
            neighbor.probe_grace =
                if is_unreachable { Duration::ZERO } else { neighbor.probe_grace.min(MAX_PROBE_GRACE) };
        }
    }

    /// Defers probing until all neighbors are connected, for at most [`MAX_WARM_BOOT_HOLD`].
    pub(crate) fn defer_probing(&mut self, now: Time) {
        self.hold = Some(now + MAX_WARM_BOOT_HOLD);
    }

    /// The neighbors of any member.
    pub(crate) fn neighbors_of(
        &self,
        member: NodeId,
        members: &Members,
        indexes: Option<&RingIndexes>,
        now: Time,
    ) -> BTreeSet<NodeId> {
        self.choose(member, &self.ring_neighbors(member, members, indexes, now), members)
    }
}
