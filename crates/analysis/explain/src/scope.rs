//! Distinguishes the false positive being explained from unrelated ones about the same member.

use rumormill_harness::TimedEvent;
use rumormill_metrics::{Anomaly, AnomalyKind};
use rumormill_protocol::{NodeId, Time};
use serde::Serialize;

use crate::trace::RecordedRun;

/// The subset of a member's false positives that a proof covers. Other faults can cause further ones, which
/// don't refute the proof. Times are in microseconds since the start of the measured phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct FalsePositiveScope {
    /// The start of the covered period, inclusive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_us: Option<i64>,
    /// The end of the covered period, exclusive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until_us: Option<i64>,
    /// Whether declarations from across a partition are ignored.
    pub excludes_partitioned: bool,
}

impl FalsePositiveScope {
    /// Determines an anomaly's scope, narrowing it only if the recorded run has unrelated false positives. A
    /// fault that begins while no node considers the member dead starts a new episode.
    pub(crate) fn new(anomaly: &Anomaly, recording: &RecordedRun) -> Self {
        let member = NodeId(anomaly.node);
        let Some(declaration) = recording.false_positive(anomaly) else {
            return Self::default();
        };

        let is_across = |event: &TimedEvent| recording.are_partitioned(event.node, member, event.at);
        let excludes_partitioned = anomaly.kind != AnomalyKind::DeclaredDeadByPartition
            && recording.false_positives(member).any(is_across);
        let whole = Self { excludes_partitioned, ..Self::default() };

        let times: Vec<Time> = whole.false_positives(recording, member).map(|event| event.at).collect();
        let mut boundaries: Vec<Time> =
            recording.faults.iter().map(|fault| recording.time_of(fault.at)).collect();
        boundaries.retain(|at| {
            times.first() < Some(at)
                && Some(at) <= times.last()
                && recording.nodes_considering_dead(member, *at).is_empty()
        });

        Self {
            from_us: boundaries.iter().rfind(|at| **at <= declaration.at).map(|at| recording.offset_us(*at)),
            until_us: boundaries.iter().find(|at| **at > declaration.at).map(|at| recording.offset_us(*at)),
            excludes_partitioned,
        }
    }

    /// Whether the scope covers all false positives about the member.
    pub(crate) fn covers_all(self) -> bool {
        self == Self::default()
    }

    /// Whether the scope is limited in time.
    pub(crate) const fn is_bounded(self) -> bool {
        self.from_us.is_some() || self.until_us.is_some()
    }

    /// The run's false positives about `member` that fall within the scope.
    pub(crate) fn false_positives(
        self,
        recording: &RecordedRun,
        member: NodeId,
    ) -> impl Iterator<Item = &TimedEvent> {
        let span = self.from_us.unwrap_or(i64::MIN)..self.until_us.unwrap_or(i64::MAX);
        recording.false_positives(member).filter(move |event| {
            span.contains(&recording.offset_us(event.at))
                && !(self.excludes_partitioned && recording.are_partitioned(event.node, member, event.at))
        })
    }

    /// Describes a run with no false positives in this scope.
    pub(crate) fn describe_absence(self, member: NodeId) -> String {
        let subject = if self.excludes_partitioned { "no reachable node" } else { "no node" };
        let seconds = |us: i64| us as f64 / 1e6;
        let when = match (self.from_us.map(seconds), self.until_us.map(seconds)) {
            (Some(from), Some(until)) => format!(" between {from} s and {until} s"),
            (Some(from), None) => format!(" after {from} s"),
            (None, Some(until)) => format!(" before {until} s"),
            (None, None) => String::new(),
        };
        format!("{subject} declares {member} dead{when}")
    }
}
