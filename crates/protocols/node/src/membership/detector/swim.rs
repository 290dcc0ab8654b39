//! The SWIM failure detector (Das, Gupta and Motivala, DSN 2002): direct probes, indirect probes and
//! suspicion timeouts.

use std::collections::BTreeSet;

use rand::seq::SliceRandom;
use rumormill_protocol::{Channel, MessageCategory, NodeId, Output, Status, Time};

use super::{PERIODS_PER_PROBE, health::nack_timeout, probe::AckTarget, suspicion::Timeouts};
use crate::{
    context::{Context, NodeLifecycle, Peers, Subsystem},
    membership::Membership,
    wire::{Body, Update},
};

impl Membership {
    #[inline]
    pub(crate) const fn next_period(&self) -> Time {
        self.next_period
    }

    /// Starts a protocol period.
    pub(crate) fn begin_period(&mut self, cx: &Context) {
        self.next_period += cx.config.protocol_period;
        if self.next_period <= cx.now {
            // Skip any periods we missed while suspended.
            self.next_period = cx.now + cx.config.protocol_period;
        }
    }

    /// Evaluates the previous probe and starts the next, returning its target.
    ///
    /// As in memberlist, poor local health stretches a probe over several periods.
    pub(crate) fn probe(&mut self, cx: &mut Context) -> Option<NodeId> {
        if cx.config.has_persistent_neighbors() {
            // Helpers ignore requests to probe a dead member, and the silence would look like isolation.
            self.prober.cancel_if(|target| !cx.members.state(target).is_member());
        }
        if self.prober.is_waiting(cx.now) {
            return None;
        }

        if let Some(failed) = self.prober.finish() {
            if cx.config.lifeguard.probe {
                self.health.worsen(1 + failed.missed_nacks());
            }
            self.suspect_locally(cx, failed.target);
        }

        let target = self.choose_probe_target(cx)?;
        let period = self.health.scale_timeout(cx.config.protocol_period);
        let mut timeout = self.health.scale_timeout(cx.config.probe_timeout);
        let mut repeat_at = None;
        // Neighbors get an RTT-based timeout and a retry over the stream. Uniform peers get a single packet,
        // as in SWIM.
        if cx.config.has_persistent_neighbors() {
            timeout = timeout.max(cx.round_trip * 5 / 2).min(period);
            repeat_at = Some(cx.now + timeout / 2);
        }

        // Measure from the period's scheduled start. Otherwise, wakeup jitter could make the next period
        // begin just before the deadline.
        let fails_at = self.next_period + (period - cx.config.protocol_period);
        let seq = self.prober.start(cx.now, target, repeat_at, cx.now + timeout, fails_at);
        self.ping(cx, target, Channel::Datagram, seq, MessageCategory::Probe);

        if !cx.config.has_persistent_neighbors() {
            self.dial_ahead(cx);
        }
        cx.stall.record_probe();
        Some(target)
    }

    /// Dials the next target one period ahead. A lost handshake packet takes a second to be retransmitted, so
    /// probes would fail too often if they had to wait for the handshake.
    fn dial_ahead(&self, cx: &mut Context) {
        if let Some(next) = self.probe_order.peek_target(cx.start.me, &cx.members)
            && !cx.links.is_up(next)
        {
            cx.output(Output::Pin(next));
            cx.output(Output::Unpin(next));
        }
    }

    fn choose_probe_target(&mut self, cx: &mut Context) -> Option<NodeId> {
        if !cx.config.has_persistent_neighbors() {
            return self.probe_order.next_target(
                cx.start.me,
                &cx.members,
                cx.random.of(Subsystem::Membership),
            );
        }

        // Prioritize neighbors that others suspect, since we can check on them directly.
        let suspected =
            cx.neighbors.iter().find(|peer| self.suspicions.try_start_confirmation(cx.start.me, *peer));
        self.periods = self.periods.wrapping_add(1);
        let is_due = suspected.is_some()
            || self.periods.is_multiple_of(PERIODS_PER_PROBE)
            || self.suspicions.next().is_some() && cx.neighbors.iter().any(|peer| self.suspects(cx, peer));
        if !is_due {
            return None;
        }

        let heard_at = |peer| cx.links.liveness(peer).map(|contact| contact.heard_at);
        cx.neighbors.choose_probe_target(cx.now, &cx.members, suspected, heard_at)
    }

