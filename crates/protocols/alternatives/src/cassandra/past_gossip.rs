//! Estimates steady-state heartbeat intervals, which prefill the phi accrual detector at warm boot.

use std::time::Duration;

use rand::{RngExt, seq::SliceRandom};
use rumormill_protocol::{mix, seeded_rng};

/// Beyond this cluster size, the mean interval changes by less than 1%.
const MAX_NODES: usize = 64;
/// Total rounds across all nodes. This gives a sampling error of about 2%, like a real node's window.
const NODE_ROUNDS: usize = 10_000;
/// Initial rounds to discard while the first heartbeat spreads.
const SKIPPED_ROUNDS: usize = 8;

/// A Monte Carlo model of push-pull heartbeat gossip in a fault-free cluster.
///
/// The mean arrival interval has no closed form, because gossip skips some heartbeats and the detector
/// discards long intervals. We estimate it by following one member's heartbeats through a small cluster
/// with zero latency.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeartbeatIntervalModel {
    pub(super) nodes: usize,
    /// The gossip interval.
    pub(super) period: Duration,
    /// Mean number of exchanges that a node initiates per round.
    pub(super) fanout: f64,
}

/// Accumulated samples, in periods.
#[derive(Clone, Copy, Default)]
struct Intervals {
    sum: f64,
    count: f64,
}

/// Every node's view of node 0's heartbeat.
struct Heartbeats {
    /// The highest heartbeat at each node, and its arrival in periods.
    latest: Vec<(u64, f64)>,
    /// Longer intervals are discarded. In periods.
    interval_max: f64,
    /// Indexed by node.
    intervals: Vec<Intervals>,
}

impl HeartbeatIntervalModel {
    /// The mean of the intervals up to `max_interval`, or one period if there are none.
    pub(super) fn mean_interval(&self, max_interval: Duration, seed: u64) -> Duration {
        let nodes = self.nodes.clamp(2, MAX_NODES);
        // Use a separate stream so that the node's own RNG is unaffected.
        let mut random = seeded_rng(mix(seed));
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
    /// Increments a node's heartbeat. Only node 0's is tracked.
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
        let gossip = HeartbeatIntervalModel { nodes: 2, period, fanout: 1.0 };
        assert_eq!(gossip.mean_interval(Duration::MAX, 1), period);
    }
}
