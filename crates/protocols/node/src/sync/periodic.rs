//! The schedule that all anti-entropy strategies share: once per interval, sync with `fanout` random peers.

use std::{collections::BTreeMap, fmt::Debug, time::Duration};

use rumormill_protocol::{Channel, Counter, MessageCategory, NodeId, Time};

use super::SyncSetting;
use crate::{
    context::{Config, Context, NodeLifecycle, Subsystem},
    replication::{HelloOutcome, LinkChange, Replica, Strategy, SyncTimer},
    wire::{Body, Reconcile},
};

/// The settings that this schedule reads.
pub(super) const SETTINGS: &[SyncSetting] = &[SyncSetting::SyncInterval, SyncSetting::Fanout];

/// How often per interval a delayed exchange checks whether it can begin.
const TRIES_PER_INTERVAL: u32 = 8;

/// The shape of an exchange.
#[derive(PartialEq, Eq)]
pub(super) enum Exchange {
    /// Only the initiator sends a payload.
    Push,
    /// The peer replies with a payload of its own.
    PushPull,
    /// One payload starts a dialog that finds what both ends lack.
    Comparison,
}

/// What a node sends in an exchange. Each node has its own instance, which may keep state.
pub(super) trait SyncPayload: Debug + Default + Send + 'static {
    const EXCHANGE: Exchange = Exchange::PushPull;

    /// Sends this node's half of an exchange, whichever end began it. The peer is connected and its window
    /// has room.
    ///
    /// This runs about twice per round and unit of fanout, so use `cx.now` to tell rounds apart.
    fn send(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId);

    /// Whether an unfinished comparison prevents another with this peer.
    fn is_busy_with(&self, _now: Time, _peer: NodeId) -> bool {
        false
    }

    /// Continues a comparison with a connected peer.
    fn receive(&mut self, _replica: &mut Replica, _cx: &mut Context, _peer: NodeId, _step: &Reconcile) {}

    /// The connection to a peer was replaced or closed, so any comparison with it is lost.
    fn forget(&mut self, _peer: NodeId) {}
}

/// Creates a strategy that sends `O` on this schedule.
pub(super) fn start<O: SyncPayload>() -> Box<dyn Strategy> {
    Box::<Periodic<O>>::default()
}

/// Push-pull triples the informed nodes in each round (Karp et al., "Randomized rumor spreading", 2000).
pub(super) fn push_pull_warm_up(config: &Config, nodes: usize, _writes_per_second: f64) -> Duration {
    config.sync_interval * (nodes.ilog(3) + 3)
}

#[derive(Debug, Default)]
struct Periodic<O> {
    offer: O,
    slots: Vec<Slot>,
    offers_sent: u64,
    offers_skipped: u64,
    /// Offers that an unfinished comparison prevented. They count as skipped once the peer proves reachable.
    blocked_offers: BTreeMap<NodeId, u64>,
    /// Number of times a busy link postponed an exchange. Every [`TRIES_PER_INTERVAL`] count as one skipped.
    postponements: u64,
}

/// One of a round's `fanout` exchanges. Each has its own timer, so a slow peer doesn't delay the others.
#[derive(Clone, Copy, Debug)]
struct Slot {
    due_at: Time,
    /// The peer of its last exchange.
    peer: Option<NodeId>,
}

impl<O: SyncPayload> Strategy for Periodic<O> {
    fn begin(&mut self, cx: &mut Context) {
        let due_at = cx.now + cx.random_fraction_of(Subsystem::Replication, cx.config.sync_interval);
        self.slots = vec![Slot { due_at, peer: None }; cx.config.fanout];
    }

    fn deadline(&self, timer: SyncTimer) -> Option<Time> {
        match timer {
            SyncTimer::Round => self.slots.iter().map(|slot| slot.due_at).min(),
            SyncTimer::Maintenance => None,
        }
    }

    fn handle_timeout(&mut self, replica: &mut Replica, cx: &mut Context) {
        let interval = cx.config.sync_interval;
        let mut ready = Vec::new();
        for (index, slot) in self.slots.iter_mut().enumerate().filter(|(_, slot)| slot.due_at <= cx.now) {
            let is_in_flight =
                slot.peer.is_some_and(|peer| replica.is_sending_to(peer) && !replica.is_stalled(cx, peer));
            if is_in_flight || replica.is_congested(cx) {
                slot.due_at = cx.now + interval / TRIES_PER_INTERVAL;
                self.postponements += u64::from(replica.waits_for_reachable_peer(cx, slot.peer));
            } else {
                let on_schedule = slot.due_at + interval;
                slot.due_at = if on_schedule > cx.now { on_schedule } else { cx.now + interval };
                slot.peer = None;
                ready.push(index);
            }
        }

        for index in ready {
            let taken: Vec<NodeId> = self.slots.iter().filter_map(|slot| slot.peer).collect();
            self.slots[index].peer = cx.random_sync_peer(&taken);
            if let Some(peer) = self.slots[index].peer {
                self.begin_exchange(replica, cx, peer);
            }
            cx.stall.record_gossip_round();
        }
    }

