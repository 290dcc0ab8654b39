//! Checks the nodes' final state for divergence and lost keys.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rumormill_net::{StateHashes, StateReport, StateSize};
use rumormill_protocol::{Event, NodeId, Observations, SubjectKind, Time};
use rumormill_results::{
    NotChecked, Problem, Run, Severity::Warning, code, metric, problem_if, units::bytes,
};

use crate::{
    collector::{Collector, End, Observation},
    truth::GroundTruth,
};

/// Even in a fast cluster, backoff and repair timers can hold up a write for this long.
const MIN_QUIET_TIME: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct ConsistencyCollector {
    /// The time of the last write, join or leave, or of the last start or end of a fault.
    changed_at: Option<Time>,
    /// When a live node was last suspected on a network with poor links.
    suspected_at: Option<Time>,
    /// The outcome of the final comparison, unless the run ended before it.
    result: Option<Result<Damage, NotChecked>>,
    /// The nodes that received a value with a wrong checksum.
    corrupted: BTreeSet<NodeId>,
    size: Option<StateSize>,
}

#[derive(Clone, Copy, Debug)]
struct Damage {
    diverged_nodes: u64,
    lost_keys: u64,
}

impl Collector for ConsistencyCollector {
    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        match observation {
            Observation::Wrote { .. }
            | Observation::Up(_)
            | Observation::Down(_)
            | Observation::FaultBegan(_)
            | Observation::FaultEnded(_) => self.changed_at = self.changed_at.max(Some(at)),
            Observation::FinalState(report) => {
                self.result = Some(self.validate(at, report, truth));
                self.size = report.size;
            }
            Observation::Reported { event: Event::Suspected(member), .. }
                if truth.deliveries.has_poor_links && truth.generations.is_up_now(*member) =>
            {
                self.suspected_at = self.suspected_at.max(Some(at));
            }
            Observation::Reported { node, event: Event::Corrupted(_) } => {
                self.corrupted.insert(*node);
            }
            _ => {}
        }
    }

    fn finish(&self, end: &End<'_>, run: &mut Run) {
        // A library's values are checked as they arrive, so it doesn't matter how the run ended.
        if end.reports.contains(Observations::CHECKSUMS) || !self.corrupted.is_empty() {
            run.metrics.set(metric::DIVERGED, self.corrupted.len() as u64);
        } else if end.case.subject().kind == SubjectKind::Library {
            run.details.not_checked = Some(NotChecked::NoChecksums);
        } else if let Some(Ok(damage)) = self.result {
            run.metrics.set(metric::DIVERGED, damage.diverged_nodes);
            run.metrics.set(metric::LOST_KEYS, damage.lost_keys);
        } else {
            run.details.not_checked = self.result.and_then(Result::err);
        }
    }
}

impl ConsistencyCollector {
    /// Warns if the stored bytes are more than twice the live bytes.
    pub(crate) fn dead_data(&self) -> Option<Problem> {
        let StateSize { live_bytes, superseded_bytes, orphaned_bytes, tombstone_bytes } = self.size?;
        let dead = [
            (superseded_bytes, "overwritten values of shared keys", "Lower workload.hot_keys"),
            (orphaned_bytes, "the keys of nodes that crashed or left", "Let fewer nodes crash or leave"),
            (tombstone_bytes, "tombstones and compaction markers", "Delete fewer keys"),
        ];

        let stored_bytes = live_bytes + superseded_bytes + orphaned_bytes + tombstone_bytes;
        let (_, mostly, remedy) = dead.into_iter().max()?;
        problem_if!(
            stored_bytes > 2 * live_bytes,
            Warning,
            code::DEAD_DATA,
            "Each node stores {}, of which only {} is live. The rest is mostly {mostly}. Full-state gossip \
             and joins pay for it too, so the run gets no ratio. {remedy}.",
            bytes(stored_bytes as f64),
            bytes(live_bytes as f64)
        )
    }

    fn validate(&self, at: Time, report: &StateReport, truth: &GroundTruth) -> Result<Damage, NotChecked> {
        if let Some(reason) = not_checked_reason(report, truth) {
            return Err(reason);
        }
        if are_writes_missing(report, truth) && !self.is_quiet(at, truth) {
            return Err(NotChecked::WritesMissing);
        }
        Ok(Damage {
            diverged_nodes: count_diverged(&report.nodes),
            lost_keys: truth.keys.count_lost(report, truth),
        })
    }

    /// Whether writes are missing, and only more quiet time is needed to compare the nodes.
    pub(crate) fn may_still_converge(&self, at: Time, report: &StateReport, truth: &GroundTruth) -> bool {
        not_checked_reason(report, truth).is_none()
            && are_writes_missing(report, truth)
            && !is_impaired(truth)
            && !self.is_quiet(at, truth)
    }

    /// Whether the cluster has been idle for so long that missing writes are no longer in flight.
    fn is_quiet(&self, at: Time, truth: &GroundTruth) -> bool {
        // Views flap during a congestion collapse, so they can all be right for a moment.
        let has_calmed_down =
            self.suspected_at.is_none_or(|suspected_at| at.since(suspected_at) >= MIN_QUIET_TIME);
        has_calmed_down
            && !is_impaired(truth)
            && self.idle_time(at, truth) >= truth.deliveries.gap_max().max(MIN_QUIET_TIME)
    }

    /// The time since the last write, delivery, membership change or fault.
    pub(crate) fn idle_time(&self, at: Time, truth: &GroundTruth) -> Duration {
        let requested_at = truth.writes.pending().map(|request| request.at).max();
        // Initial writes precede the measured phase.
        let changed_at = self.changed_at.max(requested_at).unwrap_or(truth.measured.start);
        at.since(changed_at.max(truth.deliveries.last_at))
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

/// Whether a fault or the network can explain why writes don't arrive.
fn is_impaired(truth: &GroundTruth) -> bool {
    // Congestion collapse acts like a partition, in which live nodes suspect each other.
    let wrong_views = truth.false_suspicions.active_pairs() + truth.false_positives.active_pairs();
    let has_collapsed = truth.deliveries.has_poor_links && wrong_views > 0;
    has_collapsed || truth.faults.all().iter().any(|fault| fault.is_active() && fault.impairs_nodes())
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
