//! A bounded log of recently applied writes, which per-peer cursors index into.

use std::{collections::VecDeque, ops::Range};

use rumormill_protocol::{Dot, NodeId};

use crate::{
    context::LinkSet,
    store::generation_of,
    util::{LatestCounters, limits::COUNTER_BITS},
};

/// Maximum log length. A neighbor that falls further behind has to resync with a digest.
pub(super) const CAPACITY: usize = 8192;

/// Number of recent writes to search when a duplicate arrives.
const LOOK_BACK: usize = 256;

/// Writes in the order we applied them, each with the connections whose peers are known to have it. Positions
/// start at 0 and remain valid as old entries are evicted.
///
/// In a large cluster, this is a node's largest allocation. It is therefore stored in columns, and those that
/// few nodes need stay empty until then.
#[derive(Debug, Default)]
pub(crate) struct AppliedLog {
    /// Each write's writer and the lower half of its counter.
    writes: VecDeque<(NodeId, u32)>,
    /// The upper halves, once a restarted writer has written.
    generations: VecDeque<u32>,
    /// Each write's [`LinkSet`], with 16 connections per column.
    links: [VecDeque<u16>; (LinkSet::BITS / u16::BITS) as usize],
    first: u64,
}

impl AppliedLog {
    /// Appends a write that arrived on `source`.
    pub(crate) fn push(&mut self, dot: Dot, source: LinkSet) {
        let generation = generation_of(dot);
        if generation > 0 || !self.generations.is_empty() {
            self.generations.resize(self.writes.len(), 0);
            push_bounded(&mut self.generations, generation);
        }
        for column in self.links.iter_mut().filter(|column| !column.is_empty()) {
            push_bounded(column, 0);
        }

        self.first += u64::from(self.writes.len() == CAPACITY);
        push_bounded(&mut self.writes, (dot.writer, dot.counter as u32));
        self.mark(self.writes.len() - 1, source);
    }

    /// The position after the last write.
    pub(crate) fn end(&self) -> u64 {
        self.first + self.writes.len() as u64
    }

    /// Whether the log still contains all writes from `position`.
    pub(crate) fn retains(&self, position: u64) -> bool {
        (self.first..=self.end()).contains(&position)
    }

    /// The oldest position at which a new reader may start, leaving half the capacity as headroom.
    pub(crate) fn earliest_start(&self) -> u64 {
        self.end().saturating_sub(CAPACITY as u64 / 2)
    }

    /// Records that the peer on `source` has a write, because it sent us a duplicate.
    pub(crate) fn record_duplicate(&mut self, dot: Dot, source: LinkSet) {
        let mut recent = self.writes.iter().enumerate().rev().take(LOOK_BACK);
        if let Some((index, _)) =
            recent.find(|&(index, &write)| join(write, self.generations.get(index)) == dot)
        {
            self.mark(index, source);
        }
    }

    /// Records that the peer on `source` has everything up to each of `dots`. Only scans the log from the peer's
    /// `position`.
    pub(crate) fn record_peer_has(
        &mut self,
        dots: impl Iterator<Item = Dot>,
        source: LinkSet,
        position: Option<u64>,
    ) {
        let start = position.unwrap_or(self.end().saturating_sub(LOOK_BACK as u64));
        if start >= self.end() {
            return;
        }

        LatestCounters::with(|theirs| {
            dots.for_each(|dot| theirs.add(dot));
            let (unknown, bit) = self.unknown_to(source, start..self.end());
            unknown.for_each(|(dot, links)| *links |= bit * u16::from(dot.counter <= theirs.get(dot.writer)));
        });
    }

    /// Marks the writes at `positions` as sent to `reader`, and visits those that it didn't have yet.
    #[inline]
    pub(crate) fn deliver_to(&mut self, positions: Range<u64>, reader: LinkSet, mut visit: impl FnMut(Dot)) {
        let (unknown, bit) = self.unknown_to(reader, positions);
        for (dot, links) in unknown {
            *links |= bit;
            visit(dot);
        }
    }

