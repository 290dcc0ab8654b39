//! The simulator's event queue.

use std::{
    cmp::{Ordering, Reverse},
    collections::BinaryHeap,
};

use rumormill_protocol::{NodeId, Time};
use smart_default::SmartDefault;

use crate::packet::TrafficVolume;

/// Each bucket spans 2¹⁹ ns (0.5 ms), which keeps buckets small enough to stay in the CPU cache.
const BUCKET_BITS: u32 = 19;
/// 2¹² buckets span 2.1 s, which exceeds a protocol period, so nearly all timers land in a bucket.
const BUCKETS: usize = 1 << 12;
/// Largest bucket capacity that is retained for reuse.
const MAX_SPARE_CAPACITY: usize = 1 << 10;

/// An event at a node: an incoming packet or a timeout.
#[derive(Debug)]
pub(crate) struct QueuedEvent<P> {
    pub(crate) at: Time,
    pub(crate) to: NodeId,
    /// The node that caused the event. For a timeout, this is the node itself.
    pub(crate) from: NodeId,
    /// A per-sender sequence number that breaks ties.
    pub(crate) sequence: u64,
    /// The packets that must still pass the node's downlink or CPU.
    pub(crate) volume: TrafficVolume,
    pub(crate) kind: EventKind<P>,
}

#[derive(Debug)]
pub(crate) enum EventKind<P> {
    Timeout,
    Packet(P),
    /// A packet that has passed the downlink and is headed for the CPU. Boxed to keep other events small.
    PastDownlink(Box<P>),
    /// Elided packets, which only consume CPU time.
    ElidedCpuWork,
}

impl<P> QueuedEvent<P> {
    /// The sort key, which is independent of sharding and keeps a node's simultaneous events adjacent.
    const fn key(&self) -> (Time, NodeId, NodeId, u64) {
        (self.at, self.to, self.from, self.sequence)
    }
}

impl<P> PartialEq for QueuedEvent<P> {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl<P> Eq for QueuedEvent<P> {}

impl<P> PartialOrd for QueuedEvent<P> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<P> Ord for QueuedEvent<P> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}

/// A calendar queue (R. Brown, CACM 31, 1988).
///
/// Upcoming events are stored in a ring of buckets, of which only the open one is sorted. Events beyond
/// the ring overflow into a heap.
#[derive(SmartDefault)]
pub(crate) struct Wheel<P> {
    /// Bucket `n` is at position `n % BUCKETS`. All buckets up to the open one are empty.
    #[default((0..BUCKETS).map(|_| Vec::new()).collect())]
    buckets: Vec<Vec<QueuedEvent<P>>>,
    /// Recycled allocations. If buckets kept their own, each would eventually grow to fit the largest
    /// burst.
    spare: Vec<Vec<QueuedEvent<P>>>,
    /// Number of events in buckets.
    in_buckets: usize,
    /// Number of the open bucket.
    open: u64,
    /// The open bucket's initial events, latest first.
    sorted: Vec<QueuedEvent<P>>,
    /// Events up to the end of the open bucket that were added after it was opened.
    late: BinaryHeap<Reverse<QueuedEvent<P>>>,
    overflow: BinaryHeap<Reverse<QueuedEvent<P>>>,
}

impl<P> Wheel<P> {
    pub(crate) fn push(&mut self, entry: QueuedEvent<P>) {
        let bucket = bucket_of(entry.at);
        if bucket <= self.open {
            self.late.push(Reverse(entry));
        } else if bucket - self.open < BUCKETS as u64 {
            self.push_to_bucket(entry);
        } else {
            self.overflow.push(Reverse(entry));
        }
    }

    #[inline]
    fn push_to_bucket(&mut self, entry: QueuedEvent<P>) {
        let bucket = &mut self.buckets[bucket_of(entry.at) as usize % BUCKETS];
        if bucket.capacity() == 0 {
            *bucket = self.spare.pop().unwrap_or_default();
        }
        bucket.push(entry);
        self.in_buckets += 1;
    }

    /// Pops the next event if it is for node `to` at time `at`.
    pub(crate) fn pop_same(&mut self, at: Time, to: NodeId) -> Option<QueuedEvent<P>> {
        let is_same = |entry: &QueuedEvent<P>| entry.at == at && entry.to == to;
        if self.late.peek().is_some_and(|Reverse(late)| is_same(late)) {
            let first = self
                .sorted
                .last()
                .is_none_or(|sorted| self.late.peek().is_some_and(|Reverse(late)| late < sorted));
            if first {
                return self.late.pop().map(|Reverse(late)| late);
            }
        }
        self.sorted.pop_if(|sorted| is_same(sorted))
    }

    /// The next event before `end`.
    pub(crate) fn pop_before(&mut self, end: Time) -> Option<QueuedEvent<P>> {
        loop {
            let sorted_first = match (self.sorted.last(), self.late.peek()) {
                (Some(sorted), Some(Reverse(late))) => sorted < late,
                (Some(_), None) => true,
                (None, Some(_)) => false,
                (None, None) => {
                    if self.open_next(end) {
                        continue;
                    }
                    return None;
                }
            };

            let next =
                if sorted_first { self.sorted.last() } else { self.late.peek().map(|Reverse(late)| late) };
            if next.is_none_or(|next| next.at >= end) {
                return None;
            }
            return if sorted_first { self.sorted.pop() } else { self.late.pop().map(|Reverse(late)| late) };
        }
    }

