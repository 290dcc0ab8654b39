//! A deterministic queue ordered by deadline.

use std::collections::BTreeMap;

use smart_default::SmartDefault;

use crate::Time;

/// A queue that yields each value once its deadline has passed. Ties are broken in insertion order.
#[derive(Debug, SmartDefault)]
pub struct DelayQueue<T> {
    values: BTreeMap<(Time, u64), T>,
    /// Insertion counter, used to break ties.
    pushed: u64,
}

impl<T> DelayQueue<T> {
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

    /// Whether the queue is empty.
    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// The earliest deadline, if any.
    pub fn next_at(&self) -> Option<Time> {
        self.values.first_key_value().map(|(&(at, _), _)| at)
    }
}
