//! Decides whether a repeated run has the same anomaly.

use std::time::Duration;

use rumormill_harness::{Change, TimedEvent};
use rumormill_metrics::{Anomaly, AnomalyKind, VariantResult};
use rumormill_protocol::{Dot, Event, NodeId, Time};
use rumormill_scenario::Scenario;

use crate::{
    FalsePositiveScope,
    trace::{LifecycleKind, RecordedRun, is_suspected_or_gone},
};

/// An anomaly, and the recorded run that has it.
#[derive(Clone, Copy)]
pub(crate) struct Incident<'a> {
    anomaly: &'a Anomaly,
    recording: &'a RecordedRun,
    /// When the anomaly begins, in microseconds since the start of the measured phase.
    at_us: i64,
    /// How many earlier writes the writer makes at the same time.
    put_index: usize,
    reached: Reach,
    /// Whether the scenario fixes the time of the write. Only then do other seeds have the same write.
    is_fixed_write: bool,
    pub(crate) scope: FalsePositiveScope,
}

/// The trouble of a run with another seed.
#[derive(Clone, Copy)]
pub(crate) struct SimilarIncident {
    /// Whether it has trouble of the same kind, at any node.
    pub(crate) has_kind: bool,
    /// Whether the same faults also hit the nodes of this trouble.
    pub(crate) is_similar: bool,
}

/// The write of an anomaly in one run.
struct RepeatedWrite<'a> {
    made: Time,
    dot: Dot,
    arrivals: Vec<&'a TimedEvent>,
}

/// How far a write has spread.
#[derive(Clone, Copy, Default)]
struct Reach {
    /// The number of nodes that got it.
    nodes: usize,
    /// How long the last one waited for it.
    took: Option<Duration>,
}

impl<'a> Incident<'a> {
    pub(crate) fn new(anomaly: &'a Anomaly, recording: &'a RecordedRun, scenario: &Scenario) -> Self {
        let number = anomaly.write.unwrap_or_default();
        let earlier = recording.puts_at(anomaly.node, anomaly.at_us).filter(|put| put.number < number);
        let put_index = earlier.count();
        let is_fixed_write = anomaly.write.is_some()
            && scenario.writes.iter().any(|write| write.at.as_micros() as i64 == anomaly.at_us);
        let scope = FalsePositiveScope::new(anomaly, recording);
        let mut incident = Self {
            anomaly,
            recording,
            at_us: anomaly.at_us,
            put_index,
            reached: Reach::default(),
            is_fixed_write,
            scope,
        };
        incident.reached = incident.reach(recording);
        incident
    }

    /// How long the last node waited for the write.
    pub(crate) fn duration(&self) -> Duration {
        self.reached.took.unwrap_or_default()
    }

    /// The same anomaly in a run with these changes. A write can be made later.
    pub(crate) fn with_changes(&self, changes: &[Change]) -> Self {
        let later = changes.iter().find_map(|change| match change {
            Change::Write { later, .. } => *later,
            _ => None,
        });
        Self { at_us: self.at_us + later.map_or(0, |later| later.as_micros() as i64), ..*self }
    }

    /// Whether a run shows the opposite of the anomaly. That its result does not name the anomaly is not enough.
    pub(crate) fn is_prevented(&self, recording: &RecordedRun, metrics: &VariantResult) -> bool {
        let Anomaly { kind, node, first, nodes, .. } = *self.anomaly;
        let node = NodeId(node);
        let first = NodeId(first);
        let has = |kind, node: Option<NodeId>| {
            metrics
                .anomalies
                .iter()
                .any(|anomaly| anomaly.kind == kind && node.is_none_or(|node| anomaly.node == node.0))
        };
        // In a silent cluster, nothing else can go wrong.
        let is_prevented = match kind {
            AnomalyKind::Silence => true,
            AnomalyKind::RestartUnknown | AnomalyKind::JoinUnknown => {
                let mut starts = recording
                    .starts
                    .iter()
                    .filter(|start| start.node == node && start.at > recording.measured);
                starts.any(|start| matches!(start.kind, LifecycleKind::Joins(_))) && !has(kind, Some(node))
            }
            AnomalyKind::RestartMissing => {
                let is_known = !has(AnomalyKind::RestartUnknown, Some(node));
                is_known && is_less_than_half(absence(recording, node), absence(self.recording, node))
            }
            AnomalyKind::UndetectedCrash => {
                let last = recording.status_change(first, node, recording.end);
                let is_noticed = last.is_some_and(|last| is_suspected_or_gone(last.event));
                !recording.is_up(node, recording.end) && is_noticed && !has(kind, Some(node))
            }
            AnomalyKind::FalsePositive
            | AnomalyKind::DeclaredDeadByFault
            | AnomalyKind::DeclaredDeadByPartition => {
                recording.is_up(node, recording.end) && self.scope.deaths(recording, node).next().is_none()
            }
            AnomalyKind::Split => {
                recording.is_up(node, recording.end)
                    && recording.nodes_considering_dead(node, recording.end).is_empty()
            }
            AnomalyKind::MissingWrite => {
                let arrivals = self.write(recording).map_or(Vec::new(), |write| write.arrivals);
                let has_arrived = arrivals.iter().any(|event| event.node == first);
                has_arrived && arrivals.len() >= self.reached.nodes + nodes as usize
            }
            AnomalyKind::LostWrite => {
                let write = self.write(recording).filter(|write| write.arrivals.len() >= self.reached.nodes);
                write.is_some_and(|write| recording.losses(write.dot).next().is_none())
            }
            AnomalyKind::SlowestWrite => {
                let Reach { nodes, took } = self.reach(recording);
                nodes >= self.reached.nodes && is_less_than_half(took, self.reached.took)
            }
        };
        is_prevented && !has(AnomalyKind::Silence, None)
    }

