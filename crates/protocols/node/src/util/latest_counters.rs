//! A scratch table of the highest counter per writer, which replaces searching and sorting lists of dots.

use std::cell::RefCell;

use rumormill_protocol::{Dot, NodeId};

use super::limits::MAX_MEMBERS;

const WORD_BITS: usize = u64::BITS as usize;

/// An array indexed by writer. Two levels of bitmaps make it quick to visit the few writers that are in use.
#[derive(Default)]
pub(crate) struct LatestCounters {
    counters: Vec<u64>,
    used_counters: Vec<u64>,
    used_words: Vec<u64>,
}

impl LatestCounters {
    /// Lends out an empty table. The nodes on a thread share it, so it stays in the CPU's cache.
    pub(crate) fn with<R>(work: impl FnOnce(&mut Self) -> R) -> R {
        thread_local! {
            static TABLE: RefCell<LatestCounters> = RefCell::default();
        }

        TABLE.with_borrow_mut(|table| {
            let result = work(table);
            table.drain(drop);
            result
        })
    }

    /// Raises a writer's counter to this dot's. Ignores writers that no node would accept.
    #[inline]
    pub(crate) fn add(&mut self, dot: Dot) {
        let writer = dot.writer.index();
        if writer >= self.counters.len() {
            if writer >= MAX_MEMBERS {
                return;
            }
            self.grow(writer + 1);
        }

        let word = writer / WORD_BITS;
        self.counters[writer] = self.counters[writer].max(dot.counter);
        self.used_counters[word] |= 1 << (writer % WORD_BITS);
        self.used_words[word / WORD_BITS] |= 1 << (word % WORD_BITS);
    }

    /// Returns a writer's highest counter, or 0 if it has none.
    #[inline]
    pub(crate) fn get(&self, writer: NodeId) -> u64 {
        self.counters.get(writer.index()).copied().unwrap_or(0)
    }

    /// Removes and visits each writer's highest dot, in order.
    pub(crate) fn drain(&mut self, mut visit: impl FnMut(Dot)) {
        for (index, used_words) in self.used_words.iter_mut().enumerate() {
            for word in take_ones(used_words, index) {
                for writer in take_ones(&mut self.used_counters[word], word) {
                    visit(Dot {
                        writer: NodeId(writer as u32),
                        counter: std::mem::take(&mut self.counters[writer]),
                    });
                }
            }
        }
    }

    #[cold]
    fn grow(&mut self, writers: usize) {
        self.used_words.resize(writers.div_ceil(WORD_BITS * WORD_BITS), 0);
        self.used_counters.resize(self.used_words.len() * WORD_BITS, 0);
        self.counters.resize(self.used_counters.len() * WORD_BITS, 0);
    }
}

/// Clears the word at `index` of a bitmap, and returns the positions of its ones in that bitmap.
fn take_ones(word: &mut u64, index: usize) -> impl Iterator<Item = usize> + use<> {
    let mut bits = std::mem::take(word);
    std::iter::from_fn(move || {
        let lowest = (bits != 0).then(|| index * WORD_BITS + bits.trailing_zeros() as usize);
        bits &= bits.wrapping_sub(1);
        lowest
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::{collection::vec, prelude::*};

    use super::*;

    proptest! {
        /// Successive cases share the table, and each leaves something in it.
        #[test]
        fn behaves_like_a_map(dots in vec((prop_oneof![0..100_u32, 0..20_000_u32], 1..9_u64), 0..200)) {
            let dots = dots.into_iter().map(|(writer, counter)| Dot { writer: NodeId(writer), counter });
            let mut sorted: Vec<Dot> = dots.clone().collect();
            sorted.sort_unstable();
            let expected: BTreeMap<_, _> = sorted.iter().map(|dot| (dot.writer, dot.counter)).collect();

            let mut drained = Vec::new();
            LatestCounters::with(|table| {
                dots.for_each(|dot| table.add(dot));
                table.add(Dot { writer: NodeId(u32::MAX), counter: 1 });
                table.drain(|dot| drained.push((dot.writer, dot.counter)));
                table.add(Dot { writer: NodeId(7), counter: 99 });
            });
            prop_assert_eq!(drained, Vec::from_iter(expected));
        }
    }
}
