use std::collections::{BTreeMap, VecDeque};

use rumormill_protocol::{Dot, Entry, NodeId};

use crate::{
    replication::{batches::weight, store::NodeStore},
    util::limits::CHUNK_BYTES,
    wire::Body,
};

/// The bytes of one writer's pushes before the next writer has its turn. A write waits for one round of all writers at each hop.
const TURN_BYTES: usize = 512;

/// The writes that wait for one peer. The backlog holds one counter for each writer, and reads the values
/// from the store when they leave. So it cannot overflow,
/// and a write that is replaced while it waits is never sent.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// The writers in the order in which they are served.
    order: VecDeque<NodeId>,
    pending: BTreeMap<NodeId, Pending>,
    /// The number of writers with [`Reason::Repair`].
    repairs: usize,
    /// Whether the last repair tells the peer that it has everything.
    owes_completion: bool,
}

#[derive(Clone, Copy, Debug)]
struct Pending {
    /// The counter of the first write that the peer lacks.
    first: u64,
    reason: Reason,
}

/// The reason why writes wait for a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// They follow the tree. The peer may lack earlier ones.
    Push,
    /// They go to a random member. If it finds a gap, it has probably missed other rumors too, and sends its digest.
    Rumor,
    /// The peer has all earlier writes, and lacks exactly these.
    Repair,
}

impl Backlog {
    /// The peer lacks this write, and all later ones of its writer.
    pub(super) fn add(&mut self, first: Dot, reason: Reason) {
        let pending = self.pending.entry(first.writer).or_insert_with(|| {
            self.order.push_back(first.writer);
            self.repairs += usize::from(reason == Reason::Repair);
            Pending { first: first.counter, reason }
        });
        pending.first = pending.first.min(first.counter);
        if reason == Reason::Repair && std::mem::replace(&mut pending.reason, reason) != Reason::Repair {
            self.repairs += 1;
        }
    }

    /// The peer has this write, and all earlier ones of its writer.
    pub(super) fn skip(&mut self, last: Dot) {
        if let Some(pending) = self.pending.get_mut(&last.writer) {
            pending.first = pending.first.max(last.counter.saturating_add(1));
        }
    }

    /// Removes the pushed writes of all writers but one. Returns these writers, ascending.
    pub(super) fn take_pushes_except(&mut self, kept: NodeId) -> Vec<NodeId> {
        let mut writers = Vec::new();
        self.pending.retain(|writer, pending| {
            let stays = pending.reason == Reason::Repair || *writer == kept;
            if !stays {
                writers.push(*writer);
            }
            stays
        });
        self.order.retain(|writer| self.pending.contains_key(writer));
        writers
    }

    /// After the present repairs, the peer has all that this node has.
    pub(super) const fn complete(&mut self) {
        self.owes_completion = true;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty() && !self.owes_completion
    }

    /// Whether the peer waits for an answer.
    pub(super) const fn has_repairs(&self) -> bool {
        self.repairs > 0 || self.owes_completion
    }

    /// Takes the next message, and returns it with its approximate length. It has about `bytes_max`. The answer to a digest has
    /// [`CHUNK_BYTES`], so that its receiver sees many old writes together and does not push them on.
    pub(super) fn pop(&mut self, store: &NodeStore, bytes_max: usize) -> Option<(Body, usize)> {
        loop {
            let is_complete = self.owes_completion && self.repairs == 0;
            let reason = if is_complete { Reason::Repair } else { self.front()?.1.reason };
            let mut batch = Batch::default();
            let body = match reason {
                Reason::Push => match self.fill_with_pushes(store, bytes_max, &mut batch) {
                    _ if batch.entries.is_empty() => continue,
                    Some(after) => Body::Run { after, entries: batch.entries },
                    None => Body::Rumors(batch.entries),
                },
                Reason::Rumor => {
                    self.fill(Reason::Rumor, store, bytes_max, &mut batch);
                    if batch.entries.is_empty() {
                        continue;
                    }
                    Body::Rumors(batch.entries)
                }
                Reason::Repair => {
                    let bytes_max = if self.owes_completion { CHUNK_BYTES } else { bytes_max };
                    self.fill(Reason::Repair, store, bytes_max, &mut batch);
                    let complete = self.repairs == 0 && std::mem::take(&mut self.owes_completion);
                    if batch.entries.is_empty() && !complete {
                        continue;
                    }
                    Body::Delta { complete, entries: batch.entries }
                }
            };
            return Some((body, batch.bytes));
        }
    }

