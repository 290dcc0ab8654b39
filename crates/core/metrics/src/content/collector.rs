use std::{collections::BTreeMap, time::Duration};

use rumormill_net::{ContentReport, NodeContent};
use rumormill_protocol::Time;

use super::{ContentResult, NotChecked};
use crate::{
    collector::{Collector, Details, End, Observation},
    truth::GroundTruth,
};

/// For this time after the last write or fault, a missing write may still be on its way.
pub(super) const QUIET_TIME: Duration = Duration::from_secs(60);

/// Judges the final content of the nodes.
#[derive(Debug, Default)]
pub(crate) struct ContentCollector {
    /// The time of the last write, join or leave, or of the last start or end of a fault.
    changed_at: Option<Time>,
    result: ContentResult,
}

impl Collector for ContentCollector {
    type Block = ContentResult;

    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        match observation {
            Observation::Wrote { .. }
            | Observation::Up(_)
            | Observation::Down(_)
            | Observation::FaultBegan(_)
            | Observation::FaultEnded(_) => self.changed_at = self.changed_at.max(Some(at)),
            Observation::Content(report) => self.result = self.validate(at, report, truth),
            _ => {}
        }
    }

    fn finish(&self, _: &End<'_>, _: &mut Details) -> ContentResult {
        self.result
    }
}

impl ContentCollector {
    fn validate(&self, at: Time, report: &ContentReport, truth: &GroundTruth) -> ContentResult {
        let mut not_checked = not_checked_reason(report, truth);
        if not_checked.is_none() && are_writes_missing(report, truth) && !self.is_quiet(at, truth) {
            not_checked = Some(NotChecked::WritesMissing);
        }
        if not_checked.is_some() {
            return ContentResult { diverged: None, lost_keys: None, not_checked };
        }
        ContentResult {
            diverged: Some(count_diverged(&report.nodes)),
            lost_keys: Some(truth.keys.count_lost(report, truth)),
            not_checked,
        }
    }

    /// Whether the last write and the last fault are at least [`QUIET_TIME`] ago.
    fn is_quiet(&self, at: Time, truth: &GroundTruth) -> bool {
        let requested_at = truth.writes.pending().map(|request| request.at).max();
        // The writes of the boot come before the measured phase.
        let changed_at = self.changed_at.max(requested_at).unwrap_or(truth.measured.start);
        let is_disturbed = truth.faults.all().iter().any(|fault| fault.is_active() && fault.disturbs());
        !is_disturbed && at >= changed_at + QUIET_TIME
    }
}

/// Whether nodes differ, although they can reach each other. More time may then change the result.
pub(crate) fn nodes_differ(report: &ContentReport, truth: &GroundTruth) -> bool {
    not_checked_reason(report, truth).is_none()
        && (are_writes_missing(report, truth) || count_diverged(&report.nodes) > 0)
}

/// The reason why no comparison is possible, whatever the nodes store.
fn not_checked_reason(report: &ContentReport, truth: &GroundTruth) -> Option<NotChecked> {
    if report.nodes.is_empty() || report.nodes.len() != truth.generations.count_up() {
        return Some(NotChecked::NotReported);
    }
    let mut active = truth.faults.all().iter().filter(|fault| fault.is_active());
    let is_apart =
        active.any(|fault| fault.planned.kind.is_partition() || fault.planned.kind.suspends_nodes());
    is_apart.then_some(NotChecked::FaultActive)
}

fn are_writes_missing(report: &ContentReport, truth: &GroundTruth) -> bool {
    let nodes = &report.nodes;
    truth.writes.pending().next().is_some()
        || nodes.iter().any(|node| node.lacks_last_write || node.writes_hash != nodes[0].writes_hash)
}

/// The nodes with the same content. Among groups of equal size, the one with more complete nodes is greater.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct EqualNodes {
    count: u64,
    /// The nodes that lack no last write.
    complete: u64,
}

fn count_diverged(nodes: &[NodeContent]) -> u64 {
    let mut by_hash = BTreeMap::<u64, EqualNodes>::new();
    for node in nodes {
        let group = by_hash.entry(node.values_hash).or_default();
        group.count += 1;
        group.complete += u64::from(!node.lacks_last_write);
    }
    nodes.len() as u64 - by_hash.values().max().map_or(0, |most_common| most_common.complete)
}
