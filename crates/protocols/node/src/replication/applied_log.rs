//! A bounded log of recently applied writes, which per-peer cursors index into.

use std::collections::VecDeque;

use rumormill_protocol::Dot;

use crate::node::LinkSet;

/// Maximum log length. A neighbor that falls further behind has to resync with a digest.
const CAPACITY: usize = 8192;

/// Number of recent writes to search when a duplicate arrives.
const LOOK_BACK: usize = 256;

/// Writes in the order we applied them, each with the connections whose peers are known to have it. Positions
/// start at 0 and remain valid as old entries are evicted.
#[derive(Debug, Default)]
pub(crate) struct AppliedLog {
    writes: VecDeque<(Dot, LinkSet)>,
    first: u64,
}

impl AppliedLog {
    /// Appends a write that arrived on `source`.
    pub(crate) fn push(&mut self, dot: Dot, source: LinkSet) {
        if self.writes.len() >= CAPACITY {
            self.writes.pop_front();
            self.first += 1;
        }
        self.writes.push_back((dot, source));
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
        let mut recent = self.writes.iter_mut().rev().take(LOOK_BACK);
        if let Some((_, links)) = recent.find(|(known, _)| *known == dot) {
            *links |= source;
        }
    }

    /// Records that the peer on `source` has everything up to each of `dots`, which must be sorted. Only
    /// scans the log from the peer's `position`.
    pub(crate) fn record_peer_has(&mut self, dots: &[Dot], source: LinkSet, position: Option<u64>) {
        let unread = position.map_or(LOOK_BACK, |position| self.end().saturating_sub(position) as usize);
        for (known, links) in
            self.writes.iter_mut().rev().take(unread).filter(|(_, links)| *links & source == 0)
        {
            let next = dots.get(dots.partition_point(|dot| dot < known));
            if next.is_some_and(|dot| dot.writer == known.writer) {
                *links |= source;
            }
        }
    }

    /// Marks the write at `position` as sent to `reader`, and returns it unless the reader already had it.
    pub(crate) fn deliver_to(&mut self, position: u64, reader: LinkSet) -> Option<Dot> {
        let index = usize::try_from(position.checked_sub(self.first)?).ok()?;
        let (dot, links) = self.writes.get_mut(index)?;
        let is_missing = *links & reader == 0 || reader == 0;
        *links |= reader;
        is_missing.then_some(*dot)
    }

    /// Clears a closed connection's bit so that it can be reused.
    pub(crate) fn forget(&mut self, link: LinkSet) {
        if link != 0 {
            for (_, links) in &mut self.writes {
                *links &= !link;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::NodeId;

    use super::*;

    const fn dot(counter: u64) -> Dot {
        Dot { writer: NodeId(1), counter }
    }

    #[test]
    fn a_reader_receives_each_write_once_and_not_its_own() {
        let mut log = AppliedLog::default();
        log.push(dot(1), 0b01);
        log.push(dot(2), 0);
        log.push(dot(3), 0);
        log.record_duplicate(dot(3), 0b01);

        let read = |log: &mut AppliedLog, reader| {
            (0..log.end()).filter_map(|at| log.deliver_to(at, reader)).collect::<Vec<_>>()
        };
        assert_eq!(read(&mut log, 0b01), [dot(2)]);
        assert_eq!(read(&mut log, 0b10), [dot(1), dot(2), dot(3)]);
        assert!(read(&mut log, 0b10).is_empty());

        log.forget(0b10);
        assert_eq!(read(&mut log, 0b10).len(), 3);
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
        assert_eq!(log.deliver_to(10, 1), Some(dot(10)));
    }
}