    /// Takes the writes of the first writers, while they wait for this reason.
    fn fill(&mut self, reason: Reason, store: &NodeStore, bytes_max: usize, batch: &mut Batch) {
        while batch.bytes < bytes_max && self.front_has(reason) {
            self.take_front(store, bytes_max, batch);
        }
    }

    /// Takes writes without gaps.
    /// If the first writer has gaps, takes only its writes, and returns the counter of the write before them.
    fn fill_with_pushes(&mut self, store: &NodeStore, bytes_max: usize, batch: &mut Batch) -> Option<u64> {
        while batch.bytes < bytes_max
            && let Some((writer, Pending { first, reason: Reason::Push })) = self.front()
        {
            let [mut earlier, run] = store.state().view(writer).split_at(first);
            let after = earlier.next_back().map_or(0, |entry| entry.dot.counter);
            if run.zip(1..).all(|(entry, number)| entry.dot.counter - after == number) {
                self.take_front(store, bytes_max.min(batch.bytes + TURN_BYTES), batch);
            } else if batch.entries.is_empty() {
                // The writes that replace those in the gaps belong in the same message.
                // Only a long backlog is divided, because probes would wait behind it.
                self.take_front(store, (2 * bytes_max).min(CHUNK_BYTES), batch);
                return Some(after);
            } else {
                break;
            }
        }
        None
    }

    /// Moves writes of the first writer into a batch, until this has `bytes_max`. The rest waits behind all other writers.
    fn take_front(&mut self, store: &NodeStore, bytes_max: usize, batch: &mut Batch) {
        let Some(writer) = self.order.pop_front() else { return };
        let Some(pending) = self.pending.remove(&writer) else { return };
        self.repairs -= usize::from(pending.reason == Reason::Repair);
        let [_, waiting] = store.state().view(writer).split_at(pending.first);
        for entry in waiting {
            if batch.bytes >= bytes_max {
                return self.add(entry.dot, pending.reason);
            }
            batch.bytes += weight(entry);
            batch.entries.push(entry.clone());
        }
    }

    fn front(&self) -> Option<(NodeId, Pending)> {
        let writer = *self.order.front()?;
        Some((writer, *self.pending.get(&writer)?))
    }

    fn front_has(&self, reason: Reason) -> bool {
        self.front().is_some_and(|(_, pending)| pending.reason == reason)
    }
}

/// The writes of one message.
#[derive(Default)]
struct Batch {
    entries: Vec<Entry>,
    bytes: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(store: &mut NodeStore, writer: u32, key: &str) -> Entry {
        store.write(NodeId(writer), 0, key.into(), [0; 1_000].into()).expect("there is room")
    }

    fn messages(backlog: &mut Backlog, store: &NodeStore, push_bytes: usize) -> Vec<Body> {
        std::iter::from_fn(|| backlog.pop(store, push_bytes)).map(|(body, _)| body).collect()
    }

    #[test]
    fn a_replaced_write_is_not_sent_and_the_message_names_the_write_before_the_gap() {
        let mut store = NodeStore::default();
        let mut backlog = Backlog::default();
        write(&mut store, 1, "old");
        let replaced = write(&mut store, 1, "hot");
        let last = write(&mut store, 1, "hot");
        let other = write(&mut store, 2, "key");
        for entry in [&other, &replaced, &last] {
            backlog.add(entry.dot, Reason::Push);
        }
        let expected = [Body::Rumors(vec![other]), Body::Run { after: 1, entries: vec![last] }];
        assert_eq!(messages(&mut backlog, &store, 10_000), expected);
    }

    #[test]
    fn a_busy_writer_does_not_hold_back_others() {
        let mut store = NodeStore::default();
        let mut backlog = Backlog::default();
        let written = [(1, "a"), (1, "b"), (2, "a")].map(|(writer, key)| write(&mut store, writer, key));
        for entry in &written {
            backlog.add(entry.dot, Reason::Push);
        }
        let expected = [0, 2, 1].map(|index| Body::Rumors(vec![written[index].clone()]));
        assert_eq!(messages(&mut backlog, &store, 1), expected);
    }

    #[test]
    fn a_repair_ends_with_its_completion_even_if_the_peer_has_everything_by_then() {
        let mut store = NodeStore::default();
        let mut backlog = Backlog::default();
        let entry = write(&mut store, 1, "key");
        backlog.add(entry.dot, Reason::Repair);
        backlog.complete();
        backlog.skip(entry.dot);
        assert_eq!(messages(&mut backlog, &store, 1), [Body::Delta { complete: true, entries: Vec::new() }]);
        assert!(backlog.is_empty());
    }
}
