use std::collections::{BTreeMap, VecDeque};

use rumormill_protocol::Dot;

use super::message::Payload;

/// Maximum number of writes that a node remembers (`perf.processing_queue_len` of Corrosion). The oldest are forgotten first.
pub(super) const WRITES_MAX: usize = 20_000;

/// The writes that a node has had.
#[derive(Debug, Default)]
pub(super) struct SeenWrites {
    writes: BTreeMap<Dot, SeenWrite>,
    order: VecDeque<Dot>,
}

#[derive(Debug)]
pub(super) struct SeenWrite {
    pub(super) payload: Payload,
    /// The round of the copies that this node sends.
    pub(super) round: u32,
    /// The number of further copies.
    pub(super) duplicates: u32,
}

impl SeenWrites {
    /// Adds a copy of a write. Returns the number of earlier copies.
    pub(super) fn add(&mut self, payload: &Payload, round: u32) -> u32 {
        if let Some(had) = self.writes.get_mut(&payload.dot) {
            had.duplicates += 1;
            return had.duplicates;
        }
        if self.order.len() >= WRITES_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.writes.remove(&oldest);
        }
        self.order.push_back(payload.dot);
        self.writes.insert(payload.dot, SeenWrite { payload: payload.clone(), round, duplicates: 0 });
        0
    }

    pub(super) fn get(&self, dot: Dot) -> Option<&SeenWrite> {
        self.writes.get(&dot)
    }
}
