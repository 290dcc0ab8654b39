//! A table with one value per writer, whose operations don't slow down as the cluster grows.

use std::ops::Range;

use rumormill_protocol::NodeId;
use smart_default::SmartDefault;

use super::history::{Position, number_of};
use crate::util::extend_to;

pub(super) const ALL_WRITERS: Range<NodeId> = NodeId(0)..NodeId(u32::MAX);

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
    len: usize,
}

impl<T: Clone> WriterTable<T> {
    /// A range of writers is indexed directly once at least one in this many has a value. Empty slots cost less
    /// for smaller values.
    const DIRECT_FROM_ONE_IN: usize = if size_of::<T>() == 1 { 16 } else { 8 };

    #[inline]
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub(super) fn get(&self, writer: NodeId) -> Option<&T> {
        self.slots[self.slot(writer).ok()?].as_ref()
    }

    #[inline]
    pub(super) fn insert(&mut self, writer: NodeId, value: T) {
        match self.slot(writer) {
            Ok(slot) => self.len += usize::from(self.slots[slot].replace(value).is_none()),
            Err(slot) => {
                self.len += 1;
                self.slots.insert(slot, Some(value));
                self.listed.insert(slot - self.direct, writer);
                if self.listed.len() * Self::DIRECT_FROM_ONE_IN >= self.writer_id_limit() - self.direct {
                    self.index_directly();
                }
            }
        }
    }

    pub(super) fn remove(&mut self, writer: NodeId) {
        match self.slot(writer) {
            Ok(slot) if slot < self.direct => self.len -= usize::from(self.slots[slot].take().is_some()),
            Ok(slot) => {
                self.len -= 1;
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

impl WriterTable<Position> {
    /// Returns those of `writers` whose positions differ, in order.
    pub(super) fn differences(&self, other: &Self, writers: Range<NodeId>) -> Vec<NodeId> {
        let end = writers.end.index().min(self.direct).min(other.direct);
        let first = writers.start.index().min(end);
        let [ours, theirs] = [self, other].map(|table| table.slots[first..end].as_chunks::<8>().0);

        // Where both are arrays, compare eight writers at a time.
        let mut found = Vec::new();
        for (at, (ours, theirs)) in (first as u32..).step_by(8).zip(ours.iter().zip(theirs)) {
            let mut bits =
                u64::from_le_bytes(ours.map(number_of)) ^ u64::from_le_bytes(theirs.map(number_of));
            while bits != 0 {
                let byte = bits.trailing_zeros() / 8;
                found.push(NodeId(at + byte));
                bits &= !(0xff << (8 * byte));
            }
        }

        let rest = NodeId(writers.start.0 + 8 * ours.len() as u32)..writers.end;
        found.extend(differing_writers(self.range(rest.clone()), other.range(rest), Position::eq));
        found
    }
}

/// Merges two sequences that are sorted by writer, and pairs up the values of each writer.
fn pair_up<T>(
    left: impl Iterator<Item = (NodeId, T)>,
    right: impl Iterator<Item = (NodeId, T)>,
) -> impl Iterator<Item = (NodeId, Option<T>, Option<T>)> {
    let mut left = left.peekable();
    let mut right = right.peekable();
    std::iter::from_fn(move || {
        let writer = match (left.peek(), right.peek()) {
            (Some((left, _)), Some((right, _))) => *left.min(right),
            (left, right) => left.or(right)?.0,
        };
        let left = left.next_if(|(next, _)| *next == writer).map(|(_, value)| value);
        let right = right.next_if(|(next, _)| *next == writer).map(|(_, value)| value);
        Some((writer, left, right))
    })
}

/// Merges two sequences that are sorted by writer, preferring `upper` where both have a value.
pub(super) fn overlay<T>(
    lower: impl Iterator<Item = (NodeId, T)>,
    upper: impl Iterator<Item = (NodeId, T)>,
) -> impl Iterator<Item = (NodeId, T)> {
    pair_up(lower, upper).filter_map(|(writer, lower, upper)| Some((writer, upper.or(lower)?)))
}

/// Returns the writers that have a value in only one of two sorted sequences, or different values.
pub(super) fn differing_writers<'a, T: 'a>(
    left: impl Iterator<Item = (NodeId, &'a T)>,
    right: impl Iterator<Item = (NodeId, &'a T)>,
    are_same: impl Fn(&T, &T) -> bool,
) -> impl Iterator<Item = NodeId> {
    pair_up(left, right).filter_map(move |pair| match pair {
        (_, Some(left), Some(right)) if are_same(left, right) => None,
        (writer, ..) => Some(writer),
    })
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
                prop_assert_eq!(table.len(), model.len());
            }
        }

        #[test]
        fn finds_the_positions_that_differ(
            steps in vec((writer(), 1..3_u8, any::<[bool; 2]>()), 0..300),
            first in writer(),
            end in writer(),
        ) {
            let mut tables = [WriterTable::default(), WriterTable::default()];
            for (writer, position, changes) in steps {
                for (table, _) in tables.iter_mut().zip(changes).filter(|(_, changes)| *changes) {
                    table.insert(writer, Position::new(position).expect("not zero"));
                }
            }

            let [left, right] = &tables;
            let expected = (first.0..end.0).map(NodeId).filter(|writer| left.get(*writer) != right.get(*writer));
            prop_assert_eq!(left.differences(right, first..end), Vec::from_iter(expected));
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
