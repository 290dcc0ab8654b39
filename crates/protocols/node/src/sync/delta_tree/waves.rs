//! Builds and repairs the tree: sends waves, and tells peers which links are eager.

use std::time::Duration;

use rand::seq::SliceRandom;
use rumormill_protocol::{Cause, Channel, NodeId, Time};

use super::{DeltaTree, LinkRole, tree::ROOT_CANDIDATES, tree_crossing_time};
use crate::{
    node::{Context, NodePart, Stage},
    replication::{Replica, Strategy},
    wire::{Body, Wave},
};

/// The shortest time for which the links of the previous tree stay eager after a new wave. Writes under way arrive over them.
const SETTLE_TIME_MIN: Duration = Duration::from_millis(250);

/// A node that has no offer after this time takes a parent without room. The time covers the queues of a busy cluster.
const OFFER_TIMEOUT: Duration = Duration::from_secs(2);

impl DeltaTree {
    /// Starts a wave if there are writes and it is this node's turn.
    pub(super) fn start_wave_if_due(&mut self, replica: &Replica, cx: &mut Context) {
        if cx.stage != Stage::Running {
            return;
        }
        let me = cx.start.me;
        let writes = replica.log_end();
        let is_due = self.tree.poll_wave_due(cx.now, writes, 0, false) && {
            let is_congested = replica.missing.is_congested(cx.now);
            let rank = cx.members.iter().take(ROOT_CANDIDATES).position(|member| member == me);
            rank.is_some_and(|rank| self.tree.poll_wave_due(cx.now, writes, rank, is_congested))
        };
        if is_due || self.tree.needs_wave(cx.now) {
            self.tree.begin(cx.now, settle_time(cx), writes, me);
            self.pass_wave_on(cx, None);
        }
    }

    /// A wave arrived. The first peer with room for this node becomes its parent.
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
        let has_declined = self.tree.receive(cx.now, OFFER_TIMEOUT + tree_crossing_time(cx), from, theirs);
        if self.role(from) != LinkRole::Lazy && self.tree.has_entered(from) && !self.tree.contains(from) {
            // The link has carried the writes of the previous tree for this peer until now.
            self.tree.settle_again(cx.now + settle_time(cx));
        }
        if has_declined {
            for peer in shuffled_neighbors(cx) {
                if let Some(offer) = self.wave_for(cx, peer).filter(|wave| wave.offers) {
                    cx.send(peer, Channel::Stream, Cause::Announce, Body::Wave(offer));
                }
            }
        }
        self.advance_tree(replica, cx);
        self.find_parent(replica, cx);
    }

    /// Enters the tree of a new wave. Later, when earlier writes have arrived, all links outside this tree become lazy.
    pub(super) fn advance_tree(&mut self, replica: &mut Replica, cx: &mut Context) {
        if let Some(parent) = self.tree.poll_parent(cx.now, settle_time(cx), replica.log_end()) {
            self.graft(replica, cx, parent);
            self.pass_wave_on(cx, Some(parent));
        } else if self.tree.poll_settled(cx.now) {
            self.settle(replica, cx);
        }
    }

    /// Makes the links outside the tree lazy. A partner that still waits for an offer keeps its link.
    fn settle(&mut self, replica: &mut Replica, cx: &mut Context) {
        for peer in cx.links.peers().collect::<Vec<_>>() {
            if self.tree.contains(peer) {
                self.set_role(peer, LinkRole::Eager);
            } else if self.tree.has_entered(peer) || !cx.neighbors.contains(peer) {
                self.set_role(peer, LinkRole::Lazy);
                replica.announce_backlog(cx, peer);
            }
        }
    }

    /// Sends the wave to all connected partners except the parent. Some random ones get an offer.
    fn pass_wave_on(&mut self, cx: &mut Context, parent: Option<NodeId>) {
        for peer in shuffled_neighbors(cx) {
            if Some(peer) != parent {
                self.send_wave(cx, peer);
            }
        }
    }

    fn send_wave(&mut self, cx: &mut Context, to: NodeId) {
        if let Some(wave) = self.wave_for(cx, to) {
            cx.send(to, Channel::Stream, Cause::Announce, Body::Wave(wave));
        }
    }

    /// The latest wave for a peer. If it has an offer, this node keeps room for the peer from now on.
    fn wave_for(&mut self, cx: &Context, peer: NodeId) -> Option<Wave> {
        let wave = self.tree.wave()?;
        Some(Wave { offers: self.tree.try_offer(peer, cx.config.children), ..wave })
    }

    /// A connection came up. It is lazy if there is a tree, and both ends tell each other their distances.
    pub(super) fn join_tree(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        self.leave_tree(replica, cx, peer);
        self.send_wave(cx, peer);
    }

    /// Makes a link lazy and removes it from the tree. If the peer was this node's parent, the node chooses another one.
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

    /// A peer is dead or has left. If it was the parent of this node, another peer replaces it while the connection is still up.
    pub(super) fn replace_parent(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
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
        cx.send(peer, Channel::Stream, Cause::Announce, Body::Prune);
        replica.announce_backlog(cx, peer);
    }

    /// If this node has no parent, it chooses one among its partners.
    fn find_parent(&mut self, replica: &mut Replica, cx: &mut Context) {
        if !self.tree.is_orphan() {
            return;
        }
        if let Some(peer) =
            self.tree.choose_parent(|peer| cx.neighbors.contains(peer) && cx.links.is_up(peer))
        {
            self.graft(replica, cx, peer);
            self.flush(replica, cx);
        }
    }

    /// Asks a peer to send its future writes immediately, instead of announcing them.
    fn graft(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        self.make_eager(replica, cx, peer);
        cx.send(peer, Channel::Stream, Cause::Announce, Body::Graft);
    }

    /// This node becomes the parent of a peer.
    pub(super) fn handle_graft(&mut self, replica: &mut Replica, cx: &mut Context, from: NodeId) {
        self.make_eager(replica, cx, from);
        self.tree.adopt(cx.start.me, from);
        self.find_parent(replica, cx);
        self.flush(replica, cx);
    }

    /// Makes a link eager. The peer has probably received the older unsent writes over other links, so this node only
    /// announces them. After a wave it announces all unsent writes, because the previous tree still carries them.
    fn make_eager(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        if self.role(peer) == LinkRole::Lazy && !replica.is_lost(cx, peer) {
            let mut end = replica.log_end();
            if !self.tree.is_settling() {
                let passing = (2 * tree_crossing_time(cx)).max(SETTLE_TIME_MIN);
                end = self.recent.begin(Time(cx.now.nanos().saturating_sub(passing.as_nanos() as u64)), end);
            }
            replica.announce_up_to(cx, peer, end);
        }
        self.set_role(peer, LinkRole::Eager);
    }
}

fn shuffled_neighbors(cx: &mut Context) -> Vec<NodeId> {
    let mut neighbors = cx.connected_neighbors();
    neighbors.shuffle(&mut cx.random[NodePart::Replication]);
    neighbors
}

/// The time from a wave until the links outside its tree become lazy.
/// Children answer within one round trip. Writes under way arrive in the second one.
pub(super) fn settle_time(cx: &Context) -> Duration {
    (2 * cx.round_trip).max(SETTLE_TIME_MIN)
}
