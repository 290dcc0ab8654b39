//! Builds and repairs the tree: sends waves, and tells peers which links are eager.

use std::time::Duration;

use rand::seq::SliceRandom;
use rumormill_protocol::{Cause, Channel, NodeId, Time};

use super::{
    Replication,
    tree::{ROOT_CANDIDATES, Wave},
    tree_crossing_time,
};
use crate::{
    node::{Context, LinkRole, NodePart, Stage},
    wire::Body,
};

/// The shortest time for which the links of the previous tree stay eager after a new wave. Writes under way arrive over them.
const SETTLE_TIME_MIN: Duration = Duration::from_millis(250);

/// A node that has no offer after this time takes a parent without room. The time covers the queues of a busy cluster.
const OFFER_TIMEOUT: Duration = Duration::from_secs(2);

impl Replication {
    /// Starts a wave if there are writes and it is this node's turn.
    pub(super) fn start_wave_if_due(&mut self, cx: &mut Context) {
        if !cx.config.uses_tree() || cx.stage != Stage::Running {
            return;
        }
        let me = cx.start.me;
        let writes = self.log.end();
        let tree = self.tree.get_or_insert_default();
        let is_due = tree.poll_wave_due(cx.now, writes, 0, false) && {
            let is_congested = self.missing.is_congested(cx.now);
            let rank = cx.members.iter().take(ROOT_CANDIDATES).position(|member| member == me);
            rank.is_some_and(|rank| tree.poll_wave_due(cx.now, writes, rank, is_congested))
        };
        if is_due || tree.needs_wave(cx.now) {
            tree.begin(cx.now, settle_time(cx), writes, me);
            self.pass_wave_on(cx, None);
        }
    }

    /// A wave arrived. The first peer with room for this node becomes its parent.
    pub(crate) fn handle_wave(&mut self, cx: &mut Context, from: NodeId, theirs: Wave) {
        if !cx.config.has_tree() || !cx.links.is_up(from) {
            return;
        }
        let tree = self.tree.get_or_insert_default();
        let has_declined = tree.receive(cx.now, OFFER_TIMEOUT + tree_crossing_time(cx), from, theirs);
        if cx.links.role(from) != LinkRole::Lazy && tree.has_entered(from) && !tree.contains(from) {
            // The link has carried the writes of the previous tree for this peer until now.
            tree.settle_again(cx.now + settle_time(cx));
        }
        if has_declined {
            for peer in shuffled_partners(cx) {
                if let Some(offer) = self.wave_for(cx, peer).filter(|wave| wave.offers) {
                    cx.send(peer, Channel::Stream, Cause::Announce, Body::Wave(offer));
                }
            }
        }
        self.advance_tree(cx);
        self.find_parent(cx);
    }

    #[inline]
    pub(crate) fn next_tree(&self) -> Option<Time> {
        self.tree.as_ref()?.deadline()
    }

    /// Enters the tree of a new wave. Later, when earlier writes have arrived, all links outside this tree become lazy.
    pub(crate) fn advance_tree(&mut self, cx: &mut Context) {
        let Some(tree) = &mut self.tree else { return };
        if let Some(parent) = tree.poll_parent(cx.now, settle_time(cx), self.log.end()) {
            self.graft(cx, parent);
            self.pass_wave_on(cx, Some(parent));
        } else if tree.poll_settled(cx.now) {
            self.settle(cx);
        }
    }

    /// Makes the links outside the tree lazy. A partner that still waits for an offer keeps its link.
    fn settle(&mut self, cx: &mut Context) {
        for peer in cx.links.peers().collect::<Vec<_>>() {
            let Some(tree) = &self.tree else { return };
            if tree.contains(peer) {
                cx.links.set_role(peer, LinkRole::Eager);
            } else if tree.has_entered(peer) || !cx.partners.contains(peer) {
                cx.links.set_role(peer, LinkRole::Lazy);
                self.announce_backlog(cx, peer);
            }
        }
    }

