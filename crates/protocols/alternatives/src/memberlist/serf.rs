//! The Serf layer: Lamport clocks, join and leave intents, and user events.

use std::{collections::BTreeMap, sync::Arc};

use rumormill_protocol::{Dot, Entry, Event, NodeId, Time, Value};
use smart_default::SmartDefault;

use super::{
    Memberlist, MemberlistSettings, NodeLifecycle,
    member::{Member, State},
    queue::Queue,
    wire::{EVENT_BUFFER, Encoding, MemberlistMessage, SerfState, UserEvent},
};

/// Size limit for an event's name and payload, and also for its encoded message (`UserEventSizeLimit`).
const MAX_EVENT_BYTES: usize = 512;
/// Maximum value size, leaving space for the event's name, Lamport time and field names.
pub(super) const MAX_WRITE_BYTES: usize = 440;
/// Maximum number of intents to buffer for unknown members.
const MAX_INTENTS: usize = 4_096;

/// Bounds the memory for the events from before the boot.
const MAX_BUFFERED_EVENTS: f64 = 32_768.0;

/// How many events a full buffer holds. It has one slot per Lamport time.
///
/// Events share a time until a node that has seen one of them writes. If the informed fraction of n writers grows
/// logistically at a rate g, then r writes per second take ln(n (e^(g/r) − 1) + 1) / g to hit such a node. A burst
/// takes as many times as its busiest writer has events, which is about m + √(2 m ln n) for a mean of m.
pub(super) fn buffered_events(
    settings: &MemberlistSettings,
    writers: usize,
    writes_per_second: f64,
    burst_writes: f64,
) -> usize {
    let writers = writers.max(1) as f64;
    let growth_per_second = settings.gossip_nodes as f64 / settings.gossip_interval.as_secs_f64();
    let per_write = growth_per_second / writes_per_second;
    // Rearranged so that a low rate can't overflow.
    let at_random = 1.0 + ((writers - 1.0) * -(-per_write).exp_m1()).ln_1p() / per_write;

    let mean = burst_writes / writers;
    let in_bursts = burst_writes / (mean + (2.0 * mean * writers.ln()).sqrt()).max(1.0);
    (EVENT_BUFFER as f64 * at_random.max(in_bursts)).min(MAX_BUFFERED_EVENTS) as usize
}

#[derive(Debug, SmartDefault)]
pub(super) struct Serf {
    #[default(1)]
    pub(super) clock: u64,
    #[default(1)]
    pub(super) event_clock: u64,
    /// Events with a lower Lamport time were sent before this node joined, and are ignored.
    ignored_before: u64,
    /// Recent events, by their Lamport time modulo [`EVENT_BUFFER`]. A newer time replaces the older one in
    /// its slot.
    recent: BTreeMap<u64, Vec<Arc<UserEvent>>>,
    /// The events from before the boot, which are spread evenly over the slots that `recent` hasn't taken yet.
    past: Arc<[Entry]>,
    /// Buffered intents for unknown members: the Lamport time, and whether it is a leave.
    early: BTreeMap<NodeId, (u64, bool)>,
    pub(super) intents: Queue,
    pub(super) events: Queue,
}

impl Serf {
    /// Sets the clock as if `members` nodes had joined sequentially, and then sent the `past` events.
    pub(super) fn load(&mut self, members: usize, past: &Arc<[Entry]>) {
        self.clock = members as u64 + 1;
        self.event_clock = EVENT_BUFFER.min(past.len() as u64) + 1;
        self.past = Arc::clone(past);
    }

    pub(super) fn witness(&mut self, time: u64) {
        self.clock = self.clock.max(time.saturating_add(1));
    }

    pub(super) fn witness_event(&mut self, time: u64) {
        self.event_clock = self.event_clock.max(time.saturating_add(1));
    }

    /// The state for a push/pull.
    pub(super) fn state(&self) -> SerfState {
        let mut events: Vec<_> = self.recent.values().flatten().map(Arc::clone).collect();
        let count = self.past.len() as u64;
        for (index, Entry { dot, key, value, .. }) in (0..).zip(&*self.past) {
            let time = index * EVENT_BUFFER.min(count) / count + 1;
            if !self.recent.contains_key(&(time % EVENT_BUFFER)) {
                events.push(Arc::new(UserEvent::new(time, *dot, key, Arc::clone(value))));
            }
        }

        events.sort_by_key(|event| event.time % EVENT_BUFFER);
        SerfState { clock: self.clock, event_clock: self.event_clock, events }
    }

    pub(super) fn ignore_events_before(&mut self, time: u64) {
        self.ignored_before = self.ignored_before.max(time);
    }

    pub(super) fn has_broadcasts(&self) -> bool {
        !self.intents.is_empty() || !self.events.is_empty()
    }

    pub(super) fn rebroadcast_intent(&mut self, intent: MemberlistMessage, encoding: Encoding) {
        let bytes = intent.length(encoding);
        self.intents.push(None, intent, bytes);
    }

