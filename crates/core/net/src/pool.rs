//! A transport-independent connection pool.
//!
//! A *link* is the one connection that the pool keeps to a peer.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use rumormill_protocol::{ConnectionEvent, NodeId, PoolConfig, Time};
use smart_default::SmartDefault;

use self::{
    stalls::{QUEUED_ROUND_TRIP, Stalls},
    waiting::WaitingMessages,
};

pub(crate) mod directory;
mod stalls;
#[cfg(test)]
mod tests;
pub(crate) mod waiting;

/// Something the pool needs its owner to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PoolAction<K> {
    /// Dial a peer, and then call [`ConnectionPool::dialing`] or [`ConnectionPool::dial_failed`].
    Dial(NodeId),
    /// Close a connection that the pool has already dropped.
    Close(K, CloseReason),
    /// Notify the protocol. For [`ConnectionEvent::Up`], first send everything from
    /// [`ConnectionPool::pop_queued`].
    Notify(NodeId, ConnectionEvent),
}

/// Why we closed a connection. The discriminant is sent as the QUIC application error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum CloseReason {
    /// The connection was unpinned and either idle, evicted or closed by the protocol, or the pool was full.
    Unwanted = 0,
    /// Another connection to the same peer takes precedence.
    Duplicate = 1,
    /// The handshake timed out.
    TimedOut = 2,
    /// The peer has the wrong identity.
    Identity = 3,
    /// The peer violated the framing, or sent too many invalid messages.
    Violation = 4,
    /// The peer read too slowly, and our send backlog overflowed.
    Overflow = 5,
}

/// What a [`ConnectionPool`] reports about itself.
#[derive(Clone, Copy, Debug, Default)]
pub struct PoolCounts {
    /// The established connections.
    pub up: usize,
    /// The pinned peers without a connection.
    pub pending: usize,
    /// The messages dropped because a queue overflowed or a dial failed.
    pub dropped: u64,
}

/// One node's connection pool, which decides when to dial, keep and close connections.
///
/// A *pinned* connection is kept open and redialed with backoff. Others are dialed on demand and closed when
/// idle. `K` is the transport's connection handle, and `M` is a message queued while dialing.
///
/// # Driving the pool
/// After each call that changes the pool, drain [`poll_action`](Self::poll_action) and perform the actions in
/// order. Call [`handle_timeout`](Self::handle_timeout) once the [`poll_timeout`](Self::poll_timeout)
/// deadline has passed.
///
/// # Connection events
/// The protocol sees one `Up` for each connection that the pool keeps and one `Down` when it closes. A failed
/// dial raises `DialFailed` unless the peer has connected in the meantime. If two nodes dial each other
/// simultaneously, both keep the connection dialed by the lower ID, so one of them may see `Up`, `Down`,
/// `Up`.
#[derive(Debug)]
pub struct ConnectionPool<K, M> {
    me: NodeId,
    config: Arc<PoolConfig>,
    /// Peers that are pinned or have a connection, a dial or queued messages. Bounded by `config.peers`.
    peers: BTreeMap<NodeId, Peer<K, M>>,
    /// Peers in [`Dial::Queued`], oldest first.
    queue: VecDeque<NodeId>,
    /// Number of dials in progress ([`Dial::Active`]).
    active: usize,
    /// The dial slots that stalled handshakes have taken.
    stalls: Stalls,
    /// Whether new dials may start.
    may_dial: bool,
    actions: VecDeque<PoolAction<K>>,
    /// A lower bound on the next deadline.
    wake: Option<Time>,
    counts: PoolCounts,
}

#[derive(Debug, SmartDefault)]
struct Peer<K, M> {
    is_pinned: bool,
    up: Option<Up<K>>,
    #[default(Dial::None)]
    dial: Dial<K>,
    /// Failed dials and short-lived connections since the last long-lived one. Drives the backoff.
    failures: u32,
    waiting: WaitingMessages<M>,
}

#[derive(Clone, Copy, Debug)]
struct Up<K> {
    key: K,
    dialer: NodeId,
    since: Time,
    used_at: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Dial<K> {
    None,
    Queued,
    Active { key: Option<K>, deadline: Time },
    BackOff { until: Time },
}

impl<K: Copy + Eq, M> ConnectionPool<K, M> {
    /// Creates an empty pool for the node `me`.
    pub fn new(me: NodeId, config: impl Into<Arc<PoolConfig>>) -> Self {
        Self {
            me,
            config: config.into(),
            peers: BTreeMap::new(),
            queue: VecDeque::new(),
            active: 0,
            stalls: Stalls::default(),
            may_dial: true,
            actions: VecDeque::new(),
            wake: None,
            counts: PoolCounts::default(),
        }
    }

