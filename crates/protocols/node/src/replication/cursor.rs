//! Per-peer cursors into the log of applied writes.
//!
//! The Hello exchange positions a peer's cursor. If both states match, it starts at what was then the end of
//! the log. Otherwise the peer either sends a digest or starts from our recent writes. From then on, it
//! receives every write past its cursor that it didn't send us itself.

use std::{ops::Range, time::Duration};

use rumormill_protocol::{Channel, Dot, MessageCategory, NodeId, Time};

use super::{HelloOutcome, Replica, applied_log::CAPACITY};
use crate::{context::Context, store::EntryList, util::LatestCounters, wire::Body};

/// Maximum number of unconnected peers that can have a sync pending.
const MAX_SYNC_PENDING: usize = 64;

/// The position of a peer in this node's log of applied writes.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    /// The first write the peer may be missing. Unknown until it has sent a Hello or a digest.
    position: Option<u64>,
    /// The log length when the first part of the peer's digest arrived.
    digest_started_at: u64,
    /// Whether the peer is missing writes from before the cursor, which takes a digest to repair.
    needs_resync: bool,
    /// Whether to request our own missing writes when the peer's digest arrives. Needed unless the peer
    /// requests our digest too.
    requests: bool,
    /// When the peer last sent us writes that we were missing.
    pub(super) repaired_at: Option<Time>,
}

impl Cursor {
    pub(super) fn has_repaired_within(&self, now: Time, time: Duration) -> bool {
        self.repaired_at.is_some_and(|at| now.since(at) < time)
    }
}

impl Replica {
    /// Positions a peer's cursor after a Hello exchange: where the states matched, or else at `recent` if it
    /// only needs recent writes. If neither applies, requests its digest.
    pub(crate) fn reset_cursor(&mut self, cx: &mut Context, hello_outcome: HelloOutcome, recent: u64) {
        let Some(cursor) = self.cursors.get_mut(hello_outcome.peer) else { return };
        let needs_resync = std::mem::take(&mut cursor.needs_resync);
        cursor.position = hello_outcome.equal_at;
        if hello_outcome.recent_only && !needs_resync {
            cursor.position.get_or_insert(recent.max(self.log.earliest_start()));
        }

        if cursor.position.is_none() {
            cx.send(hello_outcome.peer, Channel::Stream, MessageCategory::Digest, Body::DigestRequest);
        }
    }

    pub(crate) fn place_cursor_if_unknown(&mut self, peer: NodeId, position: Option<u64>) {
        if let Some(cursor) = self.cursors.get_mut(peer) {
            cursor.position = cursor.position.or(position);
        }
    }

    /// Clears the flag set by [`mark_sync_pending`](Self::mark_sync_pending), returning whether it was set.
    pub(crate) fn take_sync_pending(&mut self, peer: NodeId) -> bool {
        self.peers_awaiting_writes.remove(&peer)
    }

    /// Defers syncing with `peer` until the Hello exchange completes.
    pub(crate) fn mark_sync_pending(&mut self, peer: NodeId) {
        if self.cursors.contains(peer) || self.peers_awaiting_writes.len() < MAX_SYNC_PENDING {
            self.peers_awaiting_writes.insert(peer);
        }
    }

    /// Cancels a pending sync after a failed dial.
    pub(crate) fn clear_sync_pending(&mut self, peer: NodeId) {
        if !self.cursors.contains(peer) {
            self.peers_awaiting_writes.remove(&peer);
        }
    }

    /// Forces a digest request after the next Hello, because the peer is missing writes from before its
    /// cursor. If `requests` is set, we also use its digest to request what we're missing.
    pub(crate) fn mark_for_resync(&mut self, peer: NodeId, requests: bool) {
        if let Some(cursor) = self.cursors.get_mut(peer) {
            cursor.needs_resync = true;
            cursor.requests = requests;
        }
    }

    /// Returns a peer's position, which is unknown during a Hello exchange.
    fn position(&self, cx: &Context, peer: NodeId) -> Option<u64> {
        let position = self.cursors.get(peer)?.position?;
        if cx.links.has_exchanged_hello(peer) { Some(position) } else { None }
    }

    /// Number of log entries past the peer's cursor.
    pub(crate) fn lag(&self, cx: &Context, peer: NodeId) -> u64 {
        let position = self.cursors.get(peer).and_then(|cursor| cursor.position);
        let behind = position.map_or(0, |position| self.log.end().saturating_sub(position));
        if behind > 0 && cx.links.has_exchanged_hello(peer) { behind } else { 0 }
    }

    /// Whether the peer's cursor is at the end of the log.
    pub(crate) fn is_caught_up(&self, cx: &Context, peer: NodeId) -> bool {
        self.position(cx, peer) == Some(self.log.end())
    }

