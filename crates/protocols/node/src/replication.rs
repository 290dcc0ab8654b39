//! Replicated state and the machinery that all sync strategies share: store, log, cursors, flow control and
//! repair.
//!
//! Each write is identified by a [`Dot`]: its writer and a per-writer counter. A writer's *version* is the
//! highest counter we have from it. `writer_entries` always holds one writer's writes in counter order.

mod applied_log;
mod batches;
mod catch_up;
mod cursor;
mod full_sync;
mod gaps;
mod local_writes;
mod missing;
mod outbox;
mod push;
mod repair;
mod strategy;
mod tombstones;

use std::{borrow::Cow, collections::BTreeSet, iter::once, sync::Arc, time::Duration};

use rumormill_protocol::{Dot, Entry, Event, NodeId, Time, is_multi_writer};

pub use self::local_writes::RECOVERY_TIMEOUT;
use self::{
    applied_log::AppliedLog, catch_up::CatchUp, cursor::Cursor, full_sync::FullSync, gaps::GapChecks,
    local_writes::LocalWrites, missing::MissingWrites, outbox::Outbox, tombstones::Tombstones,
};
pub(crate) use self::{
    batches::shared_digests,
    local_writes::LocalWrite,
    missing::RepairTimeouts,
    outbox::{QueueReason, send_flow_ack},
    strategy::{HelloOutcome, LinkChange, PushOutcome, Strategy, SyncTimer},
};
use crate::{
    context::{Context, LinkSet},
    store::{KeyIndex, NodeStore, StatePage, StoreCache, WarmBootState, WriterRun, expires},
    util::PeerMap,
    wire::Hello,
};

/// Timeout for a repair request, in smoothed RTTs.
const REQUEST_TIMEOUT_ROUND_TRIPS: u32 = 8;
/// Lower bound on that timeout.
const MIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// A replica and the strategy that drives it. Incoming writes pass through here to trigger strategy hooks.
#[derive(Debug)]
pub(crate) struct Replication {
    pub(crate) replica: Replica,
    pub(crate) strategy: Box<dyn Strategy>,
}

/// How a strategy finds out what a peer is missing, which determines the replica's bookkeeping.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reconciliation {
    /// From a log of applied writes with a cursor for each peer. Probes then carry a hash of the state.
    #[default]
    Log,
    /// From the peer's versions or hashes alone.
    Versions,
    /// The strategy doesn't track what peers have, and always sends everything.
    FullState,
}

/// One node's copy of the state, and what it knows about its peers' copies.
///
/// Each writer's writes arrive in counter order, skipping only superseded ones, so a version vector describes
/// what a node is missing. [`gaps`] handles the exception: writers that crashed, left or restarted.
#[derive(Debug, Default)]
pub(crate) struct Replica {
    reconciliation: Reconciliation,
    /// Whether writes are only sent in periodic exchanges.
    is_periodic: bool,
    store: NodeStore,
    local: LocalWrites,
    tombstones: Tombstones,
    log: AppliedLog,
    /// The position of each connected peer in the log.
    cursors: PeerMap<Cursor>,
    /// Per-peer send queues, which are next flushed at `next_batch`.
    outboxes: PeerMap<Box<Outbox>>,
    next_batch: Option<Time>,
    /// Peers to sync with once the Hello exchange completes.
    peers_awaiting_writes: BTreeSet<NodeId>,
    pub(crate) missing: MissingWrites,
    pub(crate) catch_up: CatchUp,
    pub(crate) full_sync: FullSync,
    gap_checks: GapChecks,
    /// Number of writes received, including duplicates.
    received: u64,
}

impl Replica {
    pub(crate) fn new(
        shared_cache: Option<Arc<StoreCache>>,
        reconciliation: Reconciliation,
        is_periodic: bool,
    ) -> Self {
        Self { reconciliation, is_periodic, store: NodeStore::new(shared_cache), ..Self::default() }
    }

    pub(crate) const fn store(&self) -> &NodeStore {
        &self.store
    }

    /// See [`NodeStore::update_index`].
    pub(crate) fn update_index(&mut self, index: &mut KeyIndex) -> Vec<u64> {
        self.store.update_index(index)
    }