    /// Keeps a connection to `id` open, dialing it if necessary.
    pub fn pin(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.get_or_insert_peer(id) else {
            self.actions.push_back(PoolAction::Notify(id, ConnectionEvent::DialFailed));
            return;
        };

        let newly = !std::mem::replace(&mut peer.is_pinned, true);
        let is_pending = newly && peer.up.is_none();
        if is_pending {
            self.counts.pending += 1;
        }

        self.request_dial(now, id);
    }

    /// Allows the connection to `id` to close once it is idle.
    pub fn unpin(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let was_pinned = std::mem::take(&mut peer.is_pinned);
        if was_pinned && peer.up.is_none() {
            self.counts.pending -= 1;
        }

        if let Some(up) = peer.up {
            self.wake_by(up.used_at + self.config.idle_timeout);
            self.evict_excess(now);
            return;
        }

        match peer.dial {
            Dial::BackOff { .. } => peer.dial = Dial::None,
            Dial::Queued if peer.waiting.is_empty() => {
                peer.dial = Dial::None;
                self.queue.retain(|&queued| queued != id);
            }
            _ => {}
        }

        self.forget_unused(now, id);
    }

    /// Closes the connection to `id` immediately, unless it is pinned.
    pub fn close_if_unpinned(&mut self, id: NodeId) {
        if self.peers.get(&id).is_some_and(|peer| !peer.is_pinned) {
            self.close(id);
        }
    }

    /// Returns the connection to `id`, if any, and resets its idle timer.
    pub fn use_connection(&mut self, now: Time, id: NodeId) -> Option<K> {
        let up = self.peers.get_mut(&id)?.up.as_mut()?;
        up.used_at = now;
        Some(up.key)
    }

    /// Dials `id` and queues a message until the connection is up. If the queue overflows, the oldest
    /// messages are dropped.
    pub fn enqueue(&mut self, now: Time, id: NodeId, bytes: usize, message: M) {
        let messages_max = self.config.waiting_messages;
        let bytes_max = self.config.waiting_bytes;
        let Some(peer) = self.get_or_insert_peer(id) else {
            self.counts.dropped += 1;
            return;
        };

        let dropped_count = peer.waiting.push(bytes, message, messages_max, bytes_max);
        self.counts.dropped += dropped_count;
        self.request_dial(now, id);
    }

    /// Pops the oldest message queued for `id`.
    pub fn pop_queued(&mut self, id: NodeId) -> Option<M> {
        self.peers.get_mut(&id)?.waiting.pop()
    }

    /// Resets the idle timer after receiving messages from `id`.
    pub fn mark_active(&mut self, now: Time, id: NodeId) {
        self.use_connection(now, id);
    }

    /// Registers the connection created for a [`PoolAction::Dial`].
    pub fn dialing(&mut self, id: NodeId, dialed: K) {
        if let Some(Peer { dial: Dial::Active { key, .. }, .. }) = self.peers.get_mut(&id) {
            *key = Some(dialed);
        }
    }

    /// Reports that a [`PoolAction::Dial`] failed.
    pub fn dial_failed(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if !matches!(peer.dial, Dial::Active { .. }) {
            return;
        }

        peer.dial = Dial::None;
        self.active -= 1;
        if peer.up.is_none() {
            self.counts.dropped += peer.waiting.clear();
            self.actions.push_back(PoolAction::Notify(id, ConnectionEvent::DialFailed));
            self.back_off(now, id);
        }

        self.forget_unused(now, id);
        self.dial_next(now);
    }

    /// Reports that our handshake timed out although the peer had answered. `round_trip` is the longest one among the
    /// established connections.
    pub fn dial_stalled(&mut self, now: Time, round_trip: Duration) {
        if round_trip >= QUEUED_ROUND_TRIP {
            self.take_slot(now, self.config.max_concurrent_dials);
        }
    }

    /// Like [`dial_stalled`](Self::dial_stalled), for a peer's failed handshake that would have timed out at `deadline`.
    pub fn accept_failed(&mut self, now: Time, deadline: Time, round_trip: Duration) {
        // A dialer that gives up early had another reason. Anyone can dial us, so this never takes the last slot.
        if round_trip >= QUEUED_ROUND_TRIP && deadline.since(now) < self.config.dial_timeout / 2 {
            self.take_slot(now, self.config.max_concurrent_dials.saturating_sub(1));
        }
    }

    /// Whether so many handshakes have stalled that the node should refuse new ones for now.
    pub const fn is_congested(&self) -> bool {
        self.stalls.is_congested()
    }

