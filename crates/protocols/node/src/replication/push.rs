//! How writes spread: along a tree (Plumtree; Leitão, Pereira, Rodrigues, SRDS 2007), by rumors, or by announcements.
//!
//! Nodes of the tree send each write immediately over the eager links. Over the lazy links they only announce it. A node that lacks an
//! announced write requests it, which also repairs the tree. So each node receives the value of a write about once.

use std::time::Duration;

use rumormill_protocol::{Cause, Channel, Dot, Entry, NodeId, Time};

use super::{
    Replication,
    cursor::is_eager,
    request_timeout,
    tree::{ROOT_CANDIDATES, Wave},
};
use crate::{
    node::{Context, LinkRole, Stage},
    util::limits::MAX_MEMBERS,
    wire::Body,
};

/// The shortest time for which the links of the previous tree stay eager after a new wave. Writes under way arrive over them.
const SETTLE_TIME_MIN: Duration = Duration::from_millis(250);

impl Replication {
    /// Sends new writes over the eager links immediately.
    pub(super) fn push(&mut self, cx: &mut Context) {
        if !uses_tree(cx) {
            return;
        }
        let lacking = cx.links.peers().filter(|peer| is_eager(cx, *peer) && self.lag(cx, *peer) > 0);
        for peer in lacking.collect::<Vec<_>>() {
            self.send_writes(cx, peer);
        }
    }

    /// Starts a wave if there are writes and it is this node's turn.
    pub(super) fn start_wave_if_due(&mut self, cx: &mut Context) {
        if !uses_tree(cx) || cx.stage != Stage::Running {
            return;
        }
        let me = cx.start.me;
        let writes = self.log.end();
        let tree = self.tree.get_or_insert_default();
        let is_due = tree.poll_wave_due(cx.now, writes, 0) && {
            let rank = cx.members.iter().take(ROOT_CANDIDATES).position(|member| member == me);
            rank.is_some_and(|rank| tree.poll_wave_due(cx.now, writes, rank))
        };
        if is_due || tree.needs_wave(cx.now) {
            let wave = tree.begin(cx.now, settle_time(cx), writes, me);
            send_wave(cx, wave, None);
        }
    }

    /// A wave arrived. Its first sender becomes the parent of this node.
    pub(crate) fn handle_wave(&mut self, cx: &mut Context, from: NodeId, theirs: Wave) {
        if !cx.config.has_tree() || !cx.links.is_up(from) {
            return;
        }
        let tree = self.tree.get_or_insert_default();
        match tree.receive(cx.now, settle_time(cx), self.log.end(), from, theirs) {
            Some(wave) => {
                self.graft(cx, from);
                send_wave(cx, wave, Some(from));
            }
            None => self.find_parent(cx),
        }
    }

    #[inline]
    pub(crate) fn next_tree(&self) -> Option<Time> {
        self.tree.as_ref()?.deadline()
    }

    /// The last wave has reached all nodes, and earlier writes have arrived. All links outside its tree become lazy.
    pub(crate) fn settle_tree(&mut self, cx: &mut Context) {
        let Some(tree) = &mut self.tree else { return };
        if !tree.poll_settled(cx.now) {
            return;
        }
        for peer in cx.links.peers().collect::<Vec<_>>() {
            cx.links.set_role(peer, if tree.contains(peer) { LinkRole::Eager } else { LinkRole::Lazy });
        }
    }

    /// A connection came up. It is lazy if there is a tree, and both ends tell each other their distances.
    pub(crate) fn join_tree(&mut self, cx: &mut Context, peer: NodeId) {
        self.leave_tree(cx, peer);
        if let Some(wave) = self.tree.as_ref().and_then(|tree| tree.wave()) {
            cx.send(peer, Channel::Stream, Cause::Announce, Body::Wave(wave));
        }
    }

    /// Makes a link lazy and removes it from the tree. If the peer was this node's parent, the node chooses another one.
    pub(crate) fn leave_tree(&mut self, cx: &mut Context, peer: NodeId) {
        let Some(tree) = self.tree.as_mut().filter(|tree| tree.wave().is_some()) else { return };
        cx.links.set_role(peer, LinkRole::Lazy);
        tree.remove(peer);
        if !cx.links.is_up(peer) {
            tree.forget(peer);
        }
        self.find_parent(cx);
    }

    /// A peer ceased to be a partner. If it was the parent of this node, another peer replaces it while the connection is still up.
    pub(crate) fn replace_parent(&mut self, cx: &mut Context, peer: NodeId) {
        if !self.tree.as_mut().is_some_and(|tree| tree.lose_parent(peer)) {
            return;
        }
        self.find_parent(cx);
        if self.tree.as_ref().is_some_and(|tree| !tree.is_adrift()) {
            self.prune(cx, peer);
        }
    }

    /// Makes a link lazy, and asks the peer to do the same.
    fn prune(&mut self, cx: &mut Context, peer: NodeId) {
        cx.links.set_role(peer, LinkRole::Lazy);
        cx.send(peer, Channel::Stream, Cause::Announce, Body::Prune);
    }

    /// If this node has no parent, it chooses one among its partners.
    fn find_parent(&mut self, cx: &mut Context) {
        let Some(tree) = self.tree.as_mut().filter(|tree| tree.is_adrift()) else { return };
        if let Some(peer) = tree.choose_parent(|peer| cx.partners.contains(peer) && cx.links.is_up(peer)) {
            self.graft(cx, peer);
            self.push(cx);
        }
    }

    /// Asks a peer to send its future writes immediately, instead of announcing them.
    fn graft(&mut self, cx: &mut Context, peer: NodeId) {
        self.make_eager(cx, peer);
        cx.send(peer, Channel::Stream, Cause::Announce, Body::Graft);
    }

