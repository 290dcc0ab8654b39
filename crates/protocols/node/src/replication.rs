//! The replicated state and the machinery that all sync strategies share: store, log, cursors, flow control and repair.

mod applied_log;
mod batches;
mod catch_up;
mod cursor;
mod gaps;
mod local_writes;
mod missing;
mod outbox;
mod push;
mod repair;
pub(crate) mod store;
mod strategy;

use std::{borrow::Cow, collections::BTreeSet, sync::Arc, time::Duration};

use rumormill_protocol::{Dot, Entry, Event, NodeId, Time};

use self::{
    applied_log::AppliedLog,
    catch_up::CatchUp,
    cursor::Cursor,
    local_writes::LocalWrites,
    missing::Missing,
    outbox::Outbox,
    store::{BootState, NodeStore, StatePage, expires},
};
pub(crate) use self::{
    batches::shared_digests,
    local_writes::LocalWrite,
    missing::RepairTimeouts,
    outbox::{Reason, send_flow_ack},
    strategy::{HelloOutcome, LinkChange, PushOutcome, Strategy, SyncTimer},
};
use crate::{
    node::{Context, LinkSet},
    shared_cache::SharedCache,
    util::PeerMap,
    wire::Hello,
};

/// The number of mean round trips that a peer has to answer a request for writes.
const REQUEST_TIMEOUT_ROUND_TRIPS: u32 = 8;
/// The shortest time that a peer has to answer a request for writes.
const REQUEST_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// A replica and the strategy that drives it. Incoming writes pass through here, so that the strategy hears of them.
#[derive(Debug)]
pub(crate) struct Replication {
    pub(crate) replica: Replica,
    pub(crate) strategy: Box<dyn Strategy>,
}

/// How a strategy finds out what a peer lacks, which determines the bookkeeping that a replica does for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reconciliation {
    /// From a log of applied writes with a cursor for each peer. Probes then carry a hash of the state.
    #[default]
    Log,
    /// From the peer's versions alone.
    Versions,
    /// It doesn't, and sends everything.
    FullState,
}

/// One node's copy of the state, and what it knows about the copies of its peers.
///
/// A writer's writes arrive in the order of their counters, and only replaced ones are skipped. So one version per writer
/// tells which writes a node needs. The module `gaps` repairs the logs of writers that have ended.
#[derive(Debug, Default)]
pub(crate) struct Replica {
    reconciliation: Reconciliation,
    /// Whether writes leave only in periodic exchanges.
    is_periodic: bool,
    store: NodeStore,
    local: LocalWrites,
    log: AppliedLog,
    /// The position of each connected peer in the log.
    cursors: PeerMap<Cursor>,
    /// The values that wait for connected peers, and the time of the next batch.
    outboxes: PeerMap<Box<Outbox>>,
    next_batch: Option<Time>,
    /// Peers that receive writes after the next Hello.
    peers_awaiting_writes: BTreeSet<NodeId>,
    pub(crate) missing: Missing,
    pub(crate) catch_up: CatchUp,
    /// The earliest time for the next comparison of closed writes.
    next_gap_check: Time,
    /// The number of received writes, including known ones.
    received: u64,
}

impl Replica {
    pub(crate) fn new(
        pool: Option<Arc<SharedCache>>,
        reconciliation: Reconciliation,
        is_periodic: bool,
    ) -> Self {
        Self { reconciliation, is_periodic, store: NodeStore::new(pool), ..Self::default() }
    }

    pub(crate) const fn store(&self) -> &NodeStore {
        &self.store
    }

    pub(crate) fn log_end(&self) -> u64 {
        self.log.end()
    }

    fn keeps_log(&self) -> bool {
        self.reconciliation == Reconciliation::Log
    }

    /// The writes received, including duplicates. 0 without a log, because equal parts of two states are then skipped.
    pub(crate) fn received(&self) -> u64 {
        if self.keeps_log() { self.received } else { 0 }
    }

    /// Takes over the state of a warm boot.
    pub(crate) fn load(&mut self, cx: &mut Context, boot: Arc<BootState>) {
        self.store.load(boot);
        self.summarize(cx);
    }

    /// Updates what the node compares with its peers.
    fn summarize(&self, cx: &mut Context) {
        cx.summary.log_end = self.log.end();
        cx.summary.state = if self.keeps_log() { self.store.hash() } else { 0 };
    }

    /// A connection came up.
    pub(crate) fn open_link(&mut self, peer: NodeId, replaced: LinkSet) {
        self.close_link(peer, replaced);
        self.cursors.insert(peer, Cursor::default());
    }

