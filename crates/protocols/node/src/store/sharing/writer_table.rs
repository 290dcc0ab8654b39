//! Compares and merges tables that have one value per writer.

use std::ops::Range;

use rumormill_protocol::{NodeId, NodeMap};

use super::history::{Position, number_of};

/// Returns those of `writers` whose positions differ, in order.
pub(super) fn differing_positions(tables: [&NodeMap<Position>; 2], writers: Range<NodeId>) -> Vec<NodeId> {
    let [ours, theirs] = tables.map(NodeMap::direct_slots);
    let end = writers.end.index().min(ours.len()).min(theirs.len());
    let first = writers.start.index().min(end);
    let [ours, theirs] = [ours, theirs].map(|slots| slots[first..end].as_chunks::<8>().0);

    // Where both are arrays, compare eight writers at a time.
    let mut found = Vec::new();
    for (at, (ours, theirs)) in (first as u32..).step_by(8).zip(ours.iter().zip(theirs)) {
        let mut bits = u64::from_le_bytes(ours.map(number_of)) ^ u64::from_le_bytes(theirs.map(number_of));
        while bits != 0 {
            let byte = bits.trailing_zeros() / 8;
            found.push(NodeId(at + byte));
            bits &= !(0xff << (8 * byte));
        }
    }

    let rest = NodeId(writers.start.0 + 8 * ours.len() as u32)..writers.end;
    let [ours, theirs] = tables.map(|table| table.range(rest.clone()));
    found.extend(differing_writers(ours, theirs, Position::eq));
    found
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
    use proptest::{collection::vec, prelude::*};

    use super::*;

    fn writer() -> impl Strategy<Value = NodeId> {
        prop_oneof![0u32..20, 0u32..400].prop_map(NodeId)
    }

    proptest! {
        #[test]
        fn finds_the_positions_that_differ(
            steps in vec((writer(), 1..3_u8, any::<[bool; 2]>()), 0..300),
            first in writer(),
            end in writer(),
        ) {
            let mut tables = [NodeMap::default(), NodeMap::default()];
            for (writer, position, changes) in steps {
                for (table, _) in tables.iter_mut().zip(changes).filter(|(_, changes)| *changes) {
                    table.insert(writer, Position::new(position).expect("not zero"));
                }
            }

            let [left, right] = &tables;
            let expected = (first.0..end.0).map(NodeId).filter(|writer| left.get(*writer) != right.get(*writer));
            prop_assert_eq!(differing_positions([left, right], first..end), Vec::from_iter(expected));
        }
    }
}
