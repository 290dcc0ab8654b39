//! A map keyed by node, whose operations don't slow down as the cluster grows.

use std::ops::Range;

use smart_default::SmartDefault;

use crate::NodeId;

/// A map from nodes to values, in node order. Most are tiny, but a fault can give them an entry for every member.
///
/// While few nodes have a value, they are kept in a sorted list. Searching a long list takes several cache misses
/// and inserting moves half of it, so a crowded list turns into an array indexed by node. That takes an `Option<T>`
/// for each ID, so `T` should be small and have a niche.
#[derive(Clone, Debug, SmartDefault)]
pub struct NodeMap<T> {
    /// The values of nodes `0..direct`, followed by those of `listed`.
    slots: Vec<Option<T>>,
    direct: usize,
    /// The remaining nodes that have a value, sorted.
    listed: Vec<NodeId>,
    len: usize,
}

impl<T> NodeMap<T> {
    /// A range of nodes is indexed directly once at least one in this many has a value. Empty slots cost less for
    /// smaller values.
    const DIRECT_FROM_ONE_IN: usize = if size_of::<T>() <= 4 { 16 } else { 8 };

    /// The number of nodes that have a value.
    #[inline]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether no node has a value.
    #[inline]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns a node's value.
    #[inline]
    pub fn get(&self, node: NodeId) -> Option<&T> {
        self.slots[self.slot(node).ok()?].as_ref()
    }

    /// Returns a node's value, to change it.
    #[inline]
    pub fn get_mut(&mut self, node: NodeId) -> Option<&mut T> {
        let slot = self.slot(node).ok()?;
        self.slots[slot].as_mut()
    }

    /// Returns a node's value, after inserting the default if it has none.
    #[inline]
    pub fn get_or_default(&mut self, node: NodeId) -> &mut T
    where
        T: Default,
    {
        self.slot_to_fill(node).get_or_insert_default()
    }

    /// Inserts a value, and returns the one that it replaces.
    #[inline]
    pub fn insert(&mut self, node: NodeId, value: T) -> Option<T> {
        self.slot_to_fill(node).replace(value)
    }

    /// Removes a value. Removing the last one frees the map's memory.
    #[inline]
    pub fn remove(&mut self, node: NodeId) -> Option<T> {
        let old = match self.slot(node).ok()? {
            slot if slot < self.direct => self.slots[slot].take()?,
            slot => {
                self.listed.remove(slot - self.direct);
                self.slots.remove(slot)?
            }
        };

        self.len -= 1;
        if self.len == 0 {
            *self = Self::default();
        }
        Some(old)
    }

    /// Keeps only the values that `keep` accepts.
    pub fn retain(&mut self, keep: impl Fn(&T) -> bool) {
        let rejected: Vec<_> = self.iter().filter(|(_, value)| !keep(value)).map(|(node, _)| node).collect();
        for node in rejected.into_iter().rev() {
            self.remove(node);
        }
    }

    /// Iterates over all values, in order.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &T)> {
        self.within(0..self.slots.len())
    }

    /// Iterates over the values of `nodes`, in order.
    pub fn range(&self, nodes: Range<NodeId>) -> impl Iterator<Item = (NodeId, &T)> {
        let (Ok(first) | Err(first)) = self.slot(nodes.start);
        let (Ok(end) | Err(end)) = self.slot(nodes.end);
        self.within(first..end.max(first))
    }

    /// Iterates over the nodes that have a value, in order.
    pub fn keys(&self) -> impl Iterator<Item = NodeId> {
        self.iter().map(|(node, _)| node)
    }

    /// Iterates over all values in order, to change them.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.slots.iter_mut().flatten()
    }

    /// The values of the lowest nodes, indexed by node. This is empty unless the map is crowded.
    pub fn direct_slots(&self) -> &[Option<T>] {
        &self.slots[..self.direct]
    }

    fn within(&self, slots: Range<usize>) -> impl Iterator<Item = (NodeId, &T)> {
        let values = (slots.start..).zip(&self.slots[slots]);
        values.filter_map(|(slot, value)| value.as_ref().map(|value| (self.node(slot), value)))
    }

    /// Returns a node's slot, or where to insert it.
    #[inline]
    fn slot(&self, node: NodeId) -> Result<usize, usize> {
        if node.index() < self.direct {
            return Ok(node.index());
        }
        self.listed.binary_search(&node).map(|at| self.direct + at).map_err(|at| self.direct + at)
    }

    #[inline]
    fn node(&self, slot: usize) -> NodeId {
        slot.checked_sub(self.direct).map_or(NodeId(slot as u32), |at| self.listed[at])
    }

    /// Returns a node's slot, and counts it as filled.
    #[inline]
    fn slot_to_fill(&mut self, node: NodeId) -> &mut Option<T> {
        let slot = self.slot(node).unwrap_or_else(|slot| self.add_slot(node, slot));
        self.len += usize::from(self.slots[slot].is_none());
        &mut self.slots[slot]
    }

    /// Adds an empty slot for a node that belongs at `slot` in the list, and returns where it ended up.
    fn add_slot(&mut self, node: NodeId, slot: usize) -> usize {
        let limit = self.listed.last().map_or(node, |last| node.max(*last)).index() + 1;
        if (self.listed.len() + 1) * Self::DIRECT_FROM_ONE_IN < limit - self.direct {
            self.slots.insert(slot, None);
            self.listed.insert(slot - self.direct, node);
            return slot;
        }

        extend_to(&mut self.slots, limit);
        for (at, listed) in std::mem::take(&mut self.listed).into_iter().enumerate().rev() {
            self.slots.swap(self.direct + at, listed.index());
        }
        self.direct = limit;
        node.index()
    }
}

/// Extends `list` to `length`, overallocating by an eighth instead of doubling like [`Vec::resize`]. Every node has
/// lists with an entry per member, so spare capacity adds up.
pub fn extend_to<T: Default>(list: &mut Vec<T>, length: usize) {
    if length > list.capacity() {
        list.reserve_exact(length + length / 8 - list.len());
    }
    if length > list.len() {
        list.resize_with(length, T::default);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::{collection::vec, prelude::*};

    use super::*;

    fn node() -> impl Strategy<Value = NodeId> {
        prop_oneof![0u32..20, 0u32..400].prop_map(NodeId)
    }

    proptest! {
        #[test]
        fn behaves_like_a_btree_map(steps in vec((0..40, node(), any::<u8>(), node()), 0..300)) {
            let mut map = NodeMap::<u8>::default();
            let mut model = BTreeMap::<NodeId, u8>::new();
            for (operation, node, value, other) in steps {
                match operation {
                    0 => {
                        map.retain(|kept| *kept > value);
                        model.retain(|_, kept| *kept > value);
                    }
                    1..10 => prop_assert_eq!(map.remove(node), model.remove(&node)),
                    10..20 => prop_assert_eq!(map.get_or_default(node), model.entry(node).or_default()),
                    _ => prop_assert_eq!(map.insert(node, value), model.insert(node, value)),
                }

                prop_assert_eq!(map.get(other), model.get(&other));
                let expected = model.range(node..other.max(node)).map(|(node, value)| (*node, value));
                prop_assert!(map.range(node..other).eq(expected));
                prop_assert!(map.keys().eq(model.keys().copied()));
                prop_assert_eq!(map.len(), model.len());
            }
        }
    }

    #[test]
    fn a_large_id_takes_one_slot() {
        let mut map = NodeMap::default();
        for node in [0, 1, 1_000_000] {
            map.insert(NodeId(node), ());
        }
        assert_eq!(map.slots.len(), 3);
    }
}
