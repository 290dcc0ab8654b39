//! Decides whether a rerun still exhibits an anomaly.
//!
//! An anomaly is a misbehavior reported in a result, such as a false positive or an undelivered write.

use std::time::Duration;

use rumormill_harness::{Change, TimedEvent};
use rumormill_metrics::{Anomaly, AnomalyKind, VariantResult};
use rumormill_protocol::{Dot, Event, NodeId, Time};
use rumormill_scenario::Scenario;

use crate::{
    FalsePositiveScope,
    trace::{LifecycleKind, RecordedRun, is_suspected_or_gone},
};

/// An anomaly and the recorded run in which it occurred.
#[derive(Clone, Copy)]
pub(crate) struct Incident<'a> {
    anomaly: &'a Anomaly,
    recording: &'a RecordedRun,
    /// When the anomaly begins, in microseconds since the start of the measured phase.
    at_us: i64,
    /// The write's position among those that its writer issued at the same instant.
    put_index: usize,
    reached: Reach,
    /// Whether the scenario schedules the write explicitly, in which case every seed has it.
    is_fixed_write: bool,
    pub(crate) scope: FalsePositiveScope,
}

/// How a run with another seed compares with the incident.
#[derive(Clone, Copy)]
pub(crate) struct SimilarIncident {
    /// Whether it has the same kind of anomaly at any node.
    pub(crate) has_same_anomaly_kind: bool,
    /// Whether that anomaly's nodes are also affected by the same faults.
    pub(crate) is_similar: bool,
}

/// The anomaly's write, as it occurred in one run.
struct TracedWrite<'a> {
    issued_at: Time,
    dot: Dot,
    arrivals: Vec<&'a TimedEvent>,
}

