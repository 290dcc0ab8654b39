use std::collections::VecDeque;

use rumormill_protocol::Dot;

use crate::node::LinkSet;

/// Writes in the log. A partner that falls further behind compares digests again.
const CAPACITY: usize = 8192;

/// How many of the last writes are searched for one that arrives again.
const LOOK_BACK: usize = 256;

/// The writes that this node applied, in order, with the connections over which each was sent or received.
/// Positions count from 0.
#[derive(Debug, Default)]
pub(crate) struct AppliedLog {
    writes: VecDeque<(Dot, LinkSet)>,
    first: u64,
}

impl AppliedLog {
    /// Adds a write. `source` is the connection that it came over.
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
    pub(crate) fn reaches(&self, position: u64) -> bool {
        (self.first..=self.end()).contains(&position)
    }

    /// The earliest position for a new reader. The log keeps it until it has grown by half its capacity.
    pub(crate) fn earliest_start(&self) -> u64 {
        self.end().saturating_sub(CAPACITY as u64 / 2)
    }

    /// A write arrived again, so its sender has it.
    pub(crate) fn record_duplicate(&mut self, dot: Dot, source: LinkSet) {
        let mut recent = self.writes.iter_mut().rev().take(LOOK_BACK);
        if let Some((_, links)) = recent.find(|(known, _)| *known == dot) {
            *links |= source;
        }
    }

    /// A peer has these writes, ascending, and the earlier ones of their writers. Only the log after its `position` matters.
    pub(crate) fn record_held(&mut self, dots: &[Dot], source: LinkSet, position: Option<u64>) {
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

    /// The write at a position, unless `reader` has it. From now on the reader has it.
    pub(crate) fn deliver_to(&mut self, position: u64, reader: LinkSet) -> Option<Dot> {
        let index = usize::try_from(position.checked_sub(self.first)?).ok()?;
        let (dot, links) = self.writes.get_mut(index)?;
        let lacks = *links & reader == 0 || reader == 0;
        *links |= reader;
        lacks.then_some(*dot)
    }

    /// Forgets what was sent over a connection that ended. The next connection may get the same bit.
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
        assert!(!log.reaches(9) && log.reaches(10));
        assert_eq!(log.deliver_to(10, 1), Some(dot(10)));
    }
}
