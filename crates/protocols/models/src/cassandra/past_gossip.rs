//! The heartbeats before a warm boot. They fill the windows of a phi accrual detector.

use std::time::Duration;

use rand::{RngExt, seq::SliceRandom};
use rumormill_protocol::{generator, mix};

/// Larger clusters have the same mean interval, within 1 %.
const NODES_MAX: usize = 64;
/// Number of rounds of all nodes together. The error of the mean is then about 2 %, as in the window of a real node.
const NODE_ROUNDS: usize = 10_000;
/// The first heartbeat reaches all nodes in this many rounds. Their intervals do not count.
const SKIPPED_ROUNDS: usize = 8;

/// A cluster without faults, in which each node regularly exchanges all heartbeats with random members.
///
/// The mean interval between the heartbeats that a node receives has no formula. Gossip skips some heartbeats,
/// and the detector ignores long intervals. So this type follows the heartbeats of one member through
/// a small cluster. Exchanges take no time.
#[derive(Clone, Copy, Debug)]
pub(super) struct PastGossip {
    pub(super) nodes: usize,
    /// Time between two rounds of a node.
    pub(super) period: Duration,
    /// Mean number of exchanges that a node begins in a round.
    pub(super) fanout: f64,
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
    /// The mean of the intervals up to `max_interval`, or one period if there are none.
    pub(super) fn mean_interval(&self, max_interval: Duration, seed: u64) -> Duration {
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
                heartbeats.record(now, peer, requested);
                heartbeats.record(now, node, heartbeats.latest[peer].0);
            }
        }

        let sum: f64 = heartbeats.intervals.iter().map(|intervals| intervals.sum).sum();
        let count: f64 = heartbeats.intervals.iter().map(|intervals| intervals.count).sum();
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

    /// With only one peer to choose from, a node delivers every heartbeat in the round that produces it.
    #[test]
    fn two_nodes_hear_from_each_other_once_per_period() {
        let period = Duration::from_secs(3);
        let gossip = PastGossip { nodes: 2, period, fanout: 1.0 };
        assert_eq!(gossip.mean_interval(Duration::MAX, 1), period);
    }
}
