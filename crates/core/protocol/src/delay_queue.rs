use std::collections::BTreeMap;

use crate::Time;

/// A queue of values that become due at different times. Values of the same time keep their order.
#[derive(Debug)]
pub struct DelayQueue<T> {
    values: BTreeMap<(Time, u64), T>,
    /// Counts the pushes. It breaks ties between values of the same time.
    pushed: u64,
}

impl<T> Default for DelayQueue<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> DelayQueue<T> {
    /// Creates an empty queue.
    pub const fn new() -> Self {
        Self { values: BTreeMap::new(), pushed: 0 }
    }

    /// Adds a value that is due at `at`.
    pub fn push(&mut self, at: Time, value: T) {
        self.pushed += 1;
        self.values.insert((at, self.pushed), value);
    }

    /// Removes and returns the next value that is due.
    pub fn pop_due(&mut self, now: Time) -> Option<T> {
        let first = self.values.first_entry().filter(|first| first.key().0 <= now)?;
        Some(first.remove())
    }

    /// The number of values.
    pub fn len(&self) -> usize {
        self.values.len()
    }

    /// Whether the queue has no values.
    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// The time of the next value.
    pub fn next_at(&self) -> Option<Time> {
        self.values.first_key_value().map(|(&(at, _), _)| at)
    }
}
