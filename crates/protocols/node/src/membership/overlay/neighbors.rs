use std::{collections::BTreeSet, time::Duration};

use rand::RngExt;
use rumormill_protocol::{NodeId, Random, Time};

use super::rings::{RingNeighbors, Rings};
use crate::{
    membership::Members,
    shared_cache::SharedCache,
    util::{PeerMap, earliest},
};

/// The time that a node waits for a partner to dial, before it dials itself.
const DIAL_GRACE: Duration = Duration::from_secs(10);

/// The longest time without a probe for a new partner whose dial has failed.
const SETTLE_MAX: Duration = Duration::from_secs(30);
/// A dial that has not failed may still wait for a busy machine. The first probe then waits for the time that a member
/// keeps its place on a ring, divided by this number. Otherwise dead partners would be replaced before any probe.
const SETTLE_DIVISOR: u32 = 8;

/// The longest time without any probes after a warm boot. Thousands of nodes that start together need the whole
/// machine for their handshakes, and late acks would cause suspicions.
const WARM_BOOT_HOLD_MAX: Duration = Duration::from_secs(60);

/// The time from a connection with a node that is no partner to the next computation of the partners.
/// That node may have seen a change first.
const RECOMPUTE_AFTER_CONNECTION: Duration = Duration::from_secs(5);

/// The time after a change among the neighbours at which the node computes its partners again.
/// If many nodes join together, most are neighbours for a moment only.
const RECOMPUTE_AFTER_CHANGE: Duration = Duration::from_secs(1);

/// The shortest time between two computations of the partners. While many nodes join, each computation finds other partners, and
/// handshakes are expensive.
const RECOMPUTE_INTERVAL_MIN: Duration = Duration::from_secs(5);

/// The partners of this node, and the order in which it probes them.
#[derive(Debug)]
pub(crate) struct Neighbors {
    rings: Rings,
    ring_neighbors: Vec<RingNeighbors>,
    wanted: PeerMap<Neighbor>,
    /// The next time at which the node dials a partner.
    next_dial: Option<Time>,
    /// Whether each partner was connected at some time.
    all_were_up: bool,
    /// This node's next move on each ring.
    own_moves: Vec<Time>,
    /// The time to compute the partners again.
    next_recompute: Option<Time>,
    last_recompute: Option<Time>,
    /// The node probes nobody before this time, unless all partners are connected.
    hold: Option<Time>,
}

#[derive(Clone, Copy, Debug)]
struct Neighbor {
    since: Time,
    /// The time to dial, if no connection comes up before. `None` once the node has dialled.
    dial_at: Option<Time>,
    was_up: bool,
    /// The time after `since` from which probes need no connection.
    settle: Duration,
    probed_at: Time,
    /// A random number. It orders partners that were silent equally long.
    turn: u16,
}

/// The connections to open and to close.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// All new partners. This node dials only some of them.
    pub(crate) added: Vec<NodeId>,
    pub(crate) connect: Vec<NodeId>,
    pub(crate) disconnect: Vec<NodeId>,
}

impl Neighbors {
    pub(crate) const fn new(rings: Rings) -> Self {
        Self {
            rings,
            ring_neighbors: Vec::new(),
            wanted: PeerMap::new(),
            next_dial: None,
            all_were_up: true,
            own_moves: Vec::new(),
            next_recompute: None,
            last_recompute: None,
            hold: None,
        }
    }

