//! Lets a new recorder continue on the cluster of an earlier run.

use std::collections::BTreeMap;

use rumormill_protocol::{Dot, Event, Key, NodeId, Time};

use super::{InitialState, Recorder};
use crate::{TimedEvent, truth::WriteHistory};

/// The state that earlier runs have left in a cluster.
#[derive(Clone, Debug, Default)]
pub struct EarlierRuns {
    writes: WriteHistory,
    /// For each writer, the last write that a new node has to catch up with.
    spread_writes: Vec<Dot>,
    /// The keys that their writers have deleted, or were asked to delete.
    deleted_keys: Vec<(NodeId, Key)>,
    roles: Roles,
}

/// The last events with which nodes have reported their leaders and shards.
#[derive(Clone, Debug, Default)]
pub(super) struct Roles(BTreeMap<(NodeId, RoleKind), TimedEvent>);

/// A later event of a node replaces an earlier one of the same kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RoleKind {
    Leader,
    Shard(u32),
    Refusal,
}

impl Roles {
    pub(super) fn add(&mut self, timed: TimedEvent) {
        let kind = match timed.event {
            Event::LeaderChosen { .. } | Event::LeaderLost => RoleKind::Leader,
            Event::Serves(shard) | Event::Yields(shard) => RoleKind::Shard(shard),
            Event::Refuses(_) => RoleKind::Refusal,
            _ => return,
        };
        self.0.insert((timed.node, kind), timed);
    }
}

impl Recorder<'_> {
    /// The state with which a new recorder continues on the same cluster. Its warm-up begins at `at`.
    ///
    /// No fault, join or leave may have happened in this run. The new recorder ignores later events about the writes of this run.
    pub fn continued_state(&self, at: Time) -> InitialState {
        let deletes = self.truth.writes.pending().filter(|request| request.value_bytes.is_none());
        let pending_deletes = deletes.map(|request| (request.writer, request.key.clone()));
        let earlier_runs = EarlierRuns {
            writes: self.truth.writes.history(),
            spread_writes: self.truth.catch_up.spread_writes().collect(),
            deleted_keys: self.truth.keys.deleted().chain(pending_deletes).collect(),
            roles: self.roles.clone(),
        };
        InitialState { at, earlier_runs, ..self.start.clone() }
    }

    pub(super) fn continue_after(&mut self, earlier: &EarlierRuns) {
        self.truth.writes.continue_after(&earlier.writes);
        for &dot in &earlier.spread_writes {
            self.truth.catch_up.mark_spread(dot);
        }
        for (writer, key) in &earlier.deleted_keys {
            self.truth.keys.record_delete(*writer, key.clone());
        }
        for &role in earlier.roles.0.values() {
            self.event(role);
        }
    }
}
