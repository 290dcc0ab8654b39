//! The per-peer queue of unsent writes.

use std::{collections::VecDeque, sync::Arc};

use rumormill_protocol::{Dot, Entry, NodeId};
use rustc_hash::FxHashMap;

use crate::{
    store::{ENTRY_OVERHEAD_BYTES, EntryList, NodeStore, WriterLog, approximate_bytes},
    util::limits::CHUNK_BYTES,
    wire::Body,
};

/// Round-robin quantum per writer. At each hop, a write may have to wait for every other writer's turn.
const TURN_BYTES: usize = 512;

/// Maximum capacity retained by an empty queue, so that a burst doesn't pin memory.
const RETAINED_CAPACITY: usize = 7;

/// Writes queued for one peer.
///
/// Stores just one counter per writer and reads the values from the store at send time. It therefore can't
/// overflow, and never sends a write that was superseded while queued.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// The writers in the order in which they are served.
    order: VecDeque<NodeId>,
    pending: FxHashMap<NodeId, Pending>,
    /// The number of writers with [`QueueReason::Repair`].
    repairs: usize,
    /// Whether we still have to tell the peer that it has caught up.
    completion_pending: bool,
}

#[derive(Clone, Copy, Debug)]
struct Pending {
    /// Counter of the first write that the peer is missing.
    first: u64,
    reason: QueueReason,
}

/// Why writes were queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueueReason {
    /// An eager push along the broadcast tree. The peer may be missing earlier writes.
    Push,
    /// A push to a random member. If it finds a gap, it has probably missed other rumors too and sends a
    /// digest.
    Rumor,
    /// The peer is known to have all earlier writes.
    Repair,
}

impl Backlog {
    /// Queues `first` and all later writes by the same writer.
    #[inline]
    pub(super) fn add(&mut self, first: Dot, reason: QueueReason) {
        let pending = self.pending.entry(first.writer).or_insert_with(|| {
            self.order.push_back(first.writer);
            self.repairs += usize::from(reason == QueueReason::Repair);
            Pending { first: first.counter, reason }
        });
        pending.first = pending.first.min(first.counter);
        if reason == QueueReason::Repair
            && std::mem::replace(&mut pending.reason, reason) != QueueReason::Repair
        {
            self.repairs += 1;
        }
    }

    /// Dequeues `last` and all earlier writes by the same writer.
    pub(super) fn skip(&mut self, last: Dot) {
        if let Some(pending) = self.pending.get_mut(&last.writer) {
            pending.first = pending.first.max(last.counter.saturating_add(1));
        }
    }

    /// Dequeues the pushes of every writer but `kept`, and returns those writers in order.
    pub(super) fn take_pushes_except(&mut self, kept: NodeId) -> Vec<NodeId> {
        let mut writers = Vec::new();
        self.pending.retain(|writer, pending| {
            let stays = pending.reason == QueueReason::Repair || *writer == kept;
            if !stays {
                writers.push(*writer);
            }
            stays
        });

        self.order.retain(|writer| self.pending.contains_key(writer));
        writers.sort_unstable();
        writers
    }

    /// Arranges to tell the peer that it has caught up once the queued repairs are sent.
    pub(super) const fn queue_completion(&mut self) {
        self.completion_pending = true;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty() && !self.completion_pending
    }

    /// Whether a repair or its completion is pending.
    pub(super) const fn has_repairs(&self) -> bool {
        self.repairs > 0 || self.completion_pending
    }

