//! The position of each peer in this node's log, and the messages with the writes after it.
//!
//! After both ends of a connection have sent a Hello, the cursor of the peer has a position. If both states are equal,
//! it is the end of the log at that time. Otherwise the peer sends a digest, or it receives only recent writes.
//! From then on the peer receives all writes after its cursor that did not come from it.

use std::{cmp::Reverse, ops::Range, time::Duration};

use rumormill_protocol::{Cause, Channel, Dot, Entry, NodeId, Time};

use super::{HelloOutcome, Replica};
use crate::{node::Context, wire::Body};

/// The greatest number of peers without a connection that a node remembers, to send them writes after the next Hello.
const MAX_SYNC_PENDING: usize = 64;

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

impl Cursor {
    pub(super) fn has_repaired_within(&self, now: Time, time: Duration) -> bool {
        self.repaired_at.is_some_and(|at| now.since(at) < time)
    }
}

impl Replica {
    /// Places a peer's cursor after a Hello: where both states were equal, or else at `recent` if the peer needs
    /// only recent writes. Otherwise asks for its digest.
    pub(crate) fn reset_cursor(&mut self, cx: &mut Context, hello_outcome: HelloOutcome, recent: u64) {
        let Some(cursor) = self.cursors.get_mut(hello_outcome.peer) else { return };
        let doubted = std::mem::take(&mut cursor.doubted);
        cursor.position = hello_outcome.equal_at;
        if hello_outcome.recent_only && !doubted {
            cursor.position.get_or_insert(recent.max(self.log.earliest_start()));
        }

        if cursor.position.is_none() {
            cx.send(hello_outcome.peer, Channel::Stream, Cause::Digest, Body::DigestRequest);
        }
    }

    pub(crate) fn place_cursor_if_unknown(&mut self, peer: NodeId, position: Option<u64>) {
        if let Some(cursor) = self.cursors.get_mut(peer) {
            cursor.position = cursor.position.or(position);
        }
    }

    /// Returns whether a peer was [owed](Self::mark_sync_pending) writes, and clears the debt.
    pub(crate) fn take_sync_pending(&mut self, peer: NodeId) -> bool {
        self.peers_awaiting_writes.remove(&peer)
    }

    /// Remembers to send a peer writes after the next Hello.
    pub(crate) fn mark_sync_pending(&mut self, peer: NodeId) {
        if self.cursors.contains(peer) || self.peers_awaiting_writes.len() < MAX_SYNC_PENDING {
            self.peers_awaiting_writes.insert(peer);
        }
    }

    /// Forgets the writes that this node had to send to a peer, because a dial failed.
    pub(crate) fn clear_sync_pending(&mut self, peer: NodeId) {
        if !self.cursors.contains(peer) {
            self.peers_awaiting_writes.remove(&peer);
        }
    }

    /// The peer lacks writes before its cursor. At the next Hello it sends its digest.
    /// With `requests` this node also requests what it lacks itself.
    pub(crate) fn mark_for_resync(&mut self, peer: NodeId, requests: bool) {
        if let Some(cursor) = self.cursors.get_mut(peer) {
            cursor.doubted = true;
            cursor.requests = requests;
        }
    }

    /// The position of a peer. Unknown while a Hello is under way.
    fn position(&self, cx: &Context, peer: NodeId) -> Option<u64> {
        let position = self.cursors.get(peer)?.position?;
        if cx.links.has_exchanged_hello(peer) { Some(position) } else { None }
    }

    /// The number of writes in the log that the peer may lack.
    pub(crate) fn lag(&self, cx: &Context, peer: NodeId) -> u64 {
        let position = self.cursors.get(peer).and_then(|cursor| cursor.position);
        let behind = position.map_or(0, |position| self.log.end().saturating_sub(position));
        if behind > 0 && cx.links.has_exchanged_hello(peer) { behind } else { 0 }
    }

    /// Whether the peer has received the whole log.
    pub(crate) fn is_caught_up(&self, cx: &Context, peer: NodeId) -> bool {
        self.position(cx, peer) == Some(self.log.end())
    }

    /// Whether the log has lost writes that the peer needs.
    pub(crate) fn is_lost(&self, cx: &Context, peer: NodeId) -> bool {
        self.position(cx, peer).is_some_and(|position| !self.log.reaches(position))
    }

    /// Moves a peer's cursor forward to `position`, if its place is known.
    pub(crate) fn skip_to(&mut self, peer: NodeId, position: u64) {
        if let Some(cursor) = self.cursors.get_mut(peer) {
            cursor.position = cursor.position.map(|current| current.max(position));
        }
    }

    /// Whether the log shows all that the peer may lack.
    pub(crate) fn has_position(&self, cx: &Context, peer: NodeId) -> bool {
        self.position(cx, peer).is_some_and(|position| self.log.reaches(position))
    }

    /// The peer knows of all writes in the log.
    pub(crate) fn move_to_end(&mut self, peer: NodeId) {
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
    pub(super) fn record_exchanged(&mut self, cx: &Context, peer: NodeId, entries: &[Entry]) {
        if self.is_periodic {
            let mut dots: Vec<Dot> = entries.iter().map(|entry| entry.dot).collect();
            dots.sort_unstable();
            self.record_held(cx, peer, &dots);
        }
    }

    /// The part of the log after a peer's cursor, if there is any. If the log no longer reaches back that far,
    /// sends a Hello instead, which places the cursor again.
    pub(crate) fn unsent(&self, cx: &mut Context, peer: NodeId) -> Option<Range<u64>> {
        let end = self.log.end();
        if end == 0 {
            return None;
        }

        let start = self.position(cx, peer).filter(|position| *position < end)?;
        if !self.log.reaches(start) {
            cx.send_hello(peer, false);
            return None;
        }
        Some(start..end)
    }

    /// Moves the cursor of a peer to `end`, if it is before that. Returns its previous position.
    fn advance(&mut self, cx: &Context, peer: NodeId, end: u64) -> Option<u64> {
        let start = self.position(cx, peer).filter(|position| *position < end)?;
        self.cursors.get_mut(peer)?.position = Some(end);
        Some(start)
    }

    /// Announces the writes before `end` of the log to a peer.
    pub(crate) fn announce_up_to(&mut self, cx: &mut Context, to: NodeId, end: u64) {
        let dots = self.take_unannounced(cx, to, end);
        if !dots.is_empty() {
            cx.send(to, Channel::Stream, Cause::Announce, Body::IHave(dots));
        }
    }

    /// Moves the cursor of a peer to `end`. Returns the writes on the way that the peer may lack, ascending.
    /// The last write of a writer stands for its earlier ones.
    pub(crate) fn take_unannounced(&mut self, cx: &Context, to: NodeId, end: u64) -> Vec<Dot> {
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
