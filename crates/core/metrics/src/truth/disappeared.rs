use std::collections::{BTreeMap, BTreeSet};

use rumormill_protocol::{Dot, NodeId, Time};

use super::Writes;
use crate::{Anomaly, AnomalyKind, time::micros_between};

/// Writes that live nodes had, and do not have any more.
#[derive(Debug, Default)]
pub(crate) struct Disappeared {
    /// All pairs of a write and a node that lost it.
    pairs: BTreeSet<(Dot, NodeId)>,
    /// The pairs whose node still lacks the write.
    missing_pairs: BTreeSet<(Dot, NodeId)>,
    /// By write of a healthy node, the healthy nodes that lost it, in the order of time.
    healthy_losses: BTreeMap<Dot, Vec<(Time, NodeId)>>,
}

impl Disappeared {
    /// A node lost a write. `is_healthy` tells whether no fault hits the node and the writer.
    pub(crate) fn record_loss(&mut self, at: Time, node: NodeId, write: Dot, is_healthy: bool) {
        self.missing_pairs.insert((write, node));
        if self.pairs.insert((write, node)) && is_healthy {
            self.healthy_losses.entry(write).or_default().push((at, node));
        }
    }

    /// A node has a write. Returns whether it had lost the write before.
    pub(crate) fn record_return(&mut self, node: NodeId, write: Dot) -> bool {
        self.missing_pairs.remove(&(write, node))
    }

    /// The number of pairs of a write and a node that lost it.
    pub(crate) fn count(&self) -> u64 {
        self.pairs.len() as u64
    }

    /// The part of [`count`](Self::count) in which no fault hits the node and the writer.
    pub(crate) fn count_of_healthy(&self) -> u64 {
        self.healthy_losses.values().map(Vec::len).sum::<usize>() as u64
    }

    /// The first write of a healthy node that disappeared at healthy nodes.
    /// A forgotten write has the time of its loss, and no number.
    pub(crate) fn anomaly(&self, start: Time, writes: &Writes) -> Option<Anomaly> {
        let (write, losses) = self.healthy_losses.iter().min_by_key(|(_, losses)| losses.first())?;
        let (lost_at, first) = losses.first()?;
        let request = writes.request(*write);
        if request.is_none() && !writes.is_forgotten(*write) {
            return None;
        }
        Some(Anomaly {
            kind: AnomalyKind::LostWrite,
            at_us: micros_between(start, request.map_or(*lost_at, |(_, intended)| intended)),
            node: write.writer.0,
            first: first.0,
            nodes: losses.len() as u64,
            write: request.map(|(number, _)| number),
        })
    }
}
