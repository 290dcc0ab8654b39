//! How long this node has been in contact with each of its peers.
//!
//! A connection can outlast a cut. Then both ends first deliver the deaths that they declared during the cut. The members that
//! they name are alive and had no chance to refute them.

use std::time::Duration;

use rumormill_protocol::{NodeId, Time};

use super::{probe::UNNUMBERED, suspicion::published_length};
use crate::{
    membership::Membership,
    node::{Context, Liveness},
    wire::Body,
};

/// A connection has a probe about once in as many protocol periods as a node has partners.
/// A peer that is silent for this many periods longer may have been out of reach.
/// A needless doubt does no harm, because other partners report the same death.
const LATE_PERIODS: u32 = 2;

impl Membership {
    /// The contact with a connected partner. Uniform peers have none, because their connections are too short to show anything.
    fn contact(cx: &Context, peer: NodeId) -> Option<Liveness> {
        if cx.config.is_sticky() { cx.links.contact(peer) } else { None }
    }

    /// The last time that a connected partner was heard.
    pub(super) fn last_heard_at(cx: &Context, peer: NodeId) -> Option<Time> {
        Self::contact(cx, peer).map(|contact| contact.heard_at)
    }

    /// This node and `peer` reach each other again, or one of them had wrongly suspected the other.
    pub(in crate::membership) fn regain_contact(&mut self, cx: &mut Context, peer: NodeId) {
        if cx.config.is_sticky()
            && let Some(contact) = cx.links.contact_mut(peer)
        {
            contact.since = cx.now;
            self.regained_at = Some(cx.now);
        }
    }

    /// Whether a cut between this node and `peer` may have ended less than `timeout` ago.
    pub(crate) fn is_fresh(&self, cx: &Context, peer: NodeId, timeout: Duration) -> bool {
        self.regained_at.is_some_and(|at| cx.now.since(at) < timeout)
            && Self::contact(cx, peer).is_none_or(|contact| cx.now.since(contact.since) < timeout)
    }

    /// A connection with `peer` begins. A cut that separates this node from others may have separated it from this peer, too.
    pub(in crate::membership) fn begin_contact(&mut self, cx: &mut Context, peer: NodeId) {
        if cx.config.is_sticky()
            && (self.is_suspect_or_dead(cx, peer)
                || cx.neighbors.iter().any(|neighbor| self.is_suspect_or_dead(cx, neighbor)))
        {
            self.regain_contact(cx, peer);
        }
    }

    /// A message came from `peer`.
    pub(crate) fn record_message(&mut self, cx: &mut Context, peer: NodeId, body: &Body) {
        self.record_contact(cx);
        // A node that receives nothing suspects all partners, and pings them in each period. That must not keep it alive.
        if matches!(body, Body::Ping { seq: UNNUMBERED, .. }) {
            return;
        }
        let Some(contact) = cx.links.contact_mut(peer) else { return };
        let silence = cx.now.since(std::mem::replace(&mut contact.heard_at, cx.now));
        // The first condition is seldom true. It saves the logarithm in the second one.
        if silence >= cx.config.protocol_period * (cx.config.neighbors as u32 + LATE_PERIODS)
            && silence >= cx.shortest_suspicion()
        {
            self.regain_contact(cx, peer);
            if cx.config.neighbors_decide()
                && self.is_suspect_or_dead(cx, peer)
                && !self.witnesses(cx).is_empty()
            {
                self.record_partition_healed(cx);
            }
        }
    }

    /// Decides whether the death of `member` that `peer` reports may be a verdict from the other side of a cut.
    /// Such a death counts as a suspicion, which the member can refute. Returns the length of this suspicion.
    pub(in crate::membership) fn downgrade_to_suspicion(
        &self,
        cx: &Context,
        peer: NodeId,
        member: NodeId,
    ) -> Option<Duration> {
        let shortest = cx.shortest_suspicion();
        // A dead member was silent for at least as long as a suspicion lasts.
        let was_heard = Self::last_heard_at(cx, member).is_some_and(|heard| cx.now.since(heard) < shortest);
        let follows_partition = was_heard
            || self.is_suspect_or_dead(cx, peer)
            || self.is_fresh(cx, peer, shortest)
            || self.isolation.suspects_partition(cx.now, peer, cx.refutation_timeout())
            || self.is_premature_death(cx, member, shortest);
        if follows_partition {
            return Some(cx.refutation_timeout());
        }
        self.misses_neighbors(cx).then(|| published_length(shortest))
    }

    /// Whether this node suspects several partners. Then a cut is more likely than as many crashes.
    fn misses_neighbors(&self, cx: &Context) -> bool {
        self.suspicions.next().is_some()
            && cx.neighbors.iter().filter(|neighbor| self.is_suspect_or_dead(cx, *neighbor)).nth(1).is_some()
    }

    /// Whether a death comes too soon after the suspicion. Nodes receive a suspicion long before it runs out, unless it
    /// was raised on the other side of a cut.
    fn is_premature_death(&self, cx: &Context, member: NodeId, timeout: Duration) -> bool {
        let was_refuted = cx.config.is_sticky() && !self.suspects(cx, member);
        was_refuted
            || self.suspicions.started_at(member).is_none_or(|since| cx.now.since(since) < timeout / 2)
    }

    /// Whether this node suspects a peer or has declared it dead.
    pub(super) fn is_suspect_or_dead(&self, cx: &Context, peer: NodeId) -> bool {
        cx.members.state(peer).is_refutable() || self.locally_suspected_as(cx, peer).is_some()
    }
}
