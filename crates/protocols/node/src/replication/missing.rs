use std::{collections::BTreeMap, time::Duration};

use rumormill_protocol::{Dot, NodeId, Time};

use crate::util::limits::DIGEST_WRITERS;

/// The greatest number of writers with missing writes that a node remembers. One request can name them all.
const MAX_WRITERS: usize = DIGEST_WRITERS as usize;

/// For each writer, the number of peers that this node remembers as sources of its missing writes. A node has no more partners.
const MAX_PEERS: usize = 64;

/// The time after which a measured lateness counts half.
const LATENESS_HALF_LIFE: Duration = Duration::from_secs(2);
const LATENESS_MAX: Duration = Duration::from_secs(15);
/// The tree counts as congested if writes arrive this much later than their announcements.
const CONGESTED_LATENESS: Duration = Duration::from_millis(500);

/// The longest time without progress for which a request waits behind other answers of its peer.
const ANSWER_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// Announced writes that this node lacks, by writer.
#[derive(Debug, Default)]
pub(crate) struct Missing {
    by_writer: BTreeMap<NodeId, Writes>,
    next: Option<Time>,
    /// The longest recent wait for an announced write that then arrived without a request, and the time of this arrival.
    lateness: Duration,
    lateness_at: Time,
}

#[derive(Debug)]
struct Writes {
    /// The greatest announced counter.
    counter: u64,
    /// The peers that announced missing writes of this writer, in the order in which this node asks them.
    sources: Vec<Source>,
    /// The time of the first announcement, or of the last arrival of a write of this writer.
    since: Time,
    check_at: Time,
    stage: Stage,
}

/// A peer with the greatest counter that it has announced.
#[derive(Clone, Copy, Debug)]
struct Source {
    peer: NodeId,
    counter: u64,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// The writes may be on their way.
    Announced,
    /// A later write has arrived, so they are not.
    OutOfOrder,
    Requested(Source),
}

/// The state of a peer that has missing writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SourceState {
    Disconnected,
    Idle,
    /// The peer is answering requests, so an open one will get its turn.
    Sending,
}

/// How long a node waits for missing writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RepairTimeouts {
    /// From an announcement to the request.
    pub(crate) before_request: Duration,
    /// From a request to the request to another peer.
    pub(crate) for_response: Duration,
}

impl Missing {
    /// A peer has a writer's writes up to `last`, which this node lacks. The node requests them after `delay`,
    /// unless they arrive before. Returns whether there was room to remember them.
    pub(crate) fn add_announced(&mut self, now: Time, delay: Duration, last: Dot, peer: NodeId) -> bool {
        let Some(writes) = self.entry(now, now + delay.min(LATENESS_HALF_LIFE), last.writer) else {
            return false;
        };
        writes.counter = writes.counter.max(last.counter);
        if let Some(source) = writes.sources.iter_mut().find(|source| source.peer == peer) {
            source.counter = source.counter.max(last.counter);
        } else if writes.sources.len() < MAX_PEERS {
            writes.sources.push(Source { peer, counter: last.counter });
        }
        let check_at = writes.check_at;
        self.check_by(check_at);
        true
    }

    /// Whether announced writes of this writer are missing.
    pub(crate) fn contains(&self, writer: NodeId) -> bool {
        self.by_writer.contains_key(&writer)
    }

    /// A peer sent writes up to `last`, but this node lacks earlier ones.
    /// The node requests all of them from this peer immediately.
    pub(crate) fn add_out_of_order(&mut self, now: Time, last: Dot, peer: NodeId) {
        let Some(writes) = self.entry(now, now, last.writer) else { return };
        writes.counter = writes.counter.max(last.counter);
        // The answer to an open request contains all that the peer sent before it.
        if !matches!(writes.stage, Stage::Requested(source) if source.peer == peer) {
            writes.sources.retain(|source| source.peer != peer);
            writes.sources.insert(0, Source { peer, counter: last.counter });
            writes.sources.truncate(MAX_PEERS);
            writes.stage = Stage::OutOfOrder;
            writes.check_at = now;
            self.check_by(now);
        }
    }

