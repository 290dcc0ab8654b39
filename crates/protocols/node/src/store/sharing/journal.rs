//! An append-only journal of writes on top of a long, immutable *base* log.
//!
//! Every version of the log shares the same journal, so a write doesn't have to copy anything. A *position*
//! is an index into the base followed by the journal.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use parking_lot::Mutex;
use rumormill_protocol::{Entry, Key};

use crate::patch;

/// A write and the positions of the value and patch that it superseded. Filled by the first node to apply it.
type Slot = OnceLock<(Entry, [Option<usize>; 2])>;

#[derive(Debug)]
pub(super) struct Journal {
    slots: Box<[Slot]>,
    /// For each position, the position of the next write to the same key, or `usize::MAX`.
    successors: Box<[AtomicUsize]>,
    positions: Mutex<Positions>,
}

/// The last position of each key, and that of its patch.
#[derive(Debug)]
struct Positions {
    values: BTreeMap<Key, usize>,
    patches: BTreeMap<Key, usize>,
}

impl Positions {
    fn new(base: &[Entry]) -> Self {
        let keys = base.iter().map(|entry| &entry.key).zip(0..);
        Self {
            values: keys.clone().map(|(key, at)| (key.clone(), at)).collect(),
            patches: keys.filter_map(|(key, at)| Some((patch::base_key(key)?.into(), at))).collect(),
        }
    }

    /// Returns the positions of the superseded writes.
    fn insert(&mut self, key: &Key, position: usize) -> [Option<usize>; 2] {
        match patch::base_key(key) {
            Some(base) => [None, self.patches.insert(base.into(), position)],
            None => [self.values.insert(key.clone(), position), self.patches.remove(key)],
        }
    }
}

impl Journal {
    /// Capacity is proportional to the base, so rebuilding the base costs amortized constant time per write.
    pub(super) const fn capacity(base: &[Entry]) -> usize {
        base.len().next_power_of_two() / 2
    }

    pub(super) fn new(base: &[Entry]) -> Self {
        let capacity = Self::capacity(base);
        Self {
            slots: (0..capacity).map(|_| OnceLock::new()).collect(),
            successors: (0..base.len() + capacity).map(|_| AtomicUsize::new(usize::MAX)).collect(),
            positions: Mutex::new(Positions::new(base)),
        }
    }

    /// Stores `write` in slot `writes`. Returns `false` if the journal is full or has a different write
    /// there.
    pub(super) fn append(&self, base: &[Entry], writes: usize, write: &Entry) -> bool {
        let Some(slot) = self.slots.get(writes) else { return false };
        let (held, _) = slot.get_or_init(|| {
            let position = base.len() + writes;
            let replaced = self.positions.lock().insert(&write.key, position);
            for replaced in replaced.into_iter().flatten() {
                self.successors[replaced].store(position, Relaxed);
            }
            (write.clone(), replaced)
        });

        are_equal((held, write))
    }

    /// The position of the last whole write to `key`, in the latest version of the log.
    pub(super) fn position_of(&self, key: &str) -> Option<usize> {
        self.positions.lock().values.get(key).copied()
    }
}

/// A zero-copy view of one version of a writer's log.
#[derive(Clone, Copy)]
pub(crate) struct LogView<'a> {
    base: &'a [Entry],
    /// The slots that belong to this version. All are filled.
    slots: &'a [Slot],
    successors: &'a [AtomicUsize],
}

impl<'a> LogView<'a> {
    pub(crate) const fn new(base: &'a [Entry]) -> Self {
        Self { base, slots: &[], successors: &[] }
    }

    /// Views `base` with the first `writes` journal entries applied.
    pub(super) fn with_journal(base: &'a [Entry], journal: &'a Journal, writes: usize) -> Self {
        Self { base, slots: &journal.slots[..writes], successors: &journal.successors }
    }

    /// Number of positions, including superseded writes.
    pub(crate) const fn end(self) -> usize {
        self.base.len() + self.slots.len()
    }

    /// Iterates over the current writes in counter order.
    pub(crate) fn iter(self) -> impl DoubleEndedIterator<Item = &'a Entry> + Clone {
        self.within(0..self.end())
    }

    /// Splits the current writes into those below `counter` and the rest.
    pub(crate) fn split_at(self, counter: u64) -> [impl DoubleEndedIterator<Item = &'a Entry>; 2] {
        let position = self.position(counter);
        [self.within(0..position), self.within(position..self.end())]
    }

    /// Returns the write with this counter, unless it has been superseded.
    #[inline]
    pub(crate) fn get(self, counter: u64) -> Option<&'a Entry> {
        self.current(self.position(counter)).filter(|entry| entry.dot.counter == counter)
    }

    /// Returns the writes that the last journal entry superseded.
    pub(super) fn last_replaced(self) -> impl Iterator<Item = &'a Entry> {
        let positions = self.slots.last().and_then(Slot::get).map_or([None; 2], |(_, replaced)| *replaced);
        positions.into_iter().filter_map(move |position| self.at(position?))
    }

    /// The first position with at least this counter.
    fn position(self, counter: u64) -> usize {
        // Most lookups are for the latest write.
        if let Some(last) = self.end().checked_sub(1)
            && self.at(last).is_some_and(|entry| entry.dot.counter == counter)
        {
            return last;
        }

        match self
            .slots
            .partition_point(|slot| slot.get().is_some_and(|(entry, _)| entry.dot.counter < counter))
        {
            0 => self.base.partition_point(|entry| entry.dot.counter < counter),
            writes => self.base.len() + writes,
        }
    }

    fn within(self, positions: Range<usize>) -> impl DoubleEndedIterator<Item = &'a Entry> + Clone {
        positions.filter_map(move |position| self.current(position))
    }

    pub(super) fn current(self, position: usize) -> Option<&'a Entry> {
        let is_replaced = self.successors.get(position).is_some_and(|next| next.load(Relaxed) < self.end());
        if is_replaced { None } else { self.at(position) }
    }

    fn at(self, position: usize) -> Option<&'a Entry> {
        self.base.get(position).or_else(|| Some(&self.slots.get(position - self.base.len())?.get()?.0))
    }
}

/// Compares two writes, with a fast path for the common case where they share their allocations.
pub(crate) fn are_equal((left, right): (&Entry, &Entry)) -> bool {
    let shares_memory = Arc::ptr_eq(&left.key, &right.key) && Arc::ptr_eq(&left.value, &right.value);
    if shares_memory { left.dot == right.dot && left.metadata == right.metadata } else { left == right }
}
