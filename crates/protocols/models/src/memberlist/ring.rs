//! The ring of ingesters in Grafana's dskit (`ring/lifecycler.go`, `ring/model.go` and `kv/memberlist`).
//!
//! Each node gossips its whole entry at each heartbeat, with all its tokens. A node passes on each entry
//! that is newer than its own copy. A push/pull has all entries.
//! The entries only cause traffic here: no node looks at their age.

use std::{sync::LazyLock, time::Duration};

use rand::RngExt;
use rumormill_protocol::{NodeId, Sink, Time, length, mix, put_bytes, put_varint};

use super::{Memberlist, message::MemberlistMessage, queue::Queue};
use crate::roster::MAX_MEMBERS;

/// The largest number of tokens of a node.
pub(super) const TOKENS_MAX: usize = 4_096;

/// A token is a random number of 32 bits. As a varint, 15 of 16 tokens have this length.
const TOKEN_BYTES: usize = 5;

/// Random tokens, of which each entry has a part. LZW forgets them long before they repeat.
static TOKENS: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut bytes = Vec::new();
    for number in 0..2 * TOKENS_MAX as u64 {
        put_varint(&mut bytes, (mix(number) >> 32) | (1 << 28));
    }
    bytes
});

/// The Unix time at the start of a run. Only its length matters.
const EPOCH_SECONDS: u64 = 1_800_000_000;

/// The entry of one ingester.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RingEntry {
    pub(super) node: NodeId,
    /// The time of the heartbeat in the run. dskit counts whole seconds.
    seconds: u32,
    tokens: u16,
}

/// The first byte of a protobuf field with a length.
const fn field(number: u8) -> [u8; 1] {
    [(number << 3) | 2]
}

impl RingEntry {
    /// Writes dskit's `InstanceDesc`.
    fn put_instance(self, out: &mut impl Sink, name: &[u8]) {
        let tokens = usize::from(self.tokens);
        let first = self.node.index() * tokens % TOKENS_MAX;
        out.put(&field(1));
        put_bytes(out, b"10.128.3.45:9095");
        out.put(&[2 << 3]);
        put_varint(out, EPOCH_SECONDS + u64::from(self.seconds));
        out.put(&field(6));
        put_bytes(out, &TOKENS[first * TOKEN_BYTES..][..tokens * TOKEN_BYTES]);
        out.put(&[8 << 3]);
        put_varint(out, EPOCH_SECONDS);
        out.put(&field(9));
        put_bytes(out, name);
    }

    /// Writes one pair of the map in dskit's `Desc`.
    fn put(self, out: &mut impl Sink) {
        let mut name = *b"ingester-000";
        for (digit, unit) in name.iter_mut().rev().zip([1, 10, 100]) {
            *digit += (self.node.0 / unit % 10) as u8;
        }
        let instance_bytes = length(|out| self.put_instance(out, &name));
        out.put(&field(1));
        put_varint(
            out,
            (3 + name.len() + length(|out| put_varint(out, instance_bytes as u64)) + instance_bytes) as u64,
        );
        out.put(&field(1));
        put_bytes(out, &name);
        out.put(&field(2));
        put_varint(out, instance_bytes as u64);
        self.put_instance(out, &name);
    }
}

/// Writes entries as dskit's `KeyValuePair`. dskit compresses the value with Snappy, which cannot shorten random tokens.
pub(super) fn put_entries(out: &mut impl Sink, entries: &[RingEntry]) {
    out.put(&field(1));
    put_bytes(out, b"collectors/ring");
    out.put(&field(2));
    put_varint(out, length(|out| entries.iter().for_each(|entry| entry.put(out))) as u64);
    for entry in entries {
        entry.put(out);
    }
    out.put(&field(3));
    put_bytes(out, b"ringDesc");
}

/// A node's copy of the ring.
#[derive(Debug, Default)]
pub(super) struct Ring {
    /// The time of the last heartbeat of each node, in seconds.
    seconds: Vec<Option<u32>>,
    /// The entries for gossip.
    pub(super) queue: Queue,
    /// The time of this node's next heartbeat. `None` without a ring.
    pub(super) next_heartbeat: Option<Time>,
}

impl Memberlist {
    /// Fills the ring as in a running cluster, whose nodes have their heartbeats at different times.
    pub(super) fn load_ring(&mut self, now: Time, nodes: usize) {
        let period = self.config.ring_heartbeat_period;
        if !period.is_zero() {
            self.ring.seconds = vec![Some(0); nodes];
            self.ring.next_heartbeat = Some(now + period.mul_f64(self.random.random()));
        }
    }

    /// Adds this node to the ring after its start.
    pub(super) fn enter_ring(&mut self, now: Time) {
        self.ring.next_heartbeat = (!self.config.ring_heartbeat_period.is_zero()).then_some(now);
    }

    /// Makes a heartbeat if one is due.
    pub(super) fn send_ring_heartbeat(&mut self, now: Time) {
        if self.ring.next_heartbeat.is_some_and(|at| at <= now) {
            // dskit refuses a second heartbeat within the same second.
            self.ring.next_heartbeat =
                Some(now + self.config.ring_heartbeat_period.max(Duration::from_secs(1)));
            self.merge_entry(self.entry(self.start.me, now.since(Time::ZERO).as_secs() as u32 + 1));
        }
    }

    /// Stores and gossips an entry if it is news.
    pub(super) fn merge_entry(&mut self, entry: RingEntry) {
        let index = entry.node.index();
        if index >= MAX_MEMBERS {
            return;
        }
        if index >= self.ring.seconds.len() {
            self.ring.seconds.resize(index + 1, None);
        }
        if self.ring.seconds[index] < Some(entry.seconds) {
            self.ring.seconds[index] = Some(entry.seconds);
            let message = MemberlistMessage::Heartbeat(entry);
            let bytes = message.length(self.encoding());
            self.ring.queue.push(Some(entry.node), message, bytes);
        }
    }

    /// All entries, for a push/pull.
    pub(super) fn ring_entries(&self) -> Vec<RingEntry> {
        let all = (0..).map(NodeId).zip(&self.ring.seconds);
        all.filter_map(|(node, seconds)| Some(self.entry(node, (*seconds)?))).collect()
    }

    const fn entry(&self, node: NodeId, seconds: u32) -> RingEntry {
        RingEntry { node, seconds, tokens: self.config.ring_tokens as u16 }
    }
}
