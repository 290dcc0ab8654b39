//! Builds and repairs the broadcast tree with wave, graft and prune messages.
//!
//! See [`tree`](super::tree) for how a wave assigns parents.

use std::time::Duration;

use rand::seq::SliceRandom;
use rumormill_protocol::{Channel, MessageCategory, NodeId, Status, Time};

use super::{DeltaTree, LinkRole, tree_crossing_time};
use crate::{
    context::{Context, NodeLifecycle, Subsystem},
    replication::{Replica, Strategy},
    wire::{Body, Wave},
};

/// Minimum time that the previous tree's links stay eager after a wave, to drain in-flight writes.
const MIN_SETTLE_TIME: Duration = Duration::from_millis(250);

/// How long to wait for a child slot before picking a parent that is full. Allows for queueing under load.
const OFFER_TIMEOUT: Duration = Duration::from_secs(2);

/// Number of members, lowest IDs first, that may start a scheduled wave.
const ROOT_CANDIDATES: usize = 8;

/// Every candidate waits this much longer than the one before it.
const ROOT_STAGGER: Duration = Duration::from_secs(1);

impl DeltaTree {
    /// Starts a wave if there are writes and it is this node's turn.
    pub(super) fn start_wave_if_due(&mut self, replica: &Replica, cx: &mut Context) {
        if cx.lifecycle != NodeLifecycle::Running {
            return;
        }

        if self.tree.is_outdated(cx.now, replica.log_end(), || replica.missing.is_congested(cx.now))
            && let Some(delay) = root_delay(cx)
        {
            self.tree.plan_wave_after_lull(cx.now, delay);
        }
        if self.tree.poll_wave_due(cx.now) || self.tree.needs_wave(cx.now) {
            self.start_wave(replica, cx);
        }
    }

    fn start_wave(&mut self, replica: &Replica, cx: &mut Context) {
        self.tree.start_wave(cx.now, settle_time(cx), replica.log_end(), cx.start.me);
        self.forward_wave(cx, None);
    }

    /// Handles a wave. The first peer to offer us a child slot becomes our parent.
    pub(super) fn handle_wave(
        &mut self,
        replica: &mut Replica,
        cx: &mut Context,
        from: NodeId,
        theirs: Wave,
    ) {
        if !cx.links.is_up(from) {
            return;
        }

        // A joining node knows only its seeds, so there is no better offer to wait for.
        let mut offer_timeout = OFFER_TIMEOUT + tree_crossing_time(cx);
        if cx.lifecycle == NodeLifecycle::Joining {
            offer_timeout = Duration::ZERO;
            self.seed_parent.get_or_insert(from);
        }

        let has_declined = self.tree.receive(cx.now, offer_timeout, from, theirs);
        if self.role(from) != LinkRole::Lazy && self.tree.has_joined_wave(from) && !self.tree.contains(from) {
            // The peer was still relying on this link from the previous tree, but now has a new parent.
            self.tree.settle_again(cx.now + settle_time(cx));
        }

        // Offer the freed slot to another neighbor.
        if has_declined {
            for peer in shuffled_neighbors(cx) {
                if let Some(offer) = self.wave_for(cx, peer).filter(|wave| wave.offers_child_slot) {
                    cx.send(peer, Channel::Stream, MessageCategory::Announce, Body::Wave(offer));
                }
            }
        }

        self.advance_tree(replica, cx);

        let is_alternative =
            can_be_parent(cx, from) && self.tree.has_joined_wave(from) && !self.tree.contains(from);
        if is_alternative
            && let Some(seed) = self.seed_parent.take().filter(|seed| !cx.neighbors.contains(*seed))
        {
            self.replace_parent(replica, cx, seed);
        }
        self.find_parent(replica, cx);
    }

