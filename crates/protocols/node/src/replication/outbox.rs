//! Flow control for outgoing values.
//!
//! Writes and full-state pages are queued per peer and sent in batches as its window allows. The window is
//! driven by application-level acknowledgments (*flow acks*). An overloaded cluster falls behind, but still
//! sends each value only once and delivers its probes on time.

mod backlog;
mod window;

use std::{collections::VecDeque, ops::Range, time::Duration};

use rumormill_protocol::{BACKLOG_BYTES, Channel, Dot, MessageCategory, NodeId, Status, Time};

pub(crate) use self::backlog::QueueReason;
use self::{
    backlog::Backlog,
    window::{Window, clock_us},
};
use super::Replica;
use crate::{
    context::Context,
    store::StatePage,
    util::{
        TokenBucket, earliest,
        limits::{CHUNK_BYTES, MAX_DIGEST_ENTRIES},
        mix2,
    },
    wire::Body,
};

/// Number of batches that can be sent back to back after an idle period.
const BATCH_BURST: u32 = 4;

/// Flow ack delays in this range indicate a long queue. Anything longer indicates a broken path.
const LATE_FLOW_ACK: Range<Duration> = Duration::from_millis(750)..Duration::from_secs(10);

/// A peer is considered reachable for this long after a flow ack, plus two RTTs.
const REACHABLE_AFTER_FLOW_ACK: Duration = Duration::from_secs(1);

/// Maximum number of queued comparison steps per peer. Each takes up to about 10 kB.
const MAX_COMPARISONS: usize = 256;

/// One peer's send queue and flow control state.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    backlog: Backlog,
    /// Remaining pages of a full-state transfer.
    pages: VecDeque<StatePage>,
    /// Steps of hash-based comparisons. They yield to values, which shrink the difference.
    comparisons: VecDeque<Body>,
    window: Window,
    batches: TokenBucket,
    /// When the last batch was sent. Messages sent at the same instant share its packets and need no token.
    batch_at: Option<Time>,
    last_flow_ack_at: Option<Time>,
}

impl Outbox {
    /// Takes the next page or bundle, or a part of a page on a slow link.
    #[inline]
    fn pop_page(&mut self) -> Option<StatePage> {
        let burst_bytes = self.window.flow_ack_bytes().min(self.window.message_bytes());
        let next = self.pages.front_mut()?.split_bundle(burst_bytes).or_else(|| self.pages.pop_front())?;

        // Round to a power of two so that nodes split alike, and the simulator can cache compressed sizes.
        let (page, rest) = next.split(1 << self.window.message_bytes().ilog2());
        if let Some(rest) = rest {
            self.pages.push_front(rest);
        } else if self.pages.is_empty() {
            self.pages.shrink_to_fit();
        }
        Some(page)
    }
}

/// Replies to a [`Body::FlowAckRequest`].
pub(crate) fn send_flow_ack(cx: &mut Context, to: NodeId) {
    cx.send(
        to,
        Channel::Stream,
        MessageCategory::Announce,
        Body::FlowAck { arrived_at_us: clock_us(cx.now) },
    );
}

impl Replica {
    /// Queues the [`unsent`](Self::unsent) part of the log for a peer, and moves its cursor past it.
    pub(crate) fn queue_pushes(
        &mut self,
        cx: &mut Context,
        to: NodeId,
        unsent: Range<u64>,
        reason: QueueReason,
    ) {
        self.skip_to(to, unsent.end);
        self.log.deliver_to(unsent, cx.links.bit(to), |dot| {
            self.outboxes.get_or_insert_default(to).backlog.add(dot, reason);
        });
        self.send_backlog(cx, to);
    }

    /// Queues all writes newer than `versions`. If `completes` is set, the last message tells the peer that
    /// it has caught up.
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

        let ours = self.store.versions_of(versions.iter().map(|&(writer, _)| writer));
        for (&(writer, version), ours) in versions.iter().zip(ours) {
            if version < ours {
                self.outbox(to).backlog.add(Dot { writer, counter: version + 1 }, QueueReason::Repair);
            }
        }
        if completes {
            self.outbox(to).backlog.queue_completion();
        }

