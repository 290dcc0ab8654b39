//! Flow control for all values that a node sends.
//!
//! Writes and pages of full state wait for each peer. They leave in batches, as far as the peer's window allows.
//! So an overloaded cluster falls behind, but sends each value once, and its probes still arrive in time.

mod backlog;
mod window;

use std::{collections::VecDeque, ops::Range, time::Duration};

use rumormill_protocol::{BACKLOG_BYTES, Cause, Channel, Dot, NodeId, Status, Time};

pub(crate) use self::backlog::Reason;
use self::{
    backlog::Backlog,
    window::{Window, clock_us},
};
use super::{Replica, store::StatePage};
use crate::{
    node::Context,
    util::{
        TokenBucket, earliest,
        limits::{CHUNK_BYTES, DIGEST_WRITERS},
    },
    wire::Body,
};

/// The number of batches that leave immediately after a quiet time.
const BATCH_BURST: u32 = 4;

/// A receipt that is this late shows a long queue. An even later one shows a broken path.
const LATE_FLOW_ACK: Range<Duration> = Duration::from_millis(750)..Duration::from_secs(10);

/// A peer counts as reachable for this long after a receipt, plus two round trips.
const REACHABLE_AFTER_FLOW_ACK: Duration = Duration::from_secs(1);

/// The values that wait for one peer, and the limits for them.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    backlog: Backlog,
    /// The rest of a transfer of full state.
    pages: VecDeque<StatePage>,
    window: Window,
    batches: TokenBucket,
    /// The time of the last batch. Messages of the same moment share its packets, so they need no token.
    batch_at: Option<Time>,
    last_flow_ack_at: Option<Time>,
}

impl Outbox {
    /// Takes the next page, or a part of it on a slow link.
    fn pop_page(&mut self) -> Option<StatePage> {
        // Equal cuts at many nodes let the simulator compress a part once.
        let (page, rest) = self.pages.pop_front()?.split(1 << self.window.message_bytes().ilog2());
        if let Some(rest) = rest {
            self.pages.push_front(rest);
        } else if self.pages.is_empty() {
            self.pages.shrink_to_fit();
        }
        Some(page)
    }
}

/// Answers a peer that asks for a receipt.
pub(crate) fn send_flow_ack(cx: &mut Context, to: NodeId) {
    cx.send(to, Channel::Stream, Cause::Announce, Body::FlowAck { arrived_at_us: clock_us(cx.now) });
}

impl Replica {
    /// Queues the [`unsent`](Self::unsent) part of the log for a peer, and moves its cursor past it.
    pub(crate) fn queue_pushes(&mut self, cx: &mut Context, to: NodeId, unsent: Range<u64>, reason: Reason) {
        self.skip_to(to, unsent.end);
        let link = cx.links.bit(to);
        for position in unsent {
            if let Some(dot) = self.log.deliver_to(position, link) {
                self.outbox(to).backlog.add(dot, reason);
            }
        }
        self.send_backlog(cx, to);
    }

    /// Queues the writes of these writers that are newer than these versions.
    /// With `completes`, the peer then has all that this node has.
    pub(super) fn queue_repairs(
        &mut self,
        cx: &mut Context,
        to: NodeId,
        versions: &[(NodeId, u64)],
        completes: bool,
    ) {
        if !cx.links.is_up(to) {
            return;
        }
        for &(writer, version) in versions {
            if version < self.store.version(writer) {
                self.outbox(to).backlog.add(Dot { writer, counter: version + 1 }, Reason::Repair);
            }
        }
        if completes {
            self.outbox(to).backlog.complete();
        }
        self.send_backlog(cx, to);
    }

    /// Measures the delay of a new connection before an exchange fills its queue.
    /// A later measurement would mistake the queueing delay for the delay of the path.
    pub(crate) fn measure_path(&mut self, cx: &mut Context, peer: NodeId) {
        request_flow_ack(cx, peer, &mut self.outbox(peer).window);
    }

    /// The bytes that leave for a peer without a request for a receipt between them.
    pub(crate) fn burst_bytes(&self, peer: NodeId) -> usize {
        self.outboxes
            .get(peer)
            .map_or(0, |outbox| outbox.window.flow_ack_bytes().min(outbox.window.message_bytes()))
    }

    /// Queues the whole state.
    pub(crate) fn queue_pages(&mut self, cx: &mut Context, to: NodeId, pages: Vec<StatePage>) {
        self.outbox(to).pages = pages.into();
        self.send_backlog(cx, to);
    }

    /// Sends a message of about `bytes` to a connected peer immediately. It takes room in the window.
    pub(crate) fn send_counted(
        &mut self,
        cx: &mut Context,
        to: NodeId,
        cause: Cause,
        body: Body,
        bytes: usize,
    ) {
        if cx.links.is_up(to) {
            let window = &mut self.outbox(to).window;
            request_flow_ack(cx, to, window);
            cx.send(to, Channel::Stream, cause, body);
            window.record_sent(bytes);
            request_flow_ack(cx, to, window);
        }
    }

    /// Whether the window of a peer is full. Values wait only then, apart from the short wait for a batch.
    pub(crate) fn is_sending_to(&self, peer: NodeId) -> bool {
        self.outboxes.get(peer).is_some_and(|outbox| !outbox.window.is_open())
    }

    /// Whether a peer's receipt is overdue.
    pub(crate) fn is_stalled(&self, cx: &Context, peer: NodeId) -> bool {
        self.outboxes.get(peer).is_some_and(|outbox| LATE_FLOW_ACK.start <= outbox.window.lateness(cx.now))
    }