    /// Sends the wave to all connected partners except the parent. Some random ones get an offer.
    fn pass_wave_on(&mut self, cx: &mut Context, parent: Option<NodeId>) {
        for peer in shuffled_partners(cx) {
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
        let tree = self.tree.as_mut()?;
        let wave = tree.wave()?;
        Some(Wave { offers: tree.try_offer(peer, cx.config.children), ..wave })
    }

    /// A connection came up. It is lazy if there is a tree, and both ends tell each other their distances.
    pub(crate) fn join_tree(&mut self, cx: &mut Context, peer: NodeId) {
        self.leave_tree(cx, peer);
        self.send_wave(cx, peer);
    }

    /// Makes a link lazy and removes it from the tree. If the peer was this node's parent, the node chooses another one.
    pub(crate) fn leave_tree(&mut self, cx: &mut Context, peer: NodeId) {
        let Some(tree) = &mut self.tree else { return };
        if !cx.links.is_up(peer) {
            tree.forget(peer);
        }
        if tree.wave().is_some() {
            cx.links.set_role(peer, LinkRole::Lazy);
            tree.remove(peer);
            self.announce_backlog(cx, peer);
            self.find_parent(cx);
        }
    }

    /// A peer is dead or has left. If it was the parent of this node, another peer replaces it while the connection is still up.
    pub(crate) fn replace_parent(&mut self, cx: &mut Context, peer: NodeId) {
        if !self.tree.as_mut().is_some_and(|tree| tree.lose_parent(peer)) {
            return;
        }
        self.find_parent(cx);
        if self.tree.as_ref().is_some_and(|tree| !tree.is_orphan()) {
            self.prune(cx, peer);
        }
    }

    /// Makes a link lazy, and asks the peer to do the same.
    pub(super) fn prune(&mut self, cx: &mut Context, peer: NodeId) {
        cx.links.set_role(peer, LinkRole::Lazy);
        cx.send(peer, Channel::Stream, Cause::Announce, Body::Prune);
        self.announce_backlog(cx, peer);
    }

    /// If this node has no parent, it chooses one among its partners.
    fn find_parent(&mut self, cx: &mut Context) {
        let Some(tree) = self.tree.as_mut().filter(|tree| tree.is_orphan()) else { return };
        if let Some(peer) = tree.choose_parent(|peer| cx.partners.contains(peer) && cx.links.is_up(peer)) {
            self.graft(cx, peer);
            self.push(cx);
        }
    }

    /// Asks a peer to send its future writes immediately, instead of announcing them.
    fn graft(&mut self, cx: &mut Context, peer: NodeId) {
        self.make_eager(cx, peer);
        cx.send(peer, Channel::Stream, Cause::Announce, Body::Graft);
    }

    /// This node becomes the parent of a peer.
    pub(crate) fn handle_graft(&mut self, cx: &mut Context, from: NodeId) {
        if cx.config.uses_tree() {
            self.make_eager(cx, from);
            self.tree.get_or_insert_default().adopt(cx.start.me, from);
            self.find_parent(cx);
            self.push(cx);
        }
    }

    /// Makes a link eager. The peer has probably received the older unsent writes over other links, so this node only
    /// announces them. After a wave it announces all unsent writes, because the previous tree still carries them.
    fn make_eager(&mut self, cx: &mut Context, peer: NodeId) {
        if cx.links.role(peer) == LinkRole::Lazy && !self.is_lost(cx, peer) {
            let mut end = self.log.end();
            if !self.tree.as_ref().is_some_and(|tree| tree.is_settling()) {
                let passing = (2 * tree_crossing_time(cx)).max(SETTLE_TIME_MIN);
                end = self.recent.begin(Time(cx.now.nanos().saturating_sub(passing.as_nanos() as u64)), end);
            }
            self.announce_up_to(cx, peer, end);
        }
        cx.links.set_role(peer, LinkRole::Eager);
    }
}

fn shuffled_partners(cx: &mut Context) -> Vec<NodeId> {
    let mut partners = cx.connected_partners();
    partners.shuffle(&mut cx.random[NodePart::Replication]);
    partners
}

/// The time from a wave until the links outside its tree become lazy.
/// Children answer within one round trip. Writes under way arrive in the second one.
pub(super) fn settle_time(cx: &Context) -> Duration {
    (2 * cx.round_trip).max(SETTLE_TIME_MIN)
}
