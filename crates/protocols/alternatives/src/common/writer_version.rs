//! Deduplication for writes that arrive out of order.

use std::collections::BTreeSet;

/// Maximum number of out-of-order writes to track per writer. Beyond this, the oldest gap counts as seen.
const MAX_OUT_OF_ORDER: usize = 1 << 12;

/// The set of counters seen from one writer.
#[derive(Debug)]
pub(crate) struct SeenCounters {
    /// Every counter up to this one has been seen.
    version: u64,
    /// Counters seen beyond the first gap.
    out_of_order: BTreeSet<u64>,
}

impl SeenCounters {
    pub(crate) const fn new(version: u64) -> Self {
        Self { version, out_of_order: BTreeSet::new() }
    }

    /// Records a write. Returns whether it is new.
    pub(crate) fn insert(&mut self, counter: u64) -> bool {
        let is_new = counter > self.version && self.out_of_order.insert(counter);
        while let Some(&first) = self.out_of_order.first()
            && (first - 1 == self.version || self.out_of_order.len() > MAX_OUT_OF_ORDER)
        {
            self.version = first;
            self.out_of_order.remove(&first);
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_write_does_not_hide_later_ones() {
        let mut seen = SeenCounters::new(5);
        let first_of_next_generation = (1 << 32) + 1;
        let all = [7, 8, 5, 8, first_of_next_generation, 6, 6, 9, first_of_next_generation];
        let new: Vec<u64> = all.into_iter().filter(|&counter| seen.insert(counter)).collect();
        assert_eq!(new, [7, 8, first_of_next_generation, 6, 9]);
        assert_eq!((seen.version, seen.out_of_order.len()), (9, 1));
    }

    #[test]
    fn the_number_of_stored_writes_is_bounded() {
        let mut seen = SeenCounters::new(0);
        assert!((1..=2 * MAX_OUT_OF_ORDER as u64).all(|half| seen.insert(2 * half)));
        assert!(seen.out_of_order.len() <= MAX_OUT_OF_ORDER);
        assert!(!seen.insert(2 * MAX_OUT_OF_ORDER as u64));
    }
}
