//! A compact set of node IDs.

use fixedbitset::{Block, FixedBitSet};

/// A bit set that tracks its length. A million nodes fit in the L2 cache.
pub(crate) struct BitSet {
    bits: FixedBitSet,
    count: u32,
}

impl BitSet {
    /// Creates an empty set for IDs below `nodes`.
    pub(crate) fn new(nodes: u32) -> Self {
        Self { bits: FixedBitSet::with_capacity(nodes as usize), count: 0 }
    }

    pub(crate) const fn count(&self) -> u32 {
        self.count
    }

    #[inline(always)]
    pub(crate) fn contains(&self, node: u32) -> bool {
        self.bits.contains(node as usize)
    }

    /// Adds a node. Returns whether it was new.
    pub(crate) fn insert(&mut self, node: u32) -> bool {
        // Do not replace this with an unconditional insertion and `count += u32::from(is_new)`. In optimized
        // builds, rustc 1.95 (LLVM 22) drops that addition if a second insertion depends on the result of the
        // first.
        if self.contains(node) {
            return false;
        }

        self.bits.insert(node as usize);
        self.count += 1;
        true
    }

    /// Removes a node. Returns whether it was in the set.
    pub(crate) fn remove(&mut self, node: u32) -> bool {
        if !self.contains(node) {
            return false;
        }
        self.bits.remove(node as usize);
        self.count -= 1;
        true
    }

    /// The number of words for [`Self::word`].
    pub(crate) fn words(&self) -> usize {
        self.bits.as_slice().len()
    }

    /// Iterates over one word's nodes in ascending order. Unlike `FixedBitSet::ones`, this doesn't borrow the
    /// set, so the caller can modify it while iterating.
    pub(crate) fn word(&self, index: usize) -> impl Iterator<Item = u32> + use<> {
        let mut word = self.bits.as_slice()[index];
        let first = index as u32 * Block::BITS;
        std::iter::from_fn(move || {
            if word == 0 {
                return None;
            }
            let node = first + word.trailing_zeros();
            word &= word - 1;
            Some(node)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rumormill_protocol::mix;

    use super::*;

    #[test]
    fn nodes_can_be_inserted_listed_and_removed() {
        let mut bits = BitSet::new(1_000);
        let mut set = BTreeSet::new();
        for draw in 0..10_000u64 {
            let node = (mix(draw) % 1_000) as u32;
            let insert = mix(draw ^ 1 << 40) & 1 == 0;
            if insert {
                assert_eq!(bits.insert(node), set.insert(node));
            } else {
                assert_eq!(bits.remove(node), set.remove(&node));
            }
            assert_eq!(bits.contains(node), insert);
        }

        assert_eq!(bits.count() as usize, set.len());
        let listed: Vec<_> = (0..bits.words()).flat_map(|word| bits.word(word)).collect();
        assert_eq!(listed, set.into_iter().collect::<Vec<_>>());
    }
}