    /// A connection ended.
    pub(crate) fn close_link(&mut self, peer: NodeId, link: LinkSet) {
        self.forget_link(link);
        self.catch_up.forget(peer);
        self.outboxes.remove(peer);
        if self.cursors.remove(peer).is_some() {
            self.peers_awaiting_writes.remove(&peer);
        }
    }

    /// Forgets what was sent over a connection.
    pub(crate) fn forget_link(&mut self, link: LinkSet) {
        self.log.forget(link);
    }

    /// Drops the keys of a member whose goodbye has expired.
    pub(crate) fn expire(&mut self, cx: &mut Context, writer: NodeId) {
        self.store.expire(writer, cx.members.state(writer).generation());
        cx.state_divergence.record_change(cx.now);
        self.summarize(cx);
    }

    /// Reports a new write of the store, and its effects on shared keys.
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
    /// Applies writes, and returns whether any filled a gap.
    /// After this node's last write of each writer, `entries` may omit only writes that have been replaced.
    fn apply(&mut self, cx: &mut Context, from: NodeId, entries: &[Entry]) -> bool {
        self.strategy.before_writes(&self.replica, cx);
        self.replica.received += entries.len() as u64;
        let mut has_filled = false;
        for run in entries.chunk_by(|previous, next| previous.dot.writer == next.dot.writer) {
            self.replica.unqueue(from, &[run[run.len() - 1].dot]);
            let run = &*reject_expired(cx, from, run);
            has_filled |= self.replica.fill_gaps(cx, run);
            let applied = self.replica.store.apply(run);
            if let Some(newest) = applied.iter().rposition(|new| *new) {
                self.replica.missing.record_arrival(cx.now, run[newest].dot);
            }
            for (entry, new) in run.iter().zip(applied) {
                self.record_arrival(cx, from, entry.dot, new);
            }
        }
        self.replica.summarize(cx);
        has_filled
    }

    /// A write arrived, which may be new.
    fn record_arrival(&mut self, cx: &mut Context, from: NodeId, dot: Dot, new: bool) {
        if new {
            self.replica.report_applied(cx, dot);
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

    /// A part of a peer's whole state arrived.
    pub(crate) fn handle_full_state(&mut self, cx: &mut Context, from: NodeId, page: &StatePage) {
        // With deltas, even a known write shows that its sender has it. After an expiry, the logs of the warm boot matter too.
        if !page.began_as(self.replica.store.state())
            || self.replica.keeps_log()
            || self.replica.store.has_expired_writes()
        {
            for run in page.runs() {
                self.apply(cx, from, run);
            }
            if self.replica.store.version(cx.start.me) > 0 {
                self.end_recovery(cx);
            }
            return;
        }
        // Conflicts are checked log by log. Otherwise a write that is merged but not yet checked would already count as known.
        for (log, run) in page.unshared_logs(self.replica.store.state()) {
            let run = &*reject_expired(cx, from, run);
            self.replica.fill_gaps(cx, run);
            for dot in self.replica.store.merge(log, run) {
                self.record_arrival(cx, from, dot, true);
            }
        }
    }

    /// Ends the wait for this node's earlier writes if a peer holds the same state.
    /// Two nodes that have just started know nothing of earlier writes.
    pub(crate) fn end_recovery_if_equal(&mut self, cx: &mut Context, theirs: &Hello) {
        let knows = theirs.generation == 0 && !theirs.joining || self.replica.store.logs().next().is_some();
        if knows && self.replica.keeps_log() && theirs.state == cx.summary.state {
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

/// The writes of a run without the expired ones. A peer that still has those gets the goodbye of their writer.
fn reject_expired<'a>(cx: &mut Context, from: NodeId, run: &'a [Entry]) -> Cow<'a, [Entry]> {
    let Some(first) = run.first().filter(|first| cx.members.has_expired(first.dot.writer)) else {
        return Cow::Borrowed(run);
    };
    let generation = cx.members.state(first.dot.writer).generation();
    let kept: Vec<Entry> = run.iter().filter(|entry| !expires(entry, generation)).cloned().collect();
    if kept.len() < run.len() {
        cx.resend_leave(from, first.dot.writer);
    }
    Cow::Owned(kept)
}

/// The time that a peer has to answer a request for writes, and to send the next ones. After it, the node asks another peer.
pub(crate) fn request_timeout(cx: &Context) -> Duration {
    (REQUEST_TIMEOUT_ROUND_TRIPS * cx.round_trip).max(REQUEST_TIMEOUT_MIN)
}