    /// Occasionally contacts a dead member or absent seed node, which will refute and rejoin if it is up.
    pub(crate) fn ping_dead(&mut self, cx: &mut Context) {
        let period = cx.config.protocol_period;
        let members = cx.members.count();
        let random = cx.random.of(Subsystem::Membership);
        let mut target = cx.reconnect.next_target(cx.now, period, members, random);
        if target.is_none() && cx.lifecycle == NodeLifecycle::Running {
            target = cx.reconnect.next_seed(cx.now, period, &cx.members, random);
        }

        if let Some(target) = target {
            let updates = self.take_piggyback(cx, target);
            cx.send(target, Channel::Datagram, MessageCategory::Reconnect, Body::Updates(updates.into()));
            cx.stall.record_probe();
        }
    }

    pub(crate) fn ping(
        &mut self,
        cx: &mut Context,
        target: NodeId,
        channel: Channel,
        seq: u16,
        category: MessageCategory,
    ) {
        let updates = self.take_piggyback(cx, target);
        let is_retry = channel == Channel::Stream;
        let checksum = cx.checksum(seq);
        cx.send(target, channel, category, Body::Ping { seq, is_retry, checksum, updates });
    }

    /// Sends an ack, either our own or one relayed from an indirect probe's target.
    pub(crate) fn acknowledge(
        &mut self,
        cx: &mut Context,
        to: NodeId,
        channel: Channel,
        category: MessageCategory,
        seq: u16,
    ) {
        let updates = self.take_piggyback(cx, to);
        cx.send(to, channel, category, Body::Ack { seq, updates });
    }

    pub(crate) fn handle_ack(&mut self, cx: &mut Context, from: NodeId, seq: u16) {
        match self.prober.handle_ack(cx.now, from, seq) {
            AckTarget::Own { round_trip } => {
                cx.round_trip = round_trip;
                self.health.improve();
            }
            AckTarget::Relayed { requester, seq } => {
                self.acknowledge(cx, requester, Channel::Datagram, MessageCategory::Indirect, seq);
            }
            AckTarget::Stale => {}
        }
    }

    pub(crate) fn handle_nack(&mut self, seq: u16) {
        self.prober.record_nack(seq);
    }

    /// Acks every pending indirect probe of a member that has proven to be alive.
    pub(in crate::membership) fn relay_ack(&mut self, cx: &mut Context, member: NodeId) {
        for (requester, seq) in self.prober.resolve_as_alive(member) {
            self.acknowledge(cx, requester, Channel::Datagram, MessageCategory::Indirect, seq);
        }
    }

    /// Probes `target` on behalf of `requester`.
    pub(crate) fn probe_for(&mut self, cx: &mut Context, requester: NodeId, seq: u16, target: NodeId) {
        if cx.members.state(target).is_member() {
            let nack_delay = nack_timeout(cx.config.protocol_period - cx.config.probe_timeout);
            let nack_at = cx.config.lifeguard.probe.then(|| cx.now + nack_delay);
            let relay_seq = self.prober.relay(requester, seq, target, nack_at);
            self.ping(cx, target, Channel::Datagram, relay_seq, MessageCategory::Indirect);
        }
    }

    /// The next time that a probe needs attention.
    #[inline]
    pub(crate) fn next_probe_step(&self) -> Option<Time> {
        self.prober.next_deadline()
    }

