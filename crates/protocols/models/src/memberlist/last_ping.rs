//! Two proposed rules against false positives. Their settings are `ping_before_dead` and `defer_dead_when_isolated`.
//!
//! Without them, a node that was offline can declare healthy members dead after its return.
//! The members never received its suspicions, so they could not refute them.

use std::time::Duration;

use rumormill_protocol::{Cause, Event, NodeId, Time};

use super::{
    Memberlist, Switch,
    member::State,
    message::{Accusation, MemberlistMessage},
};

/// A node counts as cut off if it got no ack for this many `probe_interval`.
const SILENT_INTERVALS: u32 = 4;

impl Memberlist {
    /// The part of a suspicion in which a node waits for the last ack.
    pub(super) fn last_ping_lasts(&self) -> Duration {
        match self.config.ping_before_dead {
            Switch::On => self.config.probe_timeout,
            Switch::Off => Duration::ZERO,
        }
    }

    /// Declares a suspect dead, unless a rule demands a last ping or a pause.
    pub(super) fn handle_suspicion_timeout(&mut self, now: Time, node: NodeId) {
        let is_silent = now.since(self.last_ack) > SILENT_INTERVALS * self.config.probe_interval;
        let is_isolated = self.config.defer_dead_when_isolated == Switch::On && is_silent;
        if let Some(suspicion) = self.suspicions.get_mut(&node) {
            suspicion.is_over = true;
            if self.config.ping_before_dead == Switch::On && suspicion.last_ping.is_none() {
                let sequence = self.prober.next_sequence();
                suspicion.last_ping = Some(sequence);
                self.suspicions_end.set(node, now + self.config.probe_timeout);
                let ping =
                    MemberlistMessage::Ping { sequence, to: node, from: self.table.address(self.start.me) };
                return self.send_with_broadcasts(self.table.address(node), Cause::Probe, ping);
            }
            if is_isolated && now < suspicion.waits_until() {
                suspicion.last_ping = None;
                return self.suspicions_end.set(node, now + self.config.probe_interval);
            }
        }
        let incarnation = self.member(node).incarnation();
        self.declare_dead(now, Accusation { incarnation, node, from: self.start.me });
    }

    /// Ends a suspicion if this ack answers its last ping. Returns whether it does.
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
