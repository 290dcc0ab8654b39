use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use rumormill_protocol::{LinkConfig, LinkEvent, NodeId, Time};

use crate::waiting::WaitingMessages;

#[cfg(test)]
mod tests;

/// A request from the connection policy to its owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkAction<K> {
    /// Dial a peer, and then call [`Links::dialing`] or [`Links::dial_failed`].
    Dial(NodeId),
    /// Close a connection. The policy has already removed it.
    Close(K, CloseReason),
    /// Tell the protocol. On [`LinkEvent::Up`], first send the messages of [`Links::pop_waiting`].
    Notify(NodeId, LinkEvent),
}

/// The reason why this end closed a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum CloseReason {
    /// The connection was idle and not requested by the protocol, or there were too many such connections.
    Unwanted = 0,
    /// Another connection to the same peer is kept.
    Duplicate = 1,
    /// The peer did not answer in time.
    TimedOut = 2,
    /// The peer has the wrong identity.
    Identity = 3,
    /// The peer violated the framing, or sent too many invalid messages.
    Violation = 4,
    /// The peer does not keep up with its stream.
    Overflow = 5,
}

/// The connection policy of one node. It decides when to dial, keep and close connections, independent of
/// their transport. `K` identifies a connection, and `M` is a message that waits for one.
///
/// # Driving it
/// After each call with `now`, the owner executes the actions of [`poll_action`](Self::poll_action) in order
/// until it returns `None`. It calls [`handle_timeout`](Self::handle_timeout) at
/// [`poll_timeout`](Self::poll_timeout) or later.
///
/// # Events for the protocol
/// The protocol gets `Up` once for each connection that is kept, and `Down` once when it ends. It gets
/// `DialFailed` once for each failed dial without a connection. If two nodes dial each other at the same
/// time, both keep the connection of the node with the lower ID. One of them may then get `Up`, `Down`, `Up`.
#[derive(Debug)]
pub struct Links<K, M> {
    me: NodeId,
    config: Arc<LinkConfig>,
    /// Peers with a connection, a dial, waiting messages or a request of the protocol. At most `config.peers`
    /// entries.
    peers: BTreeMap<NodeId, Peer<K, M>>,
    /// Peers whose dial is [`Dial::Queued`]. The oldest is first.
    queue: VecDeque<NodeId>,
    /// Number of dials in progress ([`Dial::Active`]).
    active: usize,
    /// Whether new dials may start.
    may_dial: bool,
    actions: VecDeque<LinkAction<K>>,
    /// The next timeout of any peer or surplus connection, or an earlier time.
    wake: Option<Time>,
    dropped: u64,
    /// Number of established connections. `pending` is the number of requested connections that are missing.
    up: usize,
    pending: usize,
}

#[derive(Debug)]
struct Peer<K, M> {
    is_pinned: bool,
    up: Option<Up<K>>,
    dial: Dial<K>,
    /// Number of failed dials and short connections since the last long one.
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

impl<K: Copy + Eq, M> Links<K, M> {
    /// The policy of the node `me`, without connections.
    pub fn new(me: NodeId, config: impl Into<Arc<LinkConfig>>) -> Self {
        Self {
            me,
            config: config.into(),
            peers: BTreeMap::new(),
            queue: VecDeque::new(),
            active: 0,
            may_dial: true,
            actions: VecDeque::new(),
            wake: None,
            dropped: 0,
            up: 0,
            pending: 0,
        }
    }

    /// The protocol requests a permanent connection to a peer. If there is a connection, it becomes permanent.
    pub fn pin(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.get_or_insert_peer(id) else {
            self.actions.push_back(LinkAction::Notify(id, LinkEvent::DialFailed));
            return;
        };
        let newly = !std::mem::replace(&mut peer.is_pinned, true);
        let is_pending = newly && peer.up.is_none();
        if is_pending {
            self.pending += 1;
        }
        self.request_dial(now, id);
    }

