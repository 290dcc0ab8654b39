//! Tracks writes that were announced but haven't arrived, and schedules requests for them.

use std::{collections::BTreeMap, time::Duration};

use rumormill_protocol::{Dot, NodeId, Time};
use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use crate::util::limits::MAX_DIGEST_ENTRIES;

/// Maximum number of writers tracked, chosen so that they all fit in one request.
const MAX_WRITERS: usize = MAX_DIGEST_ENTRIES as usize;

/// Maximum number of sources tracked per writer, which equals the maximum neighbor count.
const MAX_PEERS: usize = 64;

/// Half-life of the lateness estimate.
const LATENESS_HALF_LIFE: Duration = Duration::from_secs(2);
const MAX_LATENESS: Duration = Duration::from_secs(15);
/// The tree counts as congested if writes arrive this much later than their announcements.
const CONGESTED_LATENESS: Duration = Duration::from_millis(500);

/// How long a request may make no progress while its peer is busy serving our other requests.
const MAX_RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Announced writes that we haven't received, by writer.
#[derive(Debug, Default)]
pub(crate) struct MissingWrites {
    by_writer: FxHashMap<NodeId, Writes>,
    next: Option<Time>,
    /// Peak delay from an announcement to the pushed write, as measured at `lateness_at`.
    lateness: Duration,
    lateness_at: Time,
}

#[derive(Debug)]
struct Writes {
    /// The highest announced counter.
    counter: u64,
    /// Peers that announced these writes, in the order we will try them.
    sources: SmallVec<Source, 1>,
    /// When the writes were first announced, or when one of them last arrived.
    since: Time,
    check_at: Time,
    state: RequestState,
}

/// A peer and the highest counter it announced.
#[derive(Clone, Copy, Debug)]
struct Source {
    peer: NodeId,
    counter: u64,
}

#[derive(Clone, Copy, Debug)]
enum RequestState {
    /// The writes may still be in flight.
    Announced,
    /// A later write has arrived, so these are no longer expected.
    OutOfOrder,
    Requested(Source),
}

/// The state of a peer that we could request writes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SourceState {
    Disconnected,
    Idle,
    /// The peer is serving our requests, so an outstanding one will get its turn.
    Sending,
}

/// How long a node waits for missing writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RepairTimeouts {
    /// Delay between an announcement and the first request.
    pub(crate) before_request: Duration,
    /// How long to wait for a response before trying another peer.
    pub(crate) for_response: Duration,
}

impl MissingWrites {
    /// Records that `peer` has writes up to `last`, to be requested if they don't arrive within `delay`.
    /// Returns `false` if the tracker is full.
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

    /// Schedules an immediate request to `peer`, which sent writes up to `last` that we couldn't apply
    /// because earlier ones are missing.
    pub(crate) fn add_out_of_order(&mut self, now: Time, last: Dot, peer: NodeId) {
        let Some(writes) = self.entry(now, now, last.writer) else { return };
        writes.counter = writes.counter.max(last.counter);

        // The response to an outstanding request will cover everything that the peer has sent so far.
        if !matches!(writes.state, RequestState::Requested(source) if source.peer == peer) {
            writes.sources.retain(|source| source.peer != peer);
            writes.sources.insert(0, Source { peer, counter: last.counter });
            writes.sources.truncate(MAX_PEERS);
            writes.state = RequestState::OutOfOrder;
            writes.check_at = now;
            self.check_by(now);
        }
    }

    /// Records that writes up to `last` arrived, and restarts the timer since more are probably in flight.
    pub(crate) fn record_arrival(&mut self, now: Time, last: Dot) {
        let Some(writes) = self.by_writer.get_mut(&last.writer) else { return };
        writes.since = now;
        writes.sources.retain(|source| source.counter > last.counter);

        if last.counter >= writes.counter {
            self.by_writer.remove(&last.writer);
            if self.by_writer.is_empty() {
                self.next = None;
                self.by_writer.shrink_to_fit();
            }
        } else if matches!(writes.state, RequestState::Requested(source) if source.counter <= last.counter) {
            writes.state = RequestState::Announced;
            writes.check_at = now;
            self.check_by(now);
        }
    }

    /// Samples the delay of a pushed write. Must be called before [`record_arrival`](Self::record_arrival).
    pub(crate) fn measure_lateness(&mut self, now: Time, writer: NodeId) {
        let Some(writes) = self.by_writer.get(&writer) else { return };
        let waited = now.since(writes.since);
        if waited > self.lateness(now) {
            self.lateness = waited.min(MAX_LATENESS);
            self.lateness_at = now;
        }
    }

    /// Returns the decaying peak delay from announcement to pushed write, a measure of the tree's backlog.
    pub(crate) fn lateness(&self, now: Time) -> Duration {
        let halvings = now.since(self.lateness_at).as_nanos() / LATENESS_HALF_LIFE.as_nanos();
        self.lateness / (1 << halvings.min(31))
    }

    pub(crate) const fn forget_lateness(&mut self) {
        self.lateness = Duration::ZERO;
    }

    pub(crate) fn is_congested(&self, now: Time) -> bool {
        self.lateness(now) >= CONGESTED_LATENESS
    }

    /// The next time for [`Self::take_due_requests`].
    pub(crate) const fn next_deadline(&self) -> Option<Time> {
        self.next
    }

    /// Defers all requests to `until` at the earliest.
    pub(crate) fn postpone(&mut self, until: Time) {
        self.next = self.next.map(|next| next.max(until));
    }

    /// Returns the writers to request from each peer now. Drops entries with no connected source left.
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

