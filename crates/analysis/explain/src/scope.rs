//! Separates the false positive of a story from other deaths of the same member.

use rumormill_harness::TimedEvent;
use rumormill_metrics::{Anomaly, AnomalyKind};
use rumormill_protocol::{NodeId, Time};
use serde::Serialize;

use crate::trace::RecordedRun;

/// The false positives of a member that a proof is about. Another fault can cause further deaths of this member, which
/// do not refute the proof. Times are in microseconds since the start of the measured phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct FalsePositiveScope {
    /// Earlier deaths do not count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_us: Option<i64>,
    /// Deaths from this time on do not count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until_us: Option<i64>,
    /// Whether deaths across a partition do not count.
    pub excludes_partitioned: bool,
}

impl FalsePositiveScope {
    /// The scope of an anomaly. It leaves out only deaths that the recorded run has. A fault that begins while no
    /// node considers the member dead separates earlier deaths from later ones.
    pub(crate) fn new(anomaly: &Anomaly, recording: &RecordedRun) -> Self {
        let member = NodeId(anomaly.node);
        let Some(death) = recording.false_positive(anomaly) else {
            return Self::default();
        };
        let is_across = |event: &TimedEvent| recording.separates(event.node, member, event.at);
        let excludes_partitioned = anomaly.kind != AnomalyKind::DeclaredDeadByPartition
            && recording.false_positives(member).any(is_across);
        let whole = Self { excludes_partitioned, ..Self::default() };
        let times: Vec<Time> = whole.deaths(recording, member).map(|event| event.at).collect();
        let mut borders: Vec<Time> =
            recording.faults.iter().map(|fault| recording.time_of(fault.at)).collect();
        borders.retain(|at| {
            times.first() < Some(at)
                && Some(at) <= times.last()
                && recording.nodes_considering_dead(member, *at).is_empty()
        });
        Self {
            from_us: borders.iter().rfind(|at| **at <= death.at).map(|at| recording.offset_us(*at)),
            until_us: borders.iter().find(|at| **at > death.at).map(|at| recording.offset_us(*at)),
            excludes_partitioned,
        }
    }

    /// Whether all false positives of the member count.
    pub(crate) fn is_whole(self) -> bool {
        self == Self::default()
    }

    /// Whether only a part of the time counts.
    pub(crate) const fn is_bounded(self) -> bool {
        self.from_us.is_some() || self.until_us.is_some()
    }

    /// The false positives of a member that count in a run.
    pub(crate) fn deaths(self, recording: &RecordedRun, member: NodeId) -> impl Iterator<Item = &TimedEvent> {
        let span = self.from_us.unwrap_or(i64::MIN)..self.until_us.unwrap_or(i64::MAX);
        recording.false_positives(member).filter(move |event| {
            span.contains(&recording.offset_us(event.at))
                && !(self.excludes_partitioned && recording.separates(event.node, member, event.at))
        })
    }

    /// Says that a run has none of these deaths.
    pub(crate) fn describe_absence(self, member: NodeId) -> String {
        let nobody = if self.excludes_partitioned { "no node in reach" } else { "nobody" };
        let seconds = |us: i64| us as f64 / 1e6;
        let when = match (self.from_us.map(seconds), self.until_us.map(seconds)) {
            (Some(from), Some(until)) => format!(" between {from} s and {until} s"),
            (Some(from), None) => format!(" after {from} s"),
            (None, Some(until)) => format!(" before {until} s"),
            (None, None) => String::new(),
        };
        format!("{nobody} declares {member} dead{when}")
    }
}