    /// Reports an established connection. `dialer` is this node or the peer.
    pub fn connected(&mut self, now: Time, id: NodeId, key: K, dialer: NodeId) {
        let ours = dialer == self.me;
        let Some(peer) = self.get_or_insert_peer(id) else {
            self.actions.push_back(PoolAction::Close(key, CloseReason::Unwanted));
            return;
        };
        let old = peer.up;

        // An incoming connection doesn't cancel our own dial in progress. If that succeeds too, one of the
        // two is closed as a duplicate.
        let dial_ends = ours || !matches!(peer.dial, Dial::Active { .. });
        if dial_ends {
            match std::mem::replace(&mut peer.dial, Dial::None) {
                Dial::Active { .. } => self.active -= 1,
                Dial::Queued => self.queue.retain(|&queued| queued != id),
                Dial::None | Dial::BackOff { .. } => {}
            }
        }

        match old {
            Some(old) if self.keeps_existing(now, &old, dialer) => {
                self.actions.push_back(PoolAction::Close(key, CloseReason::Duplicate));
            }
            _ => {
                let peer = self.peers.entry(id).or_default();
                peer.up = Some(Up { key, dialer, since: now, used_at: now });
                if peer.is_pinned && old.is_none() {
                    self.counts.pending -= 1;
                }
                if old.is_none() {
                    self.counts.up += 1;
                }

                if let Some(old) = old {
                    self.actions.push_back(PoolAction::Close(old.key, CloseReason::Duplicate));
                    self.actions.push_back(PoolAction::Notify(id, ConnectionEvent::Down));
                }
                self.actions.push_back(PoolAction::Notify(id, ConnectionEvent::Up));

                self.wake_by(now + self.config.idle_timeout);
                self.evict_excess(now);
            }
        }

        self.dial_next(now);
    }

    /// Reports that an established connection has ended or will be closed.
    pub fn disconnected(&mut self, now: Time, id: NodeId, key: K) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let Some(up) = peer.up.take_if(|up| up.key == key) else { return };
        if now - up.since >= self.config.back_off_max {
            peer.failures = 0;
        }

        self.counts.up -= 1;
        if peer.is_pinned {
            self.counts.pending += 1;
        }

        self.actions.push_back(PoolAction::Notify(id, ConnectionEvent::Down));
        if peer.dial == Dial::None {
            self.back_off(now, id);
        }
        self.forget_unused(now, id);
    }

    /// Times out dials, retries those whose backoff has expired, and closes idle connections.
    pub fn handle_timeout(&mut self, now: Time) {
        if self.wake.is_none_or(|wake| wake > now) {
            return;
        }

        let due: Vec<NodeId> =
            self.peers.iter().filter(|(_, peer)| peer.is_due(now, &self.config)).map(|(&id, _)| id).collect();
        for id in due {
            self.expire(now, id);
        }

        self.stalls.release(now);
        let deadlines = self.peers.values().filter_map(|peer| peer.deadline(&self.config));
        self.wake = deadlines.chain(self.stalls.next_release()).min();
        self.dial_next(now);
        self.evict_excess(now);
    }

    /// The next action, if any.
    pub fn poll_action(&mut self) -> Option<PoolAction<K>> {
        self.actions.pop_front()
    }

    /// When to call [`handle_timeout`](Self::handle_timeout) next. Spurious wakeups are possible.
    pub const fn poll_timeout(&self) -> Option<Time> {
        self.wake
    }

    /// The current counts.
    pub const fn counts(&self) -> PoolCounts {
        self.counts
    }

    /// The number of dials in progress.
    pub const fn dials(&self) -> usize {
        self.active
    }

    /// The number of dials held back by the concurrency limit or by [`allow_dials`](Self::allow_dials).
    pub fn queued_dials(&self) -> usize {
        self.queue.len()
    }

    /// Enables (the default) or disables new dials, without affecting those in progress.
    pub fn allow_dials(&mut self, now: Time, may_dial: bool) {
        self.may_dial = may_dial;
        self.dial_next(now);
    }

    /// Returns `None` if the peer is new and the table is full.
    fn get_or_insert_peer(&mut self, id: NodeId) -> Option<&mut Peer<K, M>> {
        if !self.peers.contains_key(&id) && self.peers.len() >= self.config.peers {
            return None;
        }
        Some(self.peers.entry(id).or_default())
    }

    /// Queues a dial unless the peer is connected, being dialed or in backoff.
    fn request_dial(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if peer.up.is_none() && peer.dial == Dial::None {
            peer.dial = Dial::Queued;
            self.queue.push_back(id);
            self.dial_next(now);
        }
    }

    fn dial_next(&mut self, now: Time) {
        while self.may_dial && self.active + self.stalls.taken_slots() < self.config.max_concurrent_dials {
            let Some(id) = self.queue.pop_front() else { return };
            let Some(peer) = self.peers.get_mut(&id) else { continue };

            let deadline = now + self.config.dial_timeout;
            peer.dial = Dial::Active { key: None, deadline };
            self.active += 1;
            self.actions.push_back(PoolAction::Dial(id));
            self.wake_by(deadline);
        }
    }

