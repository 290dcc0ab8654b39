//! Derives versions for nodes that report single writes to a store, in any order.

use std::collections::BTreeMap;

use rumormill_protocol::{Dot, Key, NodeId, NodeSet};

/// Which live nodes have each write, or a later one to its key.
#[derive(Debug, Default)]
pub(super) struct StoredKeys {
    writes: BTreeMap<Dot, StoredWrite>,
    /// The counter of each writer's last write to each key.
    last_counters: BTreeMap<(NodeId, Key), u64>,
}

#[derive(Debug, Default)]
struct StoredWrite {
    holders: NodeSet,
    /// The counter of the write that it replaced.
    replaced: Option<u64>,
    /// Whether its last holder went down, so that no node waits for it.
    is_lost: bool,
}

impl StoredKeys {
    /// Records a write that these nodes have. Others may have reported it earlier.
    pub(super) fn record_write(&mut self, dot: Dot, key: &Key, holders: impl Iterator<Item = NodeId>) {
        let write = self.writes.entry(dot).or_default();
        write.replaced = self.last_counters.insert((dot.writer, key.clone()), dot.counter);
        let early = std::mem::take(&mut write.holders);
        for node in holders.chain(early.iter()) {
            self.record_received(dot, node);
        }
    }

    pub(super) fn record_received(&mut self, dot: Dot, node: NodeId) {
        let mut counter = Some(dot.counter);
        while let Some(write) = counter.map(|counter| self.writes.entry(Dot { counter, ..dot }).or_default())
            && !write.holders.contains(node)
        {
            write.holders.insert(node);
            counter = write.replaced;
        }
    }

    pub(super) fn record_down(&mut self, node: NodeId) {
        for write in self.writes.values_mut().filter(|write| write.holders.contains(node)) {
            write.holders.remove(node);
            write.is_lost = write.holders.count() == 0;
        }
    }

    /// The last write after `known` up to which a node lacks nothing of that writer.
    pub(super) fn last_in_order(&self, node: NodeId, known: Dot) -> Option<Dot> {
        let later = Dot { counter: known.counter + 1, ..known }..=Dot { counter: u64::MAX, ..known };
        let passed =
            self.writes.range(later).take_while(|(_, write)| write.is_lost || write.holders.contains(node));
        passed.filter(|(_, write)| write.holders.contains(node)).map(|(dot, _)| *dot).last()
    }
}