    /// The protocol no longer needs the connection to a peer. It is closed when it has been idle.
    pub fn unpin(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let was_pinned = std::mem::take(&mut peer.is_pinned);
        if was_pinned && peer.up.is_none() {
            self.pending -= 1;
        }
        if let Some(up) = peer.up {
            self.wake_by(up.used_at + self.config.linger);
            self.close_surplus(now);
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

    /// Closes the connection to a peer immediately, unless the protocol has requested it.
    pub fn release(&mut self, id: NodeId) {
        if self.peers.get(&id).is_some_and(|peer| !peer.is_pinned) {
            self.close(id);
        }
    }

    /// Returns the connection to a peer, if there is one, and marks it as used now.
    pub fn use_connection(&mut self, now: Time, id: NodeId) -> Option<K> {
        let up = self.peers.get_mut(&id)?.up.as_mut()?;
        up.used_at = now;
        Some(up.key)
    }

    /// Queues a message until there is a connection to the peer, and dials one. If too much waits, the oldest
    /// messages are dropped.
    pub fn wait(&mut self, now: Time, id: NodeId, bytes: usize, message: M) {
        let messages_max = self.config.waiting_messages;
        let bytes_max = self.config.waiting_bytes;
        let Some(peer) = self.get_or_insert_peer(id) else {
            self.dropped += 1;
            return;
        };
        let dropped_count = peer.waiting.push(bytes, message, messages_max, bytes_max);
        self.dropped += dropped_count;
        self.request_dial(now, id);
    }

    /// Removes and returns the oldest message that waits for this peer.
    pub fn pop_waiting(&mut self, id: NodeId) -> Option<M> {
        self.peers.get_mut(&id)?.waiting.pop()
    }

    /// Records messages from a peer, so that its connection counts as used.
    pub fn received(&mut self, now: Time, id: NodeId) {
        self.use_connection(now, id);
    }

    /// Reports the connection of a dial that [`LinkAction::Dial`] requested.
    pub fn dialing(&mut self, id: NodeId, dialed: K) {
        if let Some(Peer { dial: Dial::Active { key, .. }, .. }) = self.peers.get_mut(&id) {
            *key = Some(dialed);
        }
    }

    /// Reports that a dial of [`LinkAction::Dial`] failed.
    pub fn dial_failed(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if !matches!(peer.dial, Dial::Active { .. }) {
            return;
        }
        peer.dial = Dial::None;
        self.active -= 1;
        if peer.up.is_none() {
            self.dropped += peer.waiting.clear();
            self.actions.push_back(LinkAction::Notify(id, LinkEvent::DialFailed));
            self.back_off(now, id);
        }
        self.forget_unused(now, id);
        self.dial_next(now);
    }

    /// Reports an established connection. `dialer` is this node or the peer.
    pub fn connected(&mut self, now: Time, id: NodeId, key: K, dialer: NodeId) {
        let ours = dialer == self.me;
        let Some(peer) = self.get_or_insert_peer(id) else {
            self.actions.push_back(LinkAction::Close(key, CloseReason::Unwanted));
            return;
        };
        let old = peer.up;
        // If the peer dialled, this node's own dial in progress continues. If that dial succeeds too, one of
        // both connections is closed.
        let dial_ends = ours || !matches!(peer.dial, Dial::Active { .. });
        if dial_ends {
            match std::mem::replace(&mut peer.dial, Dial::None) {
                Dial::Active { .. } => self.active -= 1,
                Dial::Queued => self.queue.retain(|&queued| queued != id),
                Dial::None | Dial::BackOff { .. } => {}
            }
        }
        match old {
            Some(old) if self.outlasts(now, &old, dialer) => {
                self.actions.push_back(LinkAction::Close(key, CloseReason::Duplicate));
            }
            _ => {
                let peer = self.peers.entry(id).or_default();
                peer.up = Some(Up { key, dialer, since: now, used_at: now });
                if peer.is_pinned && old.is_none() {
                    self.pending -= 1;
                }
                if old.is_none() {
                    self.up += 1;
                }
                if let Some(old) = old {
                    self.actions.push_back(LinkAction::Close(old.key, CloseReason::Duplicate));
                    self.actions.push_back(LinkAction::Notify(id, LinkEvent::Down));
                }
                self.actions.push_back(LinkAction::Notify(id, LinkEvent::Up));
                self.wake_by(now + self.config.linger);
                self.close_surplus(now);
            }
        }
        self.dial_next(now);
    }

    /// Reports that an established connection has ended or will be closed.
    pub fn lost(&mut self, now: Time, id: NodeId, key: K) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let Some(up) = peer.up.take_if(|up| up.key == key) else { return };
        if now - up.since >= self.config.back_off_max {
            peer.failures = 0;
        }
        self.up -= 1;
        if peer.is_pinned {
            self.pending += 1;
        }
        self.actions.push_back(LinkAction::Notify(id, LinkEvent::Down));
        if peer.dial == Dial::None {
            self.back_off(now, id);
        }
        self.forget_unused(now, id);
    }

    /// Ends dials that take too long, starts waiting dials, and closes idle connections.
    pub fn handle_timeout(&mut self, now: Time) {
        if self.wake.is_none_or(|wake| wake > now) {
            return;
        }
        let due: Vec<NodeId> =
            self.peers.iter().filter(|(_, peer)| peer.is_due(now, &self.config)).map(|(&id, _)| id).collect();
        for id in due {
            self.expire(now, id);
        }
        self.wake = self.peers.values().filter_map(|peer| peer.deadline(&self.config)).min();
        self.close_surplus(now);
    }

    /// The next action, if any.
    pub fn poll_action(&mut self) -> Option<LinkAction<K>> {
        self.actions.pop_front()
    }

    /// The time of the next [`handle_timeout`](Self::handle_timeout). It can be earlier than necessary.
    pub const fn poll_timeout(&self) -> Option<Time> {
        self.wake
    }

    /// Established connections.
    pub const fn up(&self) -> usize {
        self.up
    }

    /// Number of peers to which the protocol has requested a connection, but has none.
    pub const fn pending(&self) -> usize {
        self.pending
    }

    /// Dials in progress.
    pub const fn dials(&self) -> usize {
        self.active
    }

    /// Dials that wait until another dial ends, or for [`allow_dials`](Self::allow_dials).
    pub fn dials_waiting(&self) -> usize {
        self.queue.len()
    }

    /// Sets whether new dials may start. By default they may. Dials in progress continue.
    pub fn allow_dials(&mut self, now: Time, may_dial: bool) {
        self.may_dial = may_dial;
        self.dial_next(now);
    }

    /// Messages that were never sent, because too many waited or their dial failed.
    pub const fn dropped(&self) -> u64 {
        self.dropped
    }

    /// The entry of a peer, which is created if necessary. `None` if the table is full.
    fn get_or_insert_peer(&mut self, id: NodeId) -> Option<&mut Peer<K, M>> {
        if !self.peers.contains_key(&id) && self.peers.len() >= self.config.peers {
            return None;
        }
        Some(self.peers.entry(id).or_default())
    }

    /// Queues a dial, unless there is a connection, a dial or a back-off time.
    fn request_dial(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if peer.up.is_none() && peer.dial == Dial::None {
            peer.dial = Dial::Queued;
            self.queue.push_back(id);
            self.dial_next(now);
        }
    }

    fn dial_next(&mut self, now: Time) {
        while self.may_dial && self.active < self.config.dials_at_once {
            let Some(id) = self.queue.pop_front() else { return };
            let Some(peer) = self.peers.get_mut(&id) else { continue };
            let deadline = now + self.config.dial_timeout;
            peer.dial = Dial::Active { key: None, deadline };
            self.active += 1;
            self.actions.push_back(LinkAction::Dial(id));
            self.wake_by(deadline);
        }
    }

    fn back_off(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.peers.get_mut(&id).filter(|peer| peer.is_pinned) else { return };
        let until = now + self.config.back_off(peer.failures, (u64::from(self.me.0) << 32) | u64::from(id.0));
        peer.failures = peer.failures.saturating_add(1);
        peer.dial = Dial::BackOff { until };
        self.wake_by(until);
    }

    /// Whether the existing connection is kept instead of a new one from `dialer`. Both ends know who
    /// dialled, so both come to the same decision.
    fn outlasts(&self, now: Time, existing: &Up<K>, dialer: NodeId) -> bool {
        // No dial takes this long. So the dialler had lost the existing connection before it started the new
        // one.
        let stale = now - existing.since > 2 * self.config.dial_timeout;
        !stale && existing.dialer < dialer
    }

    /// Closes the least recently used connections if there are too many. Connections that the protocol
    /// requested or that are in use are kept.
    fn close_surplus(&mut self, now: Time) {
        while self.up > self.config.unpinned {
            let unpinned = self.peers.iter().filter(|(_, peer)| !peer.is_pinned);
            let unpinned = unpinned.filter_map(|(&id, peer)| Some((peer.up.as_ref()?.used_at, id)));
            let (count, oldest) = unpinned.fold((0, None), |(count, oldest): (usize, Option<_>), next| {
                (count + 1, Some(oldest.map_or(next, |oldest| next.min(oldest))))
            });
            if count <= self.config.unpinned {
                return;
            }
            let Some((used_at, id)) = oldest else { return };
            let settled = used_at + self.config.settled;
            if settled > now {
                self.wake_by(settled);
                return;
            }
            self.close(id);
        }
    }

    /// Closes the connection to a peer, because the protocol does not need it.
    fn close(&mut self, id: NodeId) {
        let Some(up) = self.peers.get_mut(&id).and_then(|peer| peer.up.take()) else { return };
        self.up -= 1;
        self.actions.push_back(LinkAction::Close(up.key, CloseReason::Unwanted));
        self.actions.push_back(LinkAction::Notify(id, LinkEvent::Down));
        if self.peers.get(&id).is_some_and(Peer::is_unused) {
            self.peers.remove(&id);
        }
    }

    fn expire(&mut self, now: Time, id: NodeId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        match peer.dial {
            Dial::Active { key, deadline } if deadline <= now => {
                if let Some(key) = key {
                    self.actions.push_back(LinkAction::Close(key, CloseReason::TimedOut));
                }
                self.dial_failed(now, id);
            }
            Dial::BackOff { until } if until <= now => {
                peer.dial = Dial::None;
                self.request_dial(now, id);
            }
            _ => {}
        }
        let lingered = |peer: &Peer<K, M>| peer.lingers_until(&self.config).is_some_and(|until| until <= now);
        if self.peers.get(&id).is_some_and(lingered) {
            self.close(id);
        }
    }

    /// Removes the entry of a peer that is not needed any more. If messages still wait, the peer is dialled.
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

    fn is_due(&self, now: Time, config: &LinkConfig) -> bool {
        self.deadline(config).is_some_and(|deadline| deadline <= now)
    }

    fn deadline(&self, config: &LinkConfig) -> Option<Time> {
        let dial = match self.dial {
            Dial::Active { deadline, .. } => Some(deadline),
            Dial::BackOff { until } => Some(until),
            Dial::None | Dial::Queued => None,
        };
        dial.into_iter().chain(self.lingers_until(config)).min()
    }

    fn lingers_until(&self, config: &LinkConfig) -> Option<Time> {
        if self.is_pinned {
            return None;
        }
        let up = self.up.as_ref()?;
        Some(up.used_at + config.linger)
    }
}

impl<K, M> Default for Peer<K, M> {
    fn default() -> Self {
        Self {
            is_pinned: false,
            up: None,
            dial: Dial::None,
            failures: 0,
            waiting: WaitingMessages::default(),
        }
    }
}
