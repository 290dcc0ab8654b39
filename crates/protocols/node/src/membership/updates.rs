//! Dissemination of membership updates.
//!
//! With sticky peers (long-lived neighbors), each update is sent once per neighbor over a reliable stream.
//! With uniform peers, updates are piggybacked on other messages, as in SWIM.

mod flood;
mod link_queue;
mod piggyback;

use rumormill_protocol::{Channel, MessageCategory, NodeId, Status, Time};

pub(super) use self::{flood::Flood, link_queue::LinkQueue, piggyback::Piggyback};
use crate::{
    context::{Context, LinkSet, NodeLifecycle, Subsystem},
    member_state::MemberState,
    membership::Membership,
    wire::{Body, Update, UpdateList},
};

/// Updates per datagram when members are encoded by index, without addresses.
const SHORT_UPDATES_PER_MESSAGE: usize = 160;
/// Updates per datagram with full member IDs and addresses.
const FULL_UPDATES_PER_MESSAGE: usize = 40;

/// Returns how many updates fit in a datagram to `to`.
fn updates_per_message(cx: &Context, to: NodeId) -> usize {
    let needs_no_addresses =
        cx.links.shared_initial_count(to) > 0 && cx.members.moved_members().next().is_none();
    if needs_no_addresses { SHORT_UPDATES_PER_MESSAGE } else { FULL_UPDATES_PER_MESSAGE }
}

impl Membership {
    /// Whether any updates are queued.
    pub(crate) fn has_updates(&self) -> bool {
        !(self.link_queue.is_empty() && self.piggyback.is_empty())
    }

    /// Forgets what was sent on a closed connection.
    pub(crate) fn forget_link(&mut self, link: LinkSet) {
        self.link_queue.forget(link);
    }

    /// Takes the updates to piggyback on a message to a uniform peer.
    /// Neighbors receive their updates in [`send_updates`](Self::send_updates).
    pub(crate) fn take_piggyback(&mut self, cx: &mut Context, to: NodeId) -> Vec<Update> {
        let mut updates = Vec::new();
        if !cx.config.has_persistent_neighbors() {
            let limit = cx.config.retransmissions(cx.members.count());
            updates = self.piggyback.take_for(to, updates_per_message(cx, to), limit);
            add_addresses(cx, to, &mut updates);
        }

        // Tell the receiver if it has something to refute, which includes being unknown to us.
        let accused = self.local_suspicion(cx, to);
        let state = accused.unwrap_or_else(|| cx.members.state(to));
        let can_refute = match state.status() {
            Status::Alive => false,
            Status::Unknown => {
                cx.lifecycle == NodeLifecycle::Running && !cx.config.has_persistent_neighbors()
            }
            Status::Suspect => accused.is_some() || cx.config.lifeguard.buddy,
            Status::Dead | Status::Left => true,
        };
        if can_refute && !updates.iter().any(|update| update.member == to) {
            updates.push(Update::new(to, state.max(MemberState::UNKNOWN_SUSPECT)));
        }

        updates
    }

    /// Sends a neighbor its pending updates over the reliable stream, and returns whether there were any.
    pub(crate) fn send_updates(&mut self, cx: &mut Context, to: NodeId) -> bool {
        // Without a `LinkSet` bit we can't track what was sent, and the loop would never end.
        if self.link_queue.is_empty() || cx.links.bit(to) == 0 {
            return false;
        }

        let link = cx.links.bit(to);
        let updates_max = updates_per_message(cx, to);
        let mut unsent = self.link_queue.take_for(link).peekable();
        let has_updates = unsent.peek().is_some();
        let mut updates = Vec::with_capacity(if has_updates { FULL_UPDATES_PER_MESSAGE } else { 0 });
        while unsent.peek().is_some() {
            updates.clear();
            updates.extend(unsent.by_ref().take(updates_max).map(|new| cx.update(to, new.member, new.state)));

            // Neighbors often lack the same updates, and unreachable ones always do.
            let list = UpdateList::packed(&updates);
            let list = self.sent_lists.iter().find(|sent| **sent == list).cloned().unwrap_or_else(|| {
                self.sent_lists.push(list.clone());
                list
            });
            cx.send(to, Channel::Stream, MessageCategory::Updates, Body::Updates(list));
        }
        has_updates
    }

    /// Drops the updates that all neighbors have received.
    pub(crate) fn drop_sent_updates(&mut self, cx: &Context) {
        if !self.link_queue.is_empty() {
            self.sent_lists = Vec::new();
            self.link_queue.drop_sent(cx.neighbors.iter().fold(0, |all, peer| all | cx.links.bit(peer)));
        }
        if self.link_queue.is_empty() {
            self.flood.cancel();
        }
    }

    /// When the next flood is due, possibly in the past.
    #[inline]
    pub(crate) fn next_flood(&self, cx: &Context) -> Option<Time> {
        if self.link_queue.is_empty() { None } else { self.flood.deadline(cx.config.protocol_period) }
    }

    /// Charges a flood to the rate limiter and returns the neighbors to send it to. The others get the
    /// updates with the next probe.
    pub(crate) fn start_flood(&mut self, cx: &mut Context) -> Vec<NodeId> {
        let mut receivers = cx.connected_neighbors();
        if let Some(rings) = self.flood.rings(self.suspicions.count(), cx.members.count()) {
            receivers.retain(|peer| cx.neighbors.is_on_first_rings(*peer, rings));
        }
        self.flood.start(cx.now, cx.config.protocol_period, cx.random.of(Subsystem::Membership));
        receivers
    }

    /// Notifies a member that it is suspected, if we're connected to it.
    pub(super) fn notify_if_connected(&self, cx: &mut Context, member: NodeId, state: MemberState) {
        if cx.links.is_up(member) {
            self.notify_accused(cx, member, state);
        }
    }

    /// Notifies a member that it is suspected, dialing it if necessary.
    pub(super) fn notify_accused(&self, cx: &mut Context, member: NodeId, state: MemberState) {
        let suspicion = cx.update(member, member, state);
        cx.send(member, Channel::Stream, MessageCategory::Updates, Body::Updates([suspicion].into()));
    }
}

/// Fills in addresses that the receiver may not know, and the age of each leave update.
pub(super) fn add_addresses(cx: &Context, to: NodeId, updates: &mut [Update]) {
    for update in updates {
        *update = Update { accuser: update.accuser, ..cx.update(to, update.member, update.state) };
    }
}
