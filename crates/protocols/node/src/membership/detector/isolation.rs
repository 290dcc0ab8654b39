//! Handling of isolation and healed partitions.
//!
//! If every peer goes silent at once, we have probably lost connectivity. An isolated node still declares
//! members dead, since it may really be the last one left, but doesn't broadcast that. As soon as it hears
//! from a peer, it withdraws those declarations and relearns the failures from the cluster.
//!
//! A group of nodes can't tell that it was partitioned until supposedly dead members start refuting. For a
//! while after that, `Dead` updates are treated as suspicions so that the rest can refute too.

use std::time::Duration;

use rand::RngExt;
use rumormill_protocol::{Event, NodeId, Status, Time};

use crate::{
    context::{Context, Subsystem},
    membership::{Membership, handle_state_change},
    wire::Update,
};

/// Minimum number of silent protocol periods before we consider ourselves isolated. A healthy node would at
/// least receive acks to its own probes.
const SILENT_PERIODS: u32 = 4;

/// Expected number of nodes that contact a member to verify a questionable `Dead` update.
const VERIFYING_NODES: f64 = 8.0;

/// State for detecting isolation and undoing its effects.
#[derive(Debug, Default)]
pub(crate) struct Isolation {
    heard_at: Time,
    /// Members we marked suspect or dead since we last heard from a peer, in order.
    accused_members: Vec<NodeId>,
    /// The member that most recently refuted being dead, and when.
    last_return: Option<(NodeId, Time)>,
    /// A member from the other side of a healed partition, until the node syncs with it.
    catch_up_peer: Option<NodeId>,
    next_catch_up: Time,
}

impl Isolation {
    pub(crate) fn record_accusation(&mut self, member: NodeId) {
        self.accused_members.push(member);
    }

    /// Picks `peer` to catch up from, unless we just picked one. Any member of the other side has its writes.
    fn propose_catch_up(&mut self, cx: &Context, peer: NodeId) {
        if cx.now >= self.next_catch_up {
            self.catch_up_peer = Some(peer);
            self.next_catch_up = cx.now + cx.refutation_timeout();
        }
    }

    /// Whether a partition healed recently, or `peer` refuted being dead within the last `timeout`.
    pub(super) fn suspects_partition(&self, cx: &Context, peer: NodeId, timeout: Duration) -> bool {
        cx.is_healing()
            || self.last_return.is_some_and(|(member, at)| member == peer && cx.now.since(at) <= timeout)
    }
}

impl Membership {
    /// Resets the isolation timer, because we heard from a peer or were unable to receive. Returns the
    /// members we accused during the silence.
    pub(crate) fn end_isolation(&mut self, now: Time) -> Vec<NodeId> {
        self.isolation.heard_at = now;
        std::mem::take(&mut self.isolation.accused_members)
    }

    /// Whether we haven't heard from any peer for a whole suspicion timeout.
    pub(in crate::membership) fn is_isolated(&self, cx: &Context) -> bool {
        let silence = cx.now.since(self.isolation.heard_at);
        silence >= cx.config.protocol_period * SILENT_PERIODS
            && silence >= cx.min_suspicion_timeout()
            && !cx.stall.is_blocked()
    }

    /// Records a message or connection from any peer.
    pub(crate) fn record_contact(&mut self, cx: &mut Context, peer: NodeId) {
        if cx.now.since(self.isolation.heard_at) < cx.config.protocol_period {
            // Fast path that avoids the logarithm in `is_isolated`.
            self.isolation.accused_members.clear();
            self.isolation.heard_at = cx.now;
            return;
        }

        let was_isolated = self.is_isolated(cx);
        let accused = self.end_isolation(cx.now);
        if was_isolated {
            self.isolation.propose_catch_up(cx, peer);
            self.prober.invalidate_probe();
            for member in self.suspicions.members().collect::<Vec<_>>() {
                self.clear_local_suspicion(cx, member);
                self.suspicions.forget(member);
                self.withdraw(cx, member);
            }
            for member in accused {
                self.withdraw(cx, member);
            }
        }
    }

    /// Reverts a `Suspect` or `Dead` state that we haven't broadcast.
    fn withdraw(&mut self, cx: &mut Context, member: NodeId) {
        if cx.members.state(member).is_suspect_or_dead() {
            self.link_queue.withdraw(member);
            self.piggyback.withdraw(member);
            cx.members_divergence.record_change(cx.now);
            let before = cx.members.state(member);
            let after = cx.members.withdraw(member);
            cx.emit(Event::Alive(member));
            handle_state_change(cx, member, before, after);
        }
    }

    /// Records that a member refuted being dead.
    ///
    /// Two members doing so in quick succession suggest a healed partition. A single one is no concern,
    /// because an isolated node doesn't broadcast its `Dead` updates.
    pub(in crate::membership) fn record_return(&mut self, cx: &mut Context, member: NodeId) {
        let timeout = cx.refutation_timeout();
        let before = self.isolation.last_return.replace((member, cx.now));
        if before.is_none_or(|(other, at)| other == member || cx.now.since(at) > timeout) {
            return;
        }
        self.record_partition_healed(cx);

        // All nodes see the same members return first, so each waits for one of its own future neighbors.
        // That spreads the load, and the connection is needed anyway.
        if cx.has_neighbors() && cx.neighbors.would_include(member, cx.start.me, cx.now) {
            self.isolation.propose_catch_up(cx, member);
        }
    }

    /// Returns a member from the other side, once, after an outage or a partition has ended.
    pub(crate) const fn take_catch_up_peer(&mut self) -> Option<NodeId> {
        self.isolation.catch_up_peer.take()
    }

    /// Gives all suspects more time to refute, and treats `Dead` updates as suspicions for a while.
    pub(super) fn record_partition_healed(&mut self, cx: &mut Context) {
        let timeout = cx.refutation_timeout();
        if !cx.is_healing() {
            self.suspicions.postpone(cx.now, timeout);
        }
        cx.healing_until = cx.now + timeout;
    }

    /// Applies an entry from a peer's member table. `Dead` entries are treated as suspicions, because after a
    /// partition each side has declared the other dead.
    pub(crate) fn apply_table(&mut self, cx: &mut Context, from: NodeId, update: Update) {
        if cx.members.state(update.member).is_member() && update.state.status() == Status::Dead {
            self.apply_unverified_death(cx, from, update, self.unverified_timeout(cx));
        } else {
            self.apply(cx, Some(from), update);
        }
    }

    /// Applies a `Dead` update as a suspicion that the member can refute. The sender has already waited out
    /// one suspicion, so this one is capped at `timeout` even without confirmations.
    pub(in crate::membership) fn apply_unverified_death(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        death: Update,
        timeout: Duration,
    ) {
        let member = death.member;
        let suspect = death.state.with(Status::Suspect);
        let is_new_update = suspect > cx.members.state(member);
        self.apply(cx, Some(from), Update::new(member, suspect));
        self.suspicions.cap_duration(cx.now, member, suspect, timeout);

        // The member may be on our side of a partition with all its neighbors on the other, in which case one
        // of us has to notify it.
        let fraction = (VERIFYING_NODES / cx.members.count() as f64).min(1.0);
        if is_new_update
            && cx.config.has_persistent_neighbors()
            && cx.random.of(Subsystem::Membership).random_bool(fraction)
        {
            self.notify_accused(cx, member, suspect);
        }
    }
}
