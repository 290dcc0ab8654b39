use fixedbitset::FixedBitSet;

/// A set of numbers, stored as a bitmap that grows.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bits(FixedBitSet);

impl Bits {
    pub(crate) fn contains(&self, number: usize) -> bool {
        self.0.contains(number)
    }

    pub(crate) fn insert(&mut self, number: usize) {
        self.0.grow_and_insert(number);
    }

    pub(crate) fn add(&mut self, other: &Self) {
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