    /// Whether the log has evicted writes that the peer still needs.
    pub(crate) fn is_cursor_evicted(&self, cx: &Context, peer: NodeId) -> bool {
        self.position(cx, peer).is_some_and(|position| !self.log.retains(position))
    }

    /// Advances a peer's cursor to `position`, if the cursor is set.
    pub(crate) fn skip_to(&mut self, peer: NodeId, position: u64) {
        if let Some(cursor) = self.cursors.get_mut(peer) {
            cursor.position = cursor.position.map(|current| current.max(position));
        }
    }

    /// Whether the log covers everything that the peer may be missing.
    pub(crate) fn has_cursor(&self, cx: &Context, peer: NodeId) -> bool {
        self.position(cx, peer).is_some_and(|position| self.log.retains(position))
    }

    /// Marks the whole log as announced to `peer`.
    pub(crate) fn move_to_end(&mut self, peer: NodeId) {
        if let Some(cursor) = self.cursors.get_mut(peer) {
            cursor.position = Some(self.log.end());
        }
    }

    /// Records that `peer` has everything up to `dots`, so we don't send or announce those writes.
    pub(super) fn record_peer_has(&mut self, cx: &Context, peer: NodeId, dots: impl Iterator<Item = Dot>) {
        let position = self.cursors.get(peer).and_then(|cursor| cursor.position);
        self.log.record_peer_has(dots, cx.links.bit(peer), position);
    }

    /// Records that `entries` were sent to or received from `peer`. Only periodic strategies need this,
    /// because their cursors fall far behind between exchanges.
    pub(super) fn record_exchanged(&mut self, cx: &Context, peer: NodeId, entries: &EntryList) {
        if self.is_periodic {
            self.record_peer_has(cx, peer, entries.runs().filter_map(|run| Some(run.entries.last()?.dot)));
        }
    }

    /// Returns the log range past a peer's cursor, if any. If part of it has been evicted, starts a Hello
    /// exchange to reposition the cursor instead.
    #[inline]
    pub(crate) fn unsent(&self, cx: &mut Context, peer: NodeId) -> Option<Range<u64>> {
        let end = self.log.end();
        if end == 0 {
            return None;
        }

        let start = self.position(cx, peer).filter(|position| *position < end)?;
        if !self.log.retains(start) {
            cx.send_hello(peer, false);
            return None;
        }
        Some(start..end)
    }

    /// Advances a peer's cursor to `end`, returning the previous position if it moved.
    fn advance(&mut self, cx: &Context, peer: NodeId, end: u64) -> Option<u64> {
        let start = self.position(cx, peer).filter(|position| *position < end)?;
        self.cursors.get_mut(peer)?.position = Some(end);
        Some(start)
    }

    /// Announces the writes up to log position `end` to a peer.
    pub(crate) fn announce_up_to(&mut self, cx: &mut Context, to: NodeId, end: u64) {
        let dots = self.take_unannounced(cx, to, end);
        if !dots.is_empty() {
            cx.send(to, Channel::Stream, MessageCategory::Announce, Body::IHave(dots));
        }
    }

    /// Advances a peer's cursor to `end` and returns the writes it may be missing from that range, reduced to
    /// the latest per writer and sorted.
    pub(crate) fn take_unannounced(&mut self, cx: &Context, to: NodeId, end: u64) -> Vec<Dot> {
        let Some(start) = self.advance(cx, to, end) else { return Vec::new() };
        let mut dots = Vec::with_capacity((end - start).min(CAPACITY as u64) as usize);
        LatestCounters::with(|latest| {
            self.log.deliver_to(start..end, cx.links.bit(to), |dot| latest.add(dot));
            latest.drain(|dot| dots.push(dot));
        });
        dots
    }

    /// Records one part of a peer's digest. The last part moves the cursor to where the log ended when the
    /// first part arrived.
    ///
    /// Returns whether to request the writes we're missing, or `None` if the peer isn't connected.
    pub(super) fn record_digest_part(&mut self, peer: NodeId, is_first: bool, is_last: bool) -> Option<bool> {
        let cursor = self.cursors.get_mut(peer)?;
        if is_first {
            cursor.digest_started_at = self.log.end();
        }
        if is_last {
            cursor.position = Some(cursor.digest_started_at);
            return Some(std::mem::take(&mut cursor.requests));
        }
        Some(cursor.requests)
    }

    /// Cancels our plan to request writes from a peer, since it asked for our digest and will send them
    /// anyway. Returns whether the peer has a cursor.
    pub(super) fn cancel_request(&mut self, peer: NodeId) -> bool {
        let Some(cursor) = self.cursors.get_mut(peer) else { return false };
        cursor.requests = false;
        true
    }
}
