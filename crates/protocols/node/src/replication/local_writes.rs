//! Local writes and deletes, and recovery after a restart.
//!
//! A restarted node has lost its earlier writes, but the cluster hasn't. Because writes to shared keys depend
//! on them, new writes are queued until a peer has sent the old ones back, or until [`RECOVERY_TIMEOUT`]. A
//! timeout loses no keys: the earlier writes become [gaps](super::gaps) that peers fill later.

use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{Dot, Event, Key, RejectReason, Time, Value, is_multi_writer};

use super::Replication;
use crate::{context::Context, patch};

/// How long a restarted node holds back new writes while it recovers its earlier ones.
pub const RECOVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of writes queued during recovery. Any more are rejected.
const MAX_WAITING: usize = 1024;

/// Recovery state, and the writes that are queued behind it.
#[derive(Debug, Default)]
pub(super) struct LocalWrites {
    /// When recovery times out, or `None` if we aren't recovering.
    recovery_until: Option<Time>,
    waiting: VecDeque<LocalWrite>,
    /// Whether to compact away earlier generations once recovery ends.
    needs_compaction: bool,
    /// Whether we have received a complete, nonempty digest in a periodic exchange.
    pub(super) has_seen_versions: bool,
}

/// A requested write.
#[derive(Debug)]
pub(crate) struct LocalWrite {
    /// The command's sequence number.
    pub(crate) request_id: u64,
    pub(crate) key: Key,
    /// `None` deletes the key.
    pub(crate) value: Option<Value>,
}

impl Replication {
    /// Starts recovery if the node has restarted.
    pub(crate) fn begin(&mut self, cx: &Context) {
        self.replica.local.recovery_until = (cx.start.generation > 0).then(|| cx.now + RECOVERY_TIMEOUT);
    }

    /// Returns the recovery deadline, if anything is waiting for it.
    #[inline]
    pub(crate) fn next_recovery(&self) -> Option<Time> {
        let until = self.replica.local.recovery_until?;
        if self.replica.local.needs_compaction || !self.replica.local.waiting.is_empty() {
            Some(until)
        } else {
            None
        }
    }

    /// Performs a write, or queues it until recovery ends.
    pub(crate) fn write(&mut self, cx: &mut Context, write: LocalWrite) {
        if self.replica.local.recovery_until.is_none_or(|until| until <= cx.now) {
            self.end_recovery(cx);
            self.write_now(cx, write);
        } else if self.replica.local.waiting.len() < MAX_WAITING {
            self.replica.local.waiting.push_back(write);
        } else {
            cx.emit(Event::Rejected {
                request_id: write.request_id,
                rejection: RejectReason::TooManyWaiting,
            });
        }
    }

    /// Writes a compaction marker after we rejoin with expired keys. Without it, a peer that missed our leave
    /// would resurrect the old values.
    pub(crate) fn confirm_expiry(&mut self, cx: &mut Context) {
        if self.replica.local.recovery_until.is_some_and(|until| until > cx.now) {
            self.replica.local.needs_compaction = true;
        } else {
            self.compact_all_generations(cx, cx.counter_floor());
        }
    }

    /// Ends recovery once we have all of our earlier writes that peers have advertised.
    pub(super) fn end_recovery_if_arrived(&mut self, cx: &mut Context) {
        if self.replica.local.has_seen_versions && !self.replica.missing.contains(cx.start.me) {
            self.end_recovery(cx);
        }
    }

    /// Ends recovery and performs the queued writes.
    pub(crate) fn end_recovery(&mut self, cx: &mut Context) {
        if self.replica.local.recovery_until.take().is_some() {
            if std::mem::take(&mut self.replica.local.needs_compaction) {
                self.compact_all_generations(cx, cx.counter_floor());
            }
            for write in std::mem::take(&mut self.replica.local.waiting) {
                self.write_now(cx, write);
            }
        }
    }

    fn write_now(&mut self, cx: &mut Context, write: LocalWrite) {
        let LocalWrite { request_id, key, value } = write;
        let rejected = |rejection| Event::Rejected { request_id, rejection };
        let me = cx.start.me;
        let floor = cx.counter_floor();

        if let Some(rejection) = RejectReason::check(&key, value.as_deref().unwrap_or_default()) {
            return cx.emit(rejected(rejection));
        }
        if patch::is_patch(&key) {
            return cx.emit(rejected(RejectReason::KeyLength));
        }
        if value.is_none() && !self.may_exist(cx, &key) {
            return cx.emit(rejected(RejectReason::Absent));
        }

        let deletes = value.is_none();
        self.note_inheritance(cx, &key, deletes);
        let entry = match value {
            Some(value) if cx.config.patches => {
                let interval =
                    if self.replica.is_periodic { cx.config.sync_interval } else { cx.config.batch_interval };
                let round = cx.now.nanos() / (interval.as_nanos() as u64).max(1);
                self.replica.store.write_or_patch(me, floor, key, value, round)
            }
            Some(value) => self.replica.store.write(me, floor, key, value),
            None => self.replica.store.delete(me, floor, key),
        };
        let Some(entry) = entry else { return cx.emit(rejected(RejectReason::TooManyKeys)) };

        cx.emit(Event::Wrote { request_id, dot: entry.dot });
        self.record_local_write(cx, entry.dot);
        if deletes {
            self.collect_tombstones(cx);
        }
    }

    /// Whether `key` may have a value. After a restart, peers may hold keys that we haven't recovered.
    fn may_exist(&self, cx: &Context, key: &Key) -> bool {
        let me = cx.start.me;
        self.replica.store.has(me, key)
            || cx.start.generation > 0
                && !is_multi_writer(key)
                && self.replica.store.state().view(me).iter().all(|entry| entry.key != *key)
    }

    pub(super) fn record_local_write(&mut self, cx: &mut Context, dot: Dot) {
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
