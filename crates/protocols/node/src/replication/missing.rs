use std::{collections::BTreeMap, time::Duration};

use rumormill_protocol::{NodeId, Time};

/// The greatest number of writers with missing writes that a node remembers. The comparison of digests finds the missing writes of further
/// writers later.
const MAX_WRITERS: usize = 4096;

/// For each writer, the number of peers that this node remembers as sources of its missing writes.
const MAX_PEERS: usize = 8;

/// Announced writes that this node lacks, by writer.
#[derive(Debug, Default)]
pub(crate) struct Missing {
    by_writer: BTreeMap<NodeId, Writes>,
    next: Option<Time>,
}

#[derive(Debug, Default)]
struct Writes {
    /// The greatest announced counter.
    counter: u64,
    /// The peers that announced missing writes of this writer, in the order of their announcements.
    peers: Vec<NodeId>,
    ask_at: Time,
    /// This node's version of the writer when it set `ask_at`.
    version: u64,
}

impl Missing {
    /// A peer has a writer's writes up to `counter`. This node has them up to `version`, and requests the rest at `ask_at` if it does
    /// not arrive before.
    pub(crate) fn add(&mut self, writer: NodeId, version: u64, counter: u64, peer: NodeId, ask_at: Time) {
        if !self.by_writer.contains_key(&writer) && self.by_writer.len() >= MAX_WRITERS {
            return;
        }
        let missing = self.by_writer.entry(writer).or_default();
        if missing.counter <= version {
            // No earlier write of this writer is still missing, so start a new entry.
            *missing = Writes { counter, peers: Vec::new(), ask_at, version };
        } else if counter > missing.counter {
            missing.counter = counter;
            if ask_at < missing.ask_at {
                missing.ask_at = ask_at;
                missing.version = version;
            }
        }
        if missing.peers.len() < MAX_PEERS && !missing.peers.contains(&peer) {
            missing.peers.push(peer);
        }
        self.next = Some(self.next.map_or(missing.ask_at, |next| next.min(missing.ask_at)));
    }

    /// The next time for [`Self::take_due_requests`].
    pub(crate) const fn next_deadline(&self) -> Option<Time> {
        self.next
    }

    /// The requests to send now: peers and writers. Each peer has `timeout` to answer. Forgets writes that have arrived, and those that no
    /// connected peer has. If some writes of a writer arrived, more are probably under way, and get `grace_period` once more.
    pub(crate) fn take_due_requests(
        &mut self,
        now: Time,
        grace_period: Duration,
        timeout: Duration,
        version: impl Fn(NodeId) -> u64,
        is_up: impl Fn(NodeId) -> bool,
    ) -> Vec<(NodeId, Vec<NodeId>)> {
        if self.next.is_none_or(|next| next > now) {
            return Vec::new();
        }
        let mut requests: BTreeMap<NodeId, Vec<NodeId>> = BTreeMap::new();
        self.by_writer.retain(|&writer, missing| {
            let version = version(writer);
            if version >= missing.counter {
                return false;
            }
            if missing.ask_at > now {
                return true;
            }
            if version > missing.version && !grace_period.is_zero() {
                missing.ask_at = now + grace_period;
                missing.version = version;
                return true;
            }
            while !missing.peers.is_empty() {
                let peer = missing.peers.remove(0);
                if is_up(peer) {
                    requests.entry(peer).or_default().push(writer);
                    missing.ask_at = now + timeout;
                    return true;
                }
            }
            false
        });
        self.next = self.by_writer.values().map(|missing| missing.ask_at).min();
        requests.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITER: NodeId = NodeId(7);
    const TIMEOUT: Duration = Duration::from_secs(1);

    #[test]
    fn the_node_asks_one_peer_at_a_time_and_the_next_if_there_is_no_answer() {
        let mut missing = Missing::default();
        missing.add(WRITER, 2, 3, NodeId(1), Time(10));
        missing.add(WRITER, 2, 5, NodeId(2), Time(12));
        missing.add(WRITER, 2, 4, NodeId(3), Time(8));
        let lacking = |_| 2;
        let up = |peer| peer != NodeId(2);
        assert!(missing.take_due_requests(Time(9), Duration::ZERO, TIMEOUT, lacking, up).is_empty());
        assert_eq!(
            missing.take_due_requests(Time(10), Duration::ZERO, TIMEOUT, lacking, up),
            [(NodeId(1), vec![WRITER])]
        );
        let again = missing.next_deadline().expect("the peer may not answer");
        assert!(missing.take_due_requests(Time(11), Duration::ZERO, TIMEOUT, lacking, up).is_empty());
        assert_eq!(
            missing.take_due_requests(again, Duration::ZERO, TIMEOUT, lacking, up),
            [(NodeId(3), vec![WRITER])],
            "2 is gone"
        );
        assert!(
            missing.take_due_requests(again + TIMEOUT, Duration::ZERO, TIMEOUT, lacking, up).is_empty(),
            "nobody is left"
        );
        assert_eq!(missing.next_deadline(), None);
    }

    #[test]
    fn the_node_does_not_request_writes_that_have_arrived() {
        let mut missing = Missing::default();
        missing.add(WRITER, 2, 3, NodeId(1), Time(10));
        assert!(missing.take_due_requests(Time(10), Duration::ZERO, TIMEOUT, |_| 3, |_| true).is_empty());
        assert_eq!(missing.next_deadline(), None);
    }

    #[test]
    fn the_node_does_not_request_writes_that_are_under_way_from_a_busy_writer() {
        let mut missing = Missing::default();
        let up = |_| true;
        let grace_period = Duration::from_millis(100);
        let at = |ms| Time(ms * 1_000_000);
        // Each write is announced 60 ms before it arrives.
        for counter in 1_u64..100 {
            let now = at(10 * counter);
            let version = counter.saturating_sub(6);
            missing.add(WRITER, version, counter, NodeId(1), now + grace_period);
            assert!(
                missing.take_due_requests(now, grace_period, TIMEOUT, |_| version, up).is_empty(),
                "at {counter}"
            );
        }
        let stands = |_| 93;
        assert!(missing.take_due_requests(at(1_100), grace_period, TIMEOUT, stands, up).is_empty());
        assert_eq!(
            missing.take_due_requests(at(1_200), grace_period, TIMEOUT, stands, up),
            [(NodeId(1), vec![WRITER])],
            "no more came"
        );
    }

    #[test]
    fn the_lists_are_bounded() {
        let mut missing = Missing::default();
        for number in 0..2 * MAX_WRITERS as u32 {
            missing.add(NodeId(number), 0, 1, NodeId(1), Time(1));
            missing.add(WRITER, 0, 1, NodeId(number), Time(1));
        }
        assert_eq!(missing.by_writer.len(), MAX_WRITERS);
        assert_eq!(missing.by_writer[&WRITER].peers.len(), MAX_PEERS);
    }
}