    /// New writes up to `last` arrived. Further ones of this writer are probably on their way.
    pub(crate) fn record_arrival(&mut self, now: Time, last: Dot) {
        let Some(writes) = self.by_writer.get_mut(&last.writer) else { return };
        writes.since = now;
        writes.sources.retain(|source| source.counter > last.counter);
        if last.counter >= writes.counter {
            self.by_writer.remove(&last.writer);
            if self.by_writer.is_empty() {
                self.next = None;
            }
        } else if matches!(writes.stage, Stage::Requested(source) if source.counter <= last.counter) {
            writes.stage = Stage::Announced;
            writes.check_at = now;
            self.check_by(now);
        }
    }

    /// A new write of this writer arrives along the tree. Call it before [`record_arrival`](Self::record_arrival).
    pub(crate) fn measure_lateness(&mut self, now: Time, writer: NodeId) {
        let Some(writes) = self.by_writer.get(&writer) else { return };
        let waited = now.since(writes.since);
        if waited > self.lateness(now) {
            self.lateness = waited.min(LATENESS_MAX);
            self.lateness_at = now;
        }
    }

    /// The longest recent delay from an announcement to the unrequested write. It grows with the backlog of the tree.
    pub(crate) fn lateness(&self, now: Time) -> Duration {
        let halvings = now.since(self.lateness_at).as_nanos() / LATENESS_HALF_LIFE.as_nanos();
        self.lateness / (1 << halvings.min(31))
    }

    pub(crate) fn is_congested(&self, now: Time) -> bool {
        self.lateness(now) >= CONGESTED_LATENESS
    }

    /// The next time for [`Self::take_due_requests`].
    pub(crate) const fn next_deadline(&self) -> Option<Time> {
        self.next
    }

    /// No request is due before `until`.
    pub(crate) fn postpone(&mut self, until: Time) {
        self.next = self.next.map(|next| next.max(until));
    }

    /// The requests to send now: peers and writers. Forgets the writes that no connected peer has.
    pub(crate) fn take_due_requests(
        &mut self,
        now: Time,
        repair_timeouts: RepairTimeouts,
        state_of: impl Fn(NodeId) -> SourceState,
    ) -> BTreeMap<NodeId, Vec<NodeId>> {
        let mut requests: BTreeMap<NodeId, Vec<NodeId>> = BTreeMap::new();
        if self.next.is_none_or(|next| next > now) {
            return requests;
        }
        self.by_writer.retain(|&writer, writes| {
            if writes.check_at > now {
                return true;
            }
            let waits_until = match writes.stage {
                Stage::Announced => writes.since + repair_timeouts.before_request,
                Stage::Requested(source) if state_of(source.peer) == SourceState::Sending => {
                    writes.since + ANSWER_TIMEOUT_MAX
                }
                Stage::Requested(_) | Stage::OutOfOrder => now,
            };
            if waits_until > now {
                // The patience shrinks with the lateness.
                writes.check_at = waits_until.min(now + LATENESS_HALF_LIFE);
                return true;
            }
            writes.sources.retain(|source| state_of(source.peer) != SourceState::Disconnected);
            if writes.sources.is_empty() {
                return false;
            }
            let source = writes.sources.remove(0);
            requests.entry(source.peer).or_default().push(writer);
            writes.stage = Stage::Requested(source);
            writes.check_at = now + repair_timeouts.for_response;
            true
        });
        self.next = self.by_writer.values().map(|writes| writes.check_at).min();
        requests
    }

    fn entry(&mut self, now: Time, check_at: Time, writer: NodeId) -> Option<&mut Writes> {
        if self.by_writer.len() >= MAX_WRITERS && !self.by_writer.contains_key(&writer) {
            return None;
        }
        let new =
            || Writes { counter: 0, sources: Vec::new(), since: now, check_at, stage: Stage::Announced };
        Some(self.by_writer.entry(writer).or_insert_with(new))
    }

