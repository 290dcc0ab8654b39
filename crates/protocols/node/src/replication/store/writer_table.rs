//! A table with one value per writer, whose operations don't slow down as the cluster grows.

use std::ops::Range;

use rumormill_protocol::NodeId;
use smart_default::SmartDefault;

use crate::util::extend_to;

/// A range of writers is indexed directly once at least one in this many has a value.
const DIRECT_FROM_ONE_IN: usize = 8;

/// A map from writers to values, in writer order.
///
/// While few writers have a value, they are kept in a sorted list. Searching a long list takes several cache
/// misses and inserting moves half of it, so a crowded list turns into an array indexed by writer.
#[derive(Clone, Debug, SmartDefault)]
pub(super) struct WriterTable<T> {
    /// The values of writers `0..direct`, followed by those of `listed`.
    slots: Vec<Option<T>>,
    direct: usize,
    /// The remaining writers that have a value, sorted.
    listed: Vec<NodeId>,
}

impl<T: Clone> WriterTable<T> {
    #[inline]
    pub(super) fn get(&self, writer: NodeId) -> Option<&T> {
        self.slots[self.slot(writer).ok()?].as_ref()
    }

    #[inline]
    pub(super) fn insert(&mut self, writer: NodeId, value: T) {
        match self.slot(writer) {
            Ok(slot) => self.slots[slot] = Some(value),
            Err(slot) => {
                self.slots.insert(slot, Some(value));
                self.listed.insert(slot - self.direct, writer);
                if self.listed.len() * DIRECT_FROM_ONE_IN >= self.writer_id_limit() - self.direct {
                    self.index_directly();
                }
            }
        }
    }

    pub(super) fn remove(&mut self, writer: NodeId) {
        match self.slot(writer) {
            Ok(slot) if slot < self.direct => self.slots[slot] = None,
            Ok(slot) => {
                self.slots.remove(slot);
                self.listed.remove(slot - self.direct);
            }
            Err(_) => {}
        }
    }

    /// Iterates over the values of `writers`, in order.
    pub(super) fn range(&self, writers: Range<NodeId>) -> impl Iterator<Item = (NodeId, &T)> {
        let (Ok(first) | Err(first)) = self.slot(writers.start);
        let (Ok(end) | Err(end)) = self.slot(writers.end);
        let values = self.slots[first..end.max(first)].iter().zip(first..);
        values.filter_map(|(value, slot)| value.as_ref().map(|value| (self.writer(slot), value)))
    }

    /// All writers in the table have a lower ID than this.
    fn writer_id_limit(&self) -> usize {
        self.listed.last().map_or(self.direct, |last| last.index() + 1)
    }

    /// Returns a writer's slot, or where to insert it.
    #[inline]
    fn slot(&self, writer: NodeId) -> Result<usize, usize> {
        if writer.index() < self.direct {
            return Ok(writer.index());
        }
        self.listed.binary_search(&writer).map(|at| self.direct + at).map_err(|at| self.direct + at)
    }

    #[inline]
    fn writer(&self, slot: usize) -> NodeId {
        slot.checked_sub(self.direct).map_or(NodeId(slot as u32), |at| self.listed[at])
    }

    fn index_directly(&mut self) {
        let limit = self.writer_id_limit();
        extend_to(&mut self.slots, limit);
        for (at, writer) in std::mem::take(&mut self.listed).into_iter().enumerate().rev() {
            self.slots.swap(self.direct + at, writer.index());
        }
        self.direct = limit;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::{collection::vec, option, prelude::*};

    use super::*;

    fn writer() -> impl Strategy<Value = NodeId> {
        prop_oneof![0u32..20, 0u32..400].prop_map(NodeId)
    }

    proptest! {
        #[test]
        fn behaves_like_a_map(steps in vec((writer(), option::weighted(0.8, any::<u8>()), writer()), 0..300)) {
            let mut table = WriterTable::default();
            let mut model = BTreeMap::new();
            for (writer, value, other) in steps {
                if let Some(value) = value {
                    table.insert(writer, value);
                    model.insert(writer, value);
                } else {
                    table.remove(writer);
                    model.remove(&writer);
                }

                prop_assert_eq!(table.get(other), model.get(&other));
                let expected = model.range(writer..other.max(writer)).map(|(writer, value)| (*writer, value));
                prop_assert!(table.range(writer..other).eq(expected));
            }
        }
    }

    #[test]
    fn a_large_id_takes_one_slot() {
        let mut table = WriterTable::default();
        for writer in [0, 1, 1_000_000] {
            table.insert(NodeId(writer), ());
        }
        assert_eq!(table.slots.len(), 3);
    }
}
