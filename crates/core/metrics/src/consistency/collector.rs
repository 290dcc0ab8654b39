//! Checks the nodes' final state for divergence and lost keys.

use std::{collections::BTreeMap, time::Duration};

use rumormill_net::{StateHashes, StateReport};
use rumormill_protocol::Time;

use super::{ConsistencyResult, NotChecked};
use crate::{
    collector::{Collector, Details, End, Observation},
    truth::GroundTruth,
};

/// How long after the last write or fault a missing write may still be in flight.
pub(super) const QUIET_TIME: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct ConsistencyCollector {
    /// The time of the last write, join or leave, or of the last start or end of a fault.
    changed_at: Option<Time>,
    result: ConsistencyResult,
}

impl Collector for ConsistencyCollector {
    type Block = ConsistencyResult;

    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        match observation {
            Observation::Wrote { .. }
            | Observation::Up(_)
            | Observation::Down(_)
            | Observation::FaultBegan(_)
            | Observation::FaultEnded(_) => self.changed_at = self.changed_at.max(Some(at)),
            Observation::FinalState(report) => self.result = self.validate(at, report, truth),
            _ => {}
        }
    }

    fn finish(&self, _: &End<'_>, _: &mut Details) -> ConsistencyResult {
        self.result
    }
}

impl ConsistencyCollector {
    fn validate(&self, at: Time, report: &StateReport, truth: &GroundTruth) -> ConsistencyResult {
        let mut not_checked = not_checked_reason(report, truth);
        if not_checked.is_none() && are_writes_missing(report, truth) && !self.is_quiet(at, truth) {
            not_checked = Some(NotChecked::WritesMissing);
        }
        if not_checked.is_some() {
            return ConsistencyResult { diverged: None, lost_keys: None, not_checked };
        }

        ConsistencyResult {
            diverged: Some(count_diverged(&report.nodes)),
            lost_keys: Some(truth.keys.count_lost(report, truth)),
            not_checked,
        }
    }

    /// Whether [`QUIET_TIME`] has passed since the last write or fault.
    fn is_quiet(&self, at: Time, truth: &GroundTruth) -> bool {
        let requested_at = truth.writes.pending().map(|request| request.at).max();
        // Initial writes precede the measured phase.
        let changed_at = self.changed_at.max(requested_at).unwrap_or(truth.measured.start);
        let has_active_fault =
            truth.faults.all().iter().any(|fault| fault.is_active() && fault.impairs_nodes());
        !has_active_fault && at >= changed_at + QUIET_TIME
    }
}

/// Whether nodes differ, although they can reach each other. More time may then change the result.
pub(crate) fn nodes_differ(report: &StateReport, truth: &GroundTruth) -> bool {
    not_checked_reason(report, truth).is_none()
        && (are_writes_missing(report, truth) || count_diverged(&report.nodes) > 0)
}

/// Returns why the nodes can't be compared, regardless of what they store.
fn not_checked_reason(report: &StateReport, truth: &GroundTruth) -> Option<NotChecked> {
    if report.nodes.is_empty() || report.nodes.len() != truth.generations.count_up() {
        return Some(NotChecked::NotReported);
    }

    let mut active = truth.faults.all().iter().filter(|fault| fault.is_active());
    let is_disconnected =
        active.any(|fault| fault.planned.kind.is_partition() || fault.planned.kind.suspends_nodes());
    is_disconnected.then_some(NotChecked::FaultActive)
}

fn are_writes_missing(report: &StateReport, truth: &GroundTruth) -> bool {
    let nodes = &report.nodes;
    truth.writes.pending().next().is_some()
        || nodes.iter().any(|node| node.is_missing_last_write || node.writes_hash != nodes[0].writes_hash)
}

/// A group of nodes with identical state, ordered by size and then by completeness.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct EqualNodes {
    count: u64,
    /// How many of them have every writer's latest write.
    complete: u64,
}

fn count_diverged(nodes: &[StateHashes]) -> u64 {
    let mut by_hash = BTreeMap::<u64, EqualNodes>::new();
    for node in nodes {
        let group = by_hash.entry(node.values_hash).or_default();
        group.count += 1;
        group.complete += u64::from(!node.is_missing_last_write);
    }
    nodes.len() as u64 - by_hash.values().max().map_or(0, |most_common| most_common.complete)
}