    fn handle_message(&mut self, replica: &mut Replica, cx: &mut Context, from: NodeId, body: &Body) {
        match body {
            Body::SyncRequest => self.send_offer(replica, cx, from),
            Body::Reconcile(step) if replica.can_queue_comparison(cx, from) => {
                self.continue_comparison(replica, cx, from, step);
            }
            _ => {}
        }
    }

    fn link_changed(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId, change: LinkChange) {
        self.offer.forget(peer);
        self.blocked_offers.remove(&peer);
        if change == LinkChange::Up {
            replica.measure_rtt(cx, peer);
        }
    }

    fn hello_exchanged(&mut self, replica: &mut Replica, cx: &mut Context, hello_outcome: HelloOutcome) {
        // A repeated Hello leaves the cursor alone, and an unknown position waits for the next exchange.
        replica.place_cursor_if_unknown(hello_outcome.peer, hello_outcome.equal_at);
        if replica.take_sync_pending(hello_outcome.peer) {
            self.send_offer(replica, cx, hello_outcome.peer);
        }

        // A joining node has no neighbors to sync with yet. Its digest is empty, so it gets the whole state.
        // A seed without state stays silent, or a restarted node would conclude that it never wrote anything.
        if hello_outcome.is_joining && replica.store().logs().next().is_some() {
            cx.send(hello_outcome.peer, Channel::Stream, MessageCategory::Digest, Body::DigestRequest);
        }
    }

    fn partition_healed(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        self.begin_exchange(replica, cx, peer);
    }

    fn counter(&self, counter: Counter) -> u64 {
        let offers_per_exchange = if O::EXCHANGE == Exchange::PushPull { 2 } else { 1 };
        match counter {
            Counter::SyncsSent => self.offers_sent,
            Counter::SyncsSkipped => {
                self.offers_skipped + offers_per_exchange * self.postponements / u64::from(TRIES_PER_INTERVAL)
            }
            _ => 0,
        }
    }
}

impl<O: SyncPayload> Periodic<O> {
    fn begin_exchange(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        // Either end can start a comparison. Asking the peer to do so opens the connection.
        let peer_starts = O::EXCHANGE == Exchange::Comparison && !cx.links.is_up(peer);
        if !peer_starts {
            self.send_offer(replica, cx, peer);
        }
        if peer_starts || O::EXCHANGE == Exchange::PushPull {
            cx.send(peer, Channel::Stream, MessageCategory::Digest, Body::SyncRequest);
        }
    }

    fn continue_comparison(
        &mut self,
        replica: &mut Replica,
        cx: &mut Context,
        peer: NodeId,
        step: &Reconcile,
    ) {
        self.offers_skipped += self.blocked_offers.remove(&peer).unwrap_or(0);
        if matches!(step, Reconcile::Root(_) | Reconcile::Symbols { .. }) && is_joining(replica, cx) {
            replica.queue_comparison(cx, peer, Body::Reconcile(Reconcile::Done));
        } else {
            self.offer.receive(replica, cx, peer, step);
        }
    }

    /// Sends the offer now or after the next Hello, unless earlier ones are still queued.
    fn send_offer(&mut self, replica: &mut Replica, cx: &mut Context, peer: NodeId) {
        if replica.is_sending_to(peer) || replica.is_congested(cx) {
            self.offers_skipped += u64::from(replica.waits_for_reachable_peer(cx, Some(peer)));
            return;
        }

        if O::EXCHANGE == Exchange::Comparison && is_joining(replica, cx) {
            return;
        }

        if self.offer.is_busy_with(cx.now, peer) {
            *self.blocked_offers.entry(peer).or_default() += 1;
        } else if cx.links.has_exchanged_hello(peer) {
            self.offers_sent += 1;
            self.offer.send(replica, cx, peer);
        } else {
            replica.mark_sync_pending(peer);
        }
    }
}

/// Whether the whole state is on its way to us, so that comparing hashes would only list all of it again.
fn is_joining(replica: &Replica, cx: &Context) -> bool {
    cx.lifecycle == NodeLifecycle::Joining || replica.catch_up.source(cx.now).is_some()
}