    /// Gives a dial slot to a stalled handshake, unless `slots_max` are taken.
    fn take_slot(&mut self, now: Time, slots_max: usize) {
        if self.stalls.taken_slots() < slots_max {
            let until = self.stalls.take_slot(now, &self.config, self.me);
            self.wake_by(until);
        }
    }

    fn back_off(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.peers.get_mut(&id).filter(|peer| peer.is_pinned) else { return };
        let until = now + self.config.back_off(peer.failures, (u64::from(self.me.0) << 32) | u64::from(id.0));
        peer.failures = peer.failures.saturating_add(1);
        peer.dial = Dial::BackOff { until };
        self.wake_by(until);
    }

    /// Breaks the tie between an existing connection and a new one from `dialer`. Both sides know who dialed
    /// each, so they reach the same decision.
    fn keeps_existing(&self, now: Time, existing: &Up<K>, dialer: NodeId) -> bool {
        // Connections this far apart can't be simultaneous dials, so the dialer must have lost the old one.
        let stale = now - existing.since > self.config.dial_timeout + self.config.initial_rtt;
        !stale && existing.dialer < dialer
    }

    /// Evicts the least recently used unpinned connections beyond the limit, sparing recently active ones.
    fn evict_excess(&mut self, now: Time) {
        while self.counts.up > self.config.unpinned {
            let unpinned = self.peers.iter().filter(|(_, peer)| !peer.is_pinned);
            let unpinned = unpinned.filter_map(|(&id, peer)| Some((peer.up.as_ref()?.used_at, id)));
            let (count, oldest) = unpinned.fold((0, None), |(count, oldest): (usize, Option<_>), next| {
                (count + 1, Some(oldest.map_or(next, |oldest| next.min(oldest))))
            });
            if count <= self.config.unpinned {
                return;
            }

            let Some((used_at, id)) = oldest else { return };
            let evictable_at = used_at + self.config.eviction_grace;
            if evictable_at > now {
                self.wake_by(evictable_at);
                return;
            }

            self.close(id);
        }
    }

    fn close(&mut self, id: NodeId) {
        let Some(up) = self.peers.get_mut(&id).and_then(|peer| peer.up.take()) else { return };
        self.counts.up -= 1;
        self.actions.push_back(PoolAction::Close(up.key, CloseReason::Unwanted));
        self.actions.push_back(PoolAction::Notify(id, ConnectionEvent::Down));
        if self.peers.get(&id).is_some_and(Peer::is_unused) {
            self.peers.remove(&id);
        }
    }

    fn expire(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        match peer.dial {
            Dial::Active { key, deadline } if deadline <= now => {
                if let Some(key) = key {
                    self.actions.push_back(PoolAction::Close(key, CloseReason::TimedOut));
                }
                // On a full link, even the peer's first answer can take longer than the timeout.
                if self.is_congested() {
                    self.take_slot(now, self.config.max_concurrent_dials);
                }
                self.dial_failed(now, id);
            }
            Dial::BackOff { until } if until <= now => {
                peer.dial = Dial::None;
                self.request_dial(now, id);
            }
            _ => {}
        }

        let is_idle = |peer: &Peer<K, M>| peer.idle_deadline(&self.config).is_some_and(|until| until <= now);
        if self.peers.get(&id).is_some_and(is_idle) {
            self.close(id);
        }
    }

    /// Removes the peer's entry if it is unused, or redials if messages are still queued.
    fn forget_unused(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.peers.get(&id) else { return };
        if peer.is_unused() {
            self.peers.remove(&id);
        } else if !peer.waiting.is_empty() {
            self.request_dial(now, id);
        }
    }

    fn wake_by(&mut self, time: Time) {
        self.wake = Some(self.wake.map_or(time, |wake| wake.min(time)));
    }
}

impl<K: Copy + Eq, M> Peer<K, M> {
    fn is_unused(&self) -> bool {
        !self.is_pinned && self.up.is_none() && self.dial == Dial::None && self.waiting.is_empty()
    }

    fn is_due(&self, now: Time, config: &PoolConfig) -> bool {
        self.deadline(config).is_some_and(|deadline| deadline <= now)
    }

    fn deadline(&self, config: &PoolConfig) -> Option<Time> {
        let dial = match self.dial {
            Dial::Active { deadline, .. } => Some(deadline),
            Dial::BackOff { until } => Some(until),
            Dial::None | Dial::Queued => None,
        };
        dial.into_iter().chain(self.idle_deadline(config)).min()
    }

    fn idle_deadline(&self, config: &PoolConfig) -> Option<Time> {
        if self.is_pinned {
            return None;
        }
        let up = self.up.as_ref()?;
        Some(up.used_at + config.idle_timeout)
    }
}