/// How far a write has spread.
#[derive(Clone, Copy, Default)]
struct Reach {
    /// The number of nodes that received it.
    nodes: usize,
    /// The time until the last of them received it.
    latency: Option<Duration>,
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
        self.reached.latency.unwrap_or_default()
    }

    /// Adjusts the incident for a changed run, in which its write may be delayed.
    pub(crate) fn with_changes(&self, changes: &[Change]) -> Self {
        let later = changes.iter().find_map(|change| match change {
            Change::Write { later, .. } => *later,
            _ => None,
        });
        Self { at_us: self.at_us + later.map_or(0, |later| later.as_micros() as i64), ..*self }
    }

    /// Whether a run shows positive evidence that the anomaly was prevented. Its mere absence from the result
    /// isn't enough.
    pub(crate) fn is_prevented(&self, recording: &RecordedRun, metrics: &VariantResult) -> bool {
        let Anomaly { kind, node, first_observer: first, nodes, .. } = *self.anomaly;
        let node = NodeId(node);
        let first = NodeId(first);
        let has = |kind, node: Option<NodeId>| {
            metrics
                .anomalies
                .iter()
                .any(|anomaly| anomaly.kind == kind && node.is_none_or(|node| anomaly.node == node.0))
        };

        let is_prevented = match kind {
            AnomalyKind::Silence => true,
            AnomalyKind::RestartUnknown | AnomalyKind::JoinUnknown => {
                let mut lifecycle_events = recording
                    .lifecycle_events
                    .iter()
                    .filter(|start| start.node == node && start.at > recording.measurement_start);
                lifecycle_events.any(|start| matches!(start.kind, LifecycleKind::Joins(_)))
                    && !has(kind, Some(node))
            }
            AnomalyKind::RestartMissing => {
                let is_known = !has(AnomalyKind::RestartUnknown, Some(node));
                is_known
                    && is_less_than_half(
                        rejoin_latency(recording, node),
                        rejoin_latency(self.recording, node),
                    )
            }
            AnomalyKind::UndetectedCrash => {
                let last = recording.status_change(first, node, recording.end);
                let is_detected = last.is_some_and(|last| is_suspected_or_gone(last.event));
                !recording.is_up(node, recording.end) && is_detected && !has(kind, Some(node))
            }
            AnomalyKind::FalsePositive
            | AnomalyKind::DeclaredDeadByFault
            | AnomalyKind::DeclaredDeadByPartition => {
                recording.is_up(node, recording.end)
                    && self.scope.false_positives(recording, node).next().is_none()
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
                let Reach { nodes, latency } = self.reach(recording);
                nodes >= self.reached.nodes && is_less_than_half(latency, self.reached.latency)
            }
        };

        // A cluster that has fallen silent hides other anomalies rather than preventing them.
        is_prevented && !has(AnomalyKind::Silence, None)
    }

    /// Looks for a similar anomaly in a run with another seed.
    pub(crate) fn similar_incident(
        &self,
        recording: &RecordedRun,
        metrics: &VariantResult,
    ) -> SimilarIncident {
        let kind = self.anomaly.kind;

        // Random writes differ between seeds, so compare with that run's slowest write.
        if kind == AnomalyKind::SlowestWrite && !self.is_fixed_write {
            let slowest = Duration::from_micros(metrics.convergence.delivery_latency_us.max);
            let is_as_long = !is_less_than_half(Some(slowest), self.reached.latency);
            return SimilarIncident { has_same_anomaly_kind: is_as_long, is_similar: is_as_long };
        }
        if matches!(kind, AnomalyKind::SlowestWrite | AnomalyKind::RestartMissing) {
            let is_as_long = !self.is_prevented(recording, metrics);
            return SimilarIncident { has_same_anomaly_kind: is_as_long, is_similar: is_as_long };
        }

        let has_same_anomaly_kind = metrics.anomalies.iter().any(|other| is_same_kind(kind, other.kind));
        let is_similar = match self.scope.is_bounded() {
            true => self.scope.false_positives(recording, NodeId(self.anomaly.node)).next().is_some(),
            false => self.has_similar(metrics),
        };
        SimilarIncident { has_same_anomaly_kind, is_similar }
    }

    /// Whether a result has the same kind of anomaly, at nodes affected by the same faults.
    fn has_similar(&self, metrics: &VariantResult) -> bool {
        let &Anomaly { kind, node, first_observer: first, .. } = self.anomaly;
        // Targets only matter with several faults, each of which can have its own consequences.
        let faults = if self.recording.faults.len() > 1 { &self.recording.faults[..] } else { &[] };
        let is_like = |left: u32, right: u32| {
            faults
                .iter()
                .all(|fault| fault.nodes.contains(&NodeId(left)) == fault.nodes.contains(&NodeId(right)))
        };

        metrics.anomalies.iter().any(|other| {
            let mut pairs =
                [(other.node, other.first_observer), (other.first_observer, other.node)].into_iter();
            // The roles may be swapped in another run, with either node declaring the other dead first.
            let are_alike = pairs.any(|(left, right)| is_like(left, node) && is_like(right, first));
            is_same_kind(kind, other.kind) && are_alike && (!self.is_fixed_write || other.at_us == self.at_us)
        })
    }

    fn reach(&self, recording: &RecordedRun) -> Reach {
        let Some(TracedWrite { issued_at, arrivals, .. }) = self.write(recording) else {
            return Reach::default();
        };
        Reach { nodes: arrivals.len(), latency: arrivals.last().map(|last| last.at.since(issued_at)) }
    }

    /// Finds the anomaly's write by writer and time, because its number can differ between runs.
    fn write<'b>(&self, recording: &'b RecordedRun) -> Option<TracedWrite<'b>> {
        let put = recording.puts_at(self.anomaly.node, self.at_us).nth(self.put_index)?;
        recording.find_write(put.number).map(|(issued_at, dot)| TracedWrite {
            issued_at,
            dot,
            arrivals: recording.arrivals(dot),
        })
    }
}

/// Whether two kinds of anomaly are equivalent. A false positive is classified by the faults around it, so
/// removing a fault can change its kind.
fn is_same_kind(kind: AnomalyKind, other: AnomalyKind) -> bool {
    match kind {
        AnomalyKind::DeclaredDeadByPartition => other.is_declared_dead(),
        AnomalyKind::FalsePositive | AnomalyKind::DeclaredDeadByFault => {
            matches!(other, AnomalyKind::FalsePositive | AnomalyKind::DeclaredDeadByFault)
        }
        _ => other == kind,
    }
}

fn is_less_than_half(changed: Option<Duration>, original: Option<Duration>) -> bool {
    changed.zip(original).is_some_and(|(changed, original)| 2 * changed < original)
}

/// The time from a node's latest start until the last peer marks it alive.
fn rejoin_latency(recording: &RecordedRun, node: NodeId) -> Option<Duration> {
    let started = recording
        .lifecycle_events
        .iter()
        .rfind(|start| start.node == node && recording.is_up(node, start.at))?;
    let back =
        recording.status_changes(node).filter(|event| matches!(event.event, Event::Alive(_))).last()?;
    Some(back.at.since(started.at))
}