    /// This node becomes the parent of a peer.
    pub(crate) fn handle_graft(&mut self, cx: &mut Context, from: NodeId) {
        if uses_tree(cx) {
            self.make_eager(cx, from);
            self.tree.get_or_insert_default().adopt(cx.start.me, from);
            self.find_parent(cx);
            self.push(cx);
        }
    }

    /// Makes a link eager. The peer probably has the older ones of the writes that it did not receive over this link. So this node only
    /// announces them.
    fn make_eager(&mut self, cx: &mut Context, peer: NodeId) {
        let passing = (2 * tree_crossing_time(cx)).max(SETTLE_TIME_MIN);
        let since = Time(cx.now.nanos().saturating_sub(passing.as_nanos() as u64));
        let end = self.recent.begin(since, self.log.end());
        if cx.links.role(peer) == LinkRole::Lazy && !self.is_lost(cx, peer) {
            self.announce_up_to(cx, peer, end);
        }
        cx.links.set_role(peer, LinkRole::Eager);
    }

    /// Writes arrived that a peer passes on to everyone. Each is applied only if the earlier ones of its writer are known, because one
    /// version per writer could not describe a gap. The sender has the missing ones, so this node requests them.
    pub(crate) fn handle_rumors(&mut self, cx: &mut Context, from: NodeId, entries: &[Entry]) {
        let mut has_gap = false;
        let mut any_new = false;
        for run in entries.chunk_by(|previous, next| previous.dot.writer == next.dot.writer) {
            let writer = run[0].dot.writer;
            let before = self.store.version(writer);
            let mut known = 0;
            let mut version = before;
            while run.get(known).is_some_and(|entry| entry.dot.counter <= version.saturating_add(1)) {
                version = version.max(run[known].dot.counter);
                known += 1;
            }
            self.apply(cx, from, &run[..known]);
            let version = self.store.version(writer);
            any_new |= version > before;
            if let Some(entry) = run.get(known) {
                if cx.config.has_tree() {
                    any_new = true;
                    self.missing.add(writer, version, entry.dot.counter, from, cx.now);
                    self.request_missing(cx);
                } else {
                    has_gap = true;
                }
            }
        }
        let settles = settle_time(cx);
        if !any_new && self.tree.as_mut().is_some_and(|tree| tree.try_prune(cx.now, settles, from)) {
            self.leave_tree(cx, from);
            self.prune(cx, from);
        }
        if has_gap {
            self.handle_digest_request(cx, from);
        }
        self.push(cx);
    }

    /// A peer announces writes.
    pub(crate) fn handle_have(&mut self, cx: &mut Context, from: NodeId, dots: &[Dot]) {
        if !cx.config.carries_deltas() {
            return;
        }
        let ask_at = cx.now + request_delay(cx);
        for dot in dots.iter().filter(|dot| dot.writer.index() < MAX_MEMBERS) {
            let version = self.store.version(dot.writer);
            if version >= dot.counter {
                self.log.record_duplicate(*dot, cx.links.bit(from));
            } else {
                self.missing.add(dot.writer, version, dot.counter, from, ask_at);
            }
        }
        self.request_missing(cx);
    }

    #[inline]
    pub(crate) const fn next_request(&self) -> Option<Time> {
        self.missing.next_deadline()
    }

    /// Requests announced writes that did not arrive in time. The link over which they should have come is gone, so the requested peer
    /// replaces it in the tree.
    pub(crate) fn request_missing(&mut self, cx: &mut Context) {
        let requests = self.missing.take_due_requests(
            cx.now,
            request_delay(cx),
            request_timeout(cx),
            |writer| self.store.version(writer),
            |peer| cx.links.is_up(peer),
        );
        for (peer, writers) in requests {
            let eager = cx.config.has_tree();
            if eager {
                self.add_backup(cx, peer);
            }
            let after = writers.into_iter().map(|writer| (writer, self.store.version(writer))).collect();
            cx.send(peer, Channel::Stream, Cause::Announce, Body::Want { eager, after });
        }
    }

    fn add_backup(&mut self, cx: &mut Context, peer: NodeId) {
        cx.links.set_role(peer, LinkRole::Eager);
        self.tree.get_or_insert_default().add_backup(peer);
    }

    /// A peer requests the writes of some writers that are newer than the given versions. With `eager` it also wants new writes
    /// immediately.
    pub(crate) fn handle_want(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        eager: bool,
        after: &[(NodeId, u64)],
    ) {
        if eager && uses_tree(cx) {
            self.add_backup(cx, from);
        }
        self.send_after(cx, from, after);
        self.push(cx);
    }
}

fn uses_tree(cx: &Context) -> bool {
    cx.config.has_tree() && cx.config.carries_deltas()
}

/// Sends a wave to all connected partners except its sender.
fn send_wave(cx: &mut Context, wave: Wave, from: Option<NodeId>) {
    for peer in cx.connected_partners().into_iter().filter(|peer| Some(*peer) != from) {
        cx.send(peer, Channel::Stream, Cause::Announce, Body::Wave(wave));
    }
}

/// The time from a wave until the links outside its tree become lazy. Peers that received the wave first from this node answer within one
/// round trip. Writes under way arrive in the second one.
fn settle_time(cx: &Context) -> Duration {
    (2 * cx.round_trip).max(SETTLE_TIME_MIN)
}

/// About the longest time that a write takes along the tree: 2 · log2 N hops, each half of a round trip.
fn tree_crossing_time(cx: &Context) -> Duration {
    cx.round_trip * cx.members.count().max(1).ilog2()
}

/// The time that a node waits for an announced write before it sends a request.
fn request_delay(cx: &Context) -> Duration {
    if cx.config.has_tree() { tree_crossing_time(cx).max(cx.config.gossip_interval) } else { Duration::ZERO }
}
