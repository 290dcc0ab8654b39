//! Repairs gaps in a writer's log, which version vectors can't reveal.
//!
//! Send queues skip superseded writes. That is harmless while the writer is running, because the superseding
//! write eventually arrives. If the writer stops first, however, nodes can end up with different values at
//! the same version. A restarted node that writes before it has recovered has such gaps in its own log.
//!
//! Nodes therefore compare the writes of ended generations, made before the writer failed, left or restarted.
//! A restarted writer keeps overwriting those, so two nodes rarely have exactly the same, and the cost of a
//! comparison has to follow their difference. One node sends a *sketch*: a few [coded symbols](crate::riblt). If
//! the other can't decode the difference, it replies with a longer sketch. Once that would cost more than a list
//! of all the writes, they exchange such *inventories* instead.

mod schedule;
mod sketch;

use rumormill_protocol::{Channel, Dot, Entry, MessageCategory, NodeId};

use self::{schedule::Schedule, sketch::sketch};
use super::{Reconciliation, Replica};
use crate::{
    context::Context,
    riblt::{self, CodedSymbol},
    store::approximate_bytes,
    util::{
        dot_hash,
        limits::{CHUNK_BYTES, COUNTER_BITS, MAX_DIGEST_ENTRIES},
        write_hash,
    },
    wire::{Body, Reconcile},
};

/// How many times as long the reply to an undecodable sketch is.
const SKETCH_GROWTH: usize = 4;

/// A coded symbol is about as long as this many writes in both inventories.
const WRITES_PER_SYMBOL: usize = 2;

