//! Repairs gaps in a writer's log, which version vectors can't reveal.
//!
//! Send queues skip superseded writes. That is harmless while the writer is running, because the superseding
//! write eventually arrives. If the writer stops first, however, nodes can end up with different values at
//! the same version. A restarted node that writes before it has recovered has such gaps in its own log.
//!
//! Nodes therefore compare the writes of ended generations, made before the writer failed, left or restarted.
//! One node sends their hash. On a mismatch, both exchange inventories and then the writes that are missing.

use std::time::Duration;

use rumormill_protocol::{Channel, Dot, Entry, MessageCategory, NodeId};

use super::{Reconciliation, Replica, batches::approximate_bytes};
use crate::{
    node::Context,
    util::{
        limits::{CHUNK_BYTES, COUNTER_BITS, MAX_DIGEST_ENTRIES},
        writes_hash,
    },
    wire::Body,
};

/// Minimum interval between comparisons that we initiate, unless the last one filled a gap.
const COMPARE_INTERVAL: Duration = Duration::from_secs(5);

impl Replica {
    /// Starts a comparison if one is due. The peer's member table must match ours.
    pub(crate) fn compare_ended_generations(&mut self, cx: &mut Context, peer: NodeId, state_differs: bool) {
        let may_have_gaps = match self.reconciliation {
            Reconciliation::Log => state_differs,
            // In this mode the state checksum omits the store, so `state_differs` can't reveal a gap.
            Reconciliation::Versions => true,
            // Every exchange fills all gaps.
            Reconciliation::FullState => false,
        };
        if may_have_gaps && cx.now >= self.next_gap_check {
            self.next_gap_check = cx.now + COMPARE_INTERVAL;
            self.send_ended_generations_hash(cx, peer);
        }
    }

    pub(super) fn send_ended_generations_hash(&self, cx: &mut Context, to: NodeId) {
        // If we have no writes from ended generations, peers that do will start the comparison.
        let hash = self.ended_generations_hash(cx);
        if hash != 0 {
            cx.send(to, Channel::Stream, MessageCategory::Digest, Body::EndedGenerationsHash { hash });
        }
    }

    pub(crate) fn handle_ended_generations_hash(&self, cx: &mut Context, from: NodeId, theirs: u64) {
        if theirs != self.ended_generations_hash(cx) {
            self.send_inventory(cx, from, self.writers_with_ended_generations(cx), false);
        }
    }

    /// Replies to a peer's inventory with up to about [`CHUNK_BYTES`] of the writes it is missing. If
    /// they fill a gap, the peer starts another comparison.
    pub(crate) fn handle_inventory(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        is_reply: bool,
        mut dots: Vec<Dot>,
    ) {
        dots.sort_unstable();
        let by_writer = dots.chunk_by(|previous, next| previous.writer == next.writer);

        let mut entries = Vec::new();
        let mut bytes = 0;
        for entry in by_writer.clone().flat_map(|held| self.missing_writes(cx, held)) {
            if bytes >= CHUNK_BYTES {
                break;
            }
            bytes += approximate_bytes(entry);
            entries.push(entry.clone());
        }

        if !entries.is_empty() && !self.is_sending_to(from) {
            entries.sort_unstable_by_key(|entry| entry.dot);
            self.send_and_charge_window(
                cx,
                from,
                MessageCategory::Delta,
                Body::Delta { complete: false, entries },
                bytes,
            );
        }

        if !is_reply {
            self.send_inventory(cx, from, by_writer.map(|held| held[0].writer).collect(), true);
        }
    }

    /// Stores those of one writer's sorted `entries` that fill gaps, and returns whether there were any. They
    /// aren't queued for forwarding, because announcements and send queues only track each writer's version,
    /// which filling a gap doesn't change.
    pub(super) fn fill_gaps(&mut self, cx: &mut Context, entries: &[Entry]) -> bool {
        // Full-state sync also repairs live writers' logs, since a connection can close partway through one.
        let checked = if self.reconciliation == Reconciliation::FullState {
            entries
        } else {
            ended_generation_writes(cx, entries)
        };
        let Some(last) = checked.last() else { return false };

        let added = self.store.fill_gaps(last.dot.writer, entries);
        for &dot in &added {
            self.report_applied(cx, dot);
            self.next_gap_check = cx.now;
        }
        !added.is_empty()
    }

    /// Returns the writes of ended generations that are absent from `held`, a peer's inventory for one
    /// writer. The last dot in `held` is the peer's version of that writer.
    ///
    /// Writes above that version come first. The rest follow newest first, because the peer may have
    /// superseded the older ones. This order guarantees that each comparison makes progress on at least one
    /// side.
    fn missing_writes(&self, cx: &Context, held: &[Dot]) -> impl Iterator<Item = &Entry> {
        let last = held[held.len() - 1];
        let ended = ended_generation_writes(cx, self.store.log(last.writer));
        let (earlier, later) = ended.split_at(ended.partition_point(|entry| entry.dot <= last));
        later.iter().chain(earlier.iter().rev().filter(|entry| held.binary_search(&entry.dot).is_err()))
    }

    /// Sends the dots of ended generations and our version for each of `writers`, keeping each writer's dots
    /// in one message.
    fn send_inventory(&self, cx: &mut Context, to: NodeId, writers: Vec<NodeId>, is_reply: bool) {
        let mut lists: Vec<Vec<Dot>> = Vec::new();
        for writer in writers {
            let mut held: Vec<Dot> =
                ended_generation_writes(cx, self.store.log(writer)).iter().map(|entry| entry.dot).collect();
            held.push(Dot { writer, counter: self.store.version(writer) });
            held.dedup();

            match lists.last_mut() {
                Some(list) if list.len() + held.len() <= MAX_DIGEST_ENTRIES as usize => list.extend(held),
                _ => lists.push(held),
            }
        }

        for dots in lists {
            cx.send(to, Channel::Stream, MessageCategory::Digest, Body::Inventory { is_reply, dots });
        }
    }

    fn ended_generations_hash(&self, cx: &Context) -> u64 {
        let logs = self.writers_with_ended_generations(cx).into_iter().map(|writer| self.store.log(writer));
        logs.map(|log| writes_hash(ended_generation_writes(cx, log))).fold(0, u64::wrapping_add)
    }

    /// Returns the writers that may have writes from ended generations, sorted. Includes writers of shared
    /// keys that have since been reaped from the member table.
    fn writers_with_ended_generations(&self, cx: &Context) -> Vec<NodeId> {
        let mut writers = cx.members.departed_or_restarted();
        for (writer, log) in self.store.state().all_changed_logs() {
            if !cx.members.contains(writer) && !log.is_empty() {
                writers.push(writer);
            }
        }
        writers.sort_unstable();
        writers
    }
}

/// Returns the prefix of one writer's sorted `entries` that belongs to ended generations.
fn ended_generation_writes<'a>(cx: &Context, entries: &'a [Entry]) -> &'a [Entry] {
    let Some(first) = entries.first() else { return entries };
    let writer = cx.members.state(first.dot.writer);
    if !writer.is_member() {
        return entries;
    }
    &entries[..entries
        .partition_point(|entry| entry.dot.counter >> COUNTER_BITS < u64::from(writer.generation()))]
}
