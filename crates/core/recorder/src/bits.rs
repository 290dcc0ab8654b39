//! A growable bit set.

use fixedbitset::FixedBitSet;

#[derive(Clone, Debug, Default)]
pub(crate) struct BitSet(FixedBitSet);

impl BitSet {
    pub(crate) fn contains(&self, number: usize) -> bool {
        self.0.contains(number)
    }

    pub(crate) fn insert(&mut self, number: usize) {
        self.0.grow_and_insert(number);
    }

    pub(crate) fn union_with(&mut self, other: &Self) {
        self.0.union_with(&other.0);
    }

    pub(crate) fn difference(&self, other: &Self) -> Self {
        let mut rest = self.0.clone();
        rest.difference_with(&other.0);
        Self(rest)
    }

    /// The numbers in ascending order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = usize> {
        self.0.ones()
    }
}
