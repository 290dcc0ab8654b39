//! Tracks writes that live nodes received and later lost.

use std::collections::{BTreeMap, BTreeSet};

use rumormill_protocol::{Dot, NodeId, Time};
use rumormill_results::{Anomaly, AnomalyKind};

use super::Writes;
use crate::time::micros_between;

#[derive(Debug, Default)]
pub(crate) struct Disappeared {
    /// Every (write, node) pair that was ever lost.
    pairs: BTreeSet<(Dot, NodeId)>,
    /// The pairs whose node is still missing the write.
    missing_pairs: BTreeSet<(Dot, NodeId)>,
    /// Losses where both the writer and the node were healthy, in chronological order.
    healthy_losses: BTreeMap<Dot, Vec<(Time, NodeId)>>,
}

impl Disappeared {
    /// Records a loss. `is_healthy` is set if no fault affects the node or the writer.
    pub(crate) fn record_loss(&mut self, at: Time, node: NodeId, write: Dot, is_healthy: bool) {
        self.missing_pairs.insert((write, node));
        if self.pairs.insert((write, node)) && is_healthy {
            self.healthy_losses.entry(write).or_default().push((at, node));
        }
    }

    /// Records a delivery and returns whether it restores a lost write.
    pub(crate) fn record_return(&mut self, node: NodeId, write: Dot) -> bool {
        self.missing_pairs.remove(&(write, node))
    }

    /// The number of lost (write, node) pairs.
    pub(crate) fn count(&self) -> u64 {
        self.pairs.len() as u64
    }

    /// The number of losses between healthy nodes.
    pub(crate) fn count_of_healthy(&self) -> u64 {
        self.healthy_losses.values().map(Vec::len).sum::<usize>() as u64
    }

    /// The first loss between healthy nodes. If the write is no longer tracked, the anomaly has the time of
    /// the loss and no sequence number.
    pub(crate) fn anomaly(&self, start: Time, writes: &Writes) -> Option<Anomaly> {
        let (write, losses) = self.healthy_losses.iter().min_by_key(|(_, losses)| losses.first())?;
        let (lost_at, first) = losses.first()?;
        let request = writes.request(*write);
        if request.is_none() && !writes.is_forgotten(*write) {
            return None;
        }

        Some(Anomaly {
            kind: AnomalyKind::LostWrite,
            at_us: micros_between(start, request.map_or(*lost_at, |(_, scheduled)| scheduled)),
            node: write.writer.0,
            first_observer: first.0,
            nodes: losses.len() as u64,
            write: request.map(|(number, _)| number),
        })
    }
}