    /// Joins or starts a new wave or, once in-flight writes have drained, retires the old tree.
    pub(super) fn advance_tree(&mut self, replica: &mut Replica, cx: &mut Context) {
        if let Some(parent) = self.tree.poll_parent(cx.now, settle_time(cx), replica.log_end()) {
            self.graft(replica, cx, parent);
            self.forward_wave(cx, Some(parent));
        } else if self.tree.poll_wave_due(cx.now) {
            self.start_wave(replica, cx);
        } else if self.tree.poll_settled(cx.now) {
            self.settle(replica, cx);
        }
    }

    /// Makes non-tree links lazy, except to neighbors that are still waiting for a parent.
    fn settle(&mut self, replica: &mut Replica, cx: &mut Context) {
        for peer in cx.links.peers().collect::<Vec<_>>() {
            if self.tree.contains(peer) {
                self.set_role(peer, LinkRole::Eager);
            } else if self.tree.has_joined_wave(peer) || !cx.neighbors.contains(peer) {
                self.set_role(peer, LinkRole::Lazy);
                replica.announce_backlog(cx, peer);
            }
        }
    }

    /// Forwards the wave to all connected neighbors but the parent, offering child slots to a random few.
    fn forward_wave(&mut self, cx: &mut Context, parent: Option<NodeId>) {
        for peer in shuffled_neighbors(cx) {
            if Some(peer) != parent {
                self.send_wave(cx, peer);
            }
        }
    }

    fn send_wave(&mut self, cx: &mut Context, to: NodeId) {
        if let Some(wave) = self.wave_for(cx, to) {
            cx.send(to, Channel::Stream, MessageCategory::Announce, Body::Wave(wave));
        }
    }

    /// Builds the wave to send to `peer`, reserving a child slot for it if possible.
    fn wave_for(&mut self, cx: &Context, peer: NodeId) -> Option<Wave> {
        let wave = self.tree.wave()?;
        let slots = self.uplink.child_slots(cx);
        Some(Wave { offers_child_slot: self.tree.try_offer(peer, slots), ..wave })
    }

    /// Handles a new connection. If a tree exists, the link starts out lazy and both ends exchange distances.
    pub(super) fn join_tree(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        self.leave_tree(replica, cx, peer);
        self.send_wave(cx, peer);

        let needs_tree = cx.prepares_for_writes && self.tree.wave().is_none();
        if needs_tree && cx.neighbors.iter().all(|neighbor| cx.links.is_up(neighbor)) {
            self.start_wave_if_due(replica, cx);
        }
    }

    /// Makes a link lazy and removes it from the tree, choosing a new parent if necessary.
    pub(super) fn leave_tree(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        if !cx.links.is_up(peer) {
            self.tree.forget(peer);
        }
        if self.tree.wave().is_some() {
            self.set_role(peer, LinkRole::Lazy);
            self.tree.remove(peer);
            replica.announce_backlog(cx, peer);
            self.find_parent(replica, cx);
        }
    }

    /// Handles a prune. If it comes from our parent, it has no capacity for us, so we must not choose it again.
    pub(super) fn handle_prune(&mut self, replica: &mut Replica, cx: &mut Context, from: NodeId) {
        if self.tree.parent() == Some(from) {
            self.tree.avoid(from);
            replica.missing.forget_lateness();
        }
        self.leave_tree(replica, cx, from);
    }

    /// Closes the hole that a failed or departed member leaves, without waiting for its connection to close.
    pub(super) fn handle_departure(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        let was_root = self.tree.wave().is_some_and(|wave| wave.root == peer);
        if cx.members.status(peer) == Status::Left {
            self.leave_tree(replica, cx, peer);
            if was_root && let Some(delay) = root_delay(cx) {
                self.tree.plan_wave(cx.now + delay);
            }
        } else {
            self.replace_parent(replica, cx, peer);
            if was_root && !cx.members.state(peer).is_member() {
                self.tree.lose_root();
            }
        }
    }

