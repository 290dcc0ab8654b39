//! Counts the hops of each write's slowest delivery.

use rumormill_protocol::{NodeId, Time};

use crate::truth::WriteCoverage;

/// Traces a delivery back to the writer. Returns `None` if any hop is unknown.
pub(super) fn count_hops(reach: &WriteCoverage<'_>, mut node: NodeId, mut at: Time) -> Option<u32> {
    for hops in 0..=reach.count_arrivals() as u32 {
        if node == reach.dot.writer {
            return Some(hops);
        }

        let arrival = reach.arrival(node, at)?;
        node = arrival.sender?;
        at = arrival.at;
    }
    None
}

/// The mean hop count over writes.
#[derive(Clone, Debug, Default)]
pub(super) struct MeanHops {
    writes: u64,
    hops: u64,
}

impl MeanHops {
    pub(super) fn add(&mut self, hops: u32) {
        self.writes += 1;
        self.hops += u64::from(hops);
    }

    /// `None` without writes.
    pub(super) fn get(&self) -> Option<f64> {
        (self.writes > 0).then(|| self.hops as f64 / self.writes as f64)
    }
}
