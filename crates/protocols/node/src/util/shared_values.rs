//! A map in which members share equal values.

use std::num::NonZeroU32;

use rumormill_protocol::{NodeId, NodeMap};
use smart_default::SmartDefault;

/// How many of the latest values a new one is compared with.
const RECENT: usize = 6;

/// A map from members to large values, for when equal values are inserted in bursts. Each member takes 4 bytes.
#[derive(Debug, SmartDefault)]
pub(crate) struct SharedValues<T> {
    /// Positions in `slots`, counting from 1.
    positions: NodeMap<NonZeroU32>,
    slots: Vec<Slot<T>>,
    /// The slots without members.
    free: Vec<NonZeroU32>,
    /// The slots that were filled last, latest first.
    recent: [Option<NonZeroU32>; RECENT],
}

#[derive(Debug)]
struct Slot<T> {
    value: T,
    members: u32,
}

impl<T: Copy + PartialEq> SharedValues<T> {
    #[inline]
    pub(crate) fn get(&self, member: NodeId) -> Option<&T> {
        self.positions.get(member).map(|position| &self.slots[index(*position)].value)
    }

    /// Inserts or replaces a value.
    pub(crate) fn insert(&mut self, member: NodeId, value: T) {
        let is_equal = |position: &NonZeroU32| {
            let slot = &self.slots[index(*position)];
            slot.members > 0 && slot.value == value
        };
        let position = self.recent.into_iter().flatten().find(is_equal).unwrap_or_else(|| self.add(value));
        self.slots[index(position)].members += 1;
        if let Some(old) = self.positions.insert(member, position) {
            self.release(old);
        }
    }

    pub(crate) fn remove(&mut self, member: NodeId) -> Option<T> {
        let position = self.positions.remove(member)?;
        self.release(position);
        Some(self.slots[index(position)].value)
    }

    /// Iterates in ascending order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, &T)> {
        self.positions.iter().map(|(member, position)| (member, &self.slots[index(*position)].value))
    }

    /// Visits each shared value once.
    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.slots.iter_mut().filter(|slot| slot.members > 0).map(|slot| &mut slot.value)
    }

    pub(crate) const fn len(&self) -> usize {
        self.positions.len()
    }

    fn add(&mut self, value: T) -> NonZeroU32 {
        let position = self.free.pop().unwrap_or_else(|| {
            if self.slots.len() == self.slots.capacity() {
                self.slots.reserve_exact(2 + self.slots.len() / 4);
            }
            self.slots.push(Slot { value, members: 0 });
            NonZeroU32::MIN.saturating_add(self.slots.len() as u32 - 1)
        });
        self.slots[index(position)].value = value;
        if !self.recent.contains(&Some(position)) {
            self.recent.rotate_right(1);
            self.recent[0] = Some(position);
        }
        position
    }

    fn release(&mut self, position: NonZeroU32) {
        let slot = &mut self.slots[index(position)];
        slot.members -= 1;
        if slot.members == 0 {
            self.free.push(position);
        }
    }
}

const fn index(position: NonZeroU32) -> usize {
    position.get() as usize - 1
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::{collection::vec, option, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_btree_map(steps in vec((0u32..40, option::weighted(0.7, 0u8..12)), 0..300)) {
            let mut map = SharedValues::default();
            let mut model = BTreeMap::new();
            for (member, value) in steps {
                let member = NodeId(member);
                match value {
                    Some(0) => map.values_mut().chain(model.values_mut()).for_each(|value| *value /= 2),
                    Some(value) => {
                        map.insert(member, value);
                        model.insert(member, value);
                    }
                    None => prop_assert_eq!(map.remove(member), model.remove(&member)),
                }
                prop_assert!(map.iter().eq(model.iter().map(|(member, value)| (*member, value))));
            }
        }
    }

    #[test]
    fn a_burst_of_equal_values_takes_one_slot() {
        let mut map = SharedValues::default();
        (0..1_000).for_each(|member| map.insert(NodeId(member), "suspect"));
        assert_eq!(map.slots.len(), 1);
    }
}