    /// Returns the next message, filled to about `bytes_max`, along with its approximate size.
    ///
    /// Responses to a digest use [`CHUNK_BYTES`] instead, so that the receiver recognizes a bulk transfer of
    /// old writes and doesn't push them onward.
    pub(super) fn pop(&mut self, store: &NodeStore, bytes_max: usize) -> Option<(Body, usize)> {
        // A writer may have nothing left to send, for example after `skip`. The batch is then empty, but that writer
        // has left the queue, so trying again makes progress.
        loop {
            // The completion only waits for repairs. It overtakes any pushes, in an empty `Delta` if necessary.
            let is_complete = self.completion_pending && self.repairs == 0;
            let reason = if is_complete { QueueReason::Repair } else { self.front()?.1.reason };
            let mut batch = Batch::default();

            let body = match reason {
                QueueReason::Push => match self.fill_with_pushes(store, bytes_max, &mut batch) {
                    _ if batch.entries.is_empty() => continue,
                    // `after` lets the receiver tell superseded counters from writes that it has missed.
                    Some(after) => Body::SparseWrites { after, entries: batch.entries },
                    None => Body::Rumors(batch.entries),
                },
                QueueReason::Rumor => {
                    self.fill(QueueReason::Rumor, store, bytes_max, &mut batch);
                    if batch.entries.is_empty() {
                        continue;
                    }
                    Body::Rumors(batch.entries)
                }
                QueueReason::Repair => {
                    let bytes_max = if self.completion_pending { CHUNK_BYTES } else { bytes_max };
                    self.fill(QueueReason::Repair, store, bytes_max, &mut batch);
                    // `fill` requeues what didn't fit, so only the message with the last repair is marked complete.
                    let complete = self.repairs == 0 && std::mem::take(&mut self.completion_pending);
                    if batch.entries.is_empty() && !complete {
                        continue;
                    }
                    Body::Delta { complete, entries: batch.entries }
                }
            };

            if self.order.is_empty() {
                self.order.shrink_to(RETAINED_CAPACITY);
                self.pending.shrink_to(RETAINED_CAPACITY);
            }
            return Some((body, batch.bytes));
        }
    }

    /// Fills `batch` from the front of the queue, for as long as the entries have this `reason`.
    fn fill(&mut self, reason: QueueReason, store: &NodeStore, bytes_max: usize, batch: &mut Batch) {
        // A transfer of the whole state makes no copies.
        if !self.completion_pending {
            batch.entries.reserve(self.order.len().min(bytes_max / ENTRY_OVERHEAD_BYTES));
        }
        while batch.bytes < bytes_max && self.front_has(reason) {
            self.take_front(store, bytes_max, batch);
        }
    }

    /// Fills `batch` with pushes that have consecutive counters. If the first writer's log has gaps, takes
    /// only its writes and returns the counter that precedes them.
    fn fill_with_pushes(&mut self, store: &NodeStore, bytes_max: usize, batch: &mut Batch) -> Option<u64> {
        while batch.bytes < bytes_max
            && let Some((writer, Pending { first, reason: QueueReason::Push })) = self.front()
        {
            let [mut earlier, writer_entries] = store.state().view(writer).split_at(first);
            let after = earlier.next_back().map_or(0, |entry| entry.dot.counter);

            if writer_entries.zip(1..).all(|(entry, number)| entry.dot.counter - after == number) {
                self.take_front(store, bytes_max.min(batch.bytes + TURN_BYTES), batch);
            } else if batch.entries.is_empty() {
                // Try to keep the superseding writes in the same message as the gaps they left, but split a
                // long backlog so that it doesn't delay probes.
                self.take_front(store, (2 * bytes_max).min(CHUNK_BYTES), batch);
                return Some(after);
            } else {
                break;
            }
        }
        None
    }

    /// Moves the first writer's writes into `batch` until it reaches `bytes_max`, and requeues the rest.
    fn take_front(&mut self, store: &NodeStore, bytes_max: usize, batch: &mut Batch) {
        let Some(writer) = self.order.pop_front() else { return };
        let Some(pending) = self.pending.remove(&writer) else { return };
        self.repairs -= usize::from(pending.reason == QueueReason::Repair);

        let first = Dot { writer, counter: pending.first };
        // Pushes take short turns, so a writer may follow itself.
        let left_out = if pending.reason != QueueReason::Push
            && let Some(log) = store.log_to_share(first)
        {
            batch.refer_to(log, first, bytes_max)
        } else {
            batch.copy(store.state().writes_from(first), bytes_max)
        };
        if let Some(entry) = left_out {
            self.add(entry.dot, pending.reason);
        }
    }