    /// A lower bound on the time of the next event, or `None` if the queue is empty.
    pub(crate) fn next_lower_bound(&mut self) -> Option<Time> {
        let open = self.sorted.last().map(|entry| entry.at).into_iter();
        let open = open.chain(self.late.peek().map(|Reverse(late)| late.at)).min();
        if open.is_some() {
            return open;
        }

        let overflow = self.overflow.peek().map(|Reverse(entry)| entry.at);
        if self.in_buckets == 0 {
            return overflow;
        }

        let mut bucket = self.open + 1;
        while self.buckets[bucket as usize % BUCKETS].is_empty() {
            bucket += 1;
        }
        // Events in the heap are after the end of the ring, which moves only when a bucket is opened.
        let begins = Time(bucket << BUCKET_BITS);
        Some(overflow.map_or(begins, |overflow| overflow.min(begins)))
    }

    /// Opens the next bucket with events if it begins before `end`. Returns whether it did.
    fn open_next(&mut self, end: Time) -> bool {
        // Events can still be pushed for any time from `end` on. If we opened a bucket beyond `last`, the ones
        // before it would all end up in the `late` heap.
        let last = bucket_of(Time(end.nanos().saturating_sub(1)));
        if self.in_buckets == 0 {
            // Skip to the first event in the heap, which may be far away.
            let Some(Reverse(first)) = self.overflow.peek() else { return false };
            // Stop one bucket short, so that the loop below opens it. Overflow events lie beyond the open bucket,
            // so this can't underflow.
            let before = bucket_of(first.at) - 1;
            if before >= last {
                return false;
            }
            self.open = self.open.max(before);
        }

        while self.open < last {
            self.open += 1;
            // Refill first, because after a skip, this bucket's own events are still in the heap.
            self.refill_ring();
            let bucket = &mut self.buckets[self.open as usize % BUCKETS];
            if bucket.is_empty() {
                if self.in_buckets == 0 {
                    // This recurses only once, because the skip either gives up or lands on an event.
                    return self.open_next(end);
                }
                continue;
            }

            self.in_buckets -= bucket.len();
            let emptied = std::mem::replace(&mut self.sorted, std::mem::take(bucket));
            // Don't hold on to the large allocations left over from a burst.
            if emptied.capacity() <= MAX_SPARE_CAPACITY {
                self.spare.push(emptied);
            }
            self.sorted.sort_unstable_by(|left, right| right.cmp(left));
            return true;
        }

        false
    }

    /// Moves events from the heap to the ring when they are near enough.
    fn refill_ring(&mut self) {
        let end = self.open + BUCKETS as u64;
        while self.overflow.peek().is_some_and(|Reverse(entry)| bucket_of(entry.at) < end) {
            let Some(Reverse(entry)) = self.overflow.pop() else { return };
            self.push_to_bucket(entry);
        }
    }
}

const fn bucket_of(at: Time) -> u64 {
    at.nanos() >> BUCKET_BITS
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::RngExt;
    use rumormill_protocol::seeded_rng;

    use super::*;

    fn entry(at: u64, to: u32, sequence: u64) -> QueuedEvent<()> {
        QueuedEvent {
            at: Time(at),
            to: NodeId(to),
            from: NodeId(to),
            sequence,
            volume: TrafficVolume::NONE,
            kind: EventKind::Timeout,
        }
    }

    /// Interleaves pushes and pops, using a `BTreeSet` as the reference.
    #[test]
    fn events_have_the_same_order_as_in_an_ordered_set() {
        let mut random = seeded_rng(3);
        let mut wheel = Wheel::default();
        let mut set = BTreeSet::new();
        let mut now = 0u64;
        let mut sequence = 0;
        let mut popped = 0;

        for _ in 0..20_000 {
            for _ in 0..random.random_range(0..4) {
                let ahead = match random.random_range(0..4) {
                    0 => random.random_range(0..1_000),
                    1 => random.random_range(0..1_000_000),
                    2 => random.random_range(0..2_000_000_000),
                    _ => random.random_range(0..60_000_000_000),
                };
                let next = entry(now + ahead, random.random_range(0..50), sequence);
                set.insert(next.key());
                wheel.push(next);
                sequence += 1;
            }

            let end = Time(now + random.random_range(0..20_000_000));
            while let Some(next) = wheel.pop_before(end) {
                assert_eq!(set.pop_first(), Some(next.key()));
                popped += 1;
            }
            assert!(set.first().is_none_or(|first| first.0 >= end));
            assert!(wheel.next_lower_bound() <= set.first().map(|first| first.0));
            now = end.nanos();
        }

        assert!(popped > 10_000);
        while let Some(next) = wheel.pop_before(Time(u64::MAX)) {
            assert_eq!(set.pop_first(), Some(next.key()));
        }
        assert!(set.is_empty());
        assert!(wheel.next_lower_bound().is_none());
    }
}
