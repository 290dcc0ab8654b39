//! The dissemination of membership updates: once to each partner, and to random peers inside other messages.

mod flood;
mod link_queue;
mod piggyback;

use rumormill_protocol::{Cause, Channel, NodeId, Status, Time};

pub(super) use self::{flood::Flood, link_queue::LinkQueue, piggyback::Piggyback};
use crate::{
    membership::{MemberState, Membership},
    node::{Context, LinkSet, NodePart, Stage},
    wire::{Body, Update},
};

/// The number of updates that fit into a datagram with short names and without addresses.
const SHORT_UPDATES_PER_MESSAGE: usize = 160;
/// The number of updates that fit into a datagram with full names and addresses.
const FULL_UPDATES_PER_MESSAGE: usize = 40;

/// The number of updates that fit into a datagram to a peer. Full names and addresses take more space.
fn updates_per_message(cx: &Context, to: NodeId) -> usize {
    let needs_no_addresses = cx.links.common_roster(to) > 0 && cx.members.moved_members().next().is_none();
    if needs_no_addresses { SHORT_UPDATES_PER_MESSAGE } else { FULL_UPDATES_PER_MESSAGE }
}

impl Membership {
    /// Whether any updates wait to be sent.
    pub(crate) fn has_updates(&self) -> bool {
        !(self.link_queue.is_empty() && self.piggyback.is_empty())
    }

    /// Forgets what was sent over a connection that ended.
    pub(crate) fn forget_link(&mut self, link: LinkSet) {
        self.link_queue.forget(link);
    }

    /// Takes the updates to piggyback on a message to a uniform peer.
    /// Partners receive their updates in [`send_updates`](Self::send_updates).
    pub(crate) fn take_piggyback(&mut self, cx: &mut Context, to: NodeId) -> Vec<Update> {
        let mut updates = Vec::new();
        if !cx.config.is_sticky() {
            let limit = cx.config.retransmissions(cx.members.count());
            updates = self.piggyback.take_for(to, updates_per_message(cx, to), limit);
            add_addresses(cx, to, &mut updates);
        }
        // The receiver learns what this node thinks of it if it can refute that. A new member learns that it is unknown here.
        let accused = self.locally_suspected_as(cx, to);
        let state = accused.unwrap_or_else(|| cx.members.state(to));
        let can_refute = match state.status() {
            Status::Alive => false,
            Status::Unknown => cx.stage == Stage::Running && !cx.config.is_sticky(),
            Status::Suspect => accused.is_some() || cx.config.lifeguard.buddy,
            Status::Dead | Status::Left => true,
        };
        if can_refute && !updates.iter().any(|update| update.member == to) {
            updates.push(Update::new(to, state.max(MemberState::UNHEARD)));
        }
        updates
    }

    /// Sends a connected partner all updates that it has not received. The stream delivers them reliably.
    /// Returns whether there were any.
    pub(crate) fn send_updates(&mut self, cx: &mut Context, to: NodeId) -> bool {
        // Without a bit, the node cannot remember what it sent, and would never finish.
        if self.link_queue.is_empty() || cx.links.bit(to) == 0 {
            return false;
        }
        let link = cx.links.bit(to);
        let updates_max = updates_per_message(cx, to);
        let mut has_sent = false;
        loop {
            let mut updates = self.link_queue.take_for(link, updates_max);
            if updates.is_empty() {
                return has_sent;
            }
            add_addresses(cx, to, &mut updates);
            cx.send(to, Channel::Stream, Cause::Updates, Body::Updates(updates));
            has_sent = true;
        }
    }

    /// Drops the updates that all partners have received.
    pub(crate) fn drop_sent_updates(&mut self, cx: &Context) {
        if !self.link_queue.is_empty() {
            self.link_queue.settle(cx.neighbors.iter().fold(0, |all, peer| all | cx.links.bit(peer)));
        }
        if self.link_queue.is_empty() {
            self.flood.cancel();
        }
    }

    /// The time at which this node floods its updates. It can be in the past.
    #[inline]
    pub(crate) fn next_flood(&self, cx: &Context) -> Option<Time> {
        if self.link_queue.is_empty() { None } else { self.flood.deadline(cx.config.protocol_period) }
    }

    /// Pays for a flood, and returns the partners to which the caller sends updates. The others receive them with the next probe.
    pub(crate) fn start_flood(&mut self, cx: &mut Context) -> Vec<NodeId> {
        let mut receivers = cx.connected_neighbors();
        if let Some(rings) = self.flood.rings(self.suspicions.count(), cx.members.count()) {
            receivers.retain(|peer| cx.neighbors.is_on_first_rings(*peer, rings));
        }
        self.flood.start(cx.now, cx.config.protocol_period, &mut cx.random[NodePart::Membership]);
        receivers
    }

    /// Sends a member the suspicion of it, if there is a connection.
    pub(super) fn notify_if_connected(&self, cx: &mut Context, member: NodeId, state: MemberState) {
        if cx.links.is_up(member) {
            self.notify_accused(cx, member, state);
        }
    }

    /// Sends a member the suspicion of it. A member without a connection is dialled.
    pub(super) fn notify_accused(&self, cx: &mut Context, member: NodeId, state: MemberState) {
        let local_suspicion = cx.update(member, member, state);
        cx.send(member, Channel::Stream, Cause::Updates, Body::Updates(vec![local_suspicion]));
    }
}

/// Adds the addresses that the receiver may not know, and the ages of goodbyes.
pub(super) fn add_addresses(cx: &Context, to: NodeId, updates: &mut [Update]) {
    for update in updates {
        *update = Update { accuser: update.accuser, ..cx.update(to, update.member, update.state) };
    }
}