    fn check_by(&mut self, at: Time) {
        self.next = Some(self.next.map_or(at, |next| next.min(at)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITER: NodeId = NodeId(7);
    const DELAY: Duration = Duration::from_millis(100);
    const PATIENCE: RepairTimeouts =
        RepairTimeouts { before_request: DELAY, for_response: Duration::from_secs(1) };

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    const fn dot(counter: u64) -> Dot {
        Dot { writer: WRITER, counter }
    }

    /// The peers that the node asks at this time. Peer 2 is gone.
    fn asked(missing: &mut Missing, millis: u64) -> Vec<u32> {
        let state_of = |peer| if peer == NodeId(2) { SourceState::Disconnected } else { SourceState::Idle };
        missing.take_due_requests(at(millis), PATIENCE, state_of).keys().map(|peer| peer.0).collect()
    }

    #[test]
    fn the_node_asks_one_peer_at_a_time_and_the_next_if_there_is_no_answer() {
        let mut missing = Missing::default();
        for (peer, counter) in [(1, 3), (2, 5), (3, 4)] {
            missing.add_announced(at(0), DELAY, dot(counter), NodeId(peer));
        }
        let asked = [99, 100, 1_099, 1_100, 2_100].map(|millis| asked(&mut missing, millis));
        assert_eq!(asked, [vec![], vec![1], vec![], vec![3], vec![]]);
        assert_eq!(missing.next_deadline(), None, "nobody is left");
    }

    #[test]
    fn a_write_that_arrives_by_itself_is_not_requested_and_shows_the_lateness() {
        let mut missing = Missing::default();
        missing.add_announced(at(0), DELAY, dot(3), NodeId(1));
        missing.measure_lateness(at(80), WRITER);
        missing.record_arrival(at(80), dot(3));
        assert!(asked(&mut missing, 100).is_empty());
        assert_eq!(missing.next_deadline(), None);
        let lateness_ms = [80, 2_080, 60_000].map(|millis| missing.lateness(at(millis)).as_millis());
        assert_eq!(lateness_ms, [80, 40, 0]);
    }

    #[test]
    fn the_node_does_not_request_writes_that_are_under_way_from_a_busy_writer() {
        let mut missing = Missing::default();
        // Each write is announced 160 ms before it arrives, and the first one is on time.
        missing.add_announced(at(0), DELAY, dot(16), NodeId(1));
        for counter in 1..100 {
            missing.add_announced(at(10 * counter), DELAY, dot(counter + 16), NodeId(1));
            missing.record_arrival(at(10 * counter), dot(counter));
            assert!(asked(&mut missing, 10 * counter).is_empty(), "at {counter}");
        }
        assert!(asked(&mut missing, 1_089).is_empty());
        assert_eq!(asked(&mut missing, 1_090), [1], "no more came");
    }

    #[test]
    fn a_gap_is_requested_immediately_and_once_from_the_peer_that_showed_it() {
        let mut missing = Missing::default();
        missing.add_announced(at(0), DELAY, dot(3), NodeId(1));
        missing.add_out_of_order(at(10), dot(4), NodeId(5));
        assert_eq!(asked(&mut missing, 10), [5]);
        missing.add_out_of_order(at(11), dot(5), NodeId(5));
        assert!(asked(&mut missing, 11).is_empty());
    }

    #[test]
    fn after_an_answer_the_node_asks_only_a_peer_that_has_more() {
        let mut missing = Missing::default();
        for (peer, counter) in [(1, 3), (3, 3), (4, 5)] {
            missing.add_announced(at(0), DELAY, dot(counter), NodeId(peer));
        }
        assert_eq!(asked(&mut missing, 100), [1]);
        missing.record_arrival(at(110), dot(2));
        assert!(asked(&mut missing, 300).is_empty(), "write 3 is on its way");
        missing.record_arrival(at(300), dot(3));
        assert_eq!(asked(&mut missing, 400), [4]);
    }

    #[test]
    fn the_lists_are_bounded() {
        let mut missing = Missing::default();
        for number in 0..2 * MAX_WRITERS as u32 {
            missing.add_announced(at(0), DELAY, Dot { writer: NodeId(number), counter: 1 }, NodeId(1));
            missing.add_announced(at(0), DELAY, dot(1), NodeId(number));
            missing.add_out_of_order(at(0), dot(1), NodeId(number));
        }
        assert_eq!(missing.by_writer.len(), MAX_WRITERS);
        assert_eq!(missing.by_writer[&WRITER].sources.len(), MAX_PEERS);
    }
}