    /// Replaces our parent if it is `peer`.
    fn replace_parent(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        if !self.tree.lose_parent(peer) {
            return;
        }
        self.find_parent(replica, cx);
        if !self.tree.is_orphan() {
            self.prune(replica, cx, peer);
        }
    }

    /// Makes a link lazy, and asks the peer to do the same.
    pub(super) fn prune(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        self.set_role(peer, LinkRole::Lazy);
        cx.send(peer, Channel::Stream, MessageCategory::Announce, Body::Prune);
        replica.announce_backlog(cx, peer);
    }

    /// Grafts onto the neighbor closest to the root if we need a parent.
    ///
    /// If that neighbor is our descendant, the distances in the cycle grow until one of its nodes has a closer
    /// neighbor outside, as in distance-vector routing.
    fn find_parent(&mut self, replica: &mut Replica, cx: &mut Context) {
        if !self.tree.needs_parent() {
            return;
        }
        let old = self.tree.parent();
        let Some((new, distance)) = self.tree.nearest(|peer| old == Some(peer) || can_be_parent(cx, peer))
        else {
            return;
        };

        if self.tree.attach(new, distance)
            && let Some(wave) = self.tree.wave()
            && cx.members.state(wave.root).is_member()
        {
            for peer in cx.links.peers().collect::<Vec<_>>() {
                cx.send(peer, Channel::Stream, MessageCategory::Announce, Body::Wave(wave));
            }
        }

        if old != Some(new) {
            if let Some(old) = old {
                self.prune(replica, cx, old);
            }
            self.graft(replica, cx, new);
            self.flush(replica, cx);
        }
    }

    /// Asks a peer to send its future writes immediately, instead of announcing them.
    fn graft(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        self.make_eager(replica, cx, peer);
        cx.send(peer, Channel::Stream, MessageCategory::Announce, Body::Graft);
    }

    /// Accepts `from` as a child.
    pub(super) fn handle_graft(&mut self, replica: &mut Replica, cx: &mut Context, from: NodeId) {
        self.make_eager(replica, cx, from);
        self.tree.adopt(cx.start.me, from);
        self.find_parent(replica, cx);
        self.flush(replica, cx);
    }

    /// Makes a link eager.
    ///
    /// Older unsent writes are only announced, since the peer probably got them elsewhere. Right after a wave
    /// that goes for all unsent writes, because the previous tree is still delivering them.
    fn make_eager(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        if self.role(peer) == LinkRole::Lazy && !replica.is_cursor_evicted(cx, peer) {
            let mut end = replica.log_end();
            if !self.tree.is_settling() {
                let in_flight = (2 * tree_crossing_time(cx)).max(MIN_SETTLE_TIME);
                end = self.recent.first_position_since(
                    Time(cx.now.nanos().saturating_sub(in_flight.as_nanos() as u64)),
                    end,
                );
            }
            replica.announce_up_to(cx, peer, end);
        }
        self.set_role(peer, LinkRole::Eager);
    }
}

/// How long we leave a wave to the candidates before us, or `None` if we aren't one.
fn root_delay(cx: &Context) -> Option<Duration> {
    let rank = cx.members.iter().take(ROOT_CANDIDATES).position(|member| member == cx.start.me)?;
    Some(ROOT_STAGGER * rank as u32)
}

fn can_be_parent(cx: &Context, peer: NodeId) -> bool {
    cx.neighbors.contains(peer) && cx.links.is_up(peer) && cx.members.state(peer).is_member()
}

fn shuffled_neighbors(cx: &mut Context) -> Vec<NodeId> {
    let mut neighbors = cx.connected_neighbors();
    neighbors.shuffle(cx.random.of(Subsystem::Replication));
    neighbors
}

/// Delay from a wave until non-tree links become lazy: one RTT for children to graft, and another for
/// in-flight writes to arrive.
pub(super) fn settle_time(cx: &Context) -> Duration {
    (2 * cx.round_trip).max(MIN_SETTLE_TIME)
}
