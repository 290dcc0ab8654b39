//! Tracks contact with peers in order to recognize stale `Dead` updates.
//!
//! A connection can survive a partition. Once the partition heals, both ends deliver the `Dead` updates they
//! queued in the meantime, about members that are alive but had no chance to refute.

use std::time::Duration;

use rumormill_protocol::{NodeId, Time};

use super::{probe::NON_PROBE_PING_SEQ, suspicion::broadcast_timeout};
use crate::{
    context::{Context, Liveness},
    membership::Membership,
    wire::Body,
};

/// A connection is probed about once every `neighbors` protocol periods. A peer that stays silent for this
/// many additional periods may have been unreachable. Guessing wrong is harmless, because other neighbors
/// will report the same failures.
const LATE_PERIODS: u32 = 2;

impl Membership {
    /// Returns a connected peer's liveness. Returns `None` if peers are sampled at random each round, because
    /// those connections are too short-lived to be informative.
    fn liveness(cx: &Context, peer: NodeId) -> Option<Liveness> {
        if cx.config.has_persistent_neighbors() { cx.links.liveness(peer) } else { None }
    }

    /// When we last heard from a connected neighbor.
    pub(super) fn last_heard_at(cx: &Context, peer: NodeId) -> Option<Time> {
        Self::liveness(cx, peer).map(|liveness| liveness.heard_at)
    }

    /// Records that `peer` is reachable again, or that one of us falsely suspected the other.
    pub(in crate::membership) fn record_reachable_again(&mut self, cx: &mut Context, peer: NodeId) {
        if cx.config.has_persistent_neighbors()
            && let Some(liveness) = cx.links.liveness_mut(peer)
        {
            liveness.since = cx.now;
            self.prober.discard_rtt_sample(peer);
            self.regained_at = Some(cx.now);
        }
    }

    /// Whether a partition between us and `peer` may have healed within the last `timeout`.
    pub(crate) fn recently_reconnected(&self, cx: &Context, peer: NodeId, timeout: Duration) -> bool {
        self.regained_at.is_some_and(|at| cx.now.since(at) < timeout)
            && Self::liveness(cx, peer).is_none_or(|liveness| cx.now.since(liveness.since) < timeout)
    }

    /// Handles a new connection. If we seem to be partitioned from any neighbor, we assume that we were
    /// partitioned from `peer` too.
    pub(in crate::membership) fn record_new_connection(&mut self, cx: &mut Context, peer: NodeId) {
        if cx.config.has_persistent_neighbors()
            && (self.is_suspect_or_dead(cx, peer)
                || cx.neighbors.iter().any(|neighbor| self.is_suspect_or_dead(cx, neighbor)))
        {
            self.record_reachable_again(cx, peer);
        }
    }

    /// Records that a message arrived from `peer`.
    pub(crate) fn record_message(&mut self, cx: &mut Context, peer: NodeId, body: &Body) {
        self.record_contact(cx, peer);

        // A node that can send but not receive suspects all its neighbors and pings them every period. Such
        // pings check on a suspect outside the probe cycle, and must not count as contact with their sender.
        if matches!(body, Body::Ping { seq: NON_PROBE_PING_SEQ, .. }) {
            return;
        }

        let Some(liveness) = cx.links.liveness_mut(peer) else { return };
        let silence = cx.now.since(std::mem::replace(&mut liveness.heard_at, cx.now));
        // Test the cheap, rarely true condition first: `min_suspicion_timeout` computes a logarithm.
        if silence >= cx.config.protocol_period * (cx.config.neighbors as u32 + LATE_PERIODS)
            && silence >= cx.min_suspicion_timeout()
        {
            self.record_reachable_again(cx, peer);
            if cx.config.only_neighbors_confirm()
                && self.is_suspect_or_dead(cx, peer)
                && !self.unresponsive_peers(cx).is_empty()
            {
                self.record_partition_healed(cx);
            }
        }
    }

    /// Checks whether `peer`'s `Dead` update for `member` may come from across a partition. If so, it should
    /// be treated as a refutable suspicion, and this returns the timeout to use.
    pub(in crate::membership) fn downgrade_to_suspicion(
        &self,
        cx: &Context,
        peer: NodeId,
        member: NodeId,
    ) -> Option<Duration> {
        let shortest = cx.min_suspicion_timeout();
        // A member that really failed would have been silent for a whole suspicion timeout.
        let was_heard = Self::last_heard_at(cx, member).is_some_and(|heard| cx.now.since(heard) < shortest);
        let follows_partition = was_heard
            || self.is_suspect_or_dead(cx, peer)
            || self.recently_reconnected(cx, peer, shortest)
            || self.isolation.suspects_partition(cx, peer, cx.refutation_timeout())
            || self.is_premature_death(cx, member, shortest);
        if follows_partition {
            return Some(self.unverified_timeout(cx));
        }

        self.suspects_several_neighbors(cx).then(|| broadcast_timeout(shortest))
    }

    /// How long a member has to refute a `Dead` update that may come from across a partition.
    ///
    /// That protects the members on our side. A node that has lost all of its neighbors has no side, and only learns of
    /// a mass failure once it has new ones.
    pub(super) fn unverified_timeout(&self, cx: &Context) -> Duration {
        let timeout = cx.refutation_timeout();
        let has_stayed = |neighbor| {
            !self.is_suspect_or_dead(cx, neighbor)
                && Self::liveness(cx, neighbor)
                    .is_some_and(|liveness| cx.now.since(liveness.since) >= timeout)
        };
        let is_orphan =
            !cx.is_healing() && !cx.neighbors.iter().any(has_stayed) && self.suspects_several_neighbors(cx);
        if is_orphan { cx.min_suspicion_timeout() / 2 } else { timeout }
    }

    /// Whether several neighbors are suspect or dead, which is more likely a partition than separate crashes.
    fn suspects_several_neighbors(&self, cx: &Context) -> bool {
        self.suspicions.next().is_some()
            && cx.neighbors.iter().filter(|neighbor| self.is_suspect_or_dead(cx, *neighbor)).nth(1).is_some()
    }

    /// Whether a `Dead` update follows the suspicion too closely. A suspicion normally reaches us long before
    /// it expires, unless it was raised across a partition.
    fn is_premature_death(&self, cx: &Context, member: NodeId, timeout: Duration) -> bool {
        // Persistent neighbors deliver suspicions reliably, so having none implies that it was refuted.
        let is_unsuspected = cx.config.has_persistent_neighbors() && !self.suspects(cx, member);
        is_unsuspected
            || self.suspicions.started_at(member).is_none_or(|since| cx.now.since(since) < timeout / 2)
    }

    pub(super) fn is_suspect_or_dead(&self, cx: &Context, peer: NodeId) -> bool {
        cx.members.state(peer).is_suspect_or_dead() || self.local_suspicion(cx, peer).is_some()
    }
}
