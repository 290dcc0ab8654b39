//! Decides when a node sends membership updates and writes, and to which peers.

use rand::seq::SliceRandom;
use rumormill_protocol::{Channel, MessageCategory, NodeId};

use crate::{
    context::{BitClaim, NodeLifecycle, Peers, Subsystem},
    node::Node,
    wire::Body,
};

impl Node {
    /// Sends a neighbor its pending membership updates and writes.
    pub(super) fn send_pending(&mut self, peer: NodeId) {
        self.membership.send_updates(&mut self.cx, peer);
        self.membership.drop_sent_updates(&self.cx);
        self.replication.piggyback(&mut self.cx, peer);
    }

    /// Runs a gossip round.
    pub(super) fn gossip(&mut self) {
        self.cx.next_gossip = None;
        match self.cx.config.peers {
            Peers::Sticky => self.gossip_with_neighbors(),
            Peers::Uniform => self.gossip_with_random_peers(),
        }
        self.cx.stall.record_gossip_round();
    }

    /// Floods pending membership updates to neighbors. Write announcements are piggybacked, so the broadcast
    /// tree recovers quickly after losing a node.
    pub(super) fn flood(&mut self) {
        self.claim_bits();
        for peer in self.membership.start_flood(&mut self.cx) {
            if self.membership.send_updates(&mut self.cx, peer) {
                self.replication.piggyback(&mut self.cx, peer);
            }
        }
        self.membership.drop_sent_updates(&self.cx);
        self.cx.stall.record_gossip_round();
    }

    /// Sends pending writes to up to `gossip_fanout` neighbors, and schedules another round for the rest.
    fn gossip_with_neighbors(&mut self) {
        self.claim_bits();

        let mut waiting = self.cx.connected_neighbors();
        waiting.retain(|peer| {
            self.replication.strategy.has_gossip_for(&self.replication.replica, &self.cx, *peer)
        });
        waiting.shuffle(self.cx.random.of(Subsystem::Replication));

        if waiting.len() > self.cx.config.gossip_fanout {
            self.cx.schedule_gossip(self.cx.now);
        }
        for peer in waiting.into_iter().take(self.cx.config.gossip_fanout) {
            self.send_pending(peer);
        }
    }

    /// Assigns each neighbor a `LinkSet` bit for tracking what it has been sent.
    fn claim_bits(&mut self) {
        for peer in self.cx.neighbors.iter() {
            let claim = self.cx.links.claim_bit(peer, |other| self.cx.neighbors.contains(other));
            if let BitClaim::Reassigned(bit) = claim {
                self.replication.replica.forget_link(bit);
                self.membership.forget_link(bit);
            }
        }
    }

    /// Gossips to `gossip_fanout` random members, and schedules another round if retransmissions remain.
    fn gossip_with_random_peers(&mut self) {
        for peer in self.cx.random_members(Subsystem::Replication, self.cx.config.gossip_fanout) {
            self.push_to(peer);
        }
        if self.replication.strategy.finish_gossip_round() || self.membership.has_updates() {
            self.cx.schedule_gossip(self.cx.now);
        }
    }

    fn push_to(&mut self, peer: NodeId) {
        let updates = self.membership.take_piggyback(&mut self.cx, peer);
        // Writes need an open connection, so send an empty message to establish one if necessary.
        if !updates.is_empty() || !self.cx.links.is_up(peer) {
            self.cx.send(peer, Channel::Datagram, MessageCategory::Updates, Body::Updates(updates.into()));
        }
        self.replication.piggyback(&mut self.cx, peer);
    }

    /// Leaves the cluster gracefully, notifying all connected peers, or else a few random members.
    pub(super) fn leave(&mut self) {
        self.replication.replica.send_all_backlogs(&mut self.cx);
        let leave_update = self.membership.leave(&mut self.cx);

        // A new node has no connections between releasing its seed and dialing its neighbors. If it left
        // unannounced, it would count as crashed, and its keys would never expire.
        let mut peers: Vec<NodeId> = self.cx.links.peers().collect();
        if !peers.iter().any(|peer| self.cx.members.state(*peer).is_member()) {
            peers.extend(self.cx.random_members(Subsystem::Membership, self.cx.config.gossip_fanout));
        }

        for peer in peers {
            self.cx.send(peer, Channel::Stream, MessageCategory::Leave, Body::Updates([leave_update].into()));
        }
        self.cx.lifecycle = NodeLifecycle::Left;
    }
}
