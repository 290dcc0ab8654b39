//! Finds and fills the gaps in a writer's log, which versions do not show.
//!
//! A backlog skips a write that a later one has replaced. While the writer runs, the later write arrives and
//! closes the gap. If the writer ends first, nodes have different values under the same version.
//! A restarted writer that writes too early has such gaps in its own log.
//!
//! So nodes compare the *closed* writes: those of generations that have ended. One node sends their hash.
//! If the peer's hash differs, both list their closed writes, and send each other those that the list lacks.

use std::time::Duration;

use rumormill_protocol::{Cause, Channel, Dot, Entry, NodeId};

use super::{Reconciliation, Replica, batches::weight};
use crate::{
    node::Context,
    util::{
        limits::{CHUNK_BYTES, COUNTER_BITS, DIGEST_WRITERS},
        writes_hash,
    },
    wire::Body,
};

/// The shortest time between two comparisons that a node begins, unless one has filled a gap.
const COMPARE_INTERVAL: Duration = Duration::from_secs(5);

impl Replica {
    /// Begins a comparison with a peer that has the same member table, if one is due.
    pub(crate) fn compare_past_writes(&mut self, cx: &mut Context, peer: NodeId, state_differs: bool) {
        let may_have_gaps = match self.reconciliation {
            Reconciliation::Log => state_differs,
            // The checksum doesn't cover the writes.
            Reconciliation::Versions => true,
            // Every exchange fills all gaps.
            Reconciliation::FullState => false,
        };
        if may_have_gaps && cx.now >= self.next_gap_check {
            self.next_gap_check = cx.now + COMPARE_INTERVAL;
            self.send_past_writes_hash(cx, peer);
        }
    }

    pub(super) fn send_past_writes_hash(&self, cx: &mut Context, to: NodeId) {
        // A node without closed writes is asked by the peers that have some.
        let hash = self.past_writes_hash(cx);
        if hash != 0 {
            cx.send(to, Channel::Stream, Cause::Digest, Body::PastWritesHash { hash });
        }
    }

    pub(crate) fn handle_past_writes_hash(&self, cx: &mut Context, from: NodeId, theirs: u64) {
        if theirs != self.past_writes_hash(cx) {
            self.send_inventory(cx, from, self.past_writers(cx), false);
        }
    }

    /// A peer lists its closed writes.
    /// It gets about [`CHUNK_BYTES`] of those that it lacks, and compares again if they fill a gap.
    pub(crate) fn handle_inventory(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        answer: bool,
        mut dots: Vec<Dot>,
    ) {
        dots.sort_unstable();
        let by_writer = dots.chunk_by(|previous, next| previous.writer == next.writer);
        let mut entries = Vec::new();
        let mut bytes = 0;
        for entry in by_writer.clone().flat_map(|held| self.lacking_writes(cx, held)) {
            if bytes >= CHUNK_BYTES {
                break;
            }
            bytes += weight(entry);
            entries.push(entry.clone());
        }
        if !entries.is_empty() && !self.is_sending_to(from) {
            entries.sort_unstable_by_key(|entry| entry.dot);
            self.send_counted(cx, from, Cause::Delta, Body::Delta { complete: false, entries }, bytes);
        }
        if !answer {
            self.send_inventory(cx, from, by_writer.map(|held| held[0].writer).collect(), true);
        }
    }

    /// Takes the writes of a run that fill gaps. Returns whether there were any.
    /// They do not enter the log of applied writes, because announcements and backlogs know only versions.
    pub(super) fn fill_gaps(&mut self, cx: &mut Context, run: &[Entry]) -> bool {
        // Full state also repairs the logs of running writers, because a connection can end between two pages of one log.
        let checked = if self.reconciliation == Reconciliation::FullState { run } else { past_part(cx, run) };
        let Some(last) = checked.last() else { return false };
        let added = self.store.fill_gaps(last.dot.writer, run);
        for &dot in &added {
            self.report_applied(cx, dot);
            self.next_gap_check = cx.now;
        }
        !added.is_empty()
    }

    /// The closed writes that are not in a peer's list of one writer. The list ends with the peer's version.
    ///
    /// The writes after this version come first. The others follow from the newest on, because the peer may have
    /// replaced older writes. So each comparison gives at least one of both nodes a new write.
    fn lacking_writes(&self, cx: &Context, held: &[Dot]) -> impl Iterator<Item = &Entry> {
        let last = held[held.len() - 1];
        let closed = past_part(cx, self.store.log(last.writer));
        let (earlier, later) = closed.split_at(closed.partition_point(|entry| entry.dot <= last));
        later.iter().chain(earlier.iter().rev().filter(|entry| held.binary_search(&entry.dot).is_err()))
    }

    /// Lists the closed writes and the versions of these writers. No writer is divided between two messages.
    fn send_inventory(&self, cx: &mut Context, to: NodeId, writers: Vec<NodeId>, answer: bool) {
        let mut lists: Vec<Vec<Dot>> = Vec::new();
        for writer in writers {
            let mut held: Vec<Dot> =
                past_part(cx, self.store.log(writer)).iter().map(|entry| entry.dot).collect();
            held.push(Dot { writer, counter: self.store.version(writer) });
            held.dedup();
            match lists.last_mut() {
                Some(list) if list.len() + held.len() <= DIGEST_WRITERS as usize => list.extend(held),
                _ => lists.push(held),
            }
        }
        for dots in lists {
            cx.send(to, Channel::Stream, Cause::Digest, Body::Inventory { answer, dots });
        }
    }

    fn past_writes_hash(&self, cx: &Context) -> u64 {
        let logs = self.past_writers(cx).into_iter().map(|writer| self.store.log(writer));
        logs.map(|log| writes_hash(past_part(cx, log))).fold(0, u64::wrapping_add)
    }

    /// The writers that can have closed writes, ascending. A writer of shared keys is among them even after its name has expired.
    fn past_writers(&self, cx: &Context) -> Vec<NodeId> {
        let mut writers = cx.members.ended();
        for (writer, log) in self.store.state().changed_logs(NodeId(0), NodeId(u32::MAX)) {
            if !cx.members.is_listed(*writer) && !log.is_empty() {
                writers.push(*writer);
            }
        }
        writers.sort_unstable();
        writers
    }
}

/// The closed writes among some ascending writes of one writer.
fn past_part<'a>(cx: &Context, run: &'a [Entry]) -> &'a [Entry] {
    let Some(first) = run.first() else { return run };
    let writer = cx.members.state(first.dot.writer);
    if !writer.is_member() {
        return run;
    }
    &run[..run.partition_point(|entry| entry.dot.counter >> COUNTER_BITS < u64::from(writer.generation()))]
}
