//! Measures the perceived downtime of restarting nodes.

use std::collections::BTreeMap;

use rumormill_protocol::{NodeId, NodeSet, Time};
use rumormill_results::CensoredHistogram;

/// Tracks the absences of restarting nodes.
///
/// An absence begins when the first live node considers the node dead or left, and ends once the node is back
/// up and no live node does. Another stop in between extends it. Uses one bit per absent node per observer.
#[derive(Debug, Default)]
pub(super) struct Restarts {
    /// By node, its stops in chronological order. A stop during an absence extends the previous entry.
    stops: BTreeMap<NodeId, Vec<NodeStop>>,
    /// The stops of nodes that have since gone down for good.
    retired: Vec<NodeStop>,
}

impl Restarts {
    /// Records a temporary stop. `declared_dead_by` lists the live nodes that already consider the node dead.
    pub(super) fn record_stop(&mut self, at: Time, node: NodeId, declared_dead_by: &[NodeId]) {
        let stops = self.stops.entry(node).or_default();
        match stops.last_mut().filter(|stop| stop.seen_down_count > 0) {
            Some(stop) => stop.is_up = false,
            None => stops.push(NodeStop {
                is_up: false,
                missing_from: None,
                missing_until: None,
                seen_down_by: NodeSet::default(),
                seen_down_count: 0,
            }),
        }

        for &observer in declared_dead_by {
            self.record_seen_down(at, observer, node);
        }
    }

    /// Records a restart, ignoring nodes that never stopped.
    pub(super) fn record_return(&mut self, at: Time, node: NodeId) {
        if let Some(stop) = self.latest_stop_mut(node) {
            stop.is_up = true;
            stop.end_absence_if_over(at);
        }
    }

    /// Stops tracking a node that won't return, which ends its absence.
    pub(super) fn retire(&mut self, at: Time, node: NodeId) {
        for mut stop in self.stops.remove(&node).unwrap_or_default() {
            stop.missing_until.get_or_insert(at);
            self.retired.push(stop);
        }
    }

    /// Discards the view of an observer that went down.
    pub(super) fn remove_observer(&mut self, at: Time, observer: NodeId) {
        let latest = self.stops.values_mut().filter_map(|stops| stops.last_mut());
        for stop in latest {
            stop.record_seen_up(at, observer);
        }
    }

    pub(super) fn record_seen_down(&mut self, at: Time, observer: NodeId, member: NodeId) {
        if let Some(stop) = self.latest_stop_mut(member) {
            stop.record_seen_down(at, observer);
        }
    }

    pub(super) fn record_alive(&mut self, at: Time, observer: NodeId, member: NodeId) {
        if let Some(stop) = self.latest_stop_mut(member) {
            stop.record_seen_up(at, observer);
        }
    }

    fn latest_stop_mut(&mut self, node: NodeId) -> Option<&mut NodeStop> {
        self.stops.get_mut(&node).and_then(|stops| stops.last_mut())
    }

    /// Fills in the metrics of a run that ended at `end`.
    pub(super) fn downtimes(&self, end: Time) -> CensoredHistogram {
        let mut missing = CensoredHistogram::default();
        for stop in self.stops.values().flatten().chain(&self.retired) {
            match (stop.missing_from, stop.missing_until) {
                (Some(from), Some(until)) => missing.record_observed(until - from),
                (Some(from), None) => missing.record_censored(end - from),
                (None, _) => {}
            }
        }

        missing
    }
}

#[derive(Debug)]
struct NodeStop {
    /// Whether the node has started again.
    is_up: bool,
    missing_from: Option<Time>,
    missing_until: Option<Time>,
    /// Live nodes that consider the stopped node dead or gone.
    seen_down_by: NodeSet,
    /// The size of `seen_down_by`.
    seen_down_count: usize,
}

impl NodeStop {
    fn record_seen_down(&mut self, at: Time, observer: NodeId) {
        self.missing_from.get_or_insert(at);
        self.missing_until = None;
        if !self.seen_down_by.contains(observer) {
            self.seen_down_by.insert(observer);
            self.seen_down_count += 1;
        }
    }

    fn record_seen_up(&mut self, at: Time, observer: NodeId) {
        if self.seen_down_by.contains(observer) {
            self.seen_down_by.remove(observer);
            self.seen_down_count -= 1;
            self.end_absence_if_over(at);
        }
    }

    /// Ends the absence if the node is up and no observer considers it down.
    fn end_absence_if_over(&mut self, at: Time) {
        if self.is_up && self.seen_down_count == 0 && self.missing_from.is_some() {
            self.missing_until = Some(at);
            // The set is already empty. Replacing it frees its memory.
            self.seen_down_by = NodeSet::default();
        }
    }
}
