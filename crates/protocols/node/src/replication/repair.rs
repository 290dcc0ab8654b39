//! Requests announced writes that do not arrive, and answers such requests.
//!
//! In a congested tree, an announcement overtakes its write, because the write waits in the backlogs. A request would
//! then send the value twice, and add to the congestion. So a node waits twice as long as other announced writes took.
//! Without congestion, it waits one gossip interval.
//!
//! Without a tree, values come only on request, so a node asks immediately.
//! It asks one peer at a time for the writes of a writer.

use std::{collections::BTreeSet, time::Duration};

use rumormill_protocol::{Cause, Channel, Dot, NodeId, Time};

use super::{
    Replication,
    batches::shared_digests,
    missing::{Patience, SourceState},
    request_timeout, tree_crossing_time,
};
use crate::{
    node::{Context, LinkRole},
    util::limits::{DIGEST_WRITERS, MAX_MEMBERS},
    wire::{Body, Digest},
};

impl Replication {
    /// A peer announces writes.
    pub(crate) fn handle_have(&mut self, cx: &mut Context, from: NodeId, dots: &[Dot]) {
        self.record_held(cx, from, dots);
        self.unqueue(from, dots);
        let delay = self.patience(cx).before_request;
        let mut overflow = BTreeSet::new();
        for dot in dots {
            if dot.writer.index() < MAX_MEMBERS
                && dot.counter > self.store.version(dot.writer)
                && !self.missing.add_announced(cx.now, delay, *dot, from)
            {
                overflow.insert(dot.writer);
            }
        }
        // A peer tells each change only once.
        if cx.config.has_exchanges() && !overflow.is_empty() {
            self.send_want(cx, from, false, overflow.into_iter().take(DIGEST_WRITERS as usize));
        }
        self.request_missing(cx);
    }

    /// Tells a peer the versions of all writers, because the states of both have differed for a long time.
    pub(crate) fn announce_versions(&self, cx: &mut Context, to: NodeId) {
        for digest in shared_digests(&self.store) {
            cx.send(to, Channel::Stream, Cause::Digest, Body::Versions(digest));
        }
    }

    /// A peer announces its versions. Outside of an exchange, this node answers with its newer ones.
    pub(crate) fn handle_versions(&mut self, cx: &mut Context, from: NodeId, theirs: &Digest) {
        let mut newer_here = Vec::new();
        let mut newer_there = Vec::new();
        for (writer, mine, theirs) in self.compare_versions(theirs) {
            if mine > theirs {
                newer_here.push(Dot { writer, counter: mine });
            } else {
                newer_there.push(Dot { writer, counter: theirs });
            }
        }
        if cx.config.has_exchanges() {
            self.local.has_seen_versions |= theirs.is_last() && theirs.versions.iter().next().is_some();
        } else {
            for dots in newer_here.chunks(DIGEST_WRITERS as usize) {
                cx.send(from, Channel::Stream, Cause::Digest, Body::Have(dots.to_vec()));
            }
        }
        self.handle_have(cx, from, &newer_there);
        self.end_recall_if_arrived(cx);
    }

    #[inline]
    pub(crate) const fn next_request(&self) -> Option<Time> {
        self.missing.next_deadline()
    }

    /// Requests announced writes that did not arrive in time.
    /// The link over which they should have come is gone, so the requested peer replaces it in the tree.
    pub(crate) fn request_missing(&mut self, cx: &mut Context) {
        if cx.config.uses_tree() && self.catch_up.is_running(cx.now) {
            // The source probably sends the same writes.
            return self.missing.postpone(cx.now + cx.config.gossip_interval);
        }
        let patience = self.patience(cx);
        let state_of = |peer| match self.cursors.get(peer) {
            None => SourceState::Disconnected,
            Some(cursor) if cursor.has_repaired_within(cx.now, patience.for_answer) => SourceState::Sending,
            Some(_) => SourceState::Idle,
        };
        for (peer, writers) in self.missing.take_due_requests(cx.now, patience, state_of) {
            // In a congested tree, late writes are more likely than a lost link. Another link would add traffic.
            let eager = cx.config.uses_tree() && !self.missing.is_congested(cx.now);
            if eager {
                self.add_backup(cx, peer);
            }
            self.send_want(cx, peer, eager, writers.into_iter());
        }
    }

    fn send_want(&self, cx: &mut Context, to: NodeId, eager: bool, writers: impl Iterator<Item = NodeId>) {
        let after = writers.map(|writer| (writer, self.store.version(writer))).collect();
        cx.send(to, Channel::Stream, Cause::Announce, Body::Want { eager, after });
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
        if eager && cx.config.uses_tree() {
            self.add_backup(cx, from);
        }
        self.queue_repairs(cx, from, after, false);
        self.push(cx);
    }

    fn add_backup(&mut self, cx: &mut Context, peer: NodeId) {
        cx.links.set_role(peer, LinkRole::Eager);
        self.tree.get_or_insert_default().add_backup(peer);
    }

    fn patience(&self, cx: &Context) -> Patience {
        if !cx.config.uses_tree() {
            return Patience { before_request: Duration::ZERO, for_answer: request_timeout(cx) };
        }
        let backlog = 2 * self.missing.lateness(cx.now);
        Patience {
            before_request: tree_crossing_time(cx).max(cx.config.gossip_interval) + backlog,
            for_answer: request_timeout(cx) + backlog,
        }
    }
}
