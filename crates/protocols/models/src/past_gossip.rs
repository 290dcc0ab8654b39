//! The heartbeats before a warm boot. They fill the windows of a phi accrual detector.

use std::time::Duration;

use rand::{RngExt, seq::SliceRandom};
use rumormill_protocol::{generator, mix};

/// Larger clusters have the same mean interval, within 1 %.
const NODES_MAX: usize = 64;
/// Number of rounds of all nodes together. The error of the mean is then about 2 %, as in the window of a real node.
const NODE_ROUNDS: usize = 10_000;
/// With more observers than this, neighbours share their intervals. One observer alone would have too few.
const PLACES_MAX: usize = 12;
/// The first heartbeat reaches all nodes in this many rounds. Their intervals do not count.
const SKIPPED_ROUNDS: usize = 8;

/// A cluster without faults, in which each node regularly exchanges all heartbeats with random members.
///
/// The mean interval between the heartbeats that a node receives has no formula. Gossip skips some heartbeats,
/// and the detector ignores long intervals. So this type follows the heartbeats of one member through
/// a small cluster. Exchanges take no time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PastGossip {
    pub(crate) nodes: usize,
    /// Time between two rounds of a node.
    pub(crate) period: Duration,
    /// Mean number of exchanges that a node begins in a round.
    pub(crate) fanout: f64,
    /// Whether each message that a node receives increases its heartbeat. Each round does so in any case.
    pub(crate) messages_increase_heartbeat: bool,
    /// Share of the requests and of the answers that arrive.
    pub(crate) delivered_share: f64,
}

/// The intervals between the heartbeats of one member, at each other node.
pub(crate) struct PastIntervals {
    period: Duration,
    /// By observer, in the order in which their rounds follow that of the member.
    observers: Vec<Intervals>,
}

/// The intervals that count for the mean, in periods.
#[derive(Clone, Copy, Default)]
struct Intervals {
    sum: f64,
    count: f64,
}

/// The heartbeats of node 0, as all nodes know them.
struct Heartbeats {
    /// The highest heartbeat at each node, and its arrival in periods.
    latest: Vec<(u64, f64)>,
    /// The longest interval that counts, in periods.
    interval_max: f64,
    /// By node.
    intervals: Vec<Intervals>,
}

impl PastGossip {
    /// The intervals up to `max_interval`.
    pub(crate) fn intervals(&self, max_interval: Duration, seed: u64) -> PastIntervals {
        let nodes = self.nodes.clamp(2, NODES_MAX);
        // The node's own random numbers stay the same as without a past.
        let mut random = generator(mix(seed));
        let interval_max = max_interval.div_duration_f64(self.period);
        let mut heartbeats = Heartbeats {
            latest: vec![(0, 0.0); nodes],
            interval_max,
            intervals: vec![Intervals::default(); nodes],
        };
        let mut distances: Vec<usize> = (1..nodes).collect();
        for turn in 0..NODE_ROUNDS {
            if turn == SKIPPED_ROUNDS * nodes {
                heartbeats.intervals.fill(Intervals::default());
            }
            let now = turn as f64 / nodes as f64;
            let node = turn % nodes;
            heartbeats.increase(node);
            let requested = heartbeats.latest[node].0;
            let exchanges = (self.fanout + random.random::<f64>()) as usize;
            for distance in distances.partial_shuffle(&mut random, exchanges).0 {
                let peer = (node + *distance) % nodes;
                if !random.random_bool(self.delivered_share) {
                    continue;
                }
                self.deliver(&mut heartbeats, now, peer, requested);
                if random.random_bool(self.delivered_share) {
                    let answered = heartbeats.latest[peer].0;
                    self.deliver(&mut heartbeats, now, node, answered);
                }
            }
        }
        PastIntervals { period: self.period, observers: heartbeats.intervals.split_off(1) }
    }

    fn deliver(&self, heartbeats: &mut Heartbeats, now: f64, receiver: usize, heartbeat: u64) {
        if self.messages_increase_heartbeat {
            heartbeats.increase(receiver);
        }
        heartbeats.record(now, receiver, heartbeat);
    }
}

impl PastIntervals {
    /// The mean of all observers.
    pub(crate) fn mean(&self) -> Duration {
        self.mean_of(&self.observers)
    }

    /// The mean of an observer whose round always has the same place among all others. `place` ranges from 0,
    /// directly after the round of the member, to 1. An observer late in this order receives more heartbeats
    /// through other nodes, so its intervals are shorter.
    pub(crate) fn mean_at(&self, place: f64) -> Duration {
        let observers = self.observers.len();
        let pooled = observers.div_ceil(PLACES_MAX);
        let first = ((place * observers as f64) as usize).saturating_sub(pooled / 2).min(observers - pooled);
        self.mean_of(&self.observers[first..first + pooled])
    }

    /// The mean interval of these observers. It is one period if no interval counts.
    fn mean_of(&self, observers: &[Intervals]) -> Duration {
        let sum: f64 = observers.iter().map(|intervals| intervals.sum).sum();
        let count: f64 = observers.iter().map(|intervals| intervals.count).sum();
        if sum == 0.0 { self.period } else { self.period.mul_f64(sum / count) }
    }
}

impl Heartbeats {
    /// Increases the heartbeat of a node. Only that of node 0 matters.
    fn increase(&mut self, node: usize) {
        if node == 0 {
            self.latest[0].0 += 1;
        }
    }

    fn record(&mut self, now: f64, receiver: usize, heartbeat: u64) {
        let (known, arrived_at) = self.latest[receiver];
        if heartbeat <= known {
            return;
        }
        self.latest[receiver] = (heartbeat, now);
        if now - arrived_at <= self.interval_max {
            self.intervals[receiver].sum += now - arrived_at;
            self.intervals[receiver].count += 1.0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each heartbeat has two ways to the other node: the request of its owner, and the answer to the other node's request.
    #[test]
    fn two_nodes_have_the_interval_that_follows_from_their_loss() {
        for delivered_share in [1.0, 0.5] {
            let period = Duration::from_secs(1);
            let gossip = PastGossip {
                nodes: 2,
                period,
                fanout: 1.0,
                messages_increase_heartbeat: false,
                delivered_share,
            };
            let arrives = 1.0 - (1.0 - delivered_share) * (1.0 - delivered_share * delivered_share);
            let mean = gossip.intervals(Duration::MAX, 1).mean().as_secs_f64();
            assert!((mean * arrives - 1.0).abs() < 0.03, "{delivered_share}: {mean}");
        }
    }
}