/// When we start the next comparison, and with how long a sketch.
#[derive(Debug, Default)]
pub(super) struct GapChecks {
    schedule: Schedule,
    /// The number of writes in the last difference that we decoded.
    difference: usize,
}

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
        let departures = (cx.members.generations_hash(), cx.members.count());
        if may_have_gaps && self.gap_checks.schedule.try_start(cx.now, departures, self.store.hash()) {
            self.start_gap_check(cx, peer);
        }
    }

    pub(super) fn start_gap_check(&self, cx: &mut Context, to: NodeId) {
        // If we have no writes from ended generations, peers that do will start the comparison.
        let dots = self.ended_dots(cx);
        if !dots.is_empty() {
            // Small differences take up to two symbols per write.
            let length = (2 * self.gap_checks.difference + 1).min(Reconcile::MAX_ITEMS);
            cx.send(to, Channel::Stream, MessageCategory::Digest, Body::GapSketch(sketch(&dots, length)));
        }
    }

    /// Sends the writes that only we have and requests those that only the peer has, if its sketch reveals them.
    pub(crate) fn handle_gap_sketch(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        mut symbols: Vec<CodedSymbol>,
    ) {
        let dots = self.ended_dots(cx);
        let length = symbols.len();
        let longer = (SKETCH_GROWTH * length).min(dots.len() / WRITES_PER_SYMBOL).min(Reconcile::MAX_ITEMS);
        symbols.iter_mut().zip(sketch(&dots, length)).for_each(|(theirs, mine)| *theirs ^= mine);

        if let Some(mut difference) = riblt::decode(symbols) {
            self.gap_checks.difference = difference.len();
            if difference.is_empty() {
                return;
            }

            difference.sort_unstable();
            let mine: Vec<u64> = dots
                .into_iter()
                .map(dot_hash)
                .filter(|item| difference.binary_search(item).is_ok())
                .collect();
            difference.retain(|item| !mine.contains(item));

            self.handle_gap_request(cx, from, mine);
            if !difference.is_empty() {
                cx.send(from, Channel::Stream, MessageCategory::Digest, Body::GapRequest(difference));
            }
        } else if longer > length {
            cx.send(from, Channel::Stream, MessageCategory::Digest, Body::GapSketch(sketch(&dots, longer)));
        } else {
            self.send_inventory(cx, from, self.writers_with_ended_generations(cx), false);
        }
    }

    /// Sends the writes of ended generations that have these hashes.
    pub(crate) fn handle_gap_request(&mut self, cx: &mut Context, from: NodeId, mut items: Vec<u64>) {
        if items.is_empty() {
            return;
        }

        items.sort_unstable();
        let is_wanted = |entry: &&Entry| items.binary_search(&write_hash(entry)).is_ok();
        let entries: Vec<Entry> = self.ended_writes(cx).filter(is_wanted).cloned().collect();
        if entries.iter().map(approximate_bytes).sum::<usize>() <= CHUNK_BYTES {
            self.send_ended_writes(cx, from, entries);
        } else {
            // Only the peer's versions tell us which of the writes have to go first.
            let mut writers: Vec<NodeId> = entries.iter().map(|entry| entry.dot.writer).collect();
            writers.dedup();
            self.send_inventory(cx, from, writers, false);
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

        self.send_ended_writes(cx, from, entries);
        if !is_reply {
            self.send_inventory(cx, from, by_writer.map(|held| held[0].writer).collect(), true);
        }
    }

    fn send_ended_writes(&mut self, cx: &mut Context, to: NodeId, mut entries: Vec<Entry>) {
        if entries.is_empty() || self.is_sending_to(to) {
            return;
        }

        entries.sort_unstable_by_key(|entry| entry.dot);
        let bytes = entries.iter().map(approximate_bytes).sum();
        let body = Body::Delta { complete: false, entries: entries.into() };
        self.send_and_charge_window(cx, to, MessageCategory::Delta, body, bytes);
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
            self.gap_checks.schedule.record_gap();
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
        let ended = ended_generation_writes(cx, self.store.contiguous_log(last.writer));
        let (earlier, later) = ended.split_at(ended.partition_point(|entry| entry.dot <= last));
        later.iter().chain(earlier.iter().rev().filter(|entry| held.binary_search(&entry.dot).is_err()))
    }

    /// Sends the dots of ended generations and our version for each of `writers`, keeping each writer's dots
    /// in one message.
    fn send_inventory(&self, cx: &mut Context, to: NodeId, writers: Vec<NodeId>, is_reply: bool) {
        let mut lists: Vec<Vec<Dot>> = Vec::new();
        for writer in writers {
            let mut held: Vec<Dot> = ended_generation_writes(cx, self.store.contiguous_log(writer))
                .iter()
                .map(|entry| entry.dot)
                .collect();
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

    /// Returns the dots of all writes of ended generations, sorted.
    fn ended_dots(&self, cx: &Context) -> Vec<Dot> {
        let mut dots = Vec::new();
        for writer in self.writers_with_ended_generations(cx) {
            dots.extend(self.ended_writes_of(cx, writer).map(|entry| entry.dot));
        }
        dots
    }

    /// Returns all writes of ended generations, sorted by dot.
    fn ended_writes(&self, cx: &Context) -> impl Iterator<Item = &Entry> {
        let writers = self.writers_with_ended_generations(cx);
        writers.into_iter().flat_map(|writer| self.ended_writes_of(cx, writer))
    }

    /// Returns one writer's writes of ended generations, without copying its log.
    fn ended_writes_of(&self, cx: &Context, writer: NodeId) -> impl Iterator<Item = &Entry> {
        let end = first_live_counter(cx, writer);
        let view = self.store.state().view(writer);
        view.iter().take_while(move |entry| end.is_none_or(|end| entry.dot.counter < end))
    }

    /// Returns the writers that may have writes from ended generations, sorted. Includes writers of shared
    /// keys that have since been reaped from the member table.
    fn writers_with_ended_generations(&self, cx: &Context) -> Vec<NodeId> {
        let mut writers = cx.members.departed_or_restarted();
        let unchecked = self.store.state().changed_writers_from(cx.members.listed_below());
        let reaped = unchecked.filter(|writer| !cx.members.contains(*writer));
        writers.extend(reaped.filter(|writer| self.store.version(*writer) > 0));
        writers.sort_unstable();
        writers
    }
}

/// Returns the prefix of one writer's sorted `entries` that belongs to ended generations.
fn ended_generation_writes<'a>(cx: &Context, entries: &'a [Entry]) -> &'a [Entry] {
    let Some(first) = entries.first() else { return entries };
    let Some(end) = first_live_counter(cx, first.dot.writer) else { return entries };
    &entries[..entries.partition_point(|entry| entry.dot.counter < end)]
}

/// The lowest counter of a writer's current generation, unless that has ended too.
fn first_live_counter(cx: &Context, writer: NodeId) -> Option<u64> {
    let state = cx.members.state(writer);
    state.is_member().then(|| u64::from(state.generation()) << COUNTER_BITS)
}
