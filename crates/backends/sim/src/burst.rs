//! Queues that are almost always short.

use std::collections::VecDeque;

const RETAINED_CAPACITY: usize = 32;

/// Pops the first item. Frees a large queue once it is empty, or every node would keep the memory of its largest burst.
#[inline(always)]
pub(crate) fn pop_or_free<T>(queue: &mut VecDeque<T>) -> Option<T> {
    let first = queue.pop_front();
    if first.is_none() && queue.capacity() > RETAINED_CAPACITY {
        *queue = VecDeque::new();
    }
    first
}