    fn front(&self) -> Option<(NodeId, Pending)> {
        let writer = *self.order.front()?;
        Some((writer, *self.pending.get(&writer)?))
    }

    fn front_has(&self, reason: QueueReason) -> bool {
        self.front().is_some_and(|(_, pending)| pending.reason == reason)
    }
}

/// The writes of one message.
#[derive(Default)]
struct Batch {
    entries: EntryList,
    bytes: usize,
}

impl Batch {
    /// Adds writes until the batch reaches `bytes_max`, and returns the first that is left out.
    #[inline]
    fn copy<'a>(&mut self, entries: impl Iterator<Item = &'a Entry>, bytes_max: usize) -> Option<&'a Entry> {
        for entry in entries {
            if self.bytes >= bytes_max {
                return Some(entry);
            }
            self.bytes += approximate_bytes(entry);
            self.entries.push(entry);
        }
        None
    }

    /// Like [`copy`](Self::copy), for the writes of a log from `first` on.
    fn refer_to<'a>(&mut self, log: &'a Arc<WriterLog>, first: Dot, bytes_max: usize) -> Option<&'a Entry> {
        let whole_bytes = self.bytes + log.transfer().approximate_bytes;
        if first.counter <= 1 && whole_bytes <= bytes_max {
            self.bytes = whole_bytes;
            self.entries.push_part(log, 0..log.len());
            return None;
        }

        let entries = log.make_contiguous();
        let start = entries.partition_point(|entry| entry.dot < first);
        let mut end = start;
        while end < log.len() && self.bytes < bytes_max {
            self.bytes += approximate_bytes(&entries[end]);
            end += 1;
        }
        self.entries.push_part(log, start..end);
        entries.get(end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(store: &mut NodeStore, writer: u32, key: &str) -> Entry {
        store.write(NodeId(writer), 0, key.into(), [0; 1_000].into()).expect("within the limits")
    }

    fn messages(backlog: &mut Backlog, store: &NodeStore, push_bytes: usize) -> Vec<Body> {
        std::iter::from_fn(|| backlog.pop(store, push_bytes)).map(|(body, _)| body).collect()
    }

    #[test]
    fn sparse_writes_skip_superseded_counters() {
        let mut store = NodeStore::default();
        let mut backlog = Backlog::default();
        write(&mut store, 1, "old");
        let replaced = write(&mut store, 1, "hot");
        let last = write(&mut store, 1, "hot");
        let other = write(&mut store, 2, "key");
        for entry in [&other, &replaced, &last] {
            backlog.add(entry.dot, QueueReason::Push);
        }

        let expected =
            [Body::Rumors(vec![other].into()), Body::SparseWrites { after: 1, entries: vec![last].into() }];
        assert_eq!(messages(&mut backlog, &store, 10_000), expected);
    }

    #[test]
    fn a_busy_writer_does_not_hold_back_others() {
        let mut store = NodeStore::default();
        let mut backlog = Backlog::default();
        let written = [(1, "a"), (1, "b"), (2, "a")].map(|(writer, key)| write(&mut store, writer, key));
        for entry in &written {
            backlog.add(entry.dot, QueueReason::Push);
        }
        let expected = [0, 2, 1].map(|index| Body::Rumors(vec![written[index].clone()].into()));
        assert_eq!(messages(&mut backlog, &store, 1), expected);
    }

    #[test]
    fn empty_repair_still_sends_completion() {
        let mut store = NodeStore::default();
        let mut backlog = Backlog::default();
        let entry = write(&mut store, 1, "key");
        backlog.add(entry.dot, QueueReason::Repair);
        backlog.queue_completion();
        backlog.skip(entry.dot);
        assert_eq!(
            messages(&mut backlog, &store, 1),
            [Body::Delta { complete: true, entries: Vec::new().into() }]
        );
        assert!(backlog.is_empty());
    }
}
