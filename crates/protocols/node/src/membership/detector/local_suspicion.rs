//! Suspicions among the partners of a member.
//!
//! With sticky peers only the partners of a member ping it, so nobody else can confirm a suspicion.
//! A suspicion of one partner stays among the partners and the member. If another partner confirms it,
//! or the connection with the member ends, all nodes learn of it: some of them may reach the member.

use rumormill_protocol::{Cause, Channel, Event, NodeId, Status};

use super::suspicion_timeouts;
use crate::{
    membership::{MemberState, Membership, updates::add_addresses},
    node::Context,
    wire::{Body, Update},
};

impl Membership {
    /// A member did not answer this node's probe.
    pub(super) fn suspect_locally(&mut self, cx: &mut Context, member: NodeId) {
        let state = cx.members.state(member);
        if !state.is_member() {
            return;
        }
        // Suspicions name their source (DSN 2002, section 4.2).
        let local_suspicion =
            Update { accuser: Some(cx.start.me), ..Update::new(member, state.with(Status::Suspect)) };
        if !cx.config.is_sticky() {
            return self.apply(cx, None, local_suspicion);
        }
        self.handle_local_suspicion(cx, member, local_suspicion.state, cx.start.me);
        if !self.is_isolated(cx) {
            // The member can refute the accusation, and its other partners can confirm it.
            let others = cx.neighbors_of(member).into_iter().map(|other| (other, Channel::Datagram));
            for (concerned, channel) in others.chain([(member, Channel::Stream)]) {
                if cx.links.is_up(concerned) {
                    let mut updates = vec![local_suspicion];
                    add_addresses(cx, concerned, &mut updates);
                    cx.send(concerned, channel, Cause::Updates, Body::Updates(updates));
                }
            }
        }
        // In plain SWIM all nodes learn of each suspicion.
        // With Lifeguard, they learn of it only if this node has no connection to the member.
        if !cx.links.is_up(member) || !cx.config.lifeguard.suspicion {
            self.broadcast_suspicion(cx, member);
        }
    }

    /// Handles a suspicion that this node or another partner of the member has raised.
    /// A node that is no partner ignores the suspicion, because it never talks to the member.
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
        if self.suspicions.holds(member, reported) {
            if self.suspicions.confirm(cx.now, member, reported, accuser) {
                // The member may be cut off from its accusers only. It then learns of the suspicion from others.
                self.broadcast_suspicion(cx, member);
            }
        } else {
            cx.emit(Event::Suspected(member));
            self.suspicions.raise(cx.now, member, reported, suspicion_timeouts(cx, member), Some(accuser));
        }
    }

    /// Spreads a suspicion that only the partners of the member know to all nodes. The connection with the member
    /// has ended, or will end soon, so the member could not learn of the suspicion otherwise.
    pub(crate) fn broadcast_suspicion(&mut self, cx: &mut Context, member: NodeId) {
        if let Some(suspect) = self.locally_suspected_as(cx, member) {
            self.apply(cx, None, Update::new(member, suspect));
        }
    }

    /// Ends a suspicion that only the partners of the member know. The member has shown that it is alive.
    pub(in crate::membership) fn clear_local_suspicion(&mut self, cx: &mut Context, member: NodeId) {
        if self.locally_suspected_as(cx, member).is_some() && self.suspicions.forget(member) {
            cx.emit(Event::Alive(member));
        }
    }

    /// The suspicion of a member that only its partners know, if any. The table still shows such a member as alive.
    pub(in crate::membership) fn locally_suspected_as(
        &self,
        cx: &Context,
        member: NodeId,
    ) -> Option<MemberState> {
        self.accused(cx, member, cx.members.state(member))
    }

    /// Like [`locally_suspected_as`](Self::locally_suspected_as), for a state that the table contains now, or contained before.
    pub(in crate::membership) fn accused(
        &self,
        cx: &Context,
        member: NodeId,
        state: MemberState,
    ) -> Option<MemberState> {
        let suspect = state.with(Status::Suspect);
        let is_accused = cx.config.is_sticky()
            && state.status() == Status::Alive
            && self.suspicions.next().is_some()
            && self.suspicions.holds(member, suspect);
        is_accused.then_some(suspect)
    }
}
