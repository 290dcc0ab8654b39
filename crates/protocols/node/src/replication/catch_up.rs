//! How a node finds out which writes a peer lacks if it does not know the peer's position in its log.
//! One of the two nodes sends its digest: one version per writer.

use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{Cause, Channel, Entry, NodeId, Time};

use super::{Replica, Replication, batches::digests, request_timeout};
use crate::{
    node::Context,
    wire::{Body, Digest},
};

/// The peers that can send what this node lacks. One does so at a time. Otherwise all of them would send the same writes.
#[derive(Debug, Default)]
pub(crate) struct CatchUp {
    /// The peer that sends at present, and its deadline.
    source: Option<(NodeId, Time)>,
    /// Peers that asked for this node's digest.
    waiting: VecDeque<NodeId>,
    /// The length of the log after the last message with missing writes.
    last: u64,
}

impl CatchUp {
    /// The connection with a peer ended.
    pub(super) fn forget(&mut self, peer: NodeId) {
        self.waiting.retain(|waiting| *waiting != peer);
        self.finish_source(peer);
    }

    /// A peer has sent everything.
    fn finish_source(&mut self, peer: NodeId) {
        self.source.take_if(|(source, _)| *source == peer);
    }

    /// Whether old writes, which this node lacked, follow after a position of the log.
    pub(crate) const fn is_before_last(&self, position: u64) -> bool {
        position < self.last
    }

    /// Whether a peer is sending all that this node lacks.
    pub(crate) fn is_running(&self, now: Time) -> bool {
        self.source.is_some_and(|(_, until)| until > now)
    }

    /// The next source, unless one is sending.
    fn start_next_source(&mut self, now: Time, timeout: Duration) -> Option<NodeId> {
        if self.is_running(now) {
            return None;
        }
        let next = self.waiting.pop_front();
        self.source = next.map(|peer| (peer, now + timeout));
        next
    }
}

impl Replica {
    /// Whether a peer is sending what this node lacks.
    pub(crate) fn receives_from(&self, cx: &Context, peer: NodeId) -> bool {
        self.catch_up.source.is_some_and(|(source, until)| source == peer && until > cx.now)
    }

    /// The time to ask the next peer, although the present one has not finished.
    #[inline]
    pub(crate) fn next_source(&self) -> Option<Time> {
        if self.catch_up.waiting.is_empty() {
            return None;
        }
        self.catch_up.source.map(|(_, until)| until)
    }

    /// A peer asks for this node's digest, to send what this node lacks.
    pub(crate) fn handle_digest_request(&mut self, cx: &mut Context, from: NodeId) {
        let has_cursor = self.cancel_request(from);
        if has_cursor && !self.catch_up.waiting.contains(&from) {
            self.catch_up.waiting.push_back(from);
        }
        self.request_next(cx);
    }

    /// Sends this node's digest to the next peer that can send missing writes, unless one is sending.
    pub(crate) fn request_next(&mut self, cx: &mut Context) {
        if let Some(source) = self.catch_up.start_next_source(cx.now, request_timeout(cx)) {
            for digest in digests(&self.store) {
                cx.send(source, Channel::Stream, Cause::Digest, Body::Digest(digest));
            }
        }
    }

    /// A peer's digest arrived. Sends the writes that the peer lacks.
    pub(crate) fn handle_digest(&mut self, cx: &mut Context, from: NodeId, theirs: &Digest) {
        let Some(requests) = self.record_digest_part(from, theirs.first == 0, theirs.is_last()) else {
            return;
        };
        let mut lacking_here = Vec::new();
        let mut lacking_there = Vec::new();
        for (writer, mine, theirs) in self.compare_versions(theirs) {
            if mine < theirs {
                lacking_here.push((writer, mine));
            } else {
                lacking_there.push((writer, theirs));
            }
        }
        // The last part gets an answer even if nothing is missing. The peer then knows that it has everything.
        self.queue_repairs(cx, from, &lacking_there, theirs.is_last());
        if requests && !lacking_here.is_empty() {
            cx.send(from, Channel::Stream, Cause::Digest, Body::IWant { eager: false, after: lacking_here });
        }
    }

    /// The writers whose versions differ, ascending, with this node's version and the peer's.
    pub(super) fn compare_versions(&self, theirs: &Digest) -> Vec<(NodeId, u64, u64)> {
        let mine = self.store.state();
        let first = NodeId(theirs.first);
        let end = NodeId(theirs.end);
        if let Some(state) = theirs.versions.began_as(mine) {
            // Versions can differ only where the two nodes don't share a log.
            let changed = mine.unshared_logs(state, first, end).chain(state.unshared_logs(mine, first, end));
            let mut writers: Vec<NodeId> = changed.map(|(writer, _)| *writer).collect();
            // Both halves are sorted, and the stable sort only merges them.
            writers.sort();
            writers.dedup();
            return writers
                .into_iter()
                .map(|writer| (writer, mine.version(writer), state.version(writer)))
                .filter(|(_, mine, theirs)| mine != theirs)
                .collect();
        }
        let mut theirs: Vec<_> = theirs.versions.iter().collect();
        theirs.sort_unstable();
        let mut versions = Vec::new();
        let mut theirs = theirs.into_iter().peekable();
        let only_there =
            |(writer, version)| (version > 0 && mine.version(writer) == 0).then_some((writer, 0, version));
        for (writer, version) in mine.versions().filter(|(writer, _)| (first..end).contains(writer)) {
            while let Some(earlier) = theirs.next_if(|(other, _)| *other < writer) {
                versions.extend(only_there(earlier));
            }
            let their_version =
                theirs.next_if(|(other, _)| *other == writer).map_or(0, |(_, version)| version);
            if version != their_version {
                versions.push((writer, version, their_version));
            }
        }
        versions.extend(theirs.filter_map(only_there));
        versions
    }
}

impl Replication {
    /// Missing writes arrived. With `complete`, this node now has all that the peer has.
    pub(crate) fn handle_delta(&mut self, cx: &mut Context, from: NodeId, complete: bool, entries: &[Entry]) {
        let hash_before = self.replica.store.hash();
        let has_filled_gap = self.apply(cx, from, entries);
        self.replica.record_exchanged(cx, from, entries);
        if has_filled_gap {
            self.replica.send_past_writes_hash(cx, from);
        }
        self.replica.catch_up.last = self.replica.log.end();
        if let Some(cursor) = self.replica.cursors.get_mut(from)
            && self.replica.store.hash() != hash_before
        {
            cursor.repaired_at = Some(cx.now);
        }
        if complete {
            self.replica.catch_up.finish_source(from);
            self.replica.request_next(cx);
            self.end_recovery(cx);
        } else if let Some((_, until)) =
            self.replica.catch_up.source.as_mut().filter(|(source, _)| *source == from)
        {
            *until = cx.now + request_timeout(cx);
        }
        self.strategy.repair_applied(&mut self.replica, cx);
        self.end_recovery_if_arrived(cx);
        self.flush(cx);
    }
}
