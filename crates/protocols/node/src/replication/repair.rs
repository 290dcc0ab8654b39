//! IHAVE/IWANT repair: requests announced writes that don't arrive, and serves such requests.
//!
//! Each writer's writes are requested from one peer at a time.

use std::collections::{BTreeMap, BTreeSet};

use rumormill_protocol::{Channel, Dot, MessageCategory, NodeId, Time};

use super::{RepairTimeouts, Replica, Replication, missing::SourceState};
use crate::{
    context::Context,
    util::limits::{MAX_DIGEST_ENTRIES, MAX_MEMBERS},
    wire::{Body, Digest},
};

impl Replication {
    /// Handles a peer's announcement of writes.
    pub(crate) fn handle_ihave(&mut self, cx: &mut Context, from: NodeId, dots: &[Dot]) {
        self.replica.record_peer_has(cx, from, dots.iter().copied());
        self.replica.dequeue(from, dots);

        let delay = self.strategy.repair_timeouts(&self.replica, cx).before_request;
        let versions = self.replica.store.versions_of(dots.iter().map(|dot| dot.writer));
        let mut overflow = BTreeSet::new();
        for (dot, version) in dots.iter().zip(versions) {
            if dot.writer.index() < MAX_MEMBERS
                && dot.counter > version
                && !self.replica.missing.add_announced(cx.now, delay, *dot, from)
            {
                overflow.insert(dot.writer);
            }
        }

        // Each change is only announced once, so immediately request those we have no space to track.
        if self.replica.is_periodic && !overflow.is_empty() {
            self.replica.send_iwant(cx, from, false, overflow.into_iter().take(MAX_DIGEST_ENTRIES as usize));
        }
        self.strategy.request_missing(&mut self.replica, cx);
    }

    /// Handles a peer's version vector. Non-periodic strategies reply by announcing their newer versions.
    pub(crate) fn handle_versions(&mut self, cx: &mut Context, from: NodeId, theirs: &Digest) {
        let mut newer_here = Vec::new();
        let mut newer_there = Vec::new();
        for (writer, mine, theirs) in self.replica.compare_versions(theirs) {
            if mine > theirs {
                newer_here.push(Dot { writer, counter: mine });
            } else {
                newer_there.push(Dot { writer, counter: theirs });
            }
        }

        if self.replica.is_periodic {
            let local = &mut self.replica.local;
            local.has_seen_versions =
                local.has_seen_versions || theirs.is_last() && !theirs.versions.is_empty();
        } else {
            for dots in newer_here.chunks(MAX_DIGEST_ENTRIES as usize) {
                cx.send(from, Channel::Stream, MessageCategory::Digest, Body::IHave(dots.to_vec()));
            }
        }

        self.handle_ihave(cx, from, &newer_there);
        self.end_recovery_if_arrived(cx);
    }

    /// Serves a request for all writes newer than `after`. With `eager`, the peer also wants future ones
    /// pushed.
    pub(crate) fn handle_iwant(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        eager: bool,
        after: &[(NodeId, u64)],
    ) {
        if eager {
            self.strategy.push_requested(&self.replica, cx, from);
        }
        self.replica.queue_repairs(cx, from, after, false);
        self.flush(cx);
    }
}

impl Replica {
    #[inline]
    pub(crate) const fn next_request(&self) -> Option<Time> {
        self.missing.next_deadline()
    }

    /// Returns the writers whose announced writes are overdue, grouped by the peer to request them from.
    pub(crate) fn take_due_requests(
        &mut self,
        cx: &Context,
        repair_timeouts: RepairTimeouts,
    ) -> BTreeMap<NodeId, Vec<NodeId>> {
        if self.catch_up.is_running(cx.now) {
            // The peer that this node is catching up from probably sends the same writes.
            self.missing.postpone(cx.now + cx.config.gossip_interval);
            return BTreeMap::new();
        }

        let state_of = |peer| match self.cursors.get(peer) {
            None => SourceState::Disconnected,
            Some(cursor) if cursor.has_repaired_within(cx.now, repair_timeouts.for_response) => {
                SourceState::Sending
            }
            Some(_) => SourceState::Idle,
        };
        self.missing.take_due_requests(cx.now, repair_timeouts, state_of)
    }

    pub(crate) fn send_iwant(
        &self,
        cx: &mut Context,
        to: NodeId,
        eager: bool,
        writers: impl IntoIterator<Item = NodeId>,
    ) {
        let after = writers.into_iter().map(|writer| (writer, self.store.version(writer))).collect();
        cx.send(to, Channel::Stream, MessageCategory::Announce, Body::IWant { eager, after });
    }
}
