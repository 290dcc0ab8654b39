use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{Cause, NodeId, Time};

use super::{
    Memberlist, MemberlistSettings,
    address::Address,
    member::State,
    message::{Accusation, MemberlistMessage},
    packet::PacketTransport,
};

/// Maximum number of simultaneous pings for other nodes. Further requests are ignored.
const RELAYS_MAX: usize = 4_096;

/// The failure detector. It has one own probe at a time, and the pings for other nodes.
#[derive(Debug, Default)]
pub(super) struct Prober {
    /// The next tick of the timer that starts probes. If a tick comes during a probe, the next probe starts
    /// immediately after it.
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
    stage: Stage,
    /// The time at which the stage ends if there is no ack.
    next: Time,
    /// Whether the probe waits, because this node is blocked and cannot send the next message.
    is_held_up: bool,
    /// The time at which the probe fails.
    deadline: Time,
    /// The number of nodes that were asked to ping the target, and the number of nacks from them.
    expected_nacks: u32,
    nacks: u32,
    /// Whether the target answered over TCP.
    answered_on_stream: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The ping has not been sent.
    Begun,
    /// The ping was sent.
    Pinged,
    /// Other nodes were asked to ping the target, and a ping over TCP was sent.
    IndirectPinged,
}

/// A ping on behalf of another node.
#[derive(Clone, Copy, Debug)]
struct Relay {
    until: Time,
    sequence: u32,
    /// The node that asked, and the sequence number of its own probe.
    origin: Address,
    origin_sequence: u32,
}

impl Prober {
    pub(super) const fn begin(&mut self, tick: Time) {
        self.tick = tick;
    }

    /// The time of the next action for this node's own probe.
    pub(super) fn next(&self) -> Option<Time> {
        match &self.probe {
            Some(probe) => (!probe.is_held_up).then_some(probe.next),
            None => Some(self.tick),
        }
    }

    /// The time at which the oldest ping for another node ends.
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

    /// Processes all ticks until `now`.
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
    /// Continues the present probe, and starts the next one if it is due.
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
        let remembered = self.config.gossip_to_the_dead_time;
        let Some(target) = self.table.next_probe(now, self.start.me, remembered, &mut self.random) else {
            return;
        };
        self.prober.probe = Some(Probe {
            target,
            incarnation: self.member(target).incarnation(),
            sequence: self.prober.next_sequence(),
            stage: Stage::Begun,
            next: now,
            is_held_up: false,
            // A node with problems of its own waits longer.
            deadline: now + self.config.probe_interval * (self.health + 1),
            expected_nacks: 0,
            nacks: 0,
            answered_on_stream: false,
        });
        self.continue_probe(now);
    }

    fn continue_probe(&mut self, now: Time) {
        while let Some(probe) = self.prober.probe.as_mut().filter(|probe| probe.next <= now) {
            let target = probe.target;
            let sequence = probe.sequence;
            // The deadline does not move while the node is blocked.
            probe.is_held_up = self.is_blocked && probe.stage != Stage::IndirectPinged;
            if probe.is_held_up {
                return;
            }
            match probe.stage {
                Stage::Begun => {
                    probe.stage = Stage::Pinged;
                    probe.next = probe.deadline.min(now + self.config.probe_timeout);
                    self.ping(target, sequence);
                }
                Stage::Pinged => {
                    probe.stage = Stage::IndirectPinged;
                    probe.next = probe.deadline;
                    let is_over = probe.deadline <= now;
                    self.send_indirect_pings(target, sequence, is_over);
                }
                Stage::IndirectPinged => self.end_probe(now),
            }
        }
    }

    fn ping(&mut self, target: NodeId, sequence: u32) {
        let me = self.start.me;
        let ping = MemberlistMessage::Ping { sequence, to: target, from: self.table.address(me) };
        let member = self.member(target);
        let address = self.table.address(target);
        if member.state() == State::Alive {
            return self.send_with_broadcasts(address, Cause::Probe, ping);
        }
        // The target gets the suspicion immediately, so that it can refute it.
        let accusation = Accusation { incarnation: member.incarnation(), node: target, from: me };
        self.send(
            address,
            PacketTransport::CheckedDatagram,
            Cause::Probe,
            vec![ping, MemberlistMessage::Suspect(accusation)],
        );
    }

    fn send_indirect_pings(&mut self, target: NodeId, sequence: u32, is_over: bool) {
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
            self.send_with_broadcasts(self.table.address(helper), Cause::Indirect, request);
        }
        if !is_over {
            let ping = MemberlistMessage::Ping { sequence, to: target, from };
            self.send(address, PacketTransport::Stream, Cause::Indirect, vec![ping]);
        }
    }

    /// Handles the end of a probe without an ack. The target is suspected unless it answered over TCP.
    fn end_probe(&mut self, now: Time) {
        let Some(probe) = self.prober.probe.take() else { return };
        if probe.answered_on_stream {
            self.change_health(-1);
            return;
        }
        // Missing nacks suggest that this node has problems of its own.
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
                probe.answered_on_stream = true;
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
            self.send_with_broadcasts(relay.origin, Cause::Indirect, ack);
        }
    }

    pub(super) fn ack_ping(&mut self, sequence: u32, from: Address, is_on_stream: bool) {
        if is_on_stream {
            let ack = MemberlistMessage::Ack { sequence, coordinate: None };
            self.send(from, PacketTransport::Stream, Cause::Indirect, vec![ack]);
        } else {
            let ack = MemberlistMessage::Ack { sequence, coordinate: self.coordinate.clone() };
            self.send_with_broadcasts(from, Cause::Ack, ack);
        }
    }

    pub(super) fn relay_ping(&mut self, now: Time, origin_sequence: u32, target: Address, origin: Address) {
        if self.prober.relays.len() >= RELAYS_MAX || target.id() == self.start.me {
            return;
        }
        let sequence = self.prober.next_sequence();
        let until = now + self.config.probe_timeout;
        self.prober.relays.push_back(Relay { until, sequence, origin, origin_sequence });
        let ping =
            MemberlistMessage::Ping { sequence, to: target.id(), from: self.table.address(self.start.me) };
        self.send_with_broadcasts(target, Cause::Indirect, ping);
    }

    /// Sends nacks for targets that did not answer.
    pub(super) fn send_nacks(&mut self, now: Time) {
        while let Some(relay) = self.prober.relays.front().copied().filter(|relay| relay.until <= now) {
            self.prober.relays.pop_front();
            let nack = MemberlistMessage::Nack { sequence: relay.origin_sequence };
            self.send_with_broadcasts(relay.origin, Cause::Indirect, nack);
        }
    }
}