    /// Clears a closed connection's bit so that it can be reused.
    pub(crate) fn forget(&mut self, link: LinkSet) {
        if link != 0 {
            let (column, bit) = self.locate(link);
            self.links[column].iter_mut().for_each(|links| *links &= !bit);
        }
    }

    /// Returns the retained writes at `positions` that the peer on `link` may lack, and its bit in their links.
    #[inline]
    fn unknown_to(
        &mut self,
        link: LinkSet,
        positions: Range<u64>,
    ) -> (impl Iterator<Item = (Dot, &mut u16)>, u16) {
        let index = |position: u64| (position.clamp(self.first, self.end()) - self.first) as usize;
        let indexes = index(positions.start)..index(positions.end);
        let (column, bit) = self.locate(link);

        let Self { writes, generations, links, .. } = self;
        let links = (indexes.start..).zip(links[column].range_mut(indexes));
        let unknown = links.filter(move |(_, links)| **links & bit == 0);
        (unknown.map(|(index, links)| (join(writes[index], generations.get(index)), links)), bit)
    }

    #[inline]
    fn mark(&mut self, index: usize, link: LinkSet) {
        let (column, bit) = self.locate(link);
        self.links[column][index] |= bit;
    }

    /// Returns a connection's column, after filling it if necessary, and its bit in that column.
    #[inline]
    fn locate(&mut self, link: LinkSet) -> (usize, u16) {
        let column = link.checked_ilog2().unwrap_or(0) / u16::BITS;
        let links = &mut self.links[column as usize];
        if links.is_empty() {
            links.resize(self.writes.len(), 0);
        }
        (column as usize, (link >> (column * u16::BITS)) as u16)
    }
}

fn push_bounded<T>(column: &mut VecDeque<T>, value: T) {
    if column.len() == CAPACITY {
        column.pop_front();
    }
    column.push_back(value);
}

fn join((writer, sequence): (NodeId, u32), generation: Option<&u32>) -> Dot {
    let generation = u64::from(generation.copied().unwrap_or(0));
    Dot { writer, counter: generation << COUNTER_BITS | u64::from(sequence) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn dot(counter: u64) -> Dot {
        Dot { writer: NodeId(1), counter }
    }

    fn read(log: &mut AppliedLog, reader: LinkSet) -> Vec<Dot> {
        let mut dots = Vec::new();
        log.deliver_to(0..log.end(), reader, |dot| dots.push(dot));
        dots
    }

    #[test]
    fn a_reader_receives_each_write_once_and_not_its_own() {
        let mut log = AppliedLog::default();
        log.push(dot(1), 0b01);
        log.push(dot(2), 0);
        log.push(dot(3), 0);
        log.record_duplicate(dot(3), 0b01);

        assert_eq!(read(&mut log, 0b01), [dot(2)]);
        assert_eq!(read(&mut log, 0b10), [dot(1), dot(2), dot(3)]);
        assert!(read(&mut log, 0b10).is_empty());

        log.forget(0b10);
        assert_eq!(read(&mut log, 0b10).len(), 3);
    }

    #[test]
    fn columns_that_start_late_stay_aligned_across_evictions() {
        let dot = |counter| dot(if counter % 3_000 == 2_999 { u64::MAX - counter } else { counter });
        let mut log = AppliedLog::default();
        let source = |counter: u64| 1 << (counter / 150 % 64);
        for counter in 0..CAPACITY as u64 + 2_000 {
            log.push(dot(counter), source(counter));
        }

        for reader in (0..64).map(|bit| 1 << bit) {
            let expected: Vec<_> = (2_000..log.end()).filter(|at| source(*at) != reader).map(dot).collect();
            assert_eq!(read(&mut log, reader), expected);
        }
    }

    #[test]
    fn the_log_is_bounded_and_knows_its_first_write() {
        let mut log = AppliedLog::default();
        for counter in 0..CAPACITY as u64 + 10 {
            log.push(dot(counter), 0);
        }
        assert_eq!(log.end(), CAPACITY as u64 + 10);
        assert!(!log.retains(9));
        assert!(log.retains(10));
        assert_eq!(read(&mut log, 1)[0], dot(10));
    }
}
