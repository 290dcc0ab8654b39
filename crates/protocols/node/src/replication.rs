//! Replication: the writes of all nodes, and how they reach every node.

mod applied_log;
mod batches;
mod catch_up;
mod cursor;
mod exchange;
mod gaps;
mod local_writes;
mod missing;
mod outbox;
mod push;
mod recent;
mod repair;
pub(crate) mod store;
mod tree;
mod waves;

use std::{borrow::Cow, collections::BTreeSet, sync::Arc, time::Duration};

use rumormill_protocol::{Dot, Entry, Event, NodeId, Time};

pub use self::tree::Wave;
use self::{
    applied_log::AppliedLog,
    catch_up::CatchUp,
    cursor::Cursor,
    local_writes::LocalWrites,
    missing::Missing,
    outbox::Outbox,
    recent::RumorWindow,
    store::{BootState, NodeStore, StatePage, expires},
    tree::Tree,
};
pub(crate) use self::{local_writes::LocalWrite, outbox::send_receipt};
use crate::{
    node::{Context, LinkSet},
    pool::Pool,
    util::PeerMap,
    wire::Hello,
};

/// The number of mean round trips that a peer has to answer a request for writes.
const REQUEST_TIMEOUT_ROUND_TRIPS: u32 = 8;
/// The shortest time that a peer has to answer a request for writes.
const REQUEST_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The part of a node that holds the state and sends writes to others.
///
/// A writer's writes arrive in the order of their counters, and only replaced ones are skipped. So one version per writer
/// tells which writes a node needs. The module `gaps` repairs the logs of writers that have ended.
#[derive(Debug, Default)]
pub(crate) struct Replication {
    store: NodeStore,
    local: LocalWrites,
    log: AppliedLog,
    /// The writes that the node passes on to everyone.
    recent: RumorWindow,
    /// The number of gossip rounds in which the node will still pass on its latest write to random peers.
    rounds: usize,
    /// The position of each connected peer in the log.
    cursors: PeerMap<Cursor>,
    /// The values that wait for connected peers, and the time of the next batch.
    outboxes: PeerMap<Box<Outbox>>,
    next_batch: Option<Time>,
    /// Peers that receive writes after the next Hello.
    peers_awaiting_writes: BTreeSet<NodeId>,
    /// The peer of the last exchange that this node began.
    last_exchange_peer: Option<NodeId>,
    missing: Missing,
    catch_up: CatchUp,
    /// The earliest time for the next comparison of closed writes.
    next_gap_check: Time,
    /// The tree along which writes travel. `None` before the first wave built it.
    tree: Option<Box<Tree>>,
    /// The number of received writes, including known ones.
    received: u64,
}

impl Replication {
    pub(crate) fn new(pool: Option<Arc<Pool>>) -> Self {
        Self { store: NodeStore::new(pool), ..Self::default() }
    }

    pub(crate) const fn store(&self) -> &NodeStore {
        &self.store
    }

    pub(crate) const fn received(&self) -> u64 {
        self.received
    }

    /// Takes over the state of a warm boot.
    pub(crate) fn load(&mut self, cx: &mut Context, boot: Arc<BootState>) {
        self.store.load(boot);
        self.summarize(cx);
    }

    /// Updates what the node compares with its peers.
    fn summarize(&self, cx: &mut Context) {
        cx.summary.log_end = self.log.end();
        cx.summary.state = if cx.config.carries_deltas() { self.store.hash() } else { 0 };
    }

    /// A connection came up.
    pub(crate) fn open_link(&mut self, peer: NodeId, replaced: LinkSet) {
        self.forget_peer(peer, replaced);
        self.cursors.insert(peer, Cursor::default());
    }

    /// A connection ended.
    pub(crate) fn close_link(&mut self, cx: &mut Context, peer: NodeId, link: LinkSet) {
        self.forget_peer(peer, link);
        self.leave_tree(cx, peer);
    }

