//! Corrosion's variant of the Plumtree broadcast protocol.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rand::seq::{IteratorRandom, SliceRandom};
use rumormill_protocol::{DelayQueue, Dot, NodeId, Random, Time};

use super::{
    broadcast::{Broadcast, SendQueue},
    message::{BatchDigest, BroadcastMessage, Payload},
    seen_writes::SeenWrites,
};

/// Batching interval for IHAVE announcements to lazy peers.
const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(150);
/// How long to wait for an announced write before sending a GRAFT.
const GRAFT_TIMEOUT: Duration = Duration::from_millis(150);
/// Minimum time between two PRUNEs to the same peer.
const PRUNE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a peer is exempt from pruning after we graft it.
const GRAFTED_FOR: Duration = Duration::from_secs(3 * 60);
/// Minimum interval between peer reselections, which membership changes trigger.
const SELECTION_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of writes in a GRAFT.
const GRAFT_WRITES_MAX: usize = 10;

/// Plumtree over all members, as in Corrosion (crate `plum-foca`).
///
/// New writes are pushed to eager peers and announced to lazy ones. A peer that sends too many
/// duplicates is pruned, and one that announces a write that never arrives is grafted. Unlike in the
/// paper, sending a write doesn't make a peer eager and the first few duplicates are tolerated, which
/// lets one set of links serve all writers.
///
/// Corrosion prefers eager peers with a low RTT. Our nodes don't measure RTTs, so they choose at
/// random, as Corrosion does among equidistant peers.
pub(super) struct Plumtree {
    me: NodeId,
    random: Random,
    prune_threshold: u32,
    /// `None` disables tree optimization.
    optimization_threshold: Option<u32>,
    eager: BTreeSet<NodeId>,
    lazy: BTreeSet<NodeId>,
    /// Our predecessor and successor by ID. They are always eager, so that no node is isolated.
    neighbors: [Option<NodeId>; 2],
    seen: SeenWrites,
    /// Writes to announce at `announce_at`.
    announcements: Vec<BatchDigest>,
    announce_at: Option<Time>,
    /// Announced writes that have not arrived, with the peer that announced them first.
    missing: BTreeMap<Dot, (NodeId, u32)>,
    /// Pending requests for missing writes.
    graft_requests: DelayQueue<GraftRequest>,
    /// When each peer may next be pruned.
    no_prune_until: BTreeMap<NodeId, Time>,
    select_at: Option<Time>,
    selected_at: Option<Time>,
}

/// Missing writes to request from each of `peers` in turn, until all have arrived.
struct GraftRequest {
    writes: Vec<Dot>,
    peers: Vec<NodeId>,
}

/// The target number of eager peers.
fn fanout(members: usize) -> usize {
    const PEERS_MIN: usize = 3;
    ((3.0 * (members as f64 + 1.0).log10()).round() as usize).max(PEERS_MIN)
}

impl Plumtree {
    pub(super) fn new(
        me: NodeId,
        random: Random,
        prune_threshold: u32,
        optimization_threshold: Option<u32>,
    ) -> Self {
        Self {
            me,
            random,
            prune_threshold,
            optimization_threshold,
            eager: BTreeSet::new(),
            lazy: BTreeSet::new(),
            neighbors: [None; 2],
            seen: SeenWrites::default(),
            announcements: Vec::new(),
            announce_at: None,
            missing: BTreeMap::new(),
            graft_requests: DelayQueue::new(),
            no_prune_until: BTreeMap::new(),
            select_at: None,
            selected_at: None,
        }
    }