    /// Applies an intent that arrived before the member was known.
    pub(super) fn apply_early_intent(&mut self, node: NodeId, member: Member) -> Member {
        match self.early.remove(&node) {
            Some((time, leaves)) => member.with_time(time).with_leaving(leaves),
            None => member,
        }
    }

    /// Buffers an intent for an unknown member. Returns whether it is new.
    fn buffer_intent(&mut self, node: NodeId, time: u64, leaves: bool) -> bool {
        let is_new = self.early.get(&node).is_none_or(|(known, _)| time > *known);
        if is_new && (self.early.len() < MAX_INTENTS || self.early.contains_key(&node)) {
            self.early.insert(node, (time, leaves));
        }
        is_new
    }

    /// Stores an event. Returns whether it is new.
    fn insert_event(&mut self, event: &Arc<UserEvent>) -> bool {
        let time = event.time;
        self.witness_event(time);
        if time < self.ignored_before || time.saturating_add(EVENT_BUFFER) < self.event_clock {
            return false;
        }

        let slot = self.recent.entry(time % EVENT_BUFFER).or_default();
        if slot.first().is_some_and(|known| known.time != time) {
            slot.clear();
        }

        let is_new = !slot.contains(event);
        if is_new {
            slot.push(Arc::clone(event));
        }
        is_new
    }
}

impl Memberlist {
    /// Sends a write as a user event. Returns false if it is too long.
    pub(super) fn send_event(&mut self, dot: Dot, key: &str, value: Value) -> bool {
        let event = Arc::new(UserEvent::new(self.serf.event_clock, dot, key, value));
        let message = MemberlistMessage::Event(Arc::clone(&event));
        // Serf's limit does not include memberlist's type byte.
        let bytes = message.length(self.encoding());
        let fits = event.content_bytes() <= MAX_EVENT_BYTES && bytes - 1 <= MAX_EVENT_BYTES;
        if fits {
            self.serf.insert_event(&event);
            self.serf.events.push(None, message, bytes);
        }
        fits
    }

    pub(super) fn handle_event(&mut self, event: Arc<UserEvent>, is_gossip: bool) {
        self.writes_received += 1;
        // An event from before the boot is no news to anyone.
        if event.dot.counter == 0 {
            return;
        }
        if !self.serf.insert_event(&event) {
            if event.time < self.serf.ignored_before {
                self.out.emit(Event::Ignored(event.dot));
            }
            return;
        }

        if event.dot.writer != self.start.me {
            self.out.emit(Event::Received(event.dot));
        }
        if is_gossip {
            let message = MemberlistMessage::Event(event);
            let bytes = message.length(self.encoding());
            self.serf.events.push(None, message, bytes);
        }
    }

    /// Broadcasts a join intent, either after joining or to refute a leave intent.
    pub(super) fn announce_join(&mut self, now: Time) {
        let time = self.serf.clock;
        let node = self.start.me;
        self.handle_join(now, time, node);
        self.serf.rebroadcast_intent(MemberlistMessage::Join { time, node }, self.encoding());
    }

    /// Handles a join intent. Returns whether to rebroadcast it.
    pub(super) fn handle_join(&mut self, now: Time, time: u64, node: NodeId) -> bool {
        self.serf.witness(time);
        let member = self.member(node);
        if member.state() == State::Unknown {
            return self.serf.buffer_intent(node, time, false);
        }
        if !member.is_older_than(time) {
            return false;
        }

        let leaves = member.is_leaving() && !member.state().is_up();
        self.set(now, node, member.with_time(time).with_leaving(leaves));
        true
    }

    /// Handles a leave intent. Returns whether to rebroadcast it.
    pub(super) fn handle_leave(&mut self, now: Time, time: u64, node: NodeId) -> bool {
        self.serf.witness(time);
        let member = self.member(node);
        if member.state() == State::Unknown {
            return self.serf.buffer_intent(node, time, true);
        }
        if !member.is_older_than(time) {
            return false;
        }

        if node == self.start.me && self.lifecycle == NodeLifecycle::Running {
            self.announce_join(now);
            return false;
        }

        self.set(now, node, member.with_time(time).with_leaving(true));
        if !member.state().is_up() && !member.is_leaving() {
            self.out.emit(Event::Left(node));
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::{MAX_MEMBERS, generation_base_counter};

    #[test]
    fn the_longest_write_fits_into_an_event_with_the_longest_name() {
        let writer = NodeId(MAX_MEMBERS as u32 - 1);
        let dot = Dot { writer, counter: generation_base_counter(9) + 100_000 };
        let event = UserEvent::new(u64::MAX, dot, "~h65535", vec![7; MAX_WRITE_BYTES].into());
        let bytes =
            MemberlistMessage::Event(Arc::new(event)).length(Encoding { ipv6: true, ..Encoding::PLAIN }) - 1;
        assert!(bytes <= MAX_EVENT_BYTES, "{bytes}");
        assert!(bytes + 20 > MAX_EVENT_BYTES, "{bytes}");
    }
}
