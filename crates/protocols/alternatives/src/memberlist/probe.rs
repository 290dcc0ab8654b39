//! SWIM probing: direct and indirect pings, nacks and the TCP fallback.

use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{Event, MessageCategory, NodeId, Time};

use super::{
    Memberlist, MemberlistSettings, Switch,
    address::Address,
    member::State,
    wire::{Accusation, MemberlistMessage, PacketTransport},
};

/// Maximum number of concurrent pings on behalf of other nodes. Further requests are ignored.
const MAX_RELAYS: usize = 4_096;

/// A node considers itself isolated after this many probe intervals without an ack.
const SILENT_INTERVALS: u32 = 4;

/// The state of our own probe, of which only one runs at a time, and of the pings we relay for others.
#[derive(Debug, Default)]
pub(super) struct Prober {
    /// The probe timer's next tick. If it fires during a probe, the next one starts right after that.
    tick: Time,
    is_due: bool,
    probe: Option<Probe>,
    relays: VecDeque<Relay>,
    sequence: u32,
}

#[derive(Debug)]
struct Probe {
    target: NodeId,
    incarnation: u32,
    sequence: u32,
    step: ProbeStep,
    /// When the current step times out.
    next: Time,
    /// Whether the probe is waiting on a blocked send.
    is_suspended: bool,
    /// The time at which the probe fails.
    deadline: Time,
    /// Number of indirect pings requested.
    expected_nacks: u32,
    nacks: u32,
    /// Whether the target acked the TCP fallback ping.
    acked_on_stream: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProbeStep {
    /// The ping has not been sent.
    Pending,
    /// The ping was sent.
    Pinged,
    /// The indirect pings and the TCP fallback ping were sent.
    IndirectPinged,
}

/// A ping on behalf of another node.
#[derive(Clone, Copy, Debug)]
struct Relay {
    until: Time,
    sequence: u32,
    /// The node that requested the ping.
    origin: Address,
    origin_sequence: u32,
}

impl Prober {
    pub(super) const fn begin(&mut self, tick: Time) {
        self.tick = tick;
    }

    /// When our own probe next needs attention.
    pub(super) fn next(&self) -> Option<Time> {
        match &self.probe {
            Some(probe) => (!probe.is_suspended).then_some(probe.next),
            None => Some(self.tick),
        }
    }

    /// When the oldest relayed ping times out.
    pub(super) fn next_relay_timeout(&self) -> Option<Time> {
        self.relays.front().map(|relay| relay.until)
    }

    pub(super) fn handle_nack(&mut self, sequence: u32) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.sequence == sequence) {
            probe.nacks += 1;
        }
    }

    pub(super) const fn next_sequence(&mut self) -> u32 {
        self.sequence = self.sequence.wrapping_add(1);
        self.sequence
    }

    /// Advances the timer past `now`, coalescing missed ticks like Go's `time.Ticker`.
    fn count_ticks(&mut self, now: Time, interval: Duration) {
        let interval = interval.max(Duration::from_millis(1));
        if self.tick <= now {
            self.is_due = true;
            let missed = now.since(self.tick).as_nanos() / interval.as_nanos();
            self.tick += interval * (missed as u32 + 1);
        }
    }
}

impl Memberlist {
    /// Continues the current probe, and starts the next one if it is due.
    pub(super) fn probe(&mut self, now: Time) {
        self.continue_probe(now);
        self.prober.count_ticks(now, self.config.probe_interval);
        self.start_probe(now);
    }

    fn start_probe(&mut self, now: Time) {
        if !self.prober.is_due || self.prober.probe.is_some() {
            return;
        }
        self.prober.is_due = false;

        let retention = self.config.gossip_to_the_dead_time;
        let Some(target) = self.table.next_probe(now, self.start.me, retention, &mut self.random) else {
            return;
        };

        self.prober.probe = Some(Probe {
            target,
            incarnation: self.member(target).incarnation(),
            sequence: self.prober.next_sequence(),
            step: ProbeStep::Pending,
            next: now,
            is_suspended: false,
            // Lifeguard: an unhealthy node waits longer.
            deadline: now + self.config.probe_interval * (self.health + 1),
            expected_nacks: 0,
            nacks: 0,
            acked_on_stream: false,
        });
        self.continue_probe(now);
    }

