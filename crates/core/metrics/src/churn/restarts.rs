use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use rumormill_protocol::{NodeId, NodeSet, Time};

use super::Churn;
use crate::{Anomaly, AnomalyKind, CensoredHistogram, time::micros_between};

/// Tracks how long the other nodes miss a node that stops and starts again. An absence begins when the first
/// live node considers the stopped node dead or gone. It ends when no live node does so any more after the
/// restart. If the node stops again before that, the absence goes on. Stores one bit for each pair of an absent
/// node and an observer.
#[derive(Debug, Default)]
pub(super) struct Restarts {
    /// Number of all stops.
    count: u64,
    /// By node, its stops in the order of time. A stop during an absence extends the previous entry.
    stops: BTreeMap<NodeId, Vec<NodeStop>>,
}

impl Restarts {
    /// A node stops, and will start again. `declared_dead_by` are the live nodes that already consider it dead.
    pub(super) fn record_stop(&mut self, at: Time, node: NodeId, declared_dead_by: &[NodeId]) {
        self.count += 1;
        let stops = self.stops.entry(node).or_default();
        match stops.last_mut().filter(|stop| stop.missed_by_count > 0) {
            Some(stop) => stop.is_up = false,
            None => stops.push(NodeStop {
                at,
                is_up: false,
                declared_dead: None,
                missing_from: None,
                missing_until: None,
                missed_by: NodeSet::default(),
                missed_by_count: 0,
                last_observer: node,
            }),
        }
        for &observer in declared_dead_by {
            self.record_declared_dead(at, observer, node);
        }
    }

    /// A node starts again. Ignored if it never stopped.
    pub(super) fn record_return(&mut self, at: Time, node: NodeId) {
        if let Some(stop) = self.latest_stop_mut(node) {
            stop.is_up = true;
            stop.end_absence_if_over(at);
        }
    }

    /// A node went down, so its view does not count any more.
    pub(super) fn remove_observer(&mut self, at: Time, observer: NodeId) {
        let latest = self.stops.values_mut().filter_map(|stops| stops.last_mut());
        for stop in latest {
            stop.record_known_by(at, observer);
        }
    }

    /// `observer` declares a stopped member dead.
    pub(super) fn record_declared_dead(&mut self, at: Time, observer: NodeId, member: NodeId) {
        if let Some(stop) = self.latest_stop_mut(member) {
            stop.declared_dead.get_or_insert(at);
            stop.record_missed_by(at, observer);
        }
    }

    /// `observer` learns that a stopped member has left.
    pub(super) fn record_left(&mut self, at: Time, observer: NodeId, member: NodeId) {
        if let Some(stop) = self.latest_stop_mut(member) {
            stop.record_missed_by(at, observer);
        }
    }

    /// `observer` considers `member` alive.
    pub(super) fn record_alive(&mut self, at: Time, observer: NodeId, member: NodeId) {
        if let Some(stop) = self.latest_stop_mut(member) {
            stop.record_known_by(at, observer);
        }
    }

    /// The longest absence that ended. The measured phase began at `start`.
    pub(super) fn anomaly(&self, start: Time) -> Option<Anomaly> {
        let stops = self.stops.iter().flat_map(|(node, stops)| stops.iter().map(move |stop| (*node, stop)));
        let absences = stops.filter_map(|(node, stop)| {
            let from = stop.missing_from?;
            let until = stop.missing_until?;
            Some(Absence { duration: until - from, from, node, last_observer: stop.last_observer })
        });
        let Absence { from, node, last_observer, .. } = absences.max_by_key(|absence| {
            (absence.duration, Reverse(absence.from), absence.node, absence.last_observer)
        })?;
        let at_us = micros_between(start, from);
        let kind = AnomalyKind::RestartMissing;
        Some(Anomaly { kind, at_us, node: node.0, first: last_observer.0, nodes: 1, write: None })
    }

    fn latest_stop_mut(&mut self, node: NodeId) -> Option<&mut NodeStop> {
        self.stops.get_mut(&node).and_then(|stops| stops.last_mut())
    }

    /// Fills in the metrics of a run that ended at `end`.
    pub(super) fn report(&self, end: Time, churn: &mut Churn) {
        let mut dead = CensoredHistogram::default();
        let mut missing = CensoredHistogram::default();
        for stop in self.stops.values().flatten() {
            match stop.declared_dead {
                Some(at) => dead.record_observed(at - stop.at),
                None if !stop.is_up && stop.missing_from.is_none() => dead.record_censored(end - stop.at),
                None => {}
            }
            match (stop.missing_from, stop.missing_until) {
                (Some(from), Some(until)) => missing.record_observed(until - from),
                (Some(from), None) => missing.record_censored(end - from),
                (None, _) => {}
            }
        }
        churn.restarts = self.count;
        churn.restarts_declared_dead = dead.count();
        churn.restart_dead_us = dead.summary();
        churn.restart_missing_us = missing.summary();
    }
}

/// An absence that has ended.
struct Absence {
    duration: Duration,
    from: Time,
    node: NodeId,
    last_observer: NodeId,
}

#[derive(Debug)]
struct NodeStop {
    at: Time,
    /// Whether the node has started again.
    is_up: bool,
    /// The time at which the first live node declared it dead.
    declared_dead: Option<Time>,
    missing_from: Option<Time>,
    missing_until: Option<Time>,
    /// Live nodes that consider the stopped node dead or gone.
    missed_by: NodeSet,
    /// The size of `missed_by`.
    missed_by_count: usize,
    /// The last observer that missed the stopped node.
    last_observer: NodeId,
}

impl NodeStop {
    fn record_missed_by(&mut self, at: Time, observer: NodeId) {
        self.missing_from.get_or_insert(at);
        self.missing_until = None;
        if !self.missed_by.contains(observer) {
            self.missed_by.insert(observer);
            self.missed_by_count += 1;
        }
    }

    fn record_known_by(&mut self, at: Time, observer: NodeId) {
        if self.missed_by.contains(observer) {
            self.missed_by.remove(observer);
            self.missed_by_count -= 1;
            self.last_observer = observer;
            self.end_absence_if_over(at);
        }
    }

    /// Ends the absence if the node is up and no observer misses it.
    fn end_absence_if_over(&mut self, at: Time) {
        if self.is_up && self.missed_by_count == 0 && self.missing_from.is_some() {
            self.missing_until = Some(at);
            // The set is already empty. Replacing it frees its memory.
            self.missed_by = NodeSet::default();
        }
    }
}
