use std::time::Duration;

use rand::{RngExt, seq::IndexedRandom};
use rumormill_protocol::{DelayQueue, NodeId, NodeSet, Random, Time};

use super::{
    broadcast::{Broadcast, Sends},
    message::{BroadcastMessage, Payload},
    seen_writes::{SeenWrites, WRITES_MAX},
};

/// A node collects its own and received writes for this time, or until they have this many bytes. Then it sends all of them.
const COLLECTS_FOR: Duration = Duration::from_millis(500);
const COLLECTED_BYTES_MAX: usize = 64 * 1024;
/// The time until a write is sent for the second time. Each further pause is longer by the same time.
const RESEND_AFTER: Duration = Duration::from_millis(100);
/// Minimum number of members that each transmission goes to.
const FANOUT_MIN: usize = 3;

/// Sends each new write several times to random members, as Corrosion does with `gossip.broadcast = "gossip"`.
///
/// Corrosion also sends a write of its own immediately to all members with a round trip below 6 ms.
/// A node of this simulation knows no round trips.
pub(super) struct Push {
    me: NodeId,
    random: Random,
    transmissions: u32,
    had: SeenWrites,
    /// New writes, and the size of their payloads.
    collected: Vec<PendingWrite>,
    collected_bytes: usize,
    /// A time at which the node sent its collected writes. It does so every [`COLLECTS_FOR`] before and after it.
    flush_at: Time,
    /// Writes that are sent again.
    waiting: DelayQueue<PendingWrite>,
}

struct PendingWrite {
    payload: Payload,
    round: u32,
    sent: u32,
    sent_to: NodeSet,
}

impl Push {
    /// Sends each write `transmissions` times.
    pub(super) fn new(me: NodeId, mut random: Random, transmissions: u32) -> Self {
        // The nodes have started at different times.
        let flush_at = Time::ZERO + random.random_range(Duration::ZERO..COLLECTS_FOR);
        Self {
            me,
            random,
            transmissions,
            had: SeenWrites::default(),
            collected: Vec::new(),
            collected_bytes: 0,
            flush_at,
            waiting: DelayQueue::new(),
        }
    }

    /// Adds a write to those that the node sends next.
    fn collect(&mut self, now: Time, payload: Payload, round: u32, members: &[NodeId], sends: &mut Sends) {
        if self.collected.is_empty() && self.flush_at <= now {
            let intervals = now.since(self.flush_at).as_nanos() / COLLECTS_FOR.as_nanos() + 1;
            self.flush_at += COLLECTS_FOR * intervals as u32;
        }
        self.collected_bytes += payload.bytes.len();
        self.collected.push(PendingWrite { payload, round, sent: 0, sent_to: NodeSet::default() });
        if self.collected_bytes >= COLLECTED_BYTES_MAX {
            self.send_collected(now, members, sends);
        }
    }

    fn send_collected(&mut self, now: Time, members: &[NodeId], sends: &mut Sends) {
        self.collected_bytes = 0;
        for write in std::mem::take(&mut self.collected) {
            self.send(now, write, members, sends);
        }
    }

    fn send(&mut self, now: Time, mut write: PendingWrite, members: &[NodeId], sends: &mut Sends) {
        let fanout = (members.len() / (10 * self.transmissions as usize)).max(FANOUT_MIN);
        let others: Vec<NodeId> =
            members.iter().copied().filter(|member| !write.sent_to.contains(*member)).collect();
        for &to in others.sample(&mut self.random, fanout) {
            write.sent_to.insert(to);
            sends.push((to, BroadcastMessage::Push(write.payload.clone(), write.round as u16)));
        }
        write.sent += 1;
        if write.sent < self.transmissions && self.waiting.len() < WRITES_MAX {
            self.waiting.push(now + write.sent * RESEND_AFTER, write);
        }
    }
}

impl Broadcast for Push {
    fn spread(&mut self, now: Time, payload: Payload, members: &[NodeId], sends: &mut Sends) {
        self.had.add(&payload, 0);
        self.collect(now, payload, 0, members, sends);
    }

    fn handle_message(
        &mut self,
        now: Time,
        _from: NodeId,
        message: BroadcastMessage,
        members: &[NodeId],
        sends: &mut Sends,
    ) -> Option<Payload> {
        let BroadcastMessage::Push(payload, round) = message else { return None };
        let round = u32::from(round) + 1;
        if payload.dot.writer == self.me || self.had.add(&payload, round) > 0 {
            return None;
        }
        self.collect(now, payload.clone(), round, members, sends);
        Some(payload)
    }

    fn handle_timeout(&mut self, now: Time, members: &[NodeId], sends: &mut Sends) {
        if self.flush_at <= now {
            self.send_collected(now, members, sends);
        }
        while let Some(write) = self.waiting.pop_due(now) {
            self.send(now, write, members, sends);
        }
    }

    fn next(&self) -> Option<Time> {
        let flush_at = (!self.collected.is_empty()).then_some(self.flush_at);
        [flush_at, self.waiting.next_at()].into_iter().flatten().min()
    }

    fn member_changed(&mut self, _now: Time, _member: NodeId, _members: &[NodeId]) {}
}