    pub(crate) fn log_end(&self) -> u64 {
        self.log.end()
    }

    fn keeps_log(&self) -> bool {
        self.reconciliation == Reconciliation::Log
    }

    /// Returns the number of writes received, including duplicates. Always 0 without a log or with full syncs,
    /// because identical parts of the state are then skipped without being counted.
    pub(crate) fn received(&self) -> u64 {
        if self.keeps_log() && self.full_sync.due_at().is_none() { self.received } else { 0 }
    }

    /// Loads the warm boot state.
    pub(crate) fn load(&mut self, cx: &mut Context, boot: Arc<WarmBootState>) {
        self.store.load(boot);
        self.summarize(cx);
    }

    /// Refreshes the summary that is compared with peers.
    fn summarize(&self, cx: &mut Context) {
        cx.summary.log_end = self.log.end();
        cx.summary.state = if self.keeps_log() { self.store.hash() } else { 0 };
    }

    pub(crate) fn open_link(&mut self, peer: NodeId, replaced: LinkSet) {
        self.close_link(peer, replaced);
        self.cursors.insert(peer, Cursor::default());
    }

    pub(crate) fn close_link(&mut self, peer: NodeId, link: LinkSet) {
        self.forget_link(link);
        self.catch_up.forget(peer);
        self.full_sync.requested.remove(&peer);
        self.outboxes.remove(peer);
        if self.cursors.remove(peer).is_some() {
            self.peers_awaiting_writes.remove(&peer);
        }
    }

    /// Forgets what was sent over a connection.
    pub(crate) fn forget_link(&mut self, link: LinkSet) {
        self.log.forget(link);
    }

    /// Drops the keys of a member that left and has expired.
    pub(crate) fn expire(&mut self, cx: &mut Context, writer: NodeId) {
        self.store.expire(writer, cx.members.state(writer).generation());
        cx.state_divergence.record_change(cx.now);
        self.summarize(cx);
    }

    /// Whether only the logs that we don't share with a page's sender can matter. That isn't so once we have
    /// expired some of the warm boot's writes.
    fn can_skip_shared_logs(&self, page: &StatePage) -> bool {
        page.shares_warm_boot_with(self.store.state()) && !self.store.has_expired_writes()
    }

    /// Emits the events for a newly stored write, including any conflicts on shared keys.
    fn report_applied(&mut self, cx: &mut Context, dot: Dot) {
        let Some(outcome) = self.store.resolve_write(dot) else { return cx.emit(Event::Applied(dot)) };
        for dot in outcome.applied {
            cx.emit(Event::Applied(dot));
        }
        for (first, second) in outcome.conflicts {
            cx.emit(Event::Conflict(first, second));
        }
    }
}

