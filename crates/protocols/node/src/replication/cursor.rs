//! The position of each peer in this node's log, and the messages with the writes after it.
//!
//! After both ends of a connection have sent a Hello, the cursor of the peer has a position. If both states are equal,
//! it is the end of the log at that time. Otherwise the peer sends a digest, or it receives only recent writes.
//! From then on the peer receives all writes after its cursor that did not come from it.

use std::{cmp::Reverse, time::Duration};

use rumormill_protocol::{Cause, Channel, Dot, Entry, NodeId, Time};

use super::{Replication, recent_since};
use crate::{
    config::Dissemination,
    node::{Context, LinkRole},
    wire::Body,
};

/// The greatest number of peers without a connection that a node remembers, to send them writes after the next Hello.
const MAX_OWED: usize = 64;

/// With this number of writes or more, an announcement is a separate message.
/// Outside the tree, smaller announcements wait for a probe or an ack.
const ANNOUNCE_BATCH: u64 = 64;

/// The position of a peer in this node's log of applied writes.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    /// The first write that the peer may lack. Unknown until the peer has sent a Hello or a digest.
    position: Option<u64>,
    /// The length of the log when this node answered the first part of the peer's digest.
    answered_from: u64,
    /// The peer lacks writes before the cursor, so only its digest helps.
    doubted: bool,
    /// Whether this node requests missing writes when the peer's digest arrives.
    /// This is necessary if the peer does not ask for this node's digest.
    requests: bool,
    /// The last time that the peer sent writes that this node lacked.
    pub(super) repaired_at: Option<Time>,
}

/// How a peer receives writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// With their values.
    Values,
    /// By announcement. The peer requests those that it lacks.
    Have,
}

impl Cursor {
    pub(super) fn has_repaired_within(&self, now: Time, time: Duration) -> bool {
        self.repaired_at.is_some_and(|at| now.since(at) < time)
    }
}

impl Replication {
    /// Both ends of a connection have sent their Hellos.
    /// If the states are equal, `equal_at` is the length of the log at that time.
    /// A peer with another state receives the recent writes, or sends its digest.
    pub(crate) fn greet(&mut self, cx: &mut Context, peer: NodeId, equal_at: Option<u64>, recent_only: bool) {
        let recent = recent_only
            .then(|| self.recent.begin(recent_since(cx), self.log.end()).max(self.log.earliest_start()));
        let Some(cursor) = self.cursors.get_mut(peer) else { return };
        if cx.config.has_exchanges() {
            // A later Hello leaves the cursor where it is. An unknown position waits for the next exchange.
            cursor.position = cursor.position.or(equal_at);
            if self.peers_awaiting_writes.remove(&peer) {
                self.send_exchange(cx, peer);
            }
            return;
        }
        let doubted = std::mem::take(&mut cursor.doubted);
        cursor.position = if doubted { equal_at } else { equal_at.or(recent) };
        if cursor.position.is_none() {
            cx.send(peer, Channel::Stream, Cause::Digest, Body::AskDigest);
        }
        if self.peers_awaiting_writes.remove(&peer) {
            self.send_writes(cx, peer);
        }
    }

    /// Remembers to send a peer writes after the next Hello.
    pub(super) fn owe_writes(&mut self, peer: NodeId) {
        if self.cursors.contains(peer) || self.peers_awaiting_writes.len() < MAX_OWED {
            self.peers_awaiting_writes.insert(peer);
        }
    }

    /// Forgets the writes that this node had to send to a peer, because a dial failed.
    pub(crate) fn owe_nothing(&mut self, peer: NodeId) {
        if !self.cursors.contains(peer) {
            self.peers_awaiting_writes.remove(&peer);
        }
    }

    /// The peer lacks writes before its cursor. At the next Hello it sends its digest.
    /// With `requests` this node also requests what it lacks itself.
    pub(crate) fn doubt(&mut self, peer: NodeId, requests: bool) {
        if let Some(cursor) = self.cursors.get_mut(peer) {
            cursor.doubted = true;
            cursor.requests = requests;
        }
    }