            let waits_until = match writes.state {
                RequestState::Announced => writes.since + repair_timeouts.before_request,
                RequestState::Requested(source) if state_of(source.peer) == SourceState::Sending => {
                    writes.since + MAX_RESPONSE_TIMEOUT
                }
                RequestState::Requested(_) | RequestState::OutOfOrder => now,
            };
            if waits_until > now {
                // Check again early, because the timeout shrinks as the lateness decays.
                writes.check_at = waits_until.min(now + LATENESS_HALF_LIFE);
                return true;
            }

            writes.sources.retain(|source| state_of(source.peer) != SourceState::Disconnected);
            if writes.sources.is_empty() {
                return false;
            }

            let source = writes.sources.remove(0);
            requests.entry(source.peer).or_default().push(writer);
            writes.state = RequestState::Requested(source);
            writes.check_at = now + repair_timeouts.for_response;
            true
        });

        requests.values_mut().for_each(|writers| writers.sort_unstable());
        self.next = self.by_writer.values().map(|writes| writes.check_at).min();
        requests
    }

    fn entry(&mut self, now: Time, check_at: Time, writer: NodeId) -> Option<&mut Writes> {
        if self.by_writer.len() >= MAX_WRITERS && !self.by_writer.contains_key(&writer) {
            return None;
        }
        let new = || Writes {
            counter: 0,
            sources: SmallVec::new(),
            since: now,
            check_at,
            state: RequestState::Announced,
        };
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
    const TIMEOUTS: RepairTimeouts =
        RepairTimeouts { before_request: DELAY, for_response: Duration::from_secs(1) };

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    const fn dot(counter: u64) -> Dot {
        Dot { writer: WRITER, counter }
    }

    /// Returns the peers that get a request at this time. Peer 2 is disconnected.
    fn requested(missing: &mut MissingWrites, millis: u64) -> Vec<u32> {
        let state_of = |peer| if peer == NodeId(2) { SourceState::Disconnected } else { SourceState::Idle };
        missing.take_due_requests(at(millis), TIMEOUTS, state_of).keys().map(|peer| peer.0).collect()
    }

    #[test]
    fn sources_are_tried_one_at_a_time() {
        let mut missing = MissingWrites::default();
        for (peer, counter) in [(1, 3), (2, 5), (3, 4)] {
            missing.add_announced(at(0), DELAY, dot(counter), NodeId(peer));
        }
        let requested = [99, 100, 1_099, 1_100, 2_100].map(|millis| requested(&mut missing, millis));
        assert_eq!(requested, [vec![], vec![1], vec![], vec![3], vec![]]);
        assert_eq!(missing.next_deadline(), None, "no sources remain");
    }

    #[test]
    fn pushed_write_cancels_the_request_and_updates_lateness() {
        let mut missing = MissingWrites::default();
        missing.add_announced(at(0), DELAY, dot(3), NodeId(1));
        missing.measure_lateness(at(80), WRITER);
        missing.record_arrival(at(80), dot(3));
        assert!(requested(&mut missing, 100).is_empty());
        assert_eq!(missing.next_deadline(), None);
        let lateness_ms = [80, 2_080, 60_000].map(|millis| missing.lateness(at(millis)).as_millis());
        assert_eq!(lateness_ms, [80, 40, 0]);
    }

    #[test]
    fn in_flight_writes_are_not_requested() {
        let mut missing = MissingWrites::default();
        // Each write is announced 160 ms before it arrives, and the first one is on time.
        missing.add_announced(at(0), DELAY, dot(16), NodeId(1));
        for counter in 1..100 {
            missing.add_announced(at(10 * counter), DELAY, dot(counter + 16), NodeId(1));
            missing.record_arrival(at(10 * counter), dot(counter));
            assert!(requested(&mut missing, 10 * counter).is_empty(), "at {counter}");
        }

        assert!(requested(&mut missing, 1_089).is_empty());
        assert_eq!(requested(&mut missing, 1_090), [1], "writes stopped arriving");
    }

    #[test]
    fn a_gap_is_requested_immediately_and_once_from_the_peer_that_showed_it() {
        let mut missing = MissingWrites::default();
        missing.add_announced(at(0), DELAY, dot(3), NodeId(1));
        missing.add_out_of_order(at(10), dot(4), NodeId(5));
        assert_eq!(requested(&mut missing, 10), [5]);
        missing.add_out_of_order(at(11), dot(5), NodeId(5));
        assert!(requested(&mut missing, 11).is_empty());
    }

    #[test]
    fn follow_up_request_goes_to_a_peer_with_newer_writes() {
        let mut missing = MissingWrites::default();
        for (peer, counter) in [(1, 3), (3, 3), (4, 5)] {
            missing.add_announced(at(0), DELAY, dot(counter), NodeId(peer));
        }
        assert_eq!(requested(&mut missing, 100), [1]);
        missing.record_arrival(at(110), dot(2));
        assert!(requested(&mut missing, 300).is_empty(), "write 3 is in flight");
        missing.record_arrival(at(300), dot(3));
        assert_eq!(requested(&mut missing, 400), [4]);
    }

    #[test]
    fn missing_write_tracking_is_bounded() {
        let mut missing = MissingWrites::default();
        for number in 0..2 * MAX_WRITERS as u32 {
            missing.add_announced(at(0), DELAY, Dot { writer: NodeId(number), counter: 1 }, NodeId(1));
            missing.add_announced(at(0), DELAY, dot(1), NodeId(number));
            missing.add_out_of_order(at(0), dot(1), NodeId(number));
        }
        assert_eq!(missing.by_writer.len(), MAX_WRITERS);
        assert_eq!(missing.by_writer[&WRITER].sources.len(), MAX_PEERS);
    }
}
