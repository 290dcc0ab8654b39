//! The writes and deletes of this node.
//!
//! A restarted node has forgotten its earlier writes, but other nodes have not. Writes to shared keys
//! depend on them, so new writes wait until a peer has sent them. After [`RECOVERY_TIMEOUT`], the node writes
//! without them. No key is lost then: the earlier writes are [gaps](super::gaps) in its log, which peers fill later.

use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{Dot, Event, Key, RejectReason, Time, Value, is_shared};

use super::{Replication, store::compaction};
use crate::{node::Context, util::limits::COUNTER_BITS};

/// The longest time that the writes of a restarted node wait for the earlier ones.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Waiting writes. The node refuses further ones.
const MAX_WAITING: usize = 1024;

/// The writes that wait until the node knows its earlier ones.
#[derive(Debug, Default)]
pub(super) struct LocalWrites {
    /// The time at which the node stops waiting for its earlier writes. `None` if it does not wait.
    recovery_until: Option<Time>,
    waiting: VecDeque<LocalWrite>,
    /// Whether a sweep of the earlier generations waits too.
    needs_compaction: bool,
    /// Whether a peer with any writes has told all its versions in an exchange.
    pub(super) has_seen_versions: bool,
}

/// A requested write.
#[derive(Debug)]
pub(crate) struct LocalWrite {
    /// The number of the command.
    pub(crate) number: u64,
    pub(crate) key: Key,
    /// `None` deletes the key.
    pub(crate) value: Option<Value>,
}

impl Replication {
    /// A restarted node waits for its earlier writes.
    pub(crate) fn begin(&mut self, cx: &Context) {
        self.replica.local.recovery_until = (cx.start.generation > 0).then(|| cx.now + RECOVERY_TIMEOUT);
    }

    /// The end of the wait, if any writes wait.
    #[inline]
    pub(crate) fn next_recovery(&self) -> Option<Time> {
        let until = self.replica.local.recovery_until?;
        if self.replica.local.needs_compaction || !self.replica.local.waiting.is_empty() {
            Some(until)
        } else {
            None
        }
    }

    /// Makes a write, now or when the node knows its earlier ones.
    pub(crate) fn write(&mut self, cx: &mut Context, write: LocalWrite) {
        if self.replica.local.recovery_until.is_none_or(|until| until <= cx.now) {
            self.end_recovery(cx);
            self.write_now(cx, write);
        } else if self.replica.local.waiting.len() < MAX_WAITING {
            self.replica.local.waiting.push_back(write);
        } else {
            cx.emit(Event::Rejected { number: write.number, rejection: RejectReason::TooManyWaiting });
        }
    }

    /// This node returns after its keys have expired. A sweep makes that final.
    /// Otherwise a peer that missed the goodbye would spread its old values again.
    pub(crate) fn confirm_expiry(&mut self, cx: &mut Context) {
        if self.replica.local.recovery_until.is_some_and(|until| until > cx.now) {
            self.replica.local.needs_compaction = true;
        } else {
            self.compact(cx);
        }
    }

    /// Ends the wait if this node has all its earlier writes that peers have named in exchanges.
    pub(super) fn end_recovery_if_arrived(&mut self, cx: &mut Context) {
        if self.replica.local.has_seen_versions && !self.replica.missing.contains(cx.start.me) {
            self.end_recovery(cx);
        }
    }

    /// Ends the wait for earlier writes.
    pub(crate) fn end_recovery(&mut self, cx: &mut Context) {
        if self.replica.local.recovery_until.take().is_some() {
            if std::mem::take(&mut self.replica.local.needs_compaction) {
                self.compact(cx);
            }
            for write in std::mem::take(&mut self.replica.local.waiting) {
                self.write_now(cx, write);
            }
        }
    }

    fn write_now(&mut self, cx: &mut Context, write: LocalWrite) {
        let LocalWrite { number, key, value } = write;
        let rejected = |rejection| Event::Rejected { number, rejection };
        let me = cx.start.me;
        let generation = cx.start.generation;
        let floor = u64::from(generation) << COUNTER_BITS;
        if let Some(rejection) = RejectReason::check(&key, value.as_deref().unwrap_or_default()) {
            return cx.emit(rejected(rejection));
        }
        if value.is_none() && !self.may_exist(cx, &key) {
            return cx.emit(rejected(RejectReason::Absent));
        }
        let deletes = value.is_none();
        let entry = match value {
            Some(value) => self.replica.store.write(me, floor, key, value),
            None => self.replica.store.delete(me, floor, key),
        };
        let Some(entry) = entry else { return cx.emit(rejected(RejectReason::TooManyKeys)) };
        cx.emit(Event::Wrote { number, dot: entry.dot });
        self.record_local_write(cx, entry.dot);
        if deletes && generation == 0 && compaction::is_due(self.replica.store.state().view(me).iter()) {
            self.compact(cx);
        }
    }

    /// Writes a sweep that keeps the keys of this generation. Nobody asked for it, so there is no event.
    fn compact(&mut self, cx: &mut Context) {
        if let Some(entry) =
            self.replica.store.compact(cx.start.me, u64::from(cx.start.generation) << COUNTER_BITS)
        {
            self.record_local_write(cx, entry.dot);
        }
    }

    /// Whether a key has a value. After a restart, other nodes may have one for a key that this node does not know.
    fn may_exist(&self, cx: &Context, key: &Key) -> bool {
        let me = cx.start.me;
        self.replica.store.has(me, key)
            || cx.start.generation > 0
                && !is_shared(key)
                && self.replica.store.state().view(me).iter().all(|entry| entry.key != *key)
    }

    fn record_local_write(&mut self, cx: &mut Context, dot: Dot) {
        for (first, second) in
            self.replica.store.resolve_local_write(dot).into_iter().flat_map(|outcome| outcome.conflicts)
        {
            cx.emit(Event::Conflict(first, second));
        }
        if self.replica.keeps_log() {
            self.strategy.before_writes(&self.replica, cx);
            self.log_write(cx, dot, 0);
            self.replica.summarize(cx);
            self.flush(cx);
        }
    }
}