    /// Sends any ping retries, indirect probe requests and nacks that are due.
    pub(crate) fn continue_probes(&mut self, cx: &mut Context) {
        // Retry over the reliable stream, like memberlist's TCP fallback.
        if let Some(probe) = self.prober.poll_ping_retry(cx.now)
            && cx.links.is_up(probe.target)
        {
            self.ping(cx, probe.target, Channel::Stream, probe.seq, MessageCategory::Probe);
            cx.stall.record_probe();
        }

        if let Some(probe) = self.prober.poll_indirect_probe(cx.now) {
            let helpers = helpers(cx, probe.target);
            self.prober.set_helpers(helpers.len());
            cx.stall.record_probe();
            for helper in helpers {
                let updates = self.take_piggyback(cx, helper);
                let body = Body::PingRequest { seq: probe.seq, target: probe.target, updates };
                cx.send(helper, Channel::Datagram, MessageCategory::Indirect, body);
            }
        }

        while let Some((requester, seq)) = self.prober.poll_nack(cx.now) {
            cx.send(requester, Channel::Datagram, MessageCategory::Indirect, Body::Nack { seq });
        }
    }

    #[inline]
    pub(crate) const fn next_suspicion(&self) -> Option<Time> {
        self.suspicions.next()
    }

    /// Declares members dead once their suspicions time out.
    pub(crate) fn expire_suspicions(&mut self, cx: &mut Context) {
        if cx.stall.is_blocked() && cx.config.only_neighbors_confirm() {
            // A refutation may be stuck behind the blocked socket.
            return self.suspicions.postpone(cx.now, cx.config.protocol_period);
        }

        while let Some(member) = self.suspicions.peek(cx.now) {
            if self.send_last_ping(cx, member) {
                continue;
            }

            let Some((member, suspected_as, since)) = self.suspicions.pop(cx.now) else { return };
            let state = cx.members.state(member);
            if !state.is_member() || state.with(Status::Suspect) != suspected_as {
                continue;
            }

            if Self::last_heard_at(cx, member).is_some_and(|heard| heard > since) {
                // The member is alive but unaware of the suspicion, so give it another chance to refute.
                self.notify_accused(cx, member, suspected_as);
                self.suspicions.raise(cx.now, member, suspected_as, suspicion_timeouts(cx, member), None);
            } else {
                self.apply(cx, None, Update::new(member, suspected_as.with(Status::Dead)));
            }
        }
    }
}

/// Picks members to probe `suspect` indirectly, preferring those already connected to it.
fn helpers(cx: &mut Context, suspect: NodeId) -> Vec<NodeId> {
    let count = cx.config.indirect_probes;
    let near = match cx.config.peers {
        Peers::Sticky => cx.neighbors_of(suspect),
        Peers::Uniform => BTreeSet::new(),
    };
    let mut helpers: Vec<NodeId> = near.into_iter().filter(|helper| may_help(cx, suspect, *helper)).collect();
    helpers.shuffle(cx.random.of(Subsystem::Membership));

    let others = match cx.config.peers {
        Peers::Sticky => {
            let mut neighbors: Vec<NodeId> = cx.neighbors.iter().collect();
            neighbors.shuffle(cx.random.of(Subsystem::Membership));
            neighbors
        }
        // One more than needed, because the suspect may be among them.
        Peers::Uniform => cx.random_members(Subsystem::Membership, count + 1),
    };
    for other in others {
        if may_help(cx, suspect, other) && !helpers.contains(&other) {
            helpers.push(other);
        }
    }

    helpers.truncate(count);
    helpers
}

fn may_help(cx: &Context, suspect: NodeId, helper: NodeId) -> bool {
    helper != cx.start.me && helper != suspect && cx.members.status(helper) == Status::Alive
}

/// Returns the timeouts for a new suspicion of `member`.
pub(in crate::membership) fn suspicion_timeouts(cx: &Context, member: NodeId) -> Timeouts {
    let min = cx.min_suspicion_timeout();
    if !cx.config.lifeguard.suspicion {
        return Timeouts::fixed(min);
    }

    let members = cx.members.count();
    let max = cx.config.suspicion_timeout(members).mul_f64(cx.config.suspicion_max_mult).max(min);
    let timeouts = Timeouts::until_confirmed(min, max, members);

    // With sticky peers, confirmations can only come from the member's other neighbors.
    if cx.neighbors.contains(member) {
        return timeouts.with_max_confirmations(cx.neighbors_of(member).len().saturating_sub(1));
    }
    timeouts
}
