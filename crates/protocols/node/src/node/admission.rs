//! Paces joins, so that member tables don't fill a seed's uplink and make it look dead.
//!
//! Flow control windows don't help, since each joining node has its own. Instead, a joining node's Hello waits
//! while too many tables are in flight. It often gets a table from another member in the meantime.
//!
//! A ping before and after each table shows how long the table took. On a fast link, the first one opens the window.

use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{Channel, MessageCategory, NodeId, Time};

use crate::{context::Context, membership::detector::NON_PROBE_PING_SEQ, node::Node, wire::Hello};

const BEFORE_TABLE_SEQ: u16 = NON_PROBE_PING_SEQ + 1;
const AFTER_TABLE_SEQ: u16 = NON_PROBE_PING_SEQ + 2;

/// Tables of fewer members, up to about 6 kB, aren't paced.
const MIN_MEMBERS: usize = 256;
/// The window before any table has arrived, which is about 50 kB.
const INITIAL_WINDOW_MEMBERS: usize = 2_048;
/// How much one table's arrival can widen the window.
const MAX_GROWTH: f64 = 64.0;

/// The window holds what the uplink sends in this time.
const TARGET_DELAY: Duration = Duration::from_millis(500);
/// Slow start makes a large table take this many round trips on any link.
const SLOW_START_ROUND_TRIPS: u32 = 5;
/// A longer round trip is mostly a queue, such as the handshakes of the joining nodes.
const MAX_ROUND_TRIP: Duration = Duration::from_millis(300);

/// A joining node pings its seeds in every protocol period. After this many silent ones, it has probably crashed.
const SILENT_PERIODS: u32 = 3;
/// A table stops counting after this long, even if its receiver never acknowledges it.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Admission {
    /// At most one Hello per connection.
    waiting: VecDeque<(NodeId, Hello)>,
    in_flight: Vec<Table>,
    /// How many members the tables in flight may list together. One table is always allowed.
    window_members: usize,
    /// The shortest round trip to a receiver since the last time that no node was joining.
    round_trip: Option<Duration>,
}

#[derive(Debug)]
struct Table {
    to: NodeId,
    sent_at: Time,
    /// The size of this table and of those that were ahead of it.
    queued_members: usize,
}

/// Whether a ping only marks the start or the end of a member table.
pub(super) const fn is_table_marker(seq: u16) -> bool {
    matches!(seq, BEFORE_TABLE_SEQ | AFTER_TABLE_SEQ)
}

impl Admission {
    fn new() -> Box<Self> {
        let window_members = INITIAL_WINDOW_MEMBERS;
        Box::new(Self { waiting: VecDeque::new(), in_flight: Vec::new(), window_members, round_trip: None })
    }

    /// Returns the next Hello to answer, and counts its table as in flight.
    fn next(&mut self, cx: &Context) -> Option<(NodeId, Hello)> {
        let queued_members = (self.in_flight.len() + 1) * cx.members.count();
        if !self.in_flight.is_empty() && queued_members > self.window_members {
            return None;
        }

        let first_present = self.waiting.iter().position(|(peer, _)| is_present(cx, *peer, Time::ZERO));
        let (to, hello) = self.waiting.remove(first_present.unwrap_or(0))?;
        self.in_flight.push(Table { to, sent_at: cx.now, queued_members });
        Some((to, hello))
    }

    /// Stops counting the tables whose receivers seem to be gone.
    fn expire(&mut self, cx: &Context) {
        self.in_flight
            .retain(|table| is_present(cx, table.to, table.sent_at) && cx.now.since(table.sent_at) < TIMEOUT);
        if self.in_flight.is_empty() && self.waiting.is_empty() {
            self.round_trip = None;
        }
    }

    fn record_ack(&mut self, now: Time, from: NodeId, seq: u16) {
        let Some(index) = self.in_flight.iter().position(|table| table.to == from) else { return };
        let took = now.since(self.in_flight[index].sent_at);
        if seq == BEFORE_TABLE_SEQ {
            self.round_trip = Some(self.round_trip.unwrap_or(MAX_ROUND_TRIP).min(took));
            return;
        }

        let table = self.in_flight.swap_remove(index);
        let delay = took.saturating_sub(self.round_trip.unwrap_or_default() * SLOW_START_ROUND_TRIPS);
        let factor = TARGET_DELAY.div_duration_f64(delay).min(MAX_GROWTH);
        let fitting = (table.queued_members as f64 * factor) as usize;
        self.window_members = if delay > TARGET_DELAY { fitting } else { self.window_members.max(fitting) };
    }
}

/// Whether `peer` has been heard from lately. Silence before `since` doesn't count.
fn is_present(cx: &Context, peer: NodeId, since: Time) -> bool {
    let patience = cx.config.protocol_period * SILENT_PERIODS;
    cx.links.liveness(peer).is_some_and(|liveness| cx.now.since(liveness.heard_at.max(since)) < patience)
}

impl Node {
    /// Handles a Hello now, or queues it if it calls for a large table.
    pub(super) fn admit(&mut self, from: NodeId, hello: Hello) {
        // On a slow link, a second Hello can arrive before the first one is answered.
        if let Some(admission) = &mut self.admission {
            admission.waiting.retain(|(other, _)| *other != from);
        }
        let is_paced = hello.joining && self.cx.members.count() >= MIN_MEMBERS && self.cx.links.is_up(from);
        if !is_paced {
            return self.handle_hello(from, &hello);
        }

        // Writes that follow the Hello must not be dropped while it waits.
        self.cx.links.record_hello_arrival(from);
        self.admission.get_or_insert_with(Admission::new).waiting.push_back((from, hello));
        self.admit_waiting();
    }

    pub(super) fn handle_marker_ack(&mut self, from: NodeId, seq: u16) {
        if let Some(admission) = &mut self.admission {
            admission.record_ack(self.cx.now, from, seq);
            self.admit_waiting();
        }
    }

    /// Drops what belongs to a closed connection.
    pub(super) fn cancel_admission(&mut self, peer: NodeId) {
        if let Some(admission) = &mut self.admission {
            admission.waiting.retain(|(other, _)| *other != peer);
            admission.in_flight.retain(|table| table.to != peer);
            self.admit_waiting();
        }
    }

    /// Makes room for the waiting nodes if a receiver has vanished. Runs once per period.
    pub(super) fn expire_admissions(&mut self) {
        if let Some(admission) = &mut self.admission {
            admission.expire(&self.cx);
            self.admit_waiting();
        }
    }

    fn admit_waiting(&mut self) {
        while let Some((peer, hello)) = self.admission.as_mut().and_then(|admission| admission.next(&self.cx))
        {
            self.send_marker(peer, BEFORE_TABLE_SEQ);
            self.handle_hello(peer, &hello);
            self.send_marker(peer, AFTER_TABLE_SEQ);
        }
    }

    fn send_marker(&mut self, peer: NodeId, seq: u16) {
        self.membership.ping(&mut self.cx, peer, Channel::Stream, seq, MessageCategory::Members);
    }
}
