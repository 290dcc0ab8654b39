//! A bounded cache of recent writes, for deduplication and for serving GRAFTs.

use std::collections::{BTreeMap, VecDeque};

use rumormill_protocol::Dot;

use super::message::Payload;

/// Cache capacity (Corrosion's `perf.processing_queue_len`).
pub(super) const WRITES_MAX: usize = 20_000;

/// Recently seen writes, evicted in FIFO order.
#[derive(Debug, Default)]
pub(super) struct SeenWrites {
    writes: BTreeMap<Dot, SeenWrite>,
    order: VecDeque<Dot>,
}

#[derive(Debug)]
pub(super) struct SeenWrite {
    pub(super) payload: Payload,
    /// The round to use when we forward the write.
    pub(super) round: u32,
    pub(super) duplicates: u32,
}

impl SeenWrites {
    /// Adds a copy of a write. Returns the number of earlier copies.
    pub(super) fn add(&mut self, payload: &Payload, round: u32) -> u32 {
        if let Some(seen) = self.writes.get_mut(&payload.dot) {
            seen.duplicates += 1;
            return seen.duplicates;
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
