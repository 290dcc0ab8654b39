//! Decides when a node sends membership updates and writes, and to which peers.

use rand::{RngExt, seq::SliceRandom};
use rumormill_protocol::{Cause, Channel, NodeId};

use crate::{
    config::{Dissemination, Peers},
    node::{Node, NodePart, Stage, links::BitClaim},
    wire::{Body, StateChecksum},
};

/// A delayed exchange tries to begin this often in each interval.
const TRIES_PER_INTERVAL: u32 = 8;

impl Node {
    /// Sends a partner the membership updates and the writes that it lacks.
    pub(super) fn send_pending(&mut self, peer: NodeId) {
        self.membership.send_updates(&mut self.cx, peer);
        self.membership.drop_sent_updates(&self.cx);
        self.replication.send_writes(&mut self.cx, peer);
    }

    /// Runs a gossip round.
    pub(super) fn gossip(&mut self) {
        self.cx.next_gossip = None;
        match self.cx.config.peers {
            Peers::Sticky => self.gossip_with_partners(),
            Peers::Uniform => self.gossip_with_anyone(),
        }
        self.cx.stall.record_gossip_round();
    }

    /// Sends partners the membership updates that they lack.
    /// Announcements ride along, so a tree that lost a node is repaired soon.
    pub(super) fn flood(&mut self) {
        self.claim_bits();
        for peer in self.membership.start_flood(&mut self.cx) {
            if self.membership.send_updates(&mut self.cx, peer) {
                self.replication.send_writes(&mut self.cx, peer);
            }
        }
        self.membership.drop_sent_updates(&self.cx);
        self.cx.stall.record_gossip_round();
    }

    /// Sends writes to `fanout` partners that lack any. The rounds continue until no partner lacks anything.
    fn gossip_with_partners(&mut self) {
        self.claim_bits();
        let mut waiting = self.cx.connected_partners();
        waiting.retain(|peer| self.replication.has_writes_for(&self.cx, *peer));
        waiting.shuffle(&mut self.cx.random[NodePart::Replication]);
        if waiting.len() > self.cx.config.fanout {
            self.cx.schedule_gossip(self.cx.now);
        }
        for peer in waiting.into_iter().take(self.cx.config.fanout) {
            self.send_pending(peer);
        }
    }

    /// Gives each partner a bit, with which the node remembers what it sent.
    fn claim_bits(&mut self) {
        for peer in self.cx.partners.iter() {
            let claim = self.cx.links.claim_bit(peer, |other| self.cx.partners.contains(other));
            if let BitClaim::Reassigned(bit) = claim {
                self.replication.forget_link(bit);
                self.membership.forget_link(bit);
            }
        }
    }

    /// Sends updates to `fanout` random members. Nobody knows who lacks an update, so each one is sent a limited number of times.
    fn gossip_with_anyone(&mut self) {
        for peer in self.cx.random_members(NodePart::Replication, self.cx.config.fanout) {
            if self.cx.config.dissemination == Dissemination::Push {
                self.replication.skip_old_writes(&self.cx, peer);
            }
            self.push_to(peer);
        }
        if self.replication.finish_round() || self.membership.has_updates() {
            self.cx.schedule_gossip(self.cx.now);
        }
    }

    fn push_to(&mut self, peer: NodeId) {
        let updates = self.membership.take_piggyback(&mut self.cx, peer);
        // Writes need a connection. An empty message opens one.
        if !updates.is_empty() || !self.cx.links.is_up(peer) {
            self.cx.send(peer, Channel::Datagram, Cause::News, Body::Updates(updates));
        }
        self.replication.send_writes(&mut self.cx, peer);
    }

    /// Asks `fanout` random members for updates.
    pub(super) fn pull(&mut self) {
        self.next_pull = self.next_after(self.next_pull, self.cx.config.gossip_interval);
        let salt = self.cx.random[NodePart::Replication].random();
        for peer in self.cx.random_members(NodePart::Replication, self.cx.config.fanout) {
            let checksum = self.cx.checksum(salt);
            self.cx.send(peer, Channel::Datagram, Cause::Pull, Body::Pull { salt, checksum });
            if self.cx.config.dissemination == Dissemination::PushPull {
                self.push_to(peer);
            }
        }
        self.cx.stall.record_gossip_round();
    }

    /// Answers a peer that asks for updates. Equal checksums need no answer.
    pub(super) fn answer_pull(&mut self, from: NodeId, salt: u16, theirs: StateChecksum) {
        if self.cx.checksum(salt) == theirs {
            return;
        }
        if self.cx.config.is_sticky() {
            return self.send_pending(from);
        }
        let updates = self.membership.take_piggyback(&mut self.cx, from);
        if !updates.is_empty() {
            self.cx.send(from, Channel::Datagram, Cause::News, Body::Updates(updates));
        }
        self.replication.send_writes(&mut self.cx, from);
    }

    /// Begins an exchange with one random peer, as soon as the last one has ended.
    pub(super) fn exchange(&mut self) {
        let Some(every) = self.cx.config.exchange_interval() else { return };
        if self.replication.is_exchanging(&self.cx) {
            self.next_exchange = Some(self.cx.now + every / TRIES_PER_INTERVAL);
        } else {
            self.next_exchange = self.next_after(self.next_exchange, every);
            self.replication.exchange(&mut self.cx);
            self.cx.stall.record_gossip_round();
        }
    }

    /// Tells all connected peers that this node leaves the cluster.
    pub(super) fn leave(&mut self) {
        self.replication.send_all_backlogs(&mut self.cx);
        let goodbye = self.membership.leave(&mut self.cx);
        for peer in self.cx.links.peers().collect::<Vec<_>>() {
            self.cx.send(peer, Channel::Stream, Cause::Leave, Body::Updates(vec![goodbye]));
        }
        self.cx.stage = Stage::Gone;
    }
}
