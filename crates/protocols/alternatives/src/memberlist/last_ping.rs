//! Two proposed fixes for false positives: `ping_before_dead` and `defer_dead_when_isolated`.
//!
//! Without them, a node that returns from an outage can declare healthy members dead, because they
//! never received its suspicions and so couldn't refute them.

use std::time::Duration;

use rumormill_protocol::{Event, MessageCategory, NodeId, Time};

use super::{
    Memberlist, Switch,
    member::State,
    message::{Accusation, MemberlistMessage},
};

/// A node considers itself isolated after this many probe intervals without an ack.
const SILENT_INTERVALS: u32 = 4;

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