    /// Computes the partners from the rings.
    pub(crate) fn recompute(
        &mut self,
        me: NodeId,
        members: &Members,
        pool: Option<&SharedCache>,
        now: Time,
        random: &mut Random,
    ) -> Changes {
        self.last_recompute = Some(now);
        let moved: Vec<bool> = self.own_moves.iter().map(|moves| *moves <= now).collect();
        self.ring_neighbors = self.ring_neighbors(me, members, pool, now);
        let successors: BTreeSet<NodeId> = self.ring_neighbors.iter().map(|found| found.successor).collect();
        let predecessors: BTreeSet<NodeId> =
            self.ring_neighbors.iter().map(|found| found.predecessor).collect();
        let wanted: BTreeSet<NodeId> = successors.union(&predecessors).copied().collect();

        let mut changes = Changes::default();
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
            // The predecessor dials. If each precedes the other on some ring, the lower number dials.
            let dials_first =
                moved_here || successors.contains(&peer) && (me < peer || !predecessors.contains(&peer));
            if dials_first {
                changes.connect.push(peer);
            }
            changes.added.push(peer);
            let dial_at = (!dials_first).then_some(now + DIAL_GRACE);
            let neighbor = Neighbor {
                since: now,
                dial_at,
                was_up: false,
                settle: self.rings.stay() / SETTLE_DIVISOR,
                probed_at: Time::ZERO,
                turn: random.random(),
            };
            self.wanted.insert(peer, neighbor);
        }
        self.mark_changed();
        let rings = &self.rings;
        self.own_moves = (0..rings.count()).map(|ring| rings.next_move(me, ring, now)).collect();
        let next_moves = self.ring_neighbors.iter().enumerate().flat_map(|(ring, found)| {
            [me, found.predecessor, found.successor].map(|member| rings.next_move(member, ring, now))
        });
        self.next_recompute = next_moves.min();
        changes
    }

    /// The neighbours of a member on every ring. The nodes of one process can look them up in the pool.
    fn ring_neighbors(
        &self,
        node: NodeId,
        members: &Members,
        pool: Option<&SharedCache>,
        now: Time,
    ) -> Vec<RingNeighbors> {
        match pool {
            Some(pool) if members.roster_len() > 0 => {
                pool.ring_index(&self.rings, members.roster_len(), now).ring_neighbors(node, members, now)
            }
            _ => self.rings.search(node, members.iter(), now),
        }
    }

    /// Whether a peer is a neighbour of this node on one of the first `rings` rings.
    pub(crate) fn is_on_first_rings(&self, peer: NodeId, rings: usize) -> bool {
        self.ring_neighbors
            .iter()
            .take(rings)
            .any(|found| found.predecessor == peer || found.successor == peer)
    }

    /// Whether a member that is new or has moved is a neighbour of this node.
    pub(crate) fn concerns(&self, newcomer: NodeId, me: NodeId, now: Time) -> bool {
        !self.wanted.contains(newcomer)
            && (self.ring_neighbors.is_empty()
                || self.rings.comes_between(newcomer, me, &self.ring_neighbors, now))
    }

    /// A connection to `peer` came up. Returns whether this node must hold it.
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

    /// Partners that did not dial this node in time. This node dials them.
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

    /// The neighbours changed, so the node computes its partners again soon.
    pub(crate) fn recompute_soon(&mut self, now: Time) {
        let soon = now + RECOMPUTE_AFTER_CHANGE;
        self.schedule_recompute(
            self.last_recompute.map_or(soon, |last| soon.max(last + RECOMPUTE_INTERVAL_MIN)),
        );
    }

    fn schedule_recompute(&mut self, at: Time) {
        self.next_recompute = Some(self.next_recompute.map_or(at, |next| next.min(at)));
    }

    /// Whether the node must compute its partners again.
    pub(crate) fn is_recompute_due(&self, now: Time) -> bool {
        self.next_recompute.is_some_and(|at| at <= now)
    }

    /// The next time to dial, or to compute the partners again.
    pub(crate) fn next_deadline(&self) -> Option<Time> {
        earliest([self.next_dial, self.next_recompute])
    }

    fn mark_changed(&mut self) {
        self.next_dial = self.wanted.iter().filter_map(|(_, neighbor)| neighbor.dial_at).min();
        self.all_were_up = self.wanted.iter().all(|(_, neighbor)| neighbor.was_up);
    }

    pub(crate) fn contains(&self, peer: NodeId) -> bool {
        self.wanted.contains(peer)
    }

    /// The partners, ascending.
    pub(crate) fn iter(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.wanted.peers()
    }

    /// Chooses the partner to probe: `first`, or else the one that was neither heard nor probed for the longest time.
    /// A probe shows both ends that the other one lives, so a link needs only one.
    /// `None` while the first connections come up.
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
            let is_settled = neighbor.was_up || now.since(neighbor.since) >= neighbor.settle;
            is_settled && members.state(*peer).is_member()
        });
        let (peer, neighbor) = ready.min_by_key(|(peer, neighbor)| {
            let silent_since = neighbor.probed_at.max(heard_at(*peer).unwrap_or(Time::ZERO));
            (Some(*peer) != first, silent_since, neighbor.turn)
        })?;
        neighbor.probed_at = now;
        Some(peer)
    }

    /// A dial failed. If the peer is a new partner and `is_unreachable`, the node probes it without waiting for a connection.
    pub(crate) fn record_failed_dial(&mut self, peer: NodeId, is_unreachable: bool) {
        if let Some(neighbor) = self.wanted.get_mut(peer) {
            neighbor.settle = if is_unreachable { Duration::ZERO } else { neighbor.settle.min(SETTLE_MAX) };
        }
    }

    /// The node probes nobody until all partners are connected, for at most [`WARM_BOOT_HOLD_MAX`].
    pub(crate) fn hold(&mut self, now: Time) {
        self.hold = Some(now + WARM_BOOT_HOLD_MAX);
    }

    /// The partners of any member.
    pub(crate) fn neighbors_of(
        &self,
        member: NodeId,
        members: &Members,
        pool: Option<&SharedCache>,
        now: Time,
    ) -> BTreeSet<NodeId> {
        let found = self.ring_neighbors(member, members, pool, now);
        found.into_iter().flat_map(|found| [found.predecessor, found.successor]).collect()
    }
}
