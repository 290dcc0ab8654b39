//! A bitset of node IDs.

use std::fmt;

use fixedbitset::{Block, FixedBitSet};

use crate::NodeId;

/// Growing is slow, so the set does it in chunks of this many bits.
const GROWTH_BITS: usize = 128;

/// A set of nodes with one bit per node.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct NodeSet(FixedBitSet);

impl fmt::Debug for NodeSet {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_set().entries(self.0.ones()).finish()
    }
}

impl NodeSet {
    /// The number of nodes in the set.
    pub fn count(&self) -> usize {
        self.0.count_ones(..)
    }

    /// Whether the set contains `node`.
    #[inline]
    pub fn contains(&self, node: NodeId) -> bool {
        self.0.contains(node.index())
    }

    /// The nodes in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = NodeId> {
        self.0.ones().map(|index| NodeId(index as u32))
    }

    /// Adds `node`.
    #[inline]
    pub fn insert(&mut self, node: NodeId) {
        if node.index() >= self.0.len() {
            self.0.grow((node.index() + 1).next_multiple_of(GROWTH_BITS));
        }
        self.0.insert(node.index());
    }

    /// Adds all nodes of another set.
    pub fn union_with(&mut self, other: &Self) {
        self.0.union_with(&other.0);
    }

    /// Removes `node`.
    #[inline]
    pub fn remove(&mut self, node: NodeId) {
        if node.index() < self.0.len() {
            self.0.remove(node.index());
        }
    }

    /// Serializes the set as a little-endian bitmap with 8 nodes per byte.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.as_slice().iter().flat_map(|block| block.to_le_bytes()).collect()
    }

    /// The inverse of [`to_bytes`](Self::to_bytes).
    pub fn from_bytes(bytes: &[u8]) -> Self {
        let blocks = bytes.as_chunks().0.iter().map(|block| Block::from_le_bytes(*block));
        Self(FixedBitSet::with_capacity_and_blocks(bytes.len() * 8, blocks))
    }
}

impl FromIterator<NodeId> for NodeSet {
    fn from_iter<I: IntoIterator<Item = NodeId>>(nodes: I) -> Self {
        let mut set = Self::default();
        for node in nodes {
            set.insert(node);
        }
        set
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_contains_exactly_the_inserted_nodes() {
        let mut set: NodeSet = [0, 63, 64, 65, 200].map(NodeId).into_iter().collect();
        set.remove(NodeId(65));
        set.remove(NodeId(999));
        let held: Vec<u32> = (0..300).filter(|&number| set.contains(NodeId(number))).collect();
        assert_eq!(held, [0, 63, 64, 200]);
        assert_eq!(NodeSet::from_bytes(&set.to_bytes()), set);
    }
}