    /// Reselects all peers, with 1.5 times as many lazy ones as eager ones.
    fn select(&mut self, now: Time, members: &[NodeId]) {
        self.select_at = None;
        self.selected_at = Some(now);

        let index = members.partition_point(|member| *member < self.me);
        let before = if index == 0 { members.last() } else { members.get(index - 1) };
        let after = members.get(index).or(members.first());
        self.neighbors = [before.copied(), after.copied()];
        self.eager = self.neighbors.into_iter().flatten().collect();

        let eager = fanout(members.len());
        let mut others: Vec<NodeId> =
            members.iter().copied().filter(|member| !self.eager.contains(member)).collect();
        let missing = eager.saturating_sub(self.eager.len());
        let (chosen, _) = others.partial_shuffle(&mut self.random, missing + eager * 3 / 2);
        let (more, lazy) = chosen.split_at(missing.min(chosen.len()));
        self.eager.extend(more.iter().copied());
        self.lazy = lazy.iter().copied().collect();
    }

    fn make_eager(&mut self, peer: NodeId, members: &[NodeId]) {
        if members.binary_search(&peer).is_ok() {
            self.lazy.remove(&peer);
            self.eager.insert(peer);
        }
    }

    /// Makes a peer lazy, evicting a random lazy peer if the set is full.
    fn make_lazy(&mut self, peer: NodeId, members: &[NodeId]) {
        if self.neighbors.contains(&Some(peer)) || members.binary_search(&peer).is_err() {
            return;
        }

        self.eager.remove(&peer);
        if !self.lazy.contains(&peer)
            && self.lazy.len() >= 2 * fanout(members.len())
            && let Some(removed) = self.lazy.iter().copied().choose(&mut self.random)
        {
            self.lazy.remove(&removed);
        }
        self.lazy.insert(peer);
    }

    /// Pushes a write to all eager peers except `excluded`.
    fn forward(&self, payload: &Payload, round: u32, excluded: [NodeId; 2], sends: &mut SendQueue) {
        for &peer in self.eager.iter().filter(|peer| !excluded.contains(peer)) {
            sends.push((peer, BroadcastMessage::Gossip(payload.clone(), round)));
        }
    }

    fn announce_later(&mut self, now: Time, dot: Dot, round: u32) {
        self.announcements.push((dot, round));
        self.announce_at.get_or_insert(now + ANNOUNCE_INTERVAL);
    }

    fn handle_duplicate(
        &mut self,
        now: Time,
        from: NodeId,
        dot: Dot,
        members: &[NodeId],
        sends: &mut SendQueue,
    ) {
        let is_exempt = self.no_prune_until.get(&from).is_some_and(|until| now < *until);
        if !is_exempt && !self.neighbors.contains(&Some(from)) {
            self.no_prune_until.insert(from, now + PRUNE_INTERVAL);
            sends.push((from, BroadcastMessage::Prune(dot)));
            self.make_lazy(from, members);
        }
    }

    /// Grafts the peer that announced a write, if the announcement took far fewer hops than the write itself.
    fn shorten_path(&mut self, from: NodeId, dot: Dot, round: u32, sends: &mut SendQueue) {
        if let Some((peer, announced)) = self.missing.remove(&dot)
            && self
                .optimization_threshold
                .is_some_and(|threshold| announced.saturating_add(threshold) < round)
            && peer != from
        {
            sends.push((peer, BroadcastMessage::Graft { wants: false, writes: vec![(dot, announced)] }));
        }
    }

    /// Handles an IHAVE. Writes that don't arrive in time are requested from its sender, then from an
    /// eager peer.
    fn handle_digests(&mut self, now: Time, from: NodeId, digests: &[BatchDigest]) {
        let mut writes = Vec::new();
        for &(dot, round) in digests {
            let is_known = dot.writer == self.me || self.seen.get(dot).is_some();
            if !is_known && !self.missing.contains_key(&dot) {
                self.missing.insert(dot, (from, round));
                writes.push(dot);
            }
        }

        if !writes.is_empty() {
            let other = self.eager.iter().copied().filter(|peer| *peer != from).choose(&mut self.random);
            let peers = other.into_iter().chain([from]).collect();
            self.graft_requests.push(now + GRAFT_TIMEOUT, GraftRequest { writes, peers });
        }
    }

