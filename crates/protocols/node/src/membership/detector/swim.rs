//! SWIM's failure detector (Das, Gupta, Motivala, DSN 2002): pings, indirect pings, and suspicions that run out.

use std::collections::BTreeSet;

use rand::seq::SliceRandom;
use rumormill_protocol::{Cause, Channel, NodeId, Output, Status, Time};

use super::{PERIODS_PER_PROBE, health::nack_timeout, probe::AckTarget, suspicion::Timeouts};
use crate::{
    config::Peers,
    membership::Membership,
    node::{Context, NodePart, Stage},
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
            // A node that slept skips the periods that it missed.
            self.next_period = cx.now + cx.config.protocol_period;
        }
    }

    /// Judges the last probe and starts the next one. Returns the member that it pings.
    /// Poor health lengthens a probe, which then lasts for several periods, as in memberlist.
    pub(crate) fn probe(&mut self, cx: &mut Context) -> Option<NodeId> {
        if cx.config.is_sticky() {
            // No helper answers for a dead member. Without any answer, this node would take itself for isolated.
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
        // Partners get the time that their acks usually take, and a second ping over the stream.
        // Uniform peers get SWIM's single packet.
        if cx.config.is_sticky() {
            timeout = timeout.max(cx.round_trip * 5 / 2).min(period);
            repeat_at = Some(cx.now + timeout / 2);
        }
        // The deadline counts from the planned start of the period.
        // Otherwise the next period would begin before the deadline if its wake-up is less late than this one.
        let fails_at = self.next_period + (period - cx.config.protocol_period);
        let seq = self.prober.start(cx.now, target, repeat_at, cx.now + timeout, fails_at);
        self.ping(cx, target, Channel::Datagram, seq, Cause::Probe);
        if !cx.config.is_sticky() {
            self.dial_ahead(cx);
        }
        cx.stall.record_probe();
        Some(target)
    }

    /// Connects to the next member one period before its probe. A lost handshake packet is repeated
    /// only after a second, so a probe that waits for a handshake would fail too often.
    fn dial_ahead(&self, cx: &mut Context) {
        if let Some(next) = self.probe_order.peek_target(cx.start.me, &cx.members)
            && !cx.links.is_up(next)
        {
            cx.output(Output::Connect(next));
            cx.output(Output::Disconnect(next));
        }
    }

    fn choose_probe_target(&mut self, cx: &mut Context) -> Option<NodeId> {
        if !cx.config.is_sticky() {
            return self.probe_order.next_target(
                cx.start.me,
                &cx.members,
                &mut cx.random[NodePart::Membership],
            );
        }
        // A partner that others suspect comes first. This node has a connection with it and can check.
        let suspected = cx.neighbors.iter().find(|peer| self.suspicions.claim_check(cx.start.me, *peer));
        self.periods = self.periods.wrapping_add(1);
        let is_due = suspected.is_some()
            || self.periods.is_multiple_of(PERIODS_PER_PROBE)
            || self.suspicions.next().is_some() && cx.neighbors.iter().any(|peer| self.suspects(cx, peer));
        if !is_due {
            return None;
        }
        let heard_at = |peer| cx.links.contact(peer).map(|contact| contact.heard_at);
        cx.neighbors.choose_probe_target(cx.now, &cx.members, suspected, heard_at)
    }

    /// Contacts a dead member or an absent seed node now and then. If that node is up, it refutes its state and returns.
    pub(crate) fn ping_dead(&mut self, cx: &mut Context) {
        let period = cx.config.protocol_period;
        let members = cx.members.count();
        let random = &mut cx.random[NodePart::Membership];
        let mut target = cx.reconnect.next_target(cx.now, period, members, random);
        if target.is_none() && cx.stage == Stage::Running {
            target = cx.reconnect.next_seed(cx.now, period, &cx.members, random);
        }
        if let Some(target) = target {
            let updates = self.take_piggyback(cx, target);
            cx.send(target, Channel::Datagram, Cause::Reconnect, Body::Updates(updates));
            cx.stall.record_probe();
        }
    }

    pub(crate) fn ping(
        &mut self,
        cx: &mut Context,
        target: NodeId,
        channel: Channel,
        seq: u16,
        cause: Cause,
    ) {
        let updates = self.take_piggyback(cx, target);
        let again = channel == Channel::Stream;
        let checksum = cx.checksum(seq);
        cx.send(target, channel, cause, Body::Ping { seq, again, checksum, updates });
    }

    /// Sends an ack: this node, or the member that it pinged for `to`, is alive.
    pub(crate) fn acknowledge(
        &mut self,
        cx: &mut Context,
        to: NodeId,
        channel: Channel,
        cause: Cause,
        seq: u16,
    ) {
        let updates = self.take_piggyback(cx, to);
        cx.send(to, channel, cause, Body::Ack { seq, updates });
    }

    pub(crate) fn handle_ack(&mut self, cx: &mut Context, from: NodeId, seq: u16) {
        match self.prober.handle_ack(cx.now, from, seq) {
            AckTarget::Own { round_trip } => {
                cx.round_trip = round_trip;
                self.health.improve();
            }
            AckTarget::For { requester, seq } => {
                self.acknowledge(cx, requester, Channel::Datagram, Cause::Indirect, seq);
            }
            AckTarget::Nobody => {}
        }
    }

    pub(crate) fn handle_nack(&mut self, seq: u16) {
        self.prober.record_nack(seq);
    }

    /// A member has shown that it is alive. Acknowledges all pings that others requested.
    pub(in crate::membership) fn relay_ack(&mut self, cx: &mut Context, member: NodeId) {
        for (requester, seq) in self.prober.resolve_as_alive(member) {
            self.acknowledge(cx, requester, Channel::Datagram, Cause::Indirect, seq);
        }
    }

    /// Pings a member for another node.
    pub(crate) fn probe_for(&mut self, cx: &mut Context, requester: NodeId, seq: u16, target: NodeId) {
        if cx.members.state(target).is_member() {
            let nack_delay = nack_timeout(cx.config.protocol_period - cx.config.probe_timeout);
            let nack_at = cx.config.lifeguard.probe.then(|| cx.now + nack_delay);
            let relay_seq = self.prober.relay(requester, seq, target, nack_at);
            self.ping(cx, target, Channel::Datagram, relay_seq, Cause::Indirect);
        }
    }

    /// The next time that a probe needs attention.
    #[inline]
    pub(crate) fn next_probe_step(&self) -> Option<Time> {
        self.prober.next_deadline()
    }

    /// Repeats a ping without an ack, asks helpers, and reports missing acks to those that this node helps.
    pub(crate) fn continue_probes(&mut self, cx: &mut Context) {
        // The stream repeats its packets until they arrive (memberlist's fallback over TCP).
        if let Some(probe) = self.prober.poll_ping_retry(cx.now)
            && cx.links.is_up(probe.target)
        {
            self.ping(cx, probe.target, Channel::Stream, probe.seq, Cause::Probe);
            cx.stall.record_probe();
        }
        if let Some(probe) = self.prober.poll_indirect_probe(cx.now) {
            let helpers = helpers(cx, probe.target);
            self.prober.set_helpers(helpers.len());
            cx.stall.record_probe();
            for helper in helpers {
                let updates = self.take_piggyback(cx, helper);
                let body = Body::PingRequest { seq: probe.seq, target: probe.target, updates };
                cx.send(helper, Channel::Datagram, Cause::Indirect, body);
            }
        }
        while let Some((requester, seq)) = self.prober.poll_nack(cx.now) {
            cx.send(requester, Channel::Datagram, Cause::Indirect, Body::Nack { seq });
        }
    }

    #[inline]
    pub(crate) const fn next_suspicion(&self) -> Option<Time> {
        self.suspicions.next()
    }

    /// Declares members dead whose suspicions have run out.
    pub(crate) fn expire_suspicions(&mut self, cx: &mut Context) {
        if cx.stall.is_blocked() && cx.config.neighbors_decide() {
            // Refutations may wait among the blocked packets.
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
                // The member lives and does not know the suspicion. A new timeout gives it time to refute.
                self.notify_accused(cx, member, suspected_as);
                self.suspicions.raise(cx.now, member, suspected_as, suspicion_timeouts(cx, member), None);
            } else {
                self.apply(cx, None, Update::new(member, suspected_as.with(Status::Dead)));
            }
        }
    }
}

