//! The writes after a long log, which is their *base*.
//! A journal only grows, so all versions of the log share it, and a write copies nothing.
//!
//! A *position* counts the entries of the base, and then the writes of the journal.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use rumormill_protocol::{Entry, Key};

/// A write, with the position of the one that it has replaced. The first node with the write fills it.
type Slot = OnceLock<(Entry, Option<usize>)>;

#[derive(Debug)]
pub(super) struct Journal {
    slots: Box<[Slot]>,
    /// For each position, that of the next write to its key, or `usize::MAX`.
    successors: Box<[AtomicUsize]>,
    /// The last position of each key.
    positions: Mutex<BTreeMap<Key, usize>>,
}

impl Journal {
    /// The number of writes that fit behind a base.
    /// It is a share of the base, so the copy into a new base adds a constant cost to each write.
    pub(super) const fn capacity(base: &[Entry]) -> usize {
        base.len().next_power_of_two() / 2
    }

    pub(super) fn new(base: &[Entry]) -> Self {
        let capacity = Self::capacity(base);
        Self {
            slots: (0..capacity).map(|_| OnceLock::new()).collect(),
            successors: (0..base.len() + capacity).map(|_| AtomicUsize::new(usize::MAX)).collect(),
            positions: Mutex::new(base.iter().map(|entry| entry.key.clone()).zip(0..).collect()),
        }
    }

    /// Puts a write behind the first `writes` ones. Returns false if the journal is full, or has another write there.
    pub(super) fn append(&self, base: &[Entry], writes: usize, write: &Entry) -> bool {
        let Some(slot) = self.slots.get(writes) else { return false };
        let (held, _) = slot.get_or_init(|| {
            let position = base.len() + writes;
            let replaced = self
                .positions
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(write.key.clone(), position);
            if let Some(replaced) = replaced {
                self.successors[replaced].store(position, Relaxed);
            }
            (write.clone(), replaced)
        });
        are_equal((held, write))
    }
}

/// One version of a writer's log. Reading it copies nothing.
#[derive(Clone, Copy)]
pub(crate) struct LogView<'a> {
    base: &'a [Entry],
    /// The slots that belong to this version. All are filled.
    slots: &'a [Slot],
    successors: &'a [AtomicUsize],
}

impl<'a> LogView<'a> {
    pub(super) const fn new(base: &'a [Entry]) -> Self {
        Self { base, slots: &[], successors: &[] }
    }

    /// A base after the first writes of its journal.
    pub(super) fn with_journal(base: &'a [Entry], journal: &'a Journal, writes: usize) -> Self {
        Self { base, slots: &journal.slots[..writes], successors: &journal.successors }
    }

    /// The number of positions. Replaced writes count.
    pub(super) const fn end(self) -> usize {
        self.base.len() + self.slots.len()
    }

    /// The writes, ascending.
    pub(crate) fn iter(self) -> impl DoubleEndedIterator<Item = &'a Entry> {
        self.within(0..self.end())
    }

    /// The writes before this counter, and the others.
    pub(crate) fn split_at(self, counter: u64) -> [impl DoubleEndedIterator<Item = &'a Entry>; 2] {
        let position = self.position(counter);
        [self.within(0..position), self.within(position..self.end())]
    }

    /// The write with this counter, unless a later one has replaced it.
    pub(crate) fn get(self, counter: u64) -> Option<&'a Entry> {
        self.current(self.position(counter)).filter(|entry| entry.dot.counter == counter)
    }

    /// The write that the last one of the journal has replaced.
    pub(super) fn last_replaced(self) -> Option<&'a Entry> {
        self.at(self.slots.last()?.get()?.1?)
    }

    /// The first position with at least this counter.
    fn position(self, counter: u64) -> usize {
        match self
            .slots
            .partition_point(|slot| slot.get().is_some_and(|(entry, _)| entry.dot.counter < counter))
        {
            0 => self.base.partition_point(|entry| entry.dot.counter < counter),
            writes => self.base.len() + writes,
        }
    }

    fn within(self, positions: Range<usize>) -> impl DoubleEndedIterator<Item = &'a Entry> {
        positions.filter_map(move |position| self.current(position))
    }

    fn current(self, position: usize) -> Option<&'a Entry> {
        let is_replaced = self.successors.get(position).is_some_and(|next| next.load(Relaxed) < self.end());
        if is_replaced { None } else { self.at(position) }
    }

    fn at(self, position: usize) -> Option<&'a Entry> {
        self.base.get(position).or_else(|| Some(&self.slots.get(position - self.base.len())?.get()?.0))
    }
}

/// Compares two writes. Most values are the same in memory, and `==` would still read them.
pub(crate) fn are_equal((left, right): (&Entry, &Entry)) -> bool {
    let shares_memory = Arc::ptr_eq(&left.key, &right.key) && Arc::ptr_eq(&left.value, &right.value);
    if shares_memory { left.dot == right.dot && left.tag == right.tag } else { left == right }
}
