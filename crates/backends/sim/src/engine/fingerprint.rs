//! The event hash, which is used to check that runs are deterministic.

use rumormill_protocol::{Event, NodeId, Time};

/// A hash of everything that happened in a run. It is a sum, so shards can add to it in any order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, derive_more::Display)]
#[display("{_0:016x}")]
pub(crate) struct EventHasher(u64);

impl EventHasher {
    #[inline]
    pub(crate) fn packet(&mut self, sent: Time, from: NodeId, to: NodeId, bytes: usize) {
        self.add([1, sent.nanos(), pair(from.0, to.0), bytes as u64]);
    }

    #[warn(clippy::wildcard_enum_match_arm, reason = "each new kind of event needs a number")]
    pub(crate) fn event(&mut self, at: Time, node: NodeId, event: &Event) {
        let (kind, subject, counter) = match *event {
            Event::Suspected(member) => (2, member, 0),
            Event::DeclaredDead(member) => (3, member, 0),
            Event::Alive(member) => (4, member, 0),
            Event::Left(member) => (5, member, 0),
            Event::Wrote { dot, .. } => (6, dot.writer, dot.counter),
            Event::Applied(dot) => (7, dot.writer, dot.counter),
            Event::Received(dot) => (13, dot.writer, dot.counter),
            Event::LeaderChosen { leader, term } => (8, leader, term),
            Event::LeaderLost => (9, node, 0),
            Event::Decided { slot, value } => (10, NodeId(0), rumormill_protocol::mix(slot) ^ value),
            Event::Ignored(dot) => (16, dot.writer, dot.counter),
            Event::Dropped(dot) => (17, dot.writer, dot.counter),
            Event::WriteLost(dot) => (19, dot.writer, dot.counter),
            Event::Corrupted(dot) => (20, dot.writer, dot.counter),
            Event::Rejected { rejection, .. } => (11, NodeId(rejection as u32), 0),
            Event::Conflict(first, second) => {
                let other = rumormill_protocol::mix(u64::from(second.writer.0)) ^ second.counter;
                (12, first.writer, rumormill_protocol::mix(other) ^ first.counter)
            }
            _ => unreachable!("{event:?} needs a number of its own"),
        };

        self.add([kind, at.nanos(), pair(node.0, subject.0), counter]);
    }

    pub(crate) const fn join(&mut self, other: Self) {
        self.0 = self.0.wrapping_add(other.0);
    }

    fn add(&mut self, words: [u64; 4]) {
        // Each word is hashed together with all earlier ones, so that changes cannot cancel out.
        let hash = words.into_iter().fold(0, |hash, word| rumormill_protocol::mix(hash ^ word));
        self.0 = self.0.wrapping_add(hash);
    }
}

const fn pair(high: u32, low: u32) -> u64 {
    ((high as u64) << 32) | low as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_covers_all_fields_and_ignores_order() {
        let packets = [(1, 2, 3, 4), (2, 1, 3, 4), (1, 2, 4, 3), (1, 3, 2, 4)];
        let fingerprint = |order: &[usize]| {
            let mut sum = EventHasher::default();
            for &at in order {
                let (sent, from, to, bytes) = packets[at];
                sum.packet(Time(sent), NodeId(from), NodeId(to), bytes);
            }
            sum
        };

        assert_eq!(fingerprint(&[0, 1, 2, 3]), fingerprint(&[3, 1, 0, 2]));
        let alone: std::collections::BTreeSet<u64> = (0..4).map(|at| fingerprint(&[at]).0).collect();
        assert_eq!(alone.len(), 4);
        assert_ne!(fingerprint(&[0, 0]), fingerprint(&[0, 1]));
    }
}