    fn continue_probe(&mut self, now: Time) {
        while let Some(probe) = self.prober.probe.as_mut().filter(|probe| probe.next <= now) {
            let target = probe.target;
            let sequence = probe.sequence;

            // The deadline does not move while the node is blocked.
            probe.is_suspended = self.is_blocked && probe.step != ProbeStep::IndirectPinged;
            if probe.is_suspended {
                return;
            }

            match probe.step {
                ProbeStep::Pending => {
                    probe.step = ProbeStep::Pinged;
                    probe.next = probe.deadline.min(now + self.config.probe_timeout);
                    self.ping(target, sequence);
                }
                ProbeStep::Pinged => {
                    probe.step = ProbeStep::IndirectPinged;
                    probe.next = probe.deadline;
                    let is_expired = probe.deadline <= now;
                    self.send_indirect_pings(target, sequence, is_expired);
                }
                ProbeStep::IndirectPinged => self.end_probe(now),
            }
        }
    }

    fn ping(&mut self, target: NodeId, sequence: u32) {
        let me = self.start.me;
        let ping = MemberlistMessage::Ping { sequence, to: target, from: self.table.address(me) };
        let member = self.member(target);
        let address = self.table.address(target);
        if member.state() == State::Alive {
            return self.send_with_broadcasts(address, MessageCategory::Probe, ping);
        }

        // Lifeguard's buddy system: tell the target that it is suspected, so it can refute right away.
        let accusation = Accusation { incarnation: member.incarnation(), node: target, from: me };
        self.send(
            address,
            PacketTransport::CheckedDatagram,
            MessageCategory::Probe,
            vec![ping, MemberlistMessage::Suspect(accusation)],
        );
    }

    fn send_indirect_pings(&mut self, target: NodeId, sequence: u32, is_expired: bool) {
        let me = self.start.me;
        let MemberlistSettings { member_selection, indirect_checks, .. } = self.config;
        let helpers = self.table.choose(member_selection, indirect_checks, &mut self.random, |id, state| {
            id != me && id != target && state == State::Alive
        });
        let from = self.table.address(me);
        let address = self.table.address(target);
        if let Some(probe) = &mut self.prober.probe {
            probe.expected_nacks = helpers.len() as u32;
        }

        for helper in helpers {
            let request = MemberlistMessage::IndirectPing { sequence, target: address, from };
            self.send_with_broadcasts(self.table.address(helper), MessageCategory::Indirect, request);
        }

        if !is_expired {
            let ping = MemberlistMessage::Ping { sequence, to: target, from };
            self.send(address, PacketTransport::Stream, MessageCategory::Indirect, vec![ping]);
        }
    }

    /// Ends a probe that got no UDP ack, suspecting the target unless it acked over TCP.
    fn end_probe(&mut self, now: Time) {
        let Some(probe) = self.prober.probe.take() else { return };
        if probe.acked_on_stream {
            self.change_health(-1);
            return;
        }

        // Missing nacks suggest that the problem is on our side.
        let missing =
            if probe.expected_nacks > 0 { probe.expected_nacks.saturating_sub(probe.nacks) } else { 1 };
        self.change_health(missing as i32);
        let Probe { incarnation, target, .. } = probe;
        self.suspect(now, Accusation { incarnation, node: target, from: self.start.me });
    }

    pub(super) fn handle_ack(&mut self, now: Time, from: NodeId, sequence: u32, is_on_stream: bool) {
        self.last_ack = now;
        if self.handle_last_ack(now, from, sequence) {
            return;
        }

        if let Some(probe) = self.prober.probe.as_mut().filter(|probe| probe.sequence == sequence) {
            if is_on_stream {
                probe.acked_on_stream = true;
            } else if probe.deadline > now {
                self.prober.probe = None;
                self.change_health(-1);
                self.probe(now);
            }
            return;
        }

        let index = self.prober.relays.iter().position(|relay| relay.sequence == sequence);
        if let Some(relay) = index.and_then(|index| self.prober.relays.remove(index)) {
            let ack = MemberlistMessage::Ack { sequence: relay.origin_sequence, coordinate: None };
            self.send_with_broadcasts(relay.origin, MessageCategory::Indirect, ack);
        }
    }

