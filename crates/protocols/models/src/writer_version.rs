use std::collections::BTreeSet;

/// Maximum number of remembered writes per writer that arrived before an earlier write of this writer. With
/// more, the missing writes before the first of them count as known.
const SCATTERED_MAX: usize = 1 << 12;

/// The known writes of one writer, which arrive in any order.
#[derive(Debug)]
pub(crate) struct WriterVersion {
    /// All writes up to this version are known.
    version: u64,
    /// Later writes that are known.
    scattered: BTreeSet<u64>,
}

impl WriterVersion {
    pub(crate) const fn new(version: u64) -> Self {
        Self { version, scattered: BTreeSet::new() }
    }

    /// Notes a write. Returns whether it is new.
    pub(crate) fn insert(&mut self, counter: u64) -> bool {
        let is_new_update = counter > self.version && self.scattered.insert(counter);
        while let Some(&first) = self.scattered.first()
            && (first - 1 == self.version || self.scattered.len() > SCATTERED_MAX)
        {
            self.version = first;
            self.scattered.remove(&first);
        }
        is_new_update
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_write_does_not_hide_later_ones() {
        let mut heard = WriterVersion::new(5);
        let first_of_next_generation = (1 << 32) + 1;
        let all = [7, 8, 5, 8, first_of_next_generation, 6, 6, 9, first_of_next_generation];
        let broadcasts: Vec<u64> = all.into_iter().filter(|&counter| heard.insert(counter)).collect();
        assert_eq!(broadcasts, [7, 8, first_of_next_generation, 6, 9]);
        assert_eq!((heard.version, heard.scattered.len()), (9, 1));
    }

    #[test]
    fn the_number_of_stored_writes_is_bounded() {
        let mut heard = WriterVersion::new(0);
        assert!((1..=2 * SCATTERED_MAX as u64).all(|half| heard.insert(2 * half)));
        assert!(heard.scattered.len() <= SCATTERED_MAX && !heard.insert(2 * SCATTERED_MAX as u64));
    }
}
