use std::collections::{BTreeMap, BTreeSet};

use rumormill_metrics::{Concern, ConcernKind};
use rumormill_protocol::{Dot, NodeId, Time};

use super::concerns::since;

/// Writes that live nodes had, and do not have any more.
#[derive(Debug, Default)]
pub(super) struct Disappeared {
    /// All pairs of a write and a node that lost it.
    pairs: BTreeSet<(Dot, NodeId)>,
    /// The pairs whose node still lacks the write.
    lacking: BTreeSet<(Dot, NodeId)>,
    /// By write of a healthy node, the healthy nodes that lost it, in the order of time.
    healthy: BTreeMap<Dot, Vec<(Time, NodeId)>>,
}

impl Disappeared {
    /// A node lost a write. `is_healthy` tells whether no fault hits the node and the writer.
    pub(super) fn lost(&mut self, at: Time, node: NodeId, write: Dot, is_healthy: bool) {
        self.lacking.insert((write, node));
        if self.pairs.insert((write, node)) && is_healthy {
            self.healthy.entry(write).or_default().push((at, node));
        }
    }

    /// A node has a write. Returns whether it had lost the write before.
    pub(super) fn is_back(&mut self, node: NodeId, write: Dot) -> bool {
        self.lacking.remove(&(write, node))
    }

    /// The number of pairs of a write and a node that lost it, and of those without a fault.
    pub(super) fn counts(&self) -> [u64; 2] {
        [self.pairs.len(), self.healthy.values().map(Vec::len).sum()].map(|count| count as u64)
    }

    /// The first write of a healthy node that disappeared at healthy nodes. `asked` returns the number and the scheduled time of a write.
    pub(super) fn concern(&self, start: Time, asked: impl Fn(Dot) -> Option<(u64, Time)>) -> Option<Concern> {
        let (write, losses) = self.healthy.iter().min_by_key(|(_, losses)| losses.first())?;
        let ((_, first), (number, intended)) = (losses.first()?, asked(*write)?);
        Some(Concern {
            kind: ConcernKind::LostWrite,
            at_us: since(start, intended),
            node: write.writer.0,
            first: first.0,
            nodes: losses.len() as u64,
            write: Some(number),
        })
    }
}