impl Replication {
    /// Applies writes and returns whether any filled a gap.
    ///
    /// The writes must continue from our version of each writer, omitting only superseded writes.
    fn apply<'a>(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        runs: impl Iterator<Item = WriterRun<'a>>,
    ) -> bool {
        self.strategy.before_writes(&self.replica, cx);

        let mut has_filled = false;
        let mut has_own_writes = false;
        for run in runs {
            let Some(last) = run.entries.last() else { continue };
            self.replica.received += run.entries.len() as u64;
            has_own_writes |= last.dot.writer == cx.start.me;
            self.replica.dequeue(from, &[last.dot]);

            let writer_entries = &*reject_expired(cx, from, run.entries);
            if self.replica.store.adopt(WriterRun { entries: writer_entries, ..run }) {
                self.record_adopted(cx, from, writer_entries);
                continue;
            }
            has_filled |= self.replica.fill_gaps(cx, writer_entries);

            let applied = self.replica.store.apply(writer_entries);
            if let Some(newest) = applied.iter().rposition(|new| *new) {
                self.replica.missing.record_arrival(cx.now, writer_entries[newest].dot);
            }
            for (entry, new) in writer_entries.iter().zip(applied) {
                self.record_arrival(cx, from, entry, new);
            }
        }

        if has_filled && has_own_writes {
            self.delete_revived_keys(cx);
        }
        self.replica.summarize(cx);
        has_filled
    }

    /// Reports and logs a new write, or records that the sender has a duplicate.
    fn record_arrival(&mut self, cx: &mut Context, from: NodeId, entry: &Entry, new: bool) {
        let dot = entry.dot;
        if new && is_multi_writer(&entry.key) {
            self.replica.report_applied(cx, dot);
        } else if new {
            cx.emit(Event::Applied(dot));
        }

        if self.replica.keeps_log() {
            let link = cx.links.bit(from);
            if new {
                self.log_write(cx, dot, link);
            } else {
                self.replica.log.record_duplicate(dot, link);
            }
        }
    }

    /// Reports and logs the writes of an adopted log, which are all new and have no shared keys.
    fn record_adopted(&mut self, cx: &mut Context, from: NodeId, log: &[Entry]) {
        self.replica.missing.record_arrival(cx.now, log[log.len() - 1].dot);
        let link = cx.links.bit(from);
        for entry in log {
            cx.emit(Event::Applied(entry.dot));
            if self.replica.keeps_log() {
                self.log_write(cx, entry.dot, link);
            }
        }
    }

    /// Merges one page of a peer's full state.
    pub(crate) fn handle_full_state(&mut self, cx: &mut Context, from: NodeId, page: &StatePage) {
        if self.replica.reconciliation != Reconciliation::FullState {
            return self.repair_from_page(cx, from, page);
        }

        if !self.replica.can_skip_shared_logs(page) {
            for writer_entries in page.by_writer() {
                self.apply(cx, from, once(writer_entries.into()));
            }
            if self.replica.store.version(cx.start.me) > 0 {
                self.end_recovery(cx);
            }
            return;
        }

        // Merge and check one log at a time. Otherwise conflict detection would treat writes that are merged
        // but not yet checked as known.
        for (log, writer_entries) in page.unshared_logs(self.replica.store.state()) {
            let writer_entries = &*reject_expired(cx, from, writer_entries);
            self.replica.fill_gaps(cx, writer_entries);
            for dot in self.replica.store.merge(log, writer_entries) {
                self.replica.report_applied(cx, dot);
            }
        }
    }

    /// Finishes restart recovery if the peer's state matches ours, unless that is only because we both just
    /// started with nothing.
    pub(crate) fn end_recovery_if_equal(&mut self, cx: &mut Context, theirs: &Hello) {
        let is_conclusive =
            theirs.generation == 0 && !theirs.joining || self.replica.store.logs().next().is_some();
        if is_conclusive && self.replica.keeps_log() && theirs.state_hash == cx.summary.state {
            self.end_recovery(cx);
        }
    }

    fn log_write(&mut self, cx: &mut Context, dot: Dot, source: LinkSet) {
        self.replica.log.push(dot, source);
        cx.state_divergence.record_change(cx.now);
        self.strategy.write_logged(&self.replica, cx);
    }

    fn flush(&mut self, cx: &mut Context) {
        self.strategy.flush(&mut self.replica, cx);
    }

    pub(crate) fn piggyback(&mut self, cx: &mut Context, peer: NodeId) {
        self.strategy.piggyback(&mut self.replica, cx, peer);
    }

    pub(crate) fn link_changed(&mut self, cx: &mut Context, peer: NodeId, change: LinkChange) {
        self.strategy.link_changed(&mut self.replica, cx, peer, change);
    }
}

/// Filters expired writes out of `writer_entries`, and reminds the sender that their writer has left.
fn reject_expired<'a>(cx: &mut Context, from: NodeId, writer_entries: &'a [Entry]) -> Cow<'a, [Entry]> {
    let Some(first) = writer_entries.first().filter(|first| cx.members.has_expired(first.dot.writer)) else {
        return Cow::Borrowed(writer_entries);
    };

    let generation = cx.members.state(first.dot.writer).generation();
    let kept: Vec<Entry> =
        writer_entries.iter().filter(|entry| !expires(entry, generation)).cloned().collect();
    if kept.len() < writer_entries.len() {
        cx.resend_leave(from, first.dot.writer);
    }
    Cow::Owned(kept)
}

/// How long a peer may go without making progress on a repair request before we try another.
pub(crate) fn request_timeout(cx: &Context) -> Duration {
    (REQUEST_TIMEOUT_ROUND_TRIPS * cx.round_trip).max(MIN_REQUEST_TIMEOUT)
}
