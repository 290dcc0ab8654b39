//! Carries state over to a new recorder for the crash round, or when an overloaded warm-up starts over.

use std::collections::BTreeMap;

use rumormill_protocol::{Dot, Key, NodeId, Time};

use super::{InitialState, Recorder};
use crate::{
    TimedEvent,
    collector::{catch_up::CatchUpCollector, detection::DetectionLatencies},
    truth::WriteHistory,
};

/// The state that earlier runs have left in a cluster.
#[derive(Clone, Debug, Default)]
pub struct EarlierRuns {
    writes: WriteHistory,
    /// Whether each node that joined, restarted or went down is up.
    pub(super) changed_nodes: BTreeMap<NodeId, bool>,
    /// For each writer, the last write that a new node has to catch up with.
    spread_writes: Vec<Dot>,
    /// The keys that their writers have deleted, or were asked to delete.
    deleted_keys: Vec<(NodeId, Key)>,
    /// Each node's latest event about its leader.
    leader_events: BTreeMap<NodeId, TimedEvent>,
    /// The last run's samples, which a crash round adds to.
    pub(super) detection: DetectionLatencies,
}

impl Recorder<'_> {
    /// The state with which a new recorder continues on the same cluster. Its warm-up begins at `at`.
    ///
    /// The cluster must have [recovered](Self::has_recovered). The new recorder ignores later events about the
    /// writes of this run.
    pub fn continued_state(&self, at: Time) -> InitialState {
        let deletes = self.truth.writes.pending().filter(|request| request.value_bytes.is_none());
        let pending_deletes = deletes.map(|request| (request.writer, request.key.clone()));
        let earlier_runs = EarlierRuns {
            writes: self.truth.writes.history(),
            changed_nodes: self.truth.generations.changed_nodes(),
            spread_writes: self.truth.bootstrap.spread_writes().collect(),
            deleted_keys: self.truth.keys.deleted().chain(pending_deletes).collect(),
            leader_events: self.leader_events.clone(),
            detection: self.collectors.detection.latencies(at, &self.truth),
        };
        InitialState { at, earlier_runs, ..self.start.clone() }
    }

    pub(super) fn continue_after(&mut self, earlier: &EarlierRuns) {
        self.truth.writes.continue_after(&earlier.writes);
        // Earlier writes have become initial ones, which every node starts with.
        self.collectors.catch_up = CatchUpCollector::new(self.case, &self.truth, &self.start.preloaded_keys);

        for &dot in &earlier.spread_writes {
            self.truth.bootstrap.mark_spread(dot);
        }
        for (writer, key) in &earlier.deleted_keys {
            self.truth.keys.record_delete(*writer, key.clone());
        }
        for &event in earlier.leader_events.values() {
            self.record_event(event);
        }
    }
}