    pub(super) fn ack_ping(&mut self, sequence: u32, from: Address, is_on_stream: bool) {
        if is_on_stream {
            let ack = MemberlistMessage::Ack { sequence, coordinate: None };
            self.send(from, PacketTransport::Stream, MessageCategory::Indirect, vec![ack]);
        } else {
            let ack = MemberlistMessage::Ack { sequence, coordinate: self.coordinate.clone() };
            self.send_with_broadcasts(from, MessageCategory::Ack, ack);
        }
    }

    pub(super) fn relay_ping(&mut self, now: Time, origin_sequence: u32, target: Address, origin: Address) {
        if self.prober.relays.len() >= MAX_RELAYS || target.id() == self.start.me {
            return;
        }
        let sequence = self.prober.next_sequence();
        let until = now + self.config.probe_timeout;
        self.prober.relays.push_back(Relay { until, sequence, origin, origin_sequence });
        let ping =
            MemberlistMessage::Ping { sequence, to: target.id(), from: self.table.address(self.start.me) };
        self.send_with_broadcasts(target, MessageCategory::Indirect, ping);
    }

    /// Sends nacks for relayed pings that have timed out.
    pub(super) fn send_nacks(&mut self, now: Time) {
        while let Some(relay) = self.prober.relays.front().copied().filter(|relay| relay.until <= now) {
            self.prober.relays.pop_front();
            let nack = MemberlistMessage::Nack { sequence: relay.origin_sequence };
            self.send_with_broadcasts(relay.origin, MessageCategory::Indirect, nack);
        }
    }
}

/// Two proposed fixes for false positives: `ping_before_dead` and `defer_dead_when_isolated`.
///
/// Without them, a node that returns from an outage can declare healthy members dead, because they
/// never received its suspicions and so couldn't refute them.
impl Memberlist {
    /// The portion of the suspicion timeout that is reserved for the last ping.
    pub(super) fn last_ping_timeout(&self) -> Duration {
        match self.config.ping_before_dead {
            Switch::On => self.config.probe_timeout,
            Switch::Off => Duration::ZERO,
        }
    }

    /// Declares a suspect dead, unless it must be pinged first or we are isolated.
    pub(super) fn handle_suspicion_timeout(&mut self, now: Time, node: NodeId) {
        let is_silent = now.since(self.last_ack) > SILENT_INTERVALS * self.config.probe_interval;
        let is_isolated = self.config.defer_dead_when_isolated == Switch::On && is_silent;

        if let Some(suspicion) = self.suspicions.get_mut(&node) {
            suspicion.is_expired = true;
            if self.config.ping_before_dead == Switch::On && suspicion.last_ping.is_none() {
                let sequence = self.prober.next_sequence();
                suspicion.last_ping = Some(sequence);
                self.suspicion_deadlines.set(node, now + self.config.probe_timeout);
                let ping =
                    MemberlistMessage::Ping { sequence, to: node, from: self.table.address(self.start.me) };
                return self.send_with_broadcasts(self.table.address(node), MessageCategory::Probe, ping);
            }

            if is_isolated && now < suspicion.isolated_deadline() {
                suspicion.last_ping = None;
                return self.suspicion_deadlines.set(node, now + self.config.probe_interval);
            }
        }

        let incarnation = self.member(node).incarnation();
        self.declare_dead(now, Accusation { incarnation, node, from: self.start.me });
    }

    /// Clears a suspicion if this acks its last ping, and returns whether it did.
    pub(super) fn handle_last_ack(&mut self, now: Time, from: NodeId, sequence: u32) -> bool {
        let is_last =
            self.suspicions.get(&from).is_some_and(|suspicion| suspicion.last_ping == Some(sequence));
        if is_last {
            self.clear_suspicion(from);
            self.set(now, from, self.member(from).with_state(State::Alive));
            self.out.emit(Event::Alive(from));
        }
        is_last
    }
}
