//! The dissemination of membership updates: once to each partner, and to random peers inside other messages.

mod budget;
mod link_queue;
mod piggyback;

use rumormill_protocol::{Cause, Channel, NodeId, Status};

use self::budget::Cost;
pub(super) use self::{budget::Budget, link_queue::LinkQueue, piggyback::Piggyback};
use crate::{
    membership::{MemberState, Membership},
    node::{Context, LinkSet, Stage},
    wire::{Body, Names, Update},
};

/// The number of updates that fit into a datagram to a peer. Full names and addresses take more space.
fn updates_per_message(cx: &Context, to: NodeId) -> usize {
    match cx.links.names(to) {
        Names::Roster(_) if cx.members.moved_members().next().is_none() => 160,
        _ => 40,
    }
}

impl Membership {
    /// Whether any updates wait to be sent.
    pub(crate) fn has_updates(&self) -> bool {
        !(self.link_queue.is_empty() && self.piggyback.is_empty())
    }

    /// The connections over which some update has not been sent.
    pub(crate) fn lagging_mask(&self) -> LinkSet {
        self.link_queue.lagging_mask()
    }

    /// Forgets what was sent over a connection that ended.
    pub(crate) fn forget_link(&mut self, link: LinkSet) {
        self.link_queue.forget(link);
    }

    /// Takes the updates that ride on a message to a uniform peer. Partners receive theirs in [`send_updates`](Self::send_updates).
    pub(crate) fn take_piggyback(&mut self, cx: &mut Context, to: NodeId) -> Vec<Update> {
        let mut updates = Vec::new();
        if !cx.config.is_sticky() {
            let limit = cx.config.retransmissions(cx.members.count());
            updates = self.piggyback.take_for(to, updates_per_message(cx, to), limit);
            add_addresses(cx, to, &mut updates);
        }
        // The receiver learns what this node thinks of it if it can refute that. A new member learns that it is unknown here.
        let accused = self.accused_as(cx, to);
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
    pub(crate) fn send_updates(&mut self, cx: &mut Context, to: NodeId) {
        // Without a bit, the node cannot remember what it sent, and would never finish.
        if self.link_queue.is_empty() || cx.links.bit(to) == 0 {
            return;
        }
        let link = cx.links.bit(to);
        let updates_max = updates_per_message(cx, to);
        loop {
            let mut updates = self.link_queue.take_for(link, updates_max);
            if updates.is_empty() {
                return;
            }
            add_addresses(cx, to, &mut updates);
            cx.send(to, Channel::Stream, Cause::News, Body::Updates(updates));
        }
    }

    /// Drops the updates that all partners have received.
    pub(crate) fn drop_sent_updates(&mut self, cx: &Context) {
        if !self.link_queue.is_empty() {
            self.link_queue.settle(cx.partners.iter().fold(0, |all, peer| all | cx.links.bit(peer)));
        }
    }

    /// Pays for one message to one partner that carries only updates. Returns false if the budget does not suffice.
    pub(crate) fn try_spend_budget(&mut self, cx: &Context) -> bool {
        self.budget.try_spend(cx.now, cx.config.protocol_period, Cost::Partner)
    }

    /// Sends updates along the eager links of the tree immediately, as far as the budget allows. All eager links together cost half a
    /// message. Other partners receive the updates with the next message that they get anyway.
    pub(crate) fn send_along_tree(&mut self, cx: &mut Context) {
        let period = cx.config.protocol_period;
        let eager = cx.links.eager_mask();
        if eager == 0 || self.link_queue.is_empty() || self.budget.next(period, Cost::Tree) > cx.now {
            return;
        }
        let lacking = eager & self.lagging_mask();
        if lacking != 0 && self.budget.try_spend(cx.now, period, Cost::Tree) {
            let peers: Vec<NodeId> = cx.links.peers_of(lacking).collect();
            for peer in peers {
                self.send_updates(cx, peer);
            }
            self.drop_sent_updates(cx);
        }
    }

    /// Schedules a gossip round for updates alone. Among partners the budget limits these rounds.
    pub(crate) fn schedule_updates(&self, cx: &mut Context) {
        let mut not_before = cx.now;
        if cx.config.is_sticky() {
            let cost = if cx.links.eager_mask() == 0 { Cost::Partner } else { Cost::Tree };
            not_before = not_before.max(self.budget.next(cx.config.protocol_period, cost));
        }
        cx.schedule_gossip(not_before);
    }

    /// Sends a member the suspicion of it, if there is a connection.
    pub(super) fn notify_if_connected(&self, cx: &mut Context, member: NodeId, state: MemberState) {
        if cx.links.is_up(member) {
            self.notify_accused(cx, member, state);
        }
    }

    /// Sends a member the suspicion of it. A member without a connection is dialled.
    pub(super) fn notify_accused(&self, cx: &mut Context, member: NodeId, state: MemberState) {
        let accusation = cx.update(cx.links.names(member), member, state);
        cx.send(member, Channel::Stream, Cause::News, Body::Updates(vec![accusation]));
    }
}

/// Adds the addresses that the receiver may not know.
pub(super) fn add_addresses(cx: &Context, to: NodeId, updates: &mut [Update]) {
    let names = cx.links.names(to);
    for update in updates {
        update.address = cx.update(names, update.member, update.state).address;
    }
}
