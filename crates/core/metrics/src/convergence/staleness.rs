//! Computes the probability of a stale read.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use rumormill_protocol::{Dot, NodeId, Time};

use crate::{
    Staleness,
    collector::{Collector, Details, End, Observation},
    truth::{GroundTruth, Receiver, WriteCoverage},
};

/// Sums the time for which each node was behind each writer during the measured phase.
///
/// A node is stale from the scheduled time of a write until it has the write.
/// To count overlapping gaps once, each write adds only the time after the node had the previous write.
#[derive(Clone, Debug)]
pub(crate) struct StalenessCollector {
    measured: Range<Time>,
    has_writes: bool,
    /// The time in which reads are stale, summed over all pairs of a reader and a writer.
    stale_time: Duration,
    /// The most recently added write. It can't be counted until we have seen its predecessor, which is added
    /// next.
    waiting: Option<StaleWrite>,
    /// The latest write of the current writer, if a later one will need it.
    latest: Option<StaleWrite>,
    /// By writer, the predecessor of its first open write.
    predecessors: BTreeMap<NodeId, StaleWrite>,
}

/// How long each node went without a write.
#[derive(Clone, Debug)]
struct StaleWrite {
    dot: Dot,
    scheduled_at: Time,
    /// Indexed by node ID: the time at which the node got the write or went down. [`Time::ZERO`] if the write
    /// does not count for the node.
    until: Vec<Time>,
}

impl Collector for StalenessCollector {
    /// `None` if there were no writes, or if nodes do not store values.
    type Block = Option<Staleness>;

    #[inline]
    fn observe(&mut self, _: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        if let Observation::WriteFinished(reach) = *observation
            && truth.writes.are_ordered()
        {
            let is_latest = self.add(reach, truth);
            if is_latest && truth.writes.has_successor(reach.dot) {
                self.latest.clone_from(&self.waiting);
            }
        }
    }

    fn finish(&self, end: &End<'_>, _: &mut Details) -> Option<Staleness> {
        let GroundTruth { writes, generations, measured, .. } = end.truth;
        if !writes.are_ordered() {
            return None;
        }

        let receivers = generations.receivers();
        let mut all = self.clone();
        all.end_writer();
        all.measured.end = end.traffic.after.at.min(measured.end);
        // Include warm-up writes, which nodes may still be missing.
        writes.for_each_since(Time::ZERO, &receivers, |reach| {
            all.add(reach, end.truth);
        });
        all.end_writer();
        if !all.has_writes {
            return None;
        }

        let seconds: f64 = receivers
            .all()
            .iter()
            .map(|receiver| all.read_seconds(receiver, generations.initial_nodes()))
            .sum();
        Some(Staleness { fraction: if seconds > 0.0 { all.stale_time.as_secs_f64() / seconds } else { 0.0 } })
    }
}

impl StalenessCollector {
    pub(crate) const fn new(measured: Range<Time>) -> Self {
        Self {
            measured,
            has_writes: false,
            stale_time: Duration::ZERO,
            waiting: None,
            latest: None,
            predecessors: BTreeMap::new(),
        }
    }

    /// Adds a write and returns whether it starts a batch. Each writer's writes arrive in batches, newest
    /// first.
    fn add(&mut self, reach: &WriteCoverage<'_>, truth: &GroundTruth) -> bool {
        self.has_writes |= reach.counts();
        let mut until = vec![Time::ZERO; truth.generations.nodes()];
        let readers = reach.everyone().filter(|(receiver, _)| receiver.must_receive(reach.scheduled_at));
        readers.for_each(|(receiver, received_at)| {
            until[receiver.node.index()] = received_at.unwrap_or(Receiver::NEVER).min(receiver.up.end);
        });
        let write = StaleWrite { dot: reach.dot, scheduled_at: reach.scheduled_at, until };

        let successor =
            self.waiting.take_if(|later| later.dot.writer == write.dot.writer && later.dot > write.dot);
        match &successor {
            Some(successor) => self.count(successor, Some(&write)),
            None => self.end_writer(),
        }
        self.waiting = Some(write);
        successor.is_none()
    }

    /// Ends a batch of writes of one writer.
    fn end_writer(&mut self) {
        if let Some(first) = self.waiting.take() {
            let predecessor = self.predecessors.remove(&first.dot.writer);
            self.count(&first, predecessor.as_ref());
        }
        if let Some(latest) = self.latest.take() {
            self.predecessors.insert(latest.dot.writer, latest);
        }
    }

    /// Adds the staleness due to a write.
    fn count(&mut self, write: &StaleWrite, predecessor: Option<&StaleWrite>) {
        let since = write.scheduled_at.max(self.measured.start);
        let mut stale_ns = 0_u64;
        for (node, &until) in write.until.iter().enumerate() {
            // While a node is missing the previous write, that write accounts for the staleness.
            let from = predecessor.map_or(since, |predecessor| predecessor.until[node].max(since));
            stale_ns =
                stale_ns.saturating_add(until.min(self.measured.end).nanos().saturating_sub(from.nanos()));
        }
        self.stale_time += Duration::from_nanos(stale_ns);
    }

    /// The receiver's measured uptime in seconds, multiplied by the number of other writers.
    fn read_seconds(&self, receiver: &Receiver, writers: usize) -> f64 {
        let Some(caught_up) = receiver.caught_up else { return 0.0 };
        let others = writers - usize::from(receiver.node.index() < writers);
        let from = caught_up.max(self.measured.start);
        let until = receiver.up.end.min(self.measured.end);
        others as f64 * (until - from).as_secs_f64()
    }
}