        self.send_backlog(cx, to);
    }

    /// Measures the delay of a new connection before an exchange fills its queue.
    /// A later measurement would mistake the queueing delay for the delay of the path.
    pub(crate) fn measure_rtt(&mut self, cx: &mut Context, peer: NodeId) {
        request_flow_ack(cx, peer, &mut self.outbox(peer).window);
    }

    /// Queues a full-state transfer.
    pub(crate) fn queue_state(&mut self, cx: &mut Context, to: NodeId) {
        let outbox = self.outboxes.get_or_insert_default(to);
        let estimate_seed = mix2(cx.now.nanos(), u64::from(to.0));
        let pages = if cx.config.bundles_pages {
            self.store.state().bundles(estimate_seed)
        } else {
            self.store.state().pages(estimate_seed)
        };
        outbox.pages = pages.into();
        self.send_backlog(cx, to);
    }

    pub(crate) fn can_queue_comparison(&self, cx: &Context, to: NodeId) -> bool {
        cx.links.is_up(to)
            && self.outboxes.get(to).is_none_or(|outbox| outbox.comparisons.len() < MAX_COMPARISONS)
    }

    /// Queues a step of a hash-based comparison. If too many are waiting, the step is dropped, and a later
    /// round finds the same difference.
    pub(crate) fn queue_comparison(&mut self, cx: &mut Context, to: NodeId, body: Body) {
        if self.can_queue_comparison(cx, to) {
            self.outbox(to).comparisons.push_back(body);
            self.send_backlog(cx, to);
        }
    }

    /// Sends a message immediately if the peer is connected, charging `bytes` to its window.
    pub(crate) fn send_and_charge_window(
        &mut self,
        cx: &mut Context,
        to: NodeId,
        category: MessageCategory,
        body: Body,
        bytes: usize,
    ) {
        if cx.links.is_up(to) {
            let window = &mut self.outbox(to).window;
            request_flow_ack(cx, to, window);
            cx.send(to, Channel::Stream, category, body);
            window.record_sent(bytes);
            request_flow_ack(cx, to, window);
        }
    }

    /// Whether the peer's window is full, which apart from batching is the only reason for values to queue.
    pub(crate) fn is_sending_to(&self, peer: NodeId) -> bool {
        self.outboxes.get(peer).is_some_and(|outbox| !outbox.window.is_open())
    }

    /// Whether the link to a peer carries less than we offer it.
    pub(crate) fn is_saturated(&self, peer: NodeId) -> bool {
        self.outboxes.get(peer).is_some_and(|outbox| outbox.window.is_saturated())
    }

    /// Whether the peer's own uplink was saturated at its last flow ack. Requests another one for next time.
    pub(crate) fn probe_uplink(&mut self, cx: &mut Context, peer: NodeId) -> bool {
        let window = &mut self.outbox(peer).window;
        window.expire_measurement();
        request_flow_ack(cx, peer, window);
        window.is_peer_saturated()
    }

    /// Whether a peer's flow ack is overdue.
    pub(crate) fn is_stalled(&self, cx: &Context, peer: NodeId) -> bool {
        self.outboxes.get(peer).is_some_and(|outbox| LATE_FLOW_ACK.start <= outbox.window.lateness(cx.now))
    }

    /// Whether flow acks from several live peers are late, which suggests that our own uplink is saturated.
    pub(crate) fn is_congested(&self, cx: &Context) -> bool {
        let mut late = self.outboxes.iter().filter(|(peer, outbox)| {
            LATE_FLOW_ACK.contains(&outbox.window.lateness(cx.now))
                && cx.members.status(*peer) == Status::Alive
        });
        late.nth(1).is_some()
    }

    /// Whether we're blocked by a link that is slow but working: either `awaited` has a full window, or some
    /// peer's flow acks are late.
    pub(crate) fn waits_for_reachable_peer(&self, cx: &Context, awaited: Option<NodeId>) -> bool {
        let recently = REACHABLE_AFTER_FLOW_ACK + 2 * cx.round_trip;
        self.outboxes.iter().any(|(peer, outbox)| {
            let is_blocking = awaited == Some(peer) && !outbox.window.is_open()
                || LATE_FLOW_ACK.contains(&outbox.window.lateness(cx.now));
            is_blocking && outbox.last_flow_ack_at.is_some_and(|at| cx.now.since(at) < recently)
        })
    }

    /// Converts queued pushes into announcements when a link becomes lazy, since the peer will get them
    /// elsewhere. Our own writes stay queued, because no other node may have them yet.
    pub(crate) fn announce_backlog(&mut self, cx: &mut Context, to: NodeId) {
        let Some(outbox) = self.outboxes.get_mut(to) else { return };
        let last_write = |writer| Dot { writer, counter: self.store.version(writer) };
        let dots: Vec<Dot> =
            outbox.backlog.take_pushes_except(cx.start.me).into_iter().map(last_write).collect();
        for dots in dots.chunks(MAX_DIGEST_ENTRIES as usize) {
            cx.send(to, Channel::Stream, MessageCategory::Announce, Body::IHave(dots.to_vec()));
        }
    }

    /// Removes writes from a peer's queue once we know that it has them.
    pub(super) fn dequeue(&mut self, peer: NodeId, dots: &[Dot]) {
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

    /// When the next batch is due.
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

    /// Flushes queued writes before a graceful leave, ignoring flow control and batching.
    pub(crate) fn send_all_backlogs(&mut self, cx: &mut Context) {
        for (peer, outbox) in self.outboxes.iter_mut() {
            // Stay well below the connection's buffer limit, since an overflow would lose everything.
            let mut sent_bytes = 0;
            while sent_bytes < BACKLOG_BYTES / 2
                && let Some((body, bytes)) = outbox.backlog.pop(&self.store, CHUNK_BYTES)
            {
                cx.send(peer, Channel::Stream, MessageCategory::Delta, body);
                sent_bytes += bytes;
            }
        }
    }

    /// Sends as much of a peer's queue as its window and the batch rate allow.
    fn send_backlog(&mut self, cx: &mut Context, to: NodeId) {
        let interval = cx.config.batch_interval;
        while let Some(outbox) = self.outboxes.get_mut(to) {
            // If the window shrank, a flow ack request may be due before we send anything.
            request_flow_ack(cx, to, &mut outbox.window);
            if !outbox.window.is_open() {
                return;
            }

            if let Some(page) = outbox.pop_page() {
                outbox.window.record_sent(page.bytes_max());
                cx.send(to, Channel::Stream, MessageCategory::FullState, Body::FullState(page));
                continue;
            }
            if outbox.backlog.is_empty() {
                let Some(body) = outbox.comparisons.pop_front() else { return };
                outbox.window.record_sent(body.bytes(cx.links.id_encoding(to)));
                cx.send(to, Channel::Stream, MessageCategory::Digest, body);
                continue;
            }

            // Pushes are rate limited so that they form batches, but repairs go out immediately.
            if outbox.batch_at != Some(cx.now) && !outbox.backlog.has_repairs() {
                let ready_at = outbox.batches.ready_at(BATCH_BURST * interval, interval);
                if ready_at > cx.now {
                    self.next_batch = earliest([self.next_batch, Some(ready_at)]);
                    return;
                }
                let is_last_token = ready_at + interval > cx.now;
                let cost = if is_last_token { jittered_batch_interval(cx) } else { interval };
                outbox.batches.spend(cx.now, cost);
                outbox.batch_at = Some(cx.now);
            }

            let bytes_max = outbox.window.flow_ack_bytes().min(CHUNK_BYTES);
            let Some((body, bytes)) = outbox.backlog.pop(&self.store, bytes_max) else { continue };
            outbox.window.record_sent(bytes);
            // The batch may include writes that were applied after it was queued.
            if let Body::Delta { entries, .. } = &body {
                self.record_exchanged(cx, to, entries);
            }
            cx.send(to, Channel::Stream, MessageCategory::Delta, body);
        }
    }

    fn outbox(&mut self, peer: NodeId) -> &mut Outbox {
        self.outboxes.get_or_insert_default(peer)
    }
}

/// The batch interval ± 25%, which is the same for all links that send now, so that they can share a timer.
///
/// All links start batching with the same write. Without jitter they would stay in lockstep until the tree
/// changes, and a short run would show less than half the latency of a long one.
fn jittered_batch_interval(cx: &Context) -> Duration {
    let fraction = mix2(cx.now.nanos(), u64::from(cx.start.me.0)) as f64 / u64::MAX as f64;
    cx.config.batch_interval.mul_f64(0.75 + 0.5 * fraction)
}

/// Requests a flow ack if one is due.
fn request_flow_ack(cx: &mut Context, to: NodeId, window: &mut Window) {
    if window.poll_request(cx.now) {
        cx.send(to, Channel::Stream, MessageCategory::Announce, Body::FlowAckRequest);
    }
}