    /// Requests any writes that are still missing from the next candidate peer.
    fn send_grafts(&mut self, now: Time, request: GraftRequest, sends: &mut SendQueue) {
        let GraftRequest { mut writes, mut peers } = request;
        writes.retain(|dot| self.missing.contains_key(dot));
        if writes.is_empty() {
            return;
        }
        let Some(peer) = peers.pop() else { return };

        for chunk in writes.chunks(GRAFT_WRITES_MAX) {
            let writes = chunk.iter().map(|dot| (*dot, self.missing[dot].1)).collect();
            sends.push((peer, BroadcastMessage::Graft { wants: true, writes }));
        }
        self.no_prune_until.insert(peer, now + GRAFTED_FOR);

        if peers.is_empty() {
            for dot in &writes {
                self.missing.remove(dot);
            }
        } else {
            self.graft_requests.push(now + GRAFT_TIMEOUT / 2, GraftRequest { writes, peers });
        }
    }
}

impl Broadcast for Plumtree {
    fn broadcast(&mut self, now: Time, payload: Payload, _members: &[NodeId], sends: &mut SendQueue) {
        self.seen.add(&payload, 0);
        self.forward(&payload, 0, [self.me; 2], sends);
        self.announce_later(now, payload.dot, 0);
    }

    fn handle_message(
        &mut self,
        now: Time,
        from: NodeId,
        message: BroadcastMessage,
        members: &[NodeId],
        sends: &mut SendQueue,
    ) -> Option<Payload> {
        match message {
            BroadcastMessage::Gossip(payload, _) if payload.dot.writer == self.me => {}
            BroadcastMessage::Gossip(payload, round) => {
                // Corrosion responds to a GRAFT with the round it received, but we keep the hop count
                // exact.
                let next = round.saturating_add(1);
                let duplicates = self.seen.add(&payload, next);
                if duplicates == 0 {
                    self.forward(&payload, next, [from, payload.dot.writer], sends);
                    self.announce_later(now, payload.dot, round);
                    if !self.eager.contains(&from) {
                        self.make_lazy(from, members);
                    }
                    self.shorten_path(from, payload.dot, round, sends);
                    return Some(payload);
                }

                if duplicates > self.prune_threshold {
                    self.handle_duplicate(now, from, payload.dot, members, sends);
                }
            }
            BroadcastMessage::IHave(digests) => self.handle_digests(now, from, &digests),
            BroadcastMessage::Graft { wants, writes } => {
                self.make_eager(from, members);
                if wants {
                    for seen in writes.iter().filter_map(|(dot, _)| self.seen.get(*dot)) {
                        sends.push((from, BroadcastMessage::Gossip(seen.payload.clone(), seen.round)));
                    }
                }
            }
            BroadcastMessage::Prune(_) => self.make_lazy(from, members),
            BroadcastMessage::Push(..) => {}
        }
        None
    }

    fn handle_timeout(&mut self, now: Time, members: &[NodeId], sends: &mut SendQueue) {
        if self.select_at.is_some_and(|at| at <= now) {
            self.select(now, members);
        }

        while let Some(request) = self.graft_requests.pop_due(now) {
            self.send_grafts(now, request, sends);
        }

        if self.announce_at.is_some_and(|at| at <= now) {
            self.announce_at = None;
            let announcements = BroadcastMessage::IHave(std::mem::take(&mut self.announcements).into());
            sends.extend(self.lazy.iter().map(|peer| (*peer, announcements.clone())));
        }
    }

    fn next(&self) -> Option<Time> {
        [self.select_at, self.graft_requests.next_at(), self.announce_at].into_iter().flatten().min()
    }

    fn member_changed(&mut self, now: Time, member: NodeId, members: &[NodeId]) {
        if members.binary_search(&member).is_err() {
            self.eager.remove(&member);
            self.lazy.remove(&member);
        } else if self.eager.len() < fanout(members.len()) {
            self.make_eager(member, members);
        } else {
            self.make_lazy(member, members);
        }

        let earliest = self.selected_at.map_or(now, |at| now.max(at + SELECTION_INTERVAL));
        self.select_at.get_or_insert(earliest);
    }
}
