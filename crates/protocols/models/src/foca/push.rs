//! Corrosion's default broadcast protocol: repeated pushes to random members.

use std::time::Duration;

use rand::{RngExt, seq::IndexedRandom};
use rumormill_protocol::{DelayQueue, NodeId, NodeSet, Random, Time};

use super::{
    broadcast::{Broadcast, SendQueue},
    message::{BroadcastMessage, Payload},
    seen_writes::{SeenWrites, WRITES_MAX},
};

/// Local and received writes are batched for this long, or until they reach [`BATCH_BYTES_MAX`].
const BATCH_INTERVAL: Duration = Duration::from_millis(500);
const BATCH_BYTES_MAX: usize = 64 * 1024;
/// Delay before the first retransmission. Later delays grow linearly.
const RESEND_AFTER: Duration = Duration::from_millis(100);
/// Minimum number of receivers per transmission.
const FANOUT_MIN: usize = 3;

/// Pushes each new write to random members several times, like Corrosion's `gossip.broadcast = "gossip"`.
///
/// Corrosion also sends local writes immediately to all members within an RTT of 6 ms. We don't,
/// because our nodes don't measure RTTs.
pub(super) struct Push {
    me: NodeId,
    random: Random,
    transmissions: u32,
    seen: SeenWrites,
    /// New writes awaiting the next flush.
    batch: Vec<PendingWrite>,
    batch_bytes: usize,
    /// A tick of the [`BATCH_INTERVAL`] timer. It only advances when a new batch starts.
    flush_at: Time,
    /// Writes awaiting retransmission.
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
        // Real nodes start at different times, so give each timer a random phase.
        let flush_at = Time::ZERO + random.random_range(Duration::ZERO..BATCH_INTERVAL);
        Self {
            me,
            random,
            transmissions,
            seen: SeenWrites::default(),
            batch: Vec::new(),
            batch_bytes: 0,
            flush_at,
            waiting: DelayQueue::new(),
        }
    }

    /// Adds a write to the current batch.
    fn collect(
        &mut self,
        now: Time,
        payload: Payload,
        round: u32,
        members: &[NodeId],
        sends: &mut SendQueue,
    ) {
        if self.batch.is_empty() && self.flush_at <= now {
            let intervals = now.since(self.flush_at).as_nanos() / BATCH_INTERVAL.as_nanos() + 1;
            self.flush_at += BATCH_INTERVAL * intervals as u32;
        }
        self.batch_bytes += payload.bytes.len();
        self.batch.push(PendingWrite { payload, round, sent: 0, sent_to: NodeSet::default() });
        if self.batch_bytes >= BATCH_BYTES_MAX {
            self.flush(now, members, sends);
        }
    }

    fn flush(&mut self, now: Time, members: &[NodeId], sends: &mut SendQueue) {
        self.batch_bytes = 0;
        for write in std::mem::take(&mut self.batch) {
            self.send(now, write, members, sends);
        }
    }

    fn send(&mut self, now: Time, mut write: PendingWrite, members: &[NodeId], sends: &mut SendQueue) {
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
    fn broadcast(&mut self, now: Time, payload: Payload, members: &[NodeId], sends: &mut SendQueue) {
        self.seen.add(&payload, 0);
        self.collect(now, payload, 0, members, sends);
    }

    fn handle_message(
        &mut self,
        now: Time,
        _from: NodeId,
        message: BroadcastMessage,
        members: &[NodeId],
        sends: &mut SendQueue,
    ) -> Option<Payload> {
        let BroadcastMessage::Push(payload, round) = message else { return None };
        let round = u32::from(round) + 1;
        if payload.dot.writer == self.me || self.seen.add(&payload, round) > 0 {
            return None;
        }
        self.collect(now, payload.clone(), round, members, sends);
        Some(payload)
    }

    fn handle_timeout(&mut self, now: Time, members: &[NodeId], sends: &mut SendQueue) {
        if self.flush_at <= now {
            self.flush(now, members, sends);
        }
        while let Some(write) = self.waiting.pop_due(now) {
            self.send(now, write, members, sends);
        }
    }

    fn next(&self) -> Option<Time> {
        let flush_at = (!self.batch.is_empty()).then_some(self.flush_at);
        [flush_at, self.waiting.next_at()].into_iter().flatten().min()
    }

    fn member_changed(&mut self, _now: Time, _member: NodeId, _members: &[NodeId]) {}
}