    /// The position of a peer. Unknown while a Hello is under way.
    fn position(&self, cx: &Context, peer: NodeId) -> Option<u64> {
        let position = self.cursors.get(peer)?.position?;
        if cx.links.has_greeted(peer) { Some(position) } else { None }
    }

    /// The number of writes in the log that the peer may lack.
    pub(super) fn lag(&self, cx: &Context, peer: NodeId) -> u64 {
        let position = self.cursors.get(peer).and_then(|cursor| cursor.position);
        let behind = position.map_or(0, |position| self.log.end().saturating_sub(position));
        if behind > 0 && cx.links.has_greeted(peer) { behind } else { 0 }
    }

    /// Whether the peer has received the whole log.
    pub(crate) fn is_caught_up(&self, cx: &Context, peer: NodeId) -> bool {
        self.position(cx, peer) == Some(self.log.end())
    }

    /// Whether the log has lost writes that the peer needs.
    pub(super) fn is_lost(&self, cx: &Context, peer: NodeId) -> bool {
        self.position(cx, peer).is_some_and(|position| !self.log.reaches(position))
    }

    /// Whether a partner receives writes in a separate message.
    /// Announcements beside the tree wait for a message that the partner gets anyway, unless there are many.
    pub(crate) fn has_writes_for(&self, cx: &Context, peer: NodeId) -> bool {
        if cx.config.has_exchanges() {
            return false;
        }
        let behind = self.lag(cx, peer);
        behind >= ANNOUNCE_BATCH || behind > 0 && !(cx.config.has_tree() && form(cx, peer) == Form::Have)
    }

    /// Moves a random peer's cursor past the old writes, because the peer has them from other nodes.
    pub(crate) fn skip_old_writes(&mut self, cx: &Context, peer: NodeId) {
        let begin = self.recent.begin(recent_since(cx), self.log.end());
        if let Some(cursor) = self.cursors.get_mut(peer)
            && cursor.position.is_some_and(|position| position < begin)
        {
            cursor.position = Some(begin);
        }
    }

    /// Sends a peer all writes that it lacks, unless they wait for an exchange.
    pub(crate) fn send_writes(&mut self, cx: &mut Context, to: NodeId) {
        if !cx.config.has_exchanges() {
            self.send_after_cursor(cx, to);
        }
    }

    /// Whether the log shows all that the peer may lack.
    pub(super) fn has_position(&self, cx: &Context, peer: NodeId) -> bool {
        self.position(cx, peer).is_some_and(|position| self.log.reaches(position))
    }

    /// The peer knows of all writes in the log.
    pub(super) fn move_to_end(&mut self, peer: NodeId) {
        if let Some(cursor) = self.cursors.get_mut(peer) {
            cursor.position = Some(self.log.end());
        }
    }

    /// A peer has these writes, ascending, and the earlier ones of their writers. So the log need not send or announce them.
    pub(super) fn record_held(&mut self, cx: &Context, peer: NodeId, dots: &[Dot]) {
        let position = self.cursors.get(peer).and_then(|cursor| cursor.position);
        self.log.record_held(dots, cx.links.bit(peer), position);
    }

    /// These values have crossed the link with a peer. Only between exchanges can they be far from the end of the log.
    pub(super) fn record_crossed(&mut self, cx: &Context, peer: NodeId, entries: &[Entry]) {
        if cx.config.has_exchanges() {
            let mut dots: Vec<Dot> = entries.iter().map(|entry| entry.dot).collect();
            dots.sort_unstable();
            self.record_held(cx, peer, &dots);
        }
    }