    fn forget_peer(&mut self, peer: NodeId, link: LinkSet) {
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

    /// Applies writes, and returns whether any filled a gap.
    /// After this node's last write of each writer, `entries` may omit only writes that have been replaced.
    fn apply(&mut self, cx: &mut Context, from: NodeId, entries: &[Entry]) -> bool {
        self.mark_recent(cx);
        self.received += entries.len() as u64;
        let mut has_filled = false;
        for run in entries.chunk_by(|previous, next| previous.dot.writer == next.dot.writer) {
            self.unqueue(from, &[run[run.len() - 1].dot]);
            let run = &*reject_expired(cx, from, run);
            has_filled |= self.fill_gaps(cx, run);
            let applied = self.store.apply(run);
            if let Some(newest) = applied.iter().rposition(|new| *new) {
                self.missing.record_arrival(cx.now, run[newest].dot);
            }
            for (entry, new) in run.iter().zip(applied) {
                self.record_arrival(cx, from, entry.dot, new);
            }
        }
        self.summarize(cx);
        has_filled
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

    /// A write arrived, which may be new.
    fn record_arrival(&mut self, cx: &mut Context, from: NodeId, dot: Dot, new: bool) {
        if new {
            self.report_applied(cx, dot);
        }
        if cx.config.carries_deltas() {
            let link = cx.links.bit(from);
            if new {
                self.log.push(dot, link);
                self.start_wave_if_due(cx);
                self.pass_on(cx);
            } else {
                self.log.record_duplicate(dot, link);
            }
        }
    }

    /// Schedules gossip rounds, because there is a new write to pass on.
    fn pass_on(&mut self, cx: &mut Context) {
        cx.state_divergence.record_change(cx.now);
        if !cx.config.has_exchanges() {
            self.rounds = cx.config.rounds(cx.members.count());
            cx.schedule_gossip(cx.now);
        }
    }

    /// Counts a gossip round with uniform peers. Returns whether the node passes on writes in the next one.
    pub(crate) const fn finish_round(&mut self) -> bool {
        self.rounds = self.rounds.saturating_sub(1);
        self.rounds > 0
    }

    /// Records that the next writes enter the log at the present time.
    fn mark_recent(&mut self, cx: &Context) {
        if !cx.config.is_sticky() || cx.config.dissemination.announces() {
            self.recent.record_position(cx.now, recent_since(cx), self.log.end());
        }
    }

    /// A part of a peer's whole state arrived.
    pub(crate) fn handle_full_state(&mut self, cx: &mut Context, from: NodeId, page: &StatePage) {
        // With deltas, even a known write shows that its sender has it. After an expiry, the logs of the warm boot matter too.
        if !page.began_as(self.store.state()) || cx.config.carries_deltas() || self.store.has_expired_writes()
        {
            for run in page.runs() {
                self.apply(cx, from, run);
            }
            if self.store.version(cx.start.me) > 0 {
                self.end_recall(cx);
            }
            return;
        }
        // Conflicts are checked log by log. Otherwise a write that is merged but not yet checked would already count as known.
        for (log, run) in page.changed_logs() {
            // Nodes of one process mostly have the same log in memory.
            if run.first().is_some_and(|first| std::ptr::eq(run, self.store.log(first.dot.writer))) {
                continue;
            }
            let run = &*reject_expired(cx, from, run);
            self.fill_gaps(cx, run);
            for dot in self.store.merge(log, run) {
                self.record_arrival(cx, from, dot, true);
            }
        }
    }

    /// Ends the wait for this node's earlier writes if a peer holds the same state.
    /// Two nodes that have just started know nothing of earlier writes.
    pub(crate) fn end_recall_if_equal(&mut self, cx: &mut Context, theirs: &Hello) {
        let knows = theirs.generation == 0 && !theirs.joining || self.store.logs().next().is_some();
        if knows && cx.config.carries_deltas() && theirs.state == cx.summary.state {
            self.end_recall(cx);
        }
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
        cx.repeat_goodbye(from, first.dot.writer);
    }
    Cow::Owned(kept)
}

/// The time that a peer has to answer a request for writes, and to send the next ones. After it, the node asks another peer.
fn request_timeout(cx: &Context) -> Duration {
    (REQUEST_TIMEOUT_ROUND_TRIPS * cx.round_trip).max(REQUEST_TIMEOUT_MIN)
}

/// The node still passes on the writes that it applied after this time.
fn recent_since(cx: &Context) -> Time {
    let rounds = cx.config.rounds(cx.members.count()) as u32;
    Time(cx.now.nanos().saturating_sub((cx.config.gossip_interval * rounds).as_nanos() as u64))
}

/// About the longest time that a write takes along the tree: 2 · log2 N hops, each half of a round trip.
fn tree_crossing_time(cx: &Context) -> Duration {
    cx.round_trip * cx.members.count().max(1).ilog2()
}