    /// Whether the receipts of several live peers are late. The queue is then probably at this node's own uplink.
    pub(crate) fn is_congested(&self, cx: &Context) -> bool {
        let mut late = self.outboxes.iter().filter(|(peer, outbox)| {
            LATE_FLOW_ACK.contains(&outbox.window.lateness(cx.now))
                && cx.members.status(*peer) == Status::Alive
        });
        late.nth(1).is_some()
    }

    /// Whether a wait for this peer's window, or for late receipts, is due to a link that is slow but still delivers.
    pub(crate) fn waits_for_reachable_peer(&self, cx: &Context, awaited: Option<NodeId>) -> bool {
        let recently = REACHABLE_AFTER_FLOW_ACK + 2 * cx.round_trip;
        self.outboxes.iter().any(|(peer, outbox)| {
            let is_blocking = awaited == Some(peer) && !outbox.window.is_open()
                || LATE_FLOW_ACK.contains(&outbox.window.lateness(cx.now));
            is_blocking && outbox.last_flow_ack_at.is_some_and(|at| cx.now.since(at) < recently)
        })
    }

    /// The link with a peer has become lazy. The peer gets the writes that waited for it over other links,
    /// so this node only announces them. Its own writes still leave, because no other node may have them.
    pub(crate) fn announce_backlog(&mut self, cx: &mut Context, to: NodeId) {
        let Some(outbox) = self.outboxes.get_mut(to) else { return };
        let last_write = |writer| Dot { writer, counter: self.store.version(writer) };
        let dots: Vec<Dot> =
            outbox.backlog.take_pushes_except(cx.start.me).into_iter().map(last_write).collect();
        for dots in dots.chunks(DIGEST_WRITERS as usize) {
            cx.send(to, Channel::Stream, Cause::Announce, Body::IHave(dots.to_vec()));
        }
    }

    /// A peer has shown that it has these writes, so they need not wait for it.
    pub(super) fn unqueue(&mut self, peer: NodeId, dots: &[Dot]) {
        if let Some(outbox) = self.outboxes.get_mut(peer).filter(|outbox| !outbox.backlog.is_empty()) {
            for dot in dots {
                outbox.backlog.skip(*dot);
            }
        }
    }

    pub(crate) fn handle_flow_ack(&mut self, cx: &mut Context, from: NodeId, arrived_at_us: u32) {
        let is_busy = self.outboxes.iter().any(|(_, outbox)| outbox.window.is_busy());
        if let Some(outbox) = self.outboxes.get_mut(from) {
            outbox.last_flow_ack_at = Some(cx.now);
            outbox.window.handle_flow_ack(cx.now, arrived_at_us, is_busy);
            self.send_backlog(cx, from);
        }
    }

    /// The time at which writes have waited long enough for a batch.
    #[inline]
    pub(crate) const fn next_batch(&self) -> Option<Time> {
        self.next_batch
    }

    pub(crate) fn send_batches(&mut self, cx: &mut Context) {
        self.next_batch = None;
        for peer in self.outboxes.peers().collect::<Vec<_>>() {
            self.send_backlog(cx, peer);
        }
    }

    /// Sends the waiting writes without regard to windows and batches, because this node leaves.
    pub(crate) fn send_all_backlogs(&mut self, cx: &mut Context) {
        for (peer, outbox) in self.outboxes.iter_mut() {
            // A connection that overflows would lose all of them.
            let mut sent_bytes = 0;
            while sent_bytes < BACKLOG_BYTES / 2
                && let Some((body, bytes)) = outbox.backlog.pop(&self.store, CHUNK_BYTES)
            {
                cx.send(peer, Channel::Stream, Cause::Delta, body);
                sent_bytes += bytes;
            }
        }
    }

    /// Sends a peer as much of its backlog as the limits allow.
    fn send_backlog(&mut self, cx: &mut Context, to: NodeId) {
        let interval = cx.config.batch_interval;
        while let Some(outbox) = self.outboxes.get_mut(to) {
            // A window that has shrunk can need a receipt before anything is sent.
            request_flow_ack(cx, to, &mut outbox.window);
            if !outbox.window.is_open() {
                return;
            }
            if let Some(page) = outbox.pop_page() {
                outbox.window.record_sent(page.bytes_max());
                cx.send(to, Channel::Stream, Cause::FullState, Body::FullState(page));
                continue;
            }
            if outbox.backlog.is_empty() {
                return;
            }
            if outbox.batch_at != Some(cx.now) && !outbox.backlog.has_repairs() {
                let ready_at = outbox.batches.ready_at(BATCH_BURST * interval, interval);
                if ready_at > cx.now {
                    self.next_batch = earliest([self.next_batch, Some(ready_at)]);
                    return;
                }
                outbox.batches.spend(cx.now, interval);
                outbox.batch_at = Some(cx.now);
            }
            let bytes_max = outbox.window.flow_ack_bytes().min(CHUNK_BYTES);
            let Some((body, bytes)) = outbox.backlog.pop(&self.store, bytes_max) else { return };
            outbox.window.record_sent(bytes);
            // The backlog also sends the writes that were applied while it waited.
            if let Body::Delta { entries, .. } = &body {
                self.record_exchanged(cx, to, entries);
            }
            cx.send(to, Channel::Stream, Cause::Delta, body);
        }
    }

    fn outbox(&mut self, peer: NodeId) -> &mut Outbox {
        self.outboxes.get_or_insert_default(peer)
    }
}

/// Asks for a receipt, if one is due.
fn request_flow_ack(cx: &mut Context, to: NodeId, window: &mut Window) {
    if window.poll_request(cx.now) {
        cx.send(to, Channel::Stream, Cause::Announce, Body::FlowAckRequest);
    }
}