/// The members that ping a suspect for this node. Those that have a connection with it come first.
fn helpers(cx: &mut Context, suspect: NodeId) -> Vec<NodeId> {
    let count = cx.config.indirect_probes;
    let near = match cx.config.peers {
        Peers::Sticky => cx.neighbors_of(suspect),
        Peers::Uniform => BTreeSet::new(),
    };
    let mut helpers: Vec<NodeId> = near.into_iter().filter(|helper| may_help(cx, suspect, *helper)).collect();
    helpers.shuffle(&mut cx.random[NodePart::Membership]);
    let others = match cx.config.peers {
        Peers::Sticky => {
            let mut neighbors: Vec<NodeId> = cx.neighbors.iter().collect();
            neighbors.shuffle(&mut cx.random[NodePart::Membership]);
            neighbors
        }
        // One more than needed, because the suspect may be among them.
        Peers::Uniform => cx.random_members(NodePart::Membership, count + 1),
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

/// The length of a new suspicion of a member.
pub(in crate::membership) fn suspicion_timeouts(cx: &Context, member: NodeId) -> Timeouts {
    let min = cx.shortest_suspicion();
    if !cx.config.lifeguard.suspicion {
        return Timeouts::fixed(min);
    }
    let members = cx.members.count();
    let max = cx.config.suspicion_timeout(members).mul_f64(cx.config.suspicion_max_mult).max(min);
    let timeouts = Timeouts::until_confirmed(min, max, members);
    // Among sticky peers, a member's partners confirm suspicions to each other. Other nodes receive no confirmations.
    if cx.neighbors.contains(member) {
        return timeouts.with_at_most(cx.neighbors_of(member).len().saturating_sub(1));
    }
    timeouts
}