    /// Compares the trouble of a run with another seed.
    pub(crate) fn similar_incident(
        &self,
        recording: &RecordedRun,
        metrics: &VariantResult,
    ) -> SimilarIncident {
        let kind = self.anomaly.kind;
        // Another seed has other random writes, so its slowest one counts.
        if kind == AnomalyKind::SlowestWrite && !self.is_fixed_write {
            let slowest = Duration::from_micros(metrics.convergence.pairs_us.max);
            let is_as_long = !is_less_than_half(Some(slowest), self.reached.took);
            return SimilarIncident { has_kind: is_as_long, is_similar: is_as_long };
        }
        if matches!(kind, AnomalyKind::SlowestWrite | AnomalyKind::RestartMissing) {
            let is_as_long = !self.is_prevented(recording, metrics);
            return SimilarIncident { has_kind: is_as_long, is_similar: is_as_long };
        }
        let has_kind = metrics.anomalies.iter().any(|other| is_same_kind(kind, other.kind));
        let is_similar = match self.scope.is_bounded() {
            true => self.scope.deaths(recording, NodeId(self.anomaly.node)).next().is_some(),
            false => self.has_similar(metrics),
        };
        SimilarIncident { has_kind, is_similar }
    }

    /// Whether a result has an anomaly of the same kind. If there are several faults, the same ones must hit its nodes.
    fn has_similar(&self, metrics: &VariantResult) -> bool {
        let &Anomaly { kind, node, first, .. } = self.anomaly;
        // With several faults, each can have its own consequences.
        let faults = if self.recording.faults.len() > 1 { &self.recording.faults[..] } else { &[] };
        let is_like = |left: u32, right: u32| {
            faults
                .iter()
                .all(|fault| fault.nodes.contains(&NodeId(left)) == fault.nodes.contains(&NodeId(right)))
        };
        metrics.anomalies.iter().any(|other| {
            let mut pairs = [(other.node, other.first), (other.first, other.node)].into_iter();
            // In another run, a healthy node can declare the other one dead first.
            let are_alike = pairs.any(|(left, right)| is_like(left, node) && is_like(right, first));
            is_same_kind(kind, other.kind) && are_alike && (!self.is_fixed_write || other.at_us == self.at_us)
        })
    }

    /// The number of nodes that get the write, and how long the last one waits for it.
    fn reach(&self, recording: &RecordedRun) -> Reach {
        let Some(RepeatedWrite { made, arrivals, .. }) = self.write(recording) else {
            return Reach::default();
        };
        Reach { nodes: arrivals.len(), took: arrivals.last().map(|last| last.at.since(made)) }
    }

    /// The write of the anomaly in a run. Its number can differ.
    fn write<'b>(&self, recording: &'b RecordedRun) -> Option<RepeatedWrite<'b>> {
        let put = recording.puts_at(self.anomaly.node, self.at_us).nth(self.put_index)?;
        recording.find_write(put.number).map(|(made, dot)| RepeatedWrite {
            made,
            dot,
            arrivals: recording.arrivals(dot),
        })
    }
}

/// Whether two kinds of anomaly count as the same. The kind of a death depends on the faults around it, so removing a
/// fault can change the kind.
fn is_same_kind(kind: AnomalyKind, other: AnomalyKind) -> bool {
    match kind {
        AnomalyKind::DeclaredDeadByPartition => other.is_death(),
        AnomalyKind::FalsePositive | AnomalyKind::DeclaredDeadByFault => {
            matches!(other, AnomalyKind::FalsePositive | AnomalyKind::DeclaredDeadByFault)
        }
        _ => other == kind,
    }
}

/// Whether a time is less than half of the usual one.
fn is_less_than_half(now: Option<Duration>, usual: Option<Duration>) -> bool {
    now.zip(usual).is_some_and(|(now, usual)| 2 * now < usual)
}

/// The time from the last start of a node until the last other node considers it alive.
fn absence(recording: &RecordedRun, node: NodeId) -> Option<Duration> {
    let started =
        recording.starts.iter().rfind(|start| start.node == node && recording.is_up(node, start.at))?;
    let back =
        recording.status_changes(node).filter(|event| matches!(event.event, Event::Alive(_))).last()?;
    Some(back.at.since(started.at))
}
