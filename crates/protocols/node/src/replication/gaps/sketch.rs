//! Sketches of the writes of ended generations.

use std::cell::RefCell;

use rumormill_protocol::Dot;

use crate::{
    riblt::{self, CodedSymbol},
    util::dot_hash,
};

thread_local! {
    /// The last writes that this thread made a sketch of, and that sketch.
    static LAST_SKETCH: RefCell<(Vec<Dot>, Vec<CodedSymbol>)> = RefCell::default();
}

/// Returns the first `length` symbols of these sorted writes. Nodes hold nearly the same ones, so this only
/// applies the difference from the previous call. The result doesn't depend on that call.
pub(super) fn sketch(dots: &[Dot], length: usize) -> Vec<CodedSymbol> {
    LAST_SKETCH.with_borrow_mut(|(known, symbols)| {
        let changed = symmetric_difference(known, dots);
        if symbols.len() < length || changed.len() > dots.len() {
            *symbols = riblt::encode(dots.iter().copied().map(dot_hash), length);
        } else {
            riblt::toggle(symbols, changed.into_iter().map(dot_hash));
        }
        dots.clone_into(known);
        symbols[..length].to_vec()
    })
}

/// The writes that are in only one of two sorted lists.
fn symmetric_difference<'a>(mut left: &'a [Dot], mut right: &'a [Dot]) -> Vec<Dot> {
    let mut difference = Vec::new();
    loop {
        let same = left.iter().zip(right).take_while(|(left, right)| left == right).count();
        (left, right) = (&left[same..], &right[same..]);
        let lower = match (left.first(), right.first()) {
            (Some(first), Some(second)) if first < second => &mut left,
            (Some(_), Some(_)) => &mut right,
            _ => break,
        };
        difference.extend(lower.split_off_first());
    }
    difference.extend(left.iter().chain(right));
    difference
}

#[cfg(test)]
mod tests {
    use proptest::{
        collection::{btree_set, vec},
        prelude::*,
    };
    use rumormill_protocol::NodeId;

    use super::*;

    proptest! {
        #[test]
        fn a_sketch_does_not_depend_on_earlier_ones(
            calls in vec((btree_set((0..3_u32, 1..12_u64), 0..30), 0..9_usize), 1..12),
        ) {
            for (writes, length) in calls {
                let dots = writes.into_iter().map(|(writer, counter)| Dot { writer: NodeId(writer), counter });
                let dots = Vec::from_iter(dots);
                prop_assert_eq!(sketch(&dots, length), riblt::encode(dots.into_iter().map(dot_hash), length));
            }
        }
    }
}
