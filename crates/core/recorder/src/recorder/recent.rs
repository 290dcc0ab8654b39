//! Counts the latest writes for the live view and the time series.

use std::collections::VecDeque;

use rumormill_protocol::{Dot, NodeId, NodeSet, Time};
use rumormill_results::Histogram;

use crate::truth::GroundTruth;

/// Write statistics over a short interval.
#[derive(Clone, Debug, Default)]
pub struct RecentWriteStats {
    /// The offered load: the number of writes that the load generator scheduled.
    pub offered: u64,
    /// Writes delivered, counted fractionally: a write that reached half of its receivers adds 0.5.
    pub delivered_writes: f64,
    /// The convergence latency of the writes that converged in the interval.
    pub convergence: Histogram,
}

/// Notices the moment at which each write converges. The collectors use the same definition, but only see a
/// write once it is evicted, which can be minutes later.
#[derive(Debug)]
pub(super) struct RecentWrites {
    /// The measured nodes that are up and have caught up.
    receivers: NodeSet,
    /// Indexed by writer, oldest first.
    in_flight: Vec<VecDeque<InFlight>>,
    stats: RecentWriteStats,
}

#[derive(Debug)]
struct InFlight {
    counter: u64,
    /// `None` until the writer reports the write.
    scheduled_at: Option<Time>,
    last_arrival_at: Option<Time>,
    receiver_count: usize,
    missing: NodeSet,
    missing_count: usize,
}

impl InFlight {
    fn new(dot: Dot, receivers: &NodeSet, truth: &GroundTruth) -> Self {
        let is_ignored = truth.writes.ignored_nodes.contains(dot.writer);
        let mut missing = if is_ignored { NodeSet::default() } else { receivers.clone() };
        missing.remove(dot.writer);

        let count = missing.count();
        Self {
            counter: dot.counter,
            scheduled_at: None,
            last_arrival_at: None,
            receiver_count: count,
            missing,
            missing_count: count,
        }
    }

    /// Stops waiting for these nodes, and returns how many of them were missing the write.
    #[inline]
    fn remove(&mut self, arrivals: &[(NodeId, Time)]) -> usize {
        let mut count = 0;
        let mut last_at = None;
        for &(node, at) in arrivals {
            if self.missing.contains(node) {
                self.missing.remove(node);
                count += 1;
                last_at = Some(at);
            }
        }

        self.missing_count -= count;
        self.last_arrival_at = self.last_arrival_at.max(last_at);
        count
    }

    /// Records the latency if the write has just converged.
    #[inline]
    fn complete(&mut self, convergence: &mut Histogram) {
        if self.missing_count == 0
            && let Some(scheduled_at) = self.scheduled_at
            && let Some(at) = self.last_arrival_at.take()
        {
            convergence.record(at - scheduled_at);
        }
    }
}

impl RecentWrites {
    pub(super) fn new(truth: &GroundTruth) -> Self {
        let nodes = (0..truth.generations.nodes() as u32).map(NodeId);
        let is_receiver =
            |node| truth.generations.is_up_now(node) && !truth.writes.ignored_nodes.contains(node);
        Self {
            in_flight: nodes.clone().map(|_| VecDeque::new()).collect(),
            receivers: nodes.filter(|&node| is_receiver(node)).collect(),
            stats: RecentWriteStats::default(),
        }
    }

    pub(super) const fn record_scheduled(&mut self) {
        self.stats.offered += 1;
    }

    pub(super) fn record_write(&mut self, dot: Dot, truth: &GroundTruth) {
        let Some(writes) = self.in_flight.get_mut(dot.writer.index()) else { return };
        let has_early = writes.back().is_some_and(|write| write.scheduled_at.is_none());
        let early = if has_early { writes.pop_back() } else { None };
        let Some((_, scheduled_at)) = truth.writes.request(dot) else { return };

        // Finished writes are dropped here, which keeps each writer's queue short.
        let is_finished = |write: &InFlight| {
            write.missing_count == 0 || truth.writes.is_forgotten(Dot { counter: write.counter, ..dot })
        };
        while writes.front().is_some_and(is_finished) {
            writes.pop_front();
        }

        let mut write = match early {
            Some(write) if write.counter == dot.counter => write,
            None if truth.writes.count_applied(dot) == 0 => InFlight::new(dot, &self.receivers, truth),
            // Some of its deliveries may have been missed, which would inflate its latency.
            _ => return,
        };
        write.scheduled_at = Some(scheduled_at);
        write.complete(&mut self.stats.convergence);
        writes.push_back(write);
    }

    /// Starts tracking a write that a receiver reported before its writer did. Only one per writer is kept,
    /// because an agent can name any write.
    pub(super) fn record_early_write(&mut self, dot: Dot, truth: &GroundTruth) {
        if let Some(writes) = self.in_flight.get_mut(dot.writer.index())
            && writes.back().is_none_or(|last| last.scheduled_at.is_some() && last.counter < dot.counter)
        {
            writes.push_back(InFlight::new(dot, &self.receivers, truth));
        }
    }

    /// Records deliveries in chronological order. With `has_earlier`, they also complete superseded writes.
    #[inline(always)]
    pub(super) fn record_arrivals(&mut self, dot: Dot, arrivals: &[(NodeId, Time)], has_earlier: bool) {
        let Some(writes) = self.in_flight.get_mut(dot.writer.index()) else { return };
        for index in (0..writes.partition_point(|write| write.counter <= dot.counter)).rev() {
            let write = &mut writes[index];
            let is_delivered = write.counter == dot.counter;
            let count = if is_delivered || has_earlier { write.remove(arrivals) } else { 0 };
            if count == 0 {
                return;
            }

            if is_delivered {
                self.stats.delivered_writes += count as f64 / write.receiver_count as f64;
            }
            write.complete(&mut self.stats.convergence);
        }
    }

    /// Completes the writer's earlier writes to the same key.
    pub(super) fn record_overwrite(&mut self, dot: Dot, arrivals: &[(NodeId, Time)], truth: &GroundTruth) {
        let Some(key) = truth.writes.key(dot) else { return };
        for write in
            self.in_flight[dot.writer.index()].iter_mut().take_while(|write| write.counter < dot.counter)
        {
            if write.missing_count > 0 && truth.writes.key(Dot { counter: write.counter, ..dot }) == Some(key)
            {
                write.remove(arrivals);
                write.complete(&mut self.stats.convergence);
            }
        }
    }

    pub(super) fn record_caught_up(&mut self, node: NodeId, truth: &GroundTruth) {
        if !truth.writes.ignored_nodes.contains(node) {
            self.receivers.insert(node);
        }
    }

    /// Stops waiting for a node, and for its own writes, which may have been lost with it.
    pub(super) fn record_down(&mut self, node: NodeId) {
        self.receivers.remove(node);
        self.in_flight[node.index()].clear();
        for write in self.in_flight.iter_mut().flatten().filter(|write| write.missing.contains(node)) {
            write.missing.remove(node);
            write.missing_count -= 1;
            write.complete(&mut self.stats.convergence);
        }
    }

    pub(super) fn take(&mut self) -> RecentWriteStats {
        std::mem::take(&mut self.stats)
    }
}