    /// Sends a peer all writes after its cursor, now or after the next Hello.
    pub(super) fn send_after_cursor(&mut self, cx: &mut Context, to: NodeId) {
        if !cx.config.is_sticky() && cx.config.carries_deltas() && !cx.links.has_greeted(to) {
            return self.owe_writes(to);
        }
        let end = self.log.end();
        if end == 0 {
            return;
        }
        let Some(position) = self.position(cx, to).filter(|position| *position < end) else { return };
        if !self.log.reaches(position) {
            return cx.send_hello(to, false);
        }
        // Nodes that catch up at the same time would send each other the same old writes. So this node only announces them.
        let has_many_old_writes = end - position >= ANNOUNCE_BATCH && self.catch_up.is_before_last(position);
        match form(cx, to) {
            Form::Have => self.announce_up_to(cx, to, end),
            Form::Values if has_many_old_writes && cx.config.has_tree() => self.announce_up_to(cx, to, end),
            Form::Values => {
                self.advance(cx, to, end);
                self.queue_pushes(cx, to, position, end);
            }
        }
    }

    /// Moves the cursor of a peer to `end`, if it is before that. Returns its previous position.
    fn advance(&mut self, cx: &Context, peer: NodeId, end: u64) -> Option<u64> {
        let start = self.position(cx, peer).filter(|position| *position < end)?;
        self.cursors.get_mut(peer)?.position = Some(end);
        Some(start)
    }

    /// Announces the writes before `end` of the log to a peer.
    pub(super) fn announce_up_to(&mut self, cx: &mut Context, to: NodeId, end: u64) {
        let dots = self.take_unannounced(cx, to, end);
        if !dots.is_empty() {
            cx.send(to, Channel::Stream, Cause::Announce, Body::Have(dots));
        }
    }

    /// Moves the cursor of a peer to `end`. Returns the writes on the way that the peer may lack, ascending.
    /// The last write of a writer stands for its earlier ones.
    pub(super) fn take_unannounced(&mut self, cx: &Context, to: NodeId, end: u64) -> Vec<Dot> {
        let Some(start) = self.advance(cx, to, end) else { return Vec::new() };
        let link = cx.links.bit(to);
        let mut dots: Vec<Dot> =
            (start..end).filter_map(|position| self.log.deliver_to(position, link)).collect();
        dots.sort_unstable_by_key(|dot| (dot.writer, Reverse(dot.counter)));
        dots.dedup_by_key(|dot| dot.writer);
        dots
    }

    /// A part of the peer's digest arrived.
    /// The last part moves the peer's cursor to the end that the log had at the first part.
    /// Returns whether this node requests the missing writes that the digest names, or `None` without a connection.
    pub(super) fn record_digest_part(&mut self, peer: NodeId, is_first: bool, is_last: bool) -> Option<bool> {
        let cursor = self.cursors.get_mut(peer)?;
        if is_first {
            cursor.answered_from = self.log.end();
        }
        if is_last {
            cursor.position = Some(cursor.answered_from);
            return Some(std::mem::take(&mut cursor.requests));
        }
        Some(cursor.requests)
    }

    /// The peer asks for this node's digest, and will then send what is missing.
    /// So this node requests nothing when the peer's digest arrives. Returns whether the peer has a cursor.
    pub(super) fn cancel_request(&mut self, peer: NodeId) -> bool {
        let Some(cursor) = self.cursors.get_mut(peer) else { return false };
        cursor.requests = false;
        true
    }
}

/// How a peer receives writes at present.
fn form(cx: &Context, to: NodeId) -> Form {
    match cx.config.dissemination {
        Dissemination::Push | Dissemination::PeriodicPush { .. } => Form::Values,
        Dissemination::Pull | Dissemination::PushPull | Dissemination::Periodic { .. } => Form::Have,
        Dissemination::Tree if is_eager(cx, to) => Form::Values,
        Dissemination::Tree => Form::Have,
    }
}

/// Whether writes travel over a link immediately. Before the first wave they go to all partners. After that wave,
/// any connection may belong to the tree: if partners change, one end learns of the change before the other.
pub(super) fn is_eager(cx: &Context, peer: NodeId) -> bool {
    match cx.links.role(peer) {
        LinkRole::Undecided => cx.partners.contains(peer),
        LinkRole::Eager => true,
        LinkRole::Lazy => false,
    }
}
