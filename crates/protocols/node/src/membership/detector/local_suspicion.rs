//! Local suspicions, known only to the suspect and its neighbors.
//!
//! With sticky peers (long-lived neighbors), only a member's neighbors probe it, so no other node could
//! confirm a suspicion. It is therefore broadcast only once a second neighbor confirms it or the connection
//! to the suspect closes. At that point, some other node may still be able to reach the suspect.

use rumormill_protocol::{Channel, Event, MessageCategory, NodeId, Status};

use super::suspicion_timeouts;
use crate::{
    context::Context,
    member_state::MemberState,
    membership::{Membership, updates::add_addresses},
    wire::{Body, Update},
};

impl Membership {
    /// Suspects a member that failed our probe.
    pub(super) fn suspect_locally(&mut self, cx: &mut Context, member: NodeId) {
        let state = cx.members.state(member);
        if !state.is_member() {
            return;
        }

        // Suspicions identify their accuser (SWIM, DSN 2002, section 4.2).
        let local_suspicion =
            Update { accuser: Some(cx.start.me), ..Update::new(member, state.with(Status::Suspect)) };
        if !cx.config.has_persistent_neighbors() {
            return self.apply(cx, None, local_suspicion);
        }

        self.handle_local_suspicion(cx, member, local_suspicion.state, cx.start.me);
        if !self.is_isolated(cx) {
            // Notify the member so it can refute, and its other neighbors so they can confirm.
            let others = cx.neighbors_of(member).into_iter().map(|other| (other, Channel::Datagram));
            for (peer, channel) in others.chain([(member, Channel::Stream)]) {
                if cx.links.is_up(peer) {
                    let mut updates = vec![local_suspicion];
                    add_addresses(cx, peer, &mut updates);
                    cx.send(peer, channel, MessageCategory::Updates, Body::Updates(updates.into()));
                }
            }
        }

        // Plain SWIM broadcasts every suspicion. With Lifeguard, we only need to if we can't notify the
        // member directly.
        if !cx.links.is_up(member) || !cx.config.lifeguard.suspicion {
            self.broadcast_suspicion(cx, member);
        }
    }

    /// Handles a suspicion raised by us or by another of the member's neighbors. Ignored unless the member is
    /// our neighbor, since we would never talk to it.
    pub(in crate::membership) fn handle_local_suspicion(
        &mut self,
        cx: &mut Context,
        member: NodeId,
        reported: MemberState,
        accuser: NodeId,
    ) {
        let known = cx.members.state(member);
        if !cx.neighbors.contains(member) || !known.is_member() || known.with(Status::Suspect) != reported {
            return;
        }

        if self.suspicions.is_open(member, reported) {
            if self.suspicions.confirm(cx.now, member, reported, accuser) {
                // If only its accusers can't reach the member, it will find out through other nodes.
                self.broadcast_suspicion(cx, member);
            }
        } else {
            cx.emit(Event::Suspected(member));
            self.suspicions.raise(cx.now, member, reported, suspicion_timeouts(cx, member), Some(accuser));
        }
    }

    /// Broadcasts the local suspicion of `member`, if any. Used when our connection to it is closing or
    /// unresponsive, so that it can still learn of the suspicion.
    pub(crate) fn broadcast_suspicion(&mut self, cx: &mut Context, member: NodeId) {
        if let Some(suspect) = self.local_suspicion(cx, member) {
            self.apply(cx, None, Update::new(member, suspect));
        }
    }

    /// Drops the local suspicion of a member that has proven to be alive.
    pub(in crate::membership) fn clear_local_suspicion(&mut self, cx: &mut Context, member: NodeId) {
        if self.local_suspicion(cx, member).is_some() && self.suspicions.forget(member) {
            cx.emit(Event::Alive(member));
        }
    }

    /// Returns the local suspicion of `member`, if any. The member table still lists such a member as alive.
    #[inline]
    pub(in crate::membership) fn local_suspicion(&self, cx: &Context, member: NodeId) -> Option<MemberState> {
        self.accused(cx, member, cx.members.state(member))
    }

    /// Like [`local_suspicion`](Self::local_suspicion), but for a given current or previous state.
    pub(in crate::membership) fn accused(
        &self,
        cx: &Context,
        member: NodeId,
        state: MemberState,
    ) -> Option<MemberState> {
        let suspect = state.with(Status::Suspect);
        let is_accused = cx.config.has_persistent_neighbors()
            && state.status() == Status::Alive
            && self.suspicions.next().is_some()
            && self.suspicions.is_open(member, suspect);
        is_accused.then_some(suspect)
    }
}
